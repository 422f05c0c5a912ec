"""Indexes: queries and scans by them, what they show, and how one comes to a table that is there."""

import re
import time

from .case import VALIDATION, Case, N, S, key_parameters, unique_name

BAD = "One or more parameter values were invalid: "
KEYS = [{"AttributeName": "city", "KeyType": "HASH"}, {"AttributeName": "age", "KeyType": "RANGE"}]
LOCAL_KEYS = [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "age", "KeyType": "RANGE"}]


def index(name, keys, kind="ALL", *others):
    projection = {"ProjectionType": kind, **({"NonKeyAttributes": list(others)} if others else {})}
    return {"IndexName": name, "KeySchema": keys, "Projection": projection}


class Indexes(Case):
    has_table = False

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        from .case import create_table, delete_table

        parameters = key_parameters("S", "N")
        parameters["AttributeDefinitions"] += [
            {"AttributeName": "city", "AttributeType": "S"},
            {"AttributeName": "age", "AttributeType": "N"},
        ]
        cls.table = create_table(
            "S", "N", **parameters,
            GlobalSecondaryIndexes=[
                index("all", KEYS), index("keys", KEYS, "KEYS_ONLY"), index("some", KEYS, "INCLUDE", "note"),
            ],
            LocalSecondaryIndexes=[index("local", LOCAL_KEYS, "KEYS_ONLY")],
        )
        cls.addClassCleanup(delete_table, cls.table)
        cls.items = [
            {"id": S(f"p{at % 3}"), "sk": N(at), "city": S("Oslo" if at % 2 else "Rome"), "age": N(at // 4),
             "note": S("n"), "more": S("m")}
            for at in range(40)
        ]
        for item in cls.items:
            cls.client.put_item(TableName=cls.table, Item=item)
        # It is in no index.
        cls.client.put_item(TableName=cls.table, Item={"id": S("p0"), "sk": N(99), "city": S("Oslo")})

    def setUp(self):
        super().setUp()
        self.wait_for_index(self.table, "all", "city", "age")

    def wait_for_index(self, table, name, *keys):
        """Waits until three nodes in a row show every write, because each reads only one replica."""
        items = self.client.scan(TableName=table, ConsistentRead=True)["Items"]
        expected = [item for item in items if all(key in item for key in keys)]

        def is_whole():
            found = self.client.scan(TableName=table, IndexName=name)["Items"]
            return len(found) == len(expected) and all(item in found for item in expected)

        deadline = time.monotonic() + 60
        while not all(is_whole() for _ in range(3)):
            self.assertLess(time.monotonic(), deadline, f"the index {name} differs from its table")
            time.sleep(0.05)

    def found(self, operation="query", **parameters):
        items = []
        while True:
            page = getattr(self.client, operation)(TableName=self.table, **parameters)
            items += page["Items"]
            if "LastEvaluatedKey" not in page:
                return items
            parameters["ExclusiveStartKey"] = page["LastEvaluatedKey"]

    def of_oslo(self, name, condition="city = :c", values=None, **parameters):
        values = {":c": S("Oslo"), **(values or {})}
        return self.found(
            IndexName=name, KeyConditionExpression=condition, ExpressionAttributeValues=values, **parameters
        )

    def numbers(self, items):
        return [int(item["sk"]["N"]) for item in items]

    def test_a_query_finds_all_in_the_order_of_the_sort_key(self):
        expected = [at for at in range(40) if at % 2]
        for limit in (1, 3, 100):
            found = self.of_oslo("all", Limit=limit)
            self.assertEqual(sorted(self.numbers(found)), expected)
            ages = [int(item["age"]["N"]) for item in found]
            self.assertEqual(ages, sorted(ages))
        backwards = self.of_oslo("all", ScanIndexForward=False, Limit=4)
        self.assertEqual(self.numbers(backwards), self.numbers(self.of_oslo("all"))[::-1])
        young = self.of_oslo("all", "city = :c AND age BETWEEN :a AND :b", {":a": N(2), ":b": N(3)})
        self.assertEqual(sorted(self.numbers(young)), [9, 11, 13, 15])

    def test_what_an_index_shows(self):
        keys = {"id", "sk", "city", "age"}
        for name, shown in (("all", keys | {"note", "more"}), ("keys", keys), ("some", keys | {"note"})):
            for item in self.of_oslo(name) + self.found("scan", IndexName=name):
                self.assertEqual(set(item), shown, name)
        counted = self.client.query(
            TableName=self.table, IndexName="keys", Select="COUNT", KeyConditionExpression="city = :c",
            ExpressionAttributeValues={":c": S("Rome")}, ReturnConsumedCapacity="INDEXES",
        )
        self.assertEqual(counted["Count"], 20)
        self.assertEqual(set(counted["ConsumedCapacity"]["GlobalSecondaryIndexes"]), {"keys"})

    def test_a_scan_of_an_index_has_what_is_in_it(self):
        self.assertEqual(sorted(self.numbers(self.found("scan", IndexName="all", Limit=9))), list(range(40)))
        parts = [self.found("scan", IndexName="all", TotalSegments=3, Segment=at) for at in range(3)]
        self.assertEqual(sorted(self.numbers(sum(parts, []))), list(range(40)))
        self.assertEqual(sorted(self.numbers(self.found("scan", IndexName="local", Limit=7))), list(range(40)))

    def test_a_local_index_can_be_read_consistently(self):
        asked = {"IndexName": "local", "ConsistentRead": True, "KeyConditionExpression": "id = :i AND age >= :a"}
        for age in range(5):
            key = {"id": S("p1"), "sk": N(1)}
            self.client.update_item(
                TableName=self.table, Key=key, UpdateExpression="SET age = :a",
                ExpressionAttributeValues={":a": N(1000 + age)},
            )
            found = self.found(ExpressionAttributeValues={":i": S("p1"), ":a": N(1000)}, **asked)
            self.assertEqual([item["age"] for item in found], [N(1000 + age)])
            self.assertEqual(set(found[0]), {"id", "sk", "age"})
        everything = self.found(ExpressionAttributeValues={":i": S("p1"), ":a": N(1000)}, Select="ALL_ATTRIBUTES", **asked)
        self.assertIn("more", everything[0])
        self.client.put_item(TableName=self.table, Item=self.items[1])

    def test_refusals(self):
        condition = {"KeyConditionExpression": "city = :c", "ExpressionAttributeValues": {":c": S("Oslo")}}
        self.refused(
            VALIDATION, "Consistent reads are not supported on global secondary indexes", "query",
            TableName=self.table, IndexName="all", ConsistentRead=True, **condition,
        )
        self.refused(
            VALIDATION,
            "One or more parameter values were invalid: Select type ALL_ATTRIBUTES is not supported for global "
            "secondary index keys because its projection type is not ALL",
            "query", TableName=self.table, IndexName="keys", Select="ALL_ATTRIBUTES", **condition,
        )
        self.refused(
            VALIDATION, "Query condition missed key schema element: city", "query", TableName=self.table,
            IndexName="all", KeyConditionExpression="id = :c", ExpressionAttributeValues={":c": S("x")},
        )

    def test_attributes_that_a_global_index_lacks_are_refused(self):
        query = {
            "TableName": self.table, "IndexName": "some", "KeyConditionExpression": "city = :c",
            "ExpressionAttributeValues": {":c": S("Oslo")},
        }
        filtered = BAD + "Secondary index some does not project one or more filter attributes: [more]"
        self.invalid(filtered, "query", **query, FilterExpression="attribute_not_exists(more)")
        projected = BAD + "Global secondary index some does not project [more]"
        self.invalid(projected, "query", **query, ProjectionExpression="note, more.deeper")
        self.invalid(projected, "scan", TableName=self.table, IndexName="some", AttributesToGet=["more"])
        found = self.of_oslo("some", FilterExpression="attribute_exists(note)", ProjectionExpression="sk, age")
        self.assertEqual(len(found), 20)
        self.assertEqual(self.found("scan", IndexName="local", ProjectionExpression="more")[0], {"more": S("m")})

    def test_every_write_refuses_an_index_key_that_is_too_long(self):
        key, long = {"id": S("long"), "sk": N(1)}, S("x" * 2049)
        text = BAD + "Size limit exceeded for Index Key city Actual Size: 2049 bytes Max Size: 2048 bytes IndexName: all"
        put = {"TableName": self.table, "Item": {**key, "city": long}}
        self.invalid(text, "put_item", **put)
        self.invalid(text, "batch_write_item", RequestItems={self.table: [{"PutRequest": {"Item": put["Item"]}}]})
        self.invalid(text, "update_item", TableName=self.table, Key=key, AttributeUpdates={"city": {"Value": long}})
        cancelled = re.compile(r"\[ValidationError\]")
        self.refused("TransactionCanceledException", cancelled, "transact_write_items", TransactItems=[{"Put": put}])
        # Only the node that decides the update knows the value that it copies.
        self.client.put_item(TableName=self.table, Item={**key, "more": long})
        copy = {"TableName": self.table, "Key": key, "UpdateExpression": "SET city = more"}
        self.invalid(text, "update_item", **copy)
        self.refused("TransactionCanceledException", cancelled, "transact_write_items", TransactItems=[{"Update": copy}])
        self.assertNotIn("city", self.get(key))

    def test_an_old_style_update_names_the_index_whose_key_it_breaks(self):
        text = BAD + "Type mismatch for Index Key city Expected: S Actual: N IndexName: all"
        self.invalid(text, "update_item", TableName=self.table, Key=self.key(N(1)), AttributeUpdates={"city": {"Value": N(1)}})

    def test_a_new_index_cannot_give_an_attribute_another_type(self):
        for attribute in ("city", "id"):
            self.invalid(
                re.compile(BAD + "Attributes cannot be redefined"), "update_table", TableName=self.table,
                AttributeDefinitions=[{"AttributeName": attribute, "AttributeType": "N"}],
                GlobalSecondaryIndexUpdates=[{"Create": index("other", [{"AttributeName": attribute, "KeyType": "HASH"}])}],
            )

    def test_indexes_that_no_table_can_have(self):
        parameters = {"TableName": unique_name(), "BillingMode": "PAY_PER_REQUEST", **key_parameters("S", "N")}
        by_id = LOCAL_KEYS[:1]
        twice = [*by_id, {"AttributeName": "id", "KeyType": "RANGE"}]
        spare = [*parameters["AttributeDefinitions"], {"AttributeName": "spare", "AttributeType": "S"}]
        cases = {
            BAD + "List of GlobalSecondaryIndexes is empty": {"GlobalSecondaryIndexes": []},
            BAD + "List of LocalSecondaryIndexes is empty": {"LocalSecondaryIndexes": []},
            BAD + "Duplicate element in NonKeyAttributes: a":
                {"GlobalSecondaryIndexes": [index("one", by_id, "INCLUDE", "a", "a")]},
            "Both the Hash Key and the Range Key element in the KeySchema have the same name":
                {"LocalSecondaryIndexes": [index("one", twice)]},
            BAD + "Some AttributeDefinitions are not used. AttributeDefinitions: [id, sk, spare], keys used: [id, sk]":
                {"GlobalSecondaryIndexes": [index("one", by_id)], "AttributeDefinitions": spare},
        }
        for text, more in cases.items():
            with self.subTest(text):
                self.invalid(text, "create_table", **{**parameters, **more})

    def test_an_update_has_one_action_for_each_index(self):
        change, delete = {"Update": {"IndexName": "all"}}, {"Delete": {"IndexName": "all"}}
        cases = {
            "action is allowed per GlobalSecondaryIndexUpdate object": [{**change, **delete}],
            "update per index is allowed simultaneously. Index: all": [change, change],
        }
        for text, updates in cases.items():
            text = f"{BAD}Only one global secondary index {text}"
            self.invalid(text, "update_table", TableName=self.table, GlobalSecondaryIndexUpdates=updates)

    def test_an_index_comes_to_a_table_that_is_there(self):
        name = self.new_table()
        for at in range(30):
            self.client.put_item(TableName=name, Item={"id": S(str(at)), "n": N(at % 3)})
        self.client.update_table(
            TableName=name, AttributeDefinitions=[{"AttributeName": "n", "AttributeType": "N"}],
            GlobalSecondaryIndexUpdates=[
                {"Create": index("by-n", [{"AttributeName": "n", "KeyType": "HASH"}])}
            ],
        )
        while self.client.describe_table(TableName=name)["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"] != "ACTIVE":
            time.sleep(0.05)
        self.wait_for_index(name, "by-n")
        page = self.client.query(
            TableName=name, IndexName="by-n", KeyConditionExpression="n = :n", ExpressionAttributeValues={":n": N(2)}
        )
        self.assertEqual(page["Count"], 10)

    def test_keys_of_several_attributes(self):
        def key(*names):
            return [{"AttributeName": name, "KeyType": "RANGE" if name in ("c", "d") else "HASH"} for name in names]

        parameters = key_parameters()
        parameters["AttributeDefinitions"] += [{"AttributeName": name, "AttributeType": "N"} for name in "abcd"]
        name = self.new_table(**parameters, GlobalSecondaryIndexes=[index("several", key("a", "b", "c", "d"))])
        shown = self.client.describe_table(TableName=name)["Table"]["GlobalSecondaryIndexes"][0]["KeySchema"]
        self.assertEqual(shown, key("a", "b", "c", "d"))
        for at in range(48):
            parts = {"a": N(at % 2), "b": N(at // 2 % 2), "c": N(at // 4 % 3), "d": N(at // 12)}
            self.client.put_item(TableName=name, Item={"id": S(str(at)), **parts})
        self.wait_for_index(name, "several")

        def query(condition, *values, **others):
            numbers = {f":{at}": N(value) for at, value in enumerate(values)}
            return self.client.query(
                TableName=name, IndexName="several", KeyConditionExpression=condition,
                ExpressionAttributeValues=numbers, **others,
            )

        found = [(int(item["c"]["N"]), int(item["d"]["N"])) for item in query("a = :0 AND b = :1", 1, 0)["Items"]]
        self.assertEqual(found, [(c, d) for c in range(3) for d in range(4)])
        self.assertEqual(query("a = :0 AND b = :1 AND c = :2 AND d >= :3", 1, 0, 2, 2)["Count"], 2)
        first = query("a = :0 AND b = :1 AND c > :2", 1, 0, 0, Limit=3)
        rest = query("a = :0 AND b = :1 AND c > :2", 1, 0, 0, ExclusiveStartKey=first["LastEvaluatedKey"])
        self.assertEqual((first["Count"], rest["Count"]), (3, 5))
        equal = {"ComparisonOperator": "EQ", "AttributeValueList": [N(1)]}
        old_style = self.client.query(TableName=name, IndexName="several", KeyConditions=dict.fromkeys("abc", equal))
        self.assertEqual(old_style["Count"], 4)
        # Those behind a part that is missing or no equality cannot be compared.
        refused = {
            "a = :0": "Query condition missed key schema element: b",
            "a = :0 AND b > :1": "Query key condition not supported",
            "a = :0 AND b = :1 AND d = :2": "RANGE key attributes c must have equality conditions specified in the "
            "query because a condition is present on key attribute d",
        }
        for condition, message in refused.items():
            values = {f":{at}": N(1) for at in range(condition.count(":"))}
            self.refused(
                VALIDATION, message, "query", TableName=name, IndexName="several", KeyConditionExpression=condition,
                ExpressionAttributeValues=values,
            )

    def test_what_writes_cost_in_indexes(self):
        item = {"id": S("cost"), "sk": N(1), "city": S("Bern"), "age": N(1), "more": S("m" * 1500)}

        def cost(operation="put_item", **parameters):
            answer = getattr(self.client, operation)(
                TableName=self.table, ReturnConsumedCapacity="INDEXES", **parameters
            )["ConsumedCapacity"]
            indexes = {**answer.get("LocalSecondaryIndexes", {}), **answer.get("GlobalSecondaryIndexes", {})}
            indexes = {name: units["CapacityUnits"] for name, units in indexes.items()}
            self.assertEqual(answer["CapacityUnits"], answer["Table"]["CapacityUnits"] + sum(indexes.values()))
            return indexes

        self.assertEqual(cost(Item=item), {"all": 2, "keys": 1, "some": 1, "local": 1})
        self.assertEqual(cost(Item=item), {})
        self.assertEqual(cost(Item={**item, "more": S("x")}), {"all": 2})
        self.assertEqual(cost(Item={**item, "more": S("x"), "city": S("Rome")}), {"all": 2, "keys": 2, "some": 2})
        key = {"id": item["id"], "sk": item["sk"]}
        self.assertEqual(cost("delete_item", Key=key), {"all": 1, "keys": 1, "some": 1, "local": 1})
        self.assertEqual(cost("delete_item", Key=key), {})

    def test_which_collections_many_writes_changed(self):
        items = [{"id": S(f"many{at // 2}"), "sk": N(at), "age": N(at)} for at in range(4)]
        batch = {"RequestItems": {self.table: [{"PutRequest": {"Item": item}} for item in items]}}
        actions = {"TransactItems": [{"Put": {"TableName": self.table, "Item": item}} for item in items]}
        for operation, parameters in (("batch_write_item", batch), ("transact_write_items", actions)):
            answer = getattr(self.client, operation)(**parameters, ReturnItemCollectionMetrics="SIZE")
            collections = answer["ItemCollectionMetrics"][self.table]
            self.assertEqual([one["ItemCollectionKey"]["id"]["S"] for one in collections], ["many0", "many1"])
        for item in items:
            self.client.delete_item(TableName=self.table, Key={"id": item["id"], "sk": item["sk"]})
