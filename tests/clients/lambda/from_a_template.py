"""Runs handler.py behind AWS's runtime emulator, for a node that has template.yaml as its seed.

The arguments are the address that the node calls, and a free one for the runtime's API.
"""

import sys
import tempfile
from pathlib import Path

from behind_the_emulator import post, running_emulator

NAMES = {
    "orders": ["fail", "raise", *(f"order-{number}" for number in range(40))],
    "refunds": [f"refund-{number}" for number in range(40)],
}


def main(folder):
    # The records pile up before the emulator starts, so both triggers have many calls to make.
    for table, names in NAMES.items():
        for name in names:
            post("/", {"TableName": table, "Item": {"id": {"S": name}, "total": {"N": "1.5"}}}, "PutItem")
    with running_emulator(folder, *sys.argv[1:]) as process:
        post("/testing/triggers", {"timeout_ms": 180_000})
        assert process.poll() is None, "the emulator has crashed"
    handled = set((folder / "handled").read_text().splitlines())
    assert handled == {f"{name} 1.5" for names in NAMES.values() for name in names}, handled


with tempfile.TemporaryDirectory() as temporary:
    main(Path(temporary))
