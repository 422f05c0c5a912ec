"""The aws CLI, end to end: a table made, used and deleted by commands, each sent to the next node."""

import json
import os
import subprocess
import sys
import tempfile

from . import endpoints
from .case import Case, create_table, delete_table, unique_name, until, wait_until_there

# The `aws` that is installed beside this Python.
AWS = os.path.join(os.path.dirname(sys.executable), "aws")


class Cli(Case):
    has_table = False

    def run_aws(self, *arguments):
        """Runs a command of `aws dynamodb` against the next node."""
        command = [sys.executable, AWS, "dynamodb", *arguments, "--endpoint-url", endpoints.next_endpoint(), "--output", "json"]
        return subprocess.run(command, capture_output=True, text=True, timeout=300)

    def aws(self, *arguments):
        """What a command answers. It must succeed."""
        result = self.run_aws(*arguments)
        self.assertEqual(result.returncode, 0, f"{arguments}: {result.stderr}")
        return json.loads(result.stdout) if result.stdout.strip() else {}

    def test_recovery_export_and_import(self):
        name, restored, imported = tables = [create_table(), unique_name(), unique_name()]
        for table in tables:
            self.addCleanup(delete_table, table)
        self.aws("update-continuous-backups", "--table-name", name, "--point-in-time-recovery-specification", "PointInTimeRecoveryEnabled=true")
        describe = lambda: self.aws("describe-continuous-backups", "--table-name", name)["ContinuousBackupsDescription"]
        until(lambda: describe()["PointInTimeRecoveryDescription"], "LatestRestorableDateTime")
        self.client.put_item(TableName=name, Item={"id": {"S": "a"}})
        self.aws("restore-table-to-point-in-time", "--source-table-name", name, "--target-table-name", restored, "--use-latest-restorable-time")
        source = self.client.describe_table(TableName=name)["Table"]
        begun = self.aws("export-table-to-point-in-time", "--table-arn", source["TableArn"], "--s3-bucket", "exports", "--s3-prefix", name)
        until(lambda: self.aws("describe-export", "--export-arn", begun["ExportDescription"]["ExportArn"])["ExportDescription"], "EndTime")
        keys = {member: source[member] for member in ["KeySchema", "AttributeDefinitions"]}
        begun = self.aws(
            "import-table", "--s3-bucket-source", f"S3Bucket=exports,S3KeyPrefix={name}/", "--input-format", "DYNAMODB_JSON",
            "--input-compression-type", "GZIP",
            "--table-creation-parameters", json.dumps({"TableName": imported, "BillingMode": "PAY_PER_REQUEST", **keys}),
        )["ImportTableDescription"]
        until(lambda: self.aws("describe-import", "--import-arn", begun["ImportArn"])["ImportTableDescription"], "EndTime")
        for table in [restored, imported]:
            wait_until_there(table)
            self.assertEqual(self.client.scan(TableName=table, ConsistentRead=True)["Items"], [{"id": {"S": "a"}}])

    def test_an_index_and_expiry(self):
        name = unique_name()
        self.addCleanup(delete_table, name)
        table = ("--table-name", name)
        projection = "Projection={ProjectionType=KEYS_ONLY}"
        self.aws(
            "create-table", *table, "--billing-mode", "PAY_PER_REQUEST",
            "--attribute-definitions", "AttributeName=id,AttributeType=S", "AttributeName=city,AttributeType=S",
            "--key-schema", "AttributeName=id,KeyType=HASH", "--global-secondary-indexes",
            f"IndexName=by-city,KeySchema=[{{AttributeName=city,KeyType=HASH}}],{projection}",
        )
        for at, city in enumerate(["Oslo", "Rome", "Oslo"]):
            item = {"id": {"S": str(at)}, "city": {"S": city}, "more": {"S": "x"}}
            self.aws("put-item", *table, "--item", json.dumps(item))
        asked = ("--index-name", "by-city", "--expression-attribute-values", '{":c": {"S": "Oslo"}}')
        by_city = ("query", *table, *asked, "--key-condition-expression", "city = :c")
        items = []
        # One replica answers, and may hear of a write a moment later.
        while len(items) < 2:
            items = self.aws(*by_city)["Items"]
        self.assertEqual(sorted(item["id"]["S"] for item in items), ["0", "2"])
        self.assertEqual({name for item in items for name in item}, {"id", "city"})
        scanned = self.aws("scan", *table, *asked, "--filter-expression", "city = :c")
        self.assertEqual((scanned["Count"], scanned["ScannedCount"]), (2, 3))
        self.aws("update-time-to-live", *table, "--time-to-live-specification", "Enabled=true,AttributeName=until")
        shown = self.aws("describe-time-to-live", *table)["TimeToLiveDescription"]
        self.assertEqual(shown, {"TimeToLiveStatus": "ENABLED", "AttributeName": "until"})

    def test_a_backup(self):
        name, restored = unique_name(), unique_name()
        for table in (name, restored):
            self.addCleanup(delete_table, table)
        self.aws(
            "create-table", "--table-name", name, "--billing-mode", "PAY_PER_REQUEST",
            "--attribute-definitions", "AttributeName=id,AttributeType=S", "--key-schema", "AttributeName=id,KeyType=HASH",
        )
        self.aws("put-item", "--table-name", name, "--item", '{"id": {"S": "a"}}')
        backup = self.aws("create-backup", "--table-name", name, "--backup-name", "nightly")["BackupDetails"]["BackupArn"]
        self.assertEqual(len(self.aws("list-backups", "--table-name", name)["BackupSummaries"]), 1)
        self.aws("restore-table-from-backup", "--target-table-name", restored, "--backup-arn", backup)
        self.aws("wait", "table-exists", "--table-name", restored)
        self.assertEqual(self.aws("scan", "--table-name", restored)["Items"], [{"id": {"S": "a"}}])
        shown = self.aws("delete-backup", "--backup-arn", backup)["BackupDescription"]
        self.assertEqual(shown["BackupDetails"]["BackupStatus"], "DELETED")

    def test_a_table_from_beginning_to_end(self):
        name = unique_name()
        self.addCleanup(delete_table, name)
        table = ("--table-name", name)
        self.aws(
            "create-table", *table, "--billing-mode", "PAY_PER_REQUEST",
            "--attribute-definitions", "AttributeName=id,AttributeType=S", "AttributeName=sk,AttributeType=N",
            "--key-schema", "AttributeName=id,KeyType=HASH", "AttributeName=sk,KeyType=RANGE",
            "--tags", "Key=team,Value=shop",
        )
        self.aws("wait", "table-exists", *table)
        description = self.aws("describe-table", *table)["Table"]
        self.assertEqual((description["TableName"], description["TableStatus"]), (name, "ACTIVE"))

        # This version of the CLI takes bytes as they are and prints them in Base64.
        self.aws("put-item", *table, "--item", '{"id": {"S": "a"}, "sk": {"N": "1"}, "n": {"N": "5"}, "b": {"B": "hi"}}')
        key = '{"id": {"S": "a"}, "sk": {"N": "1"}}'
        found = self.aws("get-item", *table, "--key", key, "--consistent-read")["Item"]
        self.assertEqual(found, {"id": {"S": "a"}, "sk": {"N": "1"}, "n": {"N": "5"}, "b": {"B": "aGk="}})
        changed = self.aws(
            "update-item", *table, "--key", key, "--update-expression", "SET n = n + :one",
            "--expression-attribute-values", '{":one": {"N": "1"}}', "--return-values", "UPDATED_NEW",
        )
        self.assertEqual(changed["Attributes"], {"n": {"N": "6"}})
        refused = self.run_aws(
            "delete-item", *table, "--key", key, "--condition-expression", "n = :n",
            "--expression-attribute-values", '{":n": {"N": "0"}}',
        )
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("(ConditionalCheckFailedException) when calling the DeleteItem operation", refused.stderr)
        self.assertIn("The conditional request failed", refused.stderr)

        with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
            put = lambda sk: {"PutRequest": {"Item": {"id": {"S": "a"}, "sk": {"N": str(sk)}}}}
            json.dump({name: [put(sk) for sk in range(2, 12)]}, file)
            file.flush()
            written = self.aws("batch-write-item", "--request-items", f"file://{file.name}")
        self.assertEqual(written["UnprocessedItems"], {})
        asked = json.dumps({name: {"Keys": [{"id": {"S": "a"}, "sk": {"N": "7"}}], "ConsistentRead": True}})
        answer = self.aws("batch-get-item", "--request-items", asked)
        self.assertEqual(answer["Responses"][name], [{"id": {"S": "a"}, "sk": {"N": "7"}}])

        query = (
            "query", *table, "--key-condition-expression", "id = :id", "--expression-attribute-values",
            '{":id": {"S": "a"}}', "--consistent-read",
        )
        # The CLI asks for page after page by itself.
        found = self.aws(*query, "--page-size", "3")
        self.assertEqual([int(item["sk"]["N"]) for item in found["Items"]], list(range(1, 12)))
        found = self.aws(*query, "--max-items", "4", "--no-scan-index-forward")
        self.assertEqual([int(item["sk"]["N"]) for item in found["Items"]], [11, 10, 9, 8])
        self.assertIn("NextToken", found)
        found = self.aws("scan", *table, "--select", "COUNT", "--consistent-read")
        self.assertEqual(found["Count"], 11)

        tags = self.aws("list-tags-of-resource", "--resource-arn", description["TableArn"])["Tags"]
        self.assertEqual(tags, [{"Key": "team", "Value": "shop"}])
        self.aws("delete-item", *table, "--key", key)
        self.aws("delete-table", *table)
        self.aws("wait", "table-not-exists", *table)
