"""Four documents with known distances from a query."""

import time
import zlib

DOCUMENTS = {
    "a": ("red apple pie", "food"),
    "b": ("green apple", "food"),
    "c": ("red apple laptop sale", "tech"),
    "d": ("fast network switch", "tech"),
}
QUERY = "red apple pie"
# Cosine distances from QUERY.
DISTANCE = {"a": 0, "c": 1 - 2 / 12**0.5, "b": 1 - 1 / 6**0.5, "d": 1}
DIMENSIONS = 97


def embed(text):
    vector = [0.0] * DIMENSIONS
    for word in text.split():
        vector[zlib.crc32(word.encode()) % DIMENSIONS] += 1
    return vector


def expect(search, ids):
    """Searches are eventually consistent, so wait for the ranking."""
    deadline = time.monotonic() + 60
    found = search()
    while [id for id, _ in found] != list(ids):
        assert time.monotonic() < deadline, (found, ids)
        time.sleep(0.1)
        found = search()
    assert all(abs(distance - DISTANCE[id]) < 1e-5 for id, distance in found), found
