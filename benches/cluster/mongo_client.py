"""Makes the requests of `work_clients.py` of MongoDB. Only this module imports pymongo."""

import contextlib
from collections.abc import Iterator, Sequence
from typing import Any

import mongodb
import pymongo  # type: ignore[import-not-found, unused-ignore]
from bulk_items import PATIENCE_S, TABLE
from work_clients import Json, item, partition_key, sort_key


def document_id(number: int) -> str:
    return f"{partition_key(number)}/{sort_key(number)}"


class MongoClient:
    """A pool of connections to the primary, for all threads. Only the write concern differs from the defaults."""

    def __init__(self, driver: Any) -> None:
        self.driver = driver
        self.items = driver["bench"][TABLE]

    def create_index(self) -> None:
        self.items.create_index("g")

    def load(self, numbers: Sequence[int]) -> None:
        """Inserts, because upserts would take more than a minute."""
        documents = [{"_id": document_id(number), **item(number)} for number in numbers]
        self.items.insert_many(documents)

    def scan(self, n: int) -> list[Json]:
        return list(self.items.find({"n": n}))

    def query(self, p: str, limit: int) -> list[Json]:
        # In ASCII, "0" follows "/".
        ids = {"$gt": f"{p}/", "$lt": f"{p}0"}
        return list(self.items.find({"_id": ids}, limit=limit, batch_size=limit))

    def query_index(self, g: str) -> list[Json]:
        return list(self.items.find({"g": g}))

    def get(self, numbers: Sequence[int]) -> list[Json]:
        ids = [document_id(number) for number in numbers]
        return list(self.items.find({"_id": {"$in": ids}}))

    def update(self, number: int) -> None:
        wanted = {"_id": document_id(number)}
        self.items.find_one_and_update(wanted, {"$inc": {"c": 1}}, return_document=pymongo.ReturnDocument.AFTER)

    def transact(self, numbers: Sequence[int]) -> None:
        def update_all(session: object) -> None:
            for number in numbers:
                self.items.update_one({"_id": document_id(number)}, {"$inc": {"c": 1}}, session=session)

        with self.driver.start_session() as session:
            session.with_transaction(update_all)

    def put(self, numbers: Sequence[int]) -> None:
        upserts = [pymongo.ReplaceOne({"_id": document_id(number)}, item(number), upsert=True) for number in numbers]
        self.items.bulk_write(upserts, ordered=False)

    def counters(self) -> list[int]:
        """Returns for each item how often it has been updated."""
        documents = self.items.find({}, {"_id": False, "c": True})
        return [document.get("c", 0) for document in documents]


@contextlib.contextmanager
def mongo_client() -> Iterator[MongoClient]:
    """Connects to the replica set of `mongodb.replica_set`."""
    primary = f"127.0.0.1:{mongodb.PORTS[0]}"
    timeout_ms = PATIENCE_S * 1000
    with pymongo.MongoClient(primary, w="majority", journal=True, socketTimeoutMS=timeout_ms) as driver:
        yield MongoClient(driver)
