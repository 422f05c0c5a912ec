"""Backups: taken, restored to any second, exported and imported, each request at the next node."""

import time

from botocore.exceptions import ClientError

from .case import N, Case, S, create_table, delete_table, unique_name, until, wait_until_there


class Backups(Case):
    has_table = False

    def setUp(self):
        self.table = create_table(
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}, {"AttributeName": "city", "AttributeType": "S"}],
            GlobalSecondaryIndexes=[{
                "IndexName": "by-city",
                "KeySchema": [{"AttributeName": "city", "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "ALL"},
            }],
        )
        self.addCleanup(delete_table, self.table)

    def take(self, name):
        """Takes a backup, and waits for it. Its ARN."""
        details = self.client.create_backup(TableName=self.table, BackupName=name)["BackupDetails"]
        self.assertEqual((details["BackupName"], details["BackupStatus"], details["BackupType"]), (name, "CREATING", "USER"))
        arn = details["BackupArn"]
        while self.client.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"] != "AVAILABLE":
            time.sleep(0.05)
        return arn

    def restore(self, operation, **parameters):
        """Begins a restore. A node stops waiting for the new table after ten seconds, so it is then polled."""
        name = parameters["TargetTableName"]
        try:
            description = operation(**parameters)["TableDescription"]
        except ClientError as error:
            if "is still being created" not in str(error):
                raise
            wait_until_there(name)
        else:
            self.assertEqual((description["TableName"], description["TableStatus"]), (name, "CREATING"))

    def put(self, key, number):
        self.client.put_item(TableName=self.table, Item={"id": S(key), "city": S("Oslo"), "n": N(number)})

    def test_a_table_comes_back_as_it_was(self):
        self.put("a", 1)
        self.put("b", 2)
        arn = self.take("Before_the.change")
        self.put("a", 3)
        source = self.client.describe_backup(BackupArn=arn)["BackupDescription"]["SourceTableDetails"]
        self.assertEqual((source["TableName"], source["ItemCount"]), (self.table, 2))

        restored = unique_name()
        self.addCleanup(delete_table, restored)
        self.restore(self.client.restore_table_from_backup, TargetTableName=restored, BackupArn=arn)
        wait_until_there(restored)
        items = self.client.scan(TableName=restored, ConsistentRead=True)["Items"]
        self.assertEqual({item["id"]["S"]: item["n"]["N"] for item in items}, {"a": "1", "b": "2"})
        indexes = self.client.describe_table(TableName=restored)["Table"]["GlobalSecondaryIndexes"]
        self.assertEqual([index["IndexName"] for index in indexes], ["by-city"])

        with self.assertRaises(ClientError) as refused:
            self.client.restore_table_from_backup(TargetTableName=restored, BackupArn=arn)
        self.assertEqual(refused.exception.response["Error"]["Code"], "TableAlreadyExistsException")

    def test_an_item_that_is_older_than_an_index_comes_back_although_it_does_not_fit(self):
        self.put("a", 1)
        keys = [{"AttributeName": "n", "KeyType": "HASH"}]
        self.client.update_table(
            TableName=self.table, AttributeDefinitions=[{"AttributeName": "n", "AttributeType": "S"}],
            GlobalSecondaryIndexUpdates=[{"Create": {"IndexName": "by-n", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}}],
        )
        restored = unique_name()
        self.addCleanup(delete_table, restored)
        self.restore(
            self.client.restore_table_from_backup,
            TargetTableName=restored,
            BackupArn=self.take("with-a-misfit"),
        )
        wait_until_there(restored)
        self.assertEqual(self.client.scan(TableName=restored, ConsistentRead=True)["Items"][0]["n"], N(1))

    def test_backups_are_listed_page_by_page_and_deleted(self):
        arns = [self.take(f"number-{number}") for number in range(3)]
        pages = self.client.get_paginator("list_backups").paginate(TableName=self.table, PaginationConfig={"PageSize": 1})
        listed = [backup["BackupArn"] for page in pages for backup in page["BackupSummaries"]]
        self.assertEqual(listed, arns)
        deleted = self.client.delete_backup(BackupArn=arns[0])["BackupDescription"]["BackupDetails"]
        self.assertEqual(deleted["BackupStatus"], "DELETED")
        with self.assertRaises(ClientError) as refused:
            self.client.describe_backup(BackupArn=arns[0])
        self.assertEqual(refused.exception.response["Error"]["Code"], "BackupNotFoundException")
        left = self.client.list_backups(TableName=self.table)["BackupSummaries"]
        self.assertEqual([backup["BackupName"] for backup in left], ["number-1", "number-2"])

    def test_a_restored_table_has_the_indexes_that_are_named(self):
        self.put("a", 1)
        arn = self.take("with-its-index")
        restored = unique_name()
        self.addCleanup(delete_table, restored)
        keys = [{"AttributeName": "city", "KeyType": "HASH"}]
        index = {"IndexName": "by-city", "KeySchema": keys, "Projection": {"ProjectionType": "KEYS_ONLY"}}
        self.restore(
            self.client.restore_table_from_backup,
            TargetTableName=restored,
            BackupArn=arn,
            GlobalSecondaryIndexOverride=[index],
        )
        wait_until_there(restored)
        found = []
        while not found:
            found = self.client.query(
                TableName=restored, IndexName="by-city",
                KeyConditionExpression="city = :c", ExpressionAttributeValues={":c": S("Oslo")},
            )["Items"]
        self.assertEqual(found, [{"id": S("a"), "city": S("Oslo")}])

        without = unique_name()
        self.addCleanup(delete_table, without)
        self.restore(
            self.client.restore_table_from_backup,
            TargetTableName=without,
            BackupArn=arn,
            GlobalSecondaryIndexOverride=[],
        )
        wait_until_there(without)
        self.assertNotIn("GlobalSecondaryIndexes", self.client.describe_table(TableName=without)["Table"])

    def test_any_second_is_restored_exported_and_imported(self):
        def recovery():
            described = self.client.describe_continuous_backups(TableName=self.table)
            return described["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]

        def turn(on):
            self.client.update_continuous_backups(TableName=self.table, PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": on})

        def numbers(table):
            wait_until_there(table)
            return {item["id"]["S"]: item["n"]["N"] for item in self.client.scan(TableName=table, ConsistentRead=True)["Items"]}

        self.assertEqual(recovery(), {"PointInTimeRecoveryStatus": "DISABLED"})
        self.put("a", 1)
        turn(True)
        self.assertEqual(until(recovery, "EarliestRestorableDateTime")["RecoveryPeriodInDays"], 35)
        self.client.transact_write_items(TransactItems=[{"Put": {"TableName": self.table, "Item": {"id": S("b"), "n": N(2)}}}])
        then = int(time.time()) + 1
        time.sleep(1.05)
        self.put("a", 3)
        earlier, latest, imported = tables = [unique_name() for _ in range(3)]
        for table in tables:
            self.addCleanup(delete_table, table)
        self.restore(
            self.client.restore_table_to_point_in_time,
            SourceTableName=self.table,
            TargetTableName=earlier,
            RestoreDateTime=then,
        )
        self.assertEqual(numbers(earlier), {"a": "1", "b": "2"})
        self.restore(
            self.client.restore_table_to_point_in_time,
            SourceTableName=self.table,
            TargetTableName=latest,
            UseLatestRestorableTime=True,
        )
        self.assertEqual(numbers(latest), {"a": "3", "b": "2"})

        source = self.client.describe_table(TableName=self.table)["Table"]
        asked = dict(TableArn=source["TableArn"], S3Bucket="exports", S3Prefix=self.table, ExportTime=then, ClientToken=self.table)
        arn, again = (self.client.export_table_to_point_in_time(**asked)["ExportDescription"]["ExportArn"] for _ in range(2))
        export = until(lambda: self.client.describe_export(ExportArn=arn)["ExportDescription"], "EndTime")
        self.assertEqual((export["ExportStatus"], export.get("ItemCount"), again), ("COMPLETED", 2, arn), export)
        self.assertEqual([one["ExportArn"] for one in self.client.list_exports(TableArn=source["TableArn"])["ExportSummaries"]], [arn])

        for compression, status in [("NONE", "FAILED"), ("GZIP", "COMPLETED")]:
            begun = self.client.import_table(
                S3BucketSource={"S3Bucket": "exports", "S3KeyPrefix": export["ExportManifest"].replace("manifest-summary.json", "data/")},
                InputFormat="DYNAMODB_JSON", InputCompressionType=compression,
                TableCreationParameters={
                    "TableName": imported, "KeySchema": source["KeySchema"], "BillingMode": "PAY_PER_REQUEST",
                    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
                },
            )["ImportTableDescription"]
            ended = until(lambda: self.client.describe_import(ImportArn=begun["ImportArn"])["ImportTableDescription"], "EndTime")
            self.assertEqual(ended["ImportStatus"], status, ended)
        self.assertEqual(numbers(imported), {"a": "1", "b": "2"})
        page = self.client.list_imports(TableArn=begun["TableArn"], PageSize=1)
        rest = self.client.list_imports(TableArn=begun["TableArn"], NextToken=page["NextToken"])
        self.assertEqual([one["ImportArn"] for one in rest["ImportSummaryList"]], [begun["ImportArn"]])
        turn(False)
        self.assertEqual(recovery(), {"PointInTimeRecoveryStatus": "DISABLED"})
