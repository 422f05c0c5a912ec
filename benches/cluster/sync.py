#!/usr/bin/env python3
"""Measures `slipring-admin sync` between two nodes: its first copy beside `import`, its memory and its delay.

It also checks that `verify` finds three differences. It needs Linux. Everything listens on 127.0.0.1 only.
"""

import argparse
import http.client
import json
import os
import statistics
import subprocess
import sys
import threading
import time
from pathlib import Path

from cluster import BASE_PORT, Processes, ask, lone_node_command
from streams import call
from workloads import scratch

SOURCE, TARGET = BASE_PORT, BASE_PORT + 2
WRITES_PER_SECOND = 500
WRITERS = 5
VERIFICATION_FAILED = 9


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="a folder with the programs")
    parser.add_argument("--items", type=int, nargs="+", default=[100_000, 1_000_000], help="the sizes of the tables")
    parser.add_argument("--duration", type=float, default=20, help="seconds of writes for the delay")
    parser.set_defaults(dir=None)
    options = parser.parse_args()
    with scratch(options) as work, Processes(work) as processes:
        for port in (SOURCE, TARGET):
            folder = work / str(port)
            folder.mkdir()
            processes.launch(port, lone_node_command(options.programs / "slipring-node", folder, port))
        processes.wait_for("the nodes serve", lambda: ask(SOURCE, "ListTables") and ask(TARGET, "ListTables"))
        admin = Admin(options.programs / "slipring-admin", work)
        print("| items | import, items/s | sync, items/s | sync / import | peak memory of sync, MiB |")
        print("|--:|--:|--:|--:|--:|")
        for items in options.items:
            print(measure_copy(admin, items), flush=True)
        table = f"items-{options.items[0]}"
        check_verify(admin, table)
        processes.launch("sync", [admin.program, *admin.sync("run", table), "--enable-stream", "--repair"])
        processes.wait_for("the job follows", lambda: "following" in (work / "sync.log").read_text())
        print(measure_delay(table, options.duration))


class Admin:
    """Runs `slipring-admin`."""

    def __init__(self, program: Path, work: Path) -> None:
        self.program, self.work = program, work

    def sync(self, command: str, table: str) -> list[str]:
        sides = ["--source", f"http://127.0.0.1:{SOURCE}", "--target", f"http://127.0.0.1:{TARGET}"]
        return ["sync", command, *sides, "--table", table, "--state", str(self.work / f"{table}.state")]

    def run(self, port: int, *words: object) -> tuple[float, float]:
        """Returns the seconds and the peak memory in MiB of a command that must succeed."""
        command = [str(word) for word in (self.program, "--connect", f"127.0.0.1:{port + 1}", *words)]
        begun, peak_kib = time.perf_counter(), 0
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            while process.poll() is None:
                lines = Path(f"/proc/{process.pid}/status").read_text().splitlines()
                peak_kib = max([peak_kib, *(int(line.split()[1]) for line in lines if line.startswith("VmHWM"))])
                time.sleep(0.02)
        if process.returncode != os.EX_OK:
            sys.exit(f"{command} has exited with {process.returncode}")
        return time.perf_counter() - begun, peak_kib / 1024


def measure_copy(admin: Admin, items: int) -> str:
    file, table = admin.work / "items.jsonl", f"items-{items}"
    with file.open("w") as out:
        for number in range(items):
            print(json.dumps({"id": str(number), "n": number, "tags": ["a", "b"], "text": "x" * 200}), file=out)
    admin.run(SOURCE, "create", table, "--key", "id", "--mode", "leader")
    admin.run(SOURCE, "import", table, file)
    admin.run(TARGET, "create", f"imported-{items}", "--key", "id", "--mode", "leader")
    import_s, _ = admin.run(TARGET, "import", f"imported-{items}", file)
    sync_s, peak_mib = admin.run(TARGET, *admin.sync("run", table), "--once")
    return f"| {items:,} | {items / import_s:,.0f} | {items / sync_s:,.0f} | {import_s / sync_s:.2f} | {peak_mib:.0f} |"


def check_verify(admin: Admin, table: str) -> None:
    admin.run(TARGET, "put", table, "1", "{}")
    admin.run(TARGET, "delete", table, "2")
    admin.run(TARGET, "put", table, "surplus", "{}")
    begun = time.perf_counter()
    ran = subprocess.run([admin.program, *admin.sync("verify", table)], capture_output=True, text=True, check=False)
    if ran.returncode != VERIFICATION_FAILED or "1 changed, 1 missing, 1 surplus" not in ran.stdout:
        sys.exit(f"verify has not found the three differences: {ran.stdout}{ran.stderr}")
    print(f"\nverify took {time.perf_counter() - begun:.1f} s: {ran.stdout.splitlines()[0]}")


def measure_delay(table: str, duration_s: float) -> str:
    """Times single items from their acknowledgement at the source until the target has them."""
    end = time.monotonic() + duration_s
    written = [0] * WRITERS

    def keep_writing(writer: int) -> None:
        connection, due = http.client.HTTPConnection("127.0.0.1", SOURCE), time.monotonic()
        while due < end and time.monotonic() < end:
            time.sleep(max(0, due - time.monotonic()))
            item = {"id": {"S": f"{writer}-{written[writer]}"}, "text": {"S": "x" * 200}}
            call(connection, "PutItem", TableName=table, Item=item)
            written[writer] += 1
            due += WRITERS / WRITES_PER_SECOND

    writers = [threading.Thread(target=keep_writing, args=(writer,)) for writer in range(WRITERS)]
    for writer in writers:
        writer.start()
    source, target = (http.client.HTTPConnection("127.0.0.1", port) for port in (SOURCE, TARGET))
    delays_ms: list[float] = []
    while time.monotonic() < end:
        # The pauses vary, so that the items meet every phase of the job's polling.
        time.sleep(len(delays_ms) * 0.037 % 0.25)
        key = {"id": {"S": f"timed-{len(delays_ms)}"}}
        call(source, "PutItem", TableName=table, Item=key)
        begun = time.perf_counter()
        while "Item" not in call(target, "GetItem", TableName=table, Key=key):
            time.sleep(0.005)
        delays_ms.append((time.perf_counter() - begun) * 1000)
    for writer in writers:
        writer.join()
    delay = f"{statistics.median(delays_ms):.0f} ms at the median and {max(delays_ms):.0f} ms at most"
    return f"At {sum(written) / duration_s:.0f} writes a second, {len(delays_ms)} items arrived after {delay}."


if __name__ == "__main__":
    main()
