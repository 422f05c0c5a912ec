"""PartiQL through the libraries that speak it: pydynamodb's DB-API and awswrangler's data frames."""

import awswrangler
import pydynamodb

from . import endpoints
from .case import Case, N, S


class DbApi(Case):
    sort = "N"

    def setUp(self):
        self.connection = pydynamodb.connect(endpoint_url=endpoints.next_endpoint(), region_name="us-east-1")
        self.addCleanup(self.connection.close)
        self.cursor = self.connection.cursor()
        self.partition_key = self.key()["id"]["S"]
        self.insert = f"INSERT INTO \"{self.table}\" VALUE {{'id': ?, 'sk': ?, 'note': ?}}"

    def rows(self, columns, rest=""):
        self.cursor.execute(f'SELECT {columns} FROM "{self.table}" WHERE id = ? {rest}', [self.partition_key])
        return self.cursor.fetchall()

    def test_rows_are_inserted_updated_selected_and_deleted(self):
        self.cursor.executemany(self.insert, [[self.partition_key, at, f"note {at}"] for at in range(25)])
        one = [self.partition_key, 23]
        self.cursor.execute(f'UPDATE "{self.table}" SET note = ? WHERE id = ? AND sk = ?', ["it's new", *one])
        self.assertEqual(self.rows("sk, note", "AND sk > 22 ORDER BY sk DESC"), [(24, "note 24"), (23, "it's new")])
        self.cursor.execute(f'DELETE FROM "{self.table}" WHERE id = ? AND sk = ?', one)
        self.assertEqual(self.rows("sk"), [(at,) for at in range(25) if at != 23])
        self.assertEqual(self.rows("sk", "LIMIT 2"), [(0,), (1,)])

    def test_values_keep_their_types(self):
        note = {"bytes": b"\x00\x7f", "list": ["a", 1.5, None], "set": {"x", "y"}, "true": True}
        self.cursor.execute(self.insert, [self.partition_key, 1, note])
        self.assertEqual(self.rows("note"), [(note,)])

    def test_a_transaction_does_all_or_nothing(self):
        def commit(*numbers):
            self.connection.autocommit = False
            self.connection.begin()
            cursor = self.connection.cursor()
            for number in numbers:
                cursor.execute(self.insert, [self.partition_key, number, "together"])
            self.connection.commit()

        commit(1, 2)
        with self.assertRaisesRegex(pydynamodb.error.Error, "DuplicateItem"):
            commit(3, 2)
        stored = [self.get({"id": S(self.partition_key), "sk": N(number)}) for number in (1, 2, 3)]
        self.assertEqual([item is not None for item in stored], [True, True, False])


class DataFrames(Case):
    sort = "N"

    def test_a_frame_has_all_pages_of_a_select(self):
        awswrangler.config.dynamodb_endpoint_url = endpoints.next_endpoint()
        self.addCleanup(awswrangler.config.reset)
        for at in range(12):
            item = {"id": S("ab"[at % 2]), "sk": N(at), "text": S("x" * 200_000)}
            self.client.put_item(TableName=self.table, Item=item)
        pages = list(awswrangler.dynamodb.read_partiql_query(f'SELECT sk FROM "{self.table}"', chunked=True))
        self.assertGreater(len(pages), 1)
        self.assertEqual(sorted(sk for page in pages for sk in page.get("sk", [])), list(range(12)))
        query = f'SELECT id, sk FROM "{self.table}" WHERE id = ? AND sk > ?'
        frame = awswrangler.dynamodb.read_partiql_query(query, parameters=["b", 7])
        self.assertEqual(frame.to_dict("records"), [{"id": "b", "sk": 9}, {"id": "b", "sk": 11}])
