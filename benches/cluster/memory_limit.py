"""Limits the memory of a process together with its page cache, and watches what the process uses."""

import contextlib
import os
import sys
import threading
from collections.abc import Iterable, Iterator
from pathlib import Path

SAMPLE_INTERVAL_S = 0.05


@contextlib.contextmanager
def memory_limit(limit_bytes: int) -> Iterator[list[str]]:
    """Makes a cgroup below this process's own. Yields the prefix that runs a command in it."""
    with contextlib.ExitStack() as cleanup:
        try:
            group = own_cgroup() / f"slipring-bench-{os.getpid()}"
            group.mkdir()
            cleanup.callback(group.rmdir)
            set_limit(group, limit_bytes)
        except OSError as error:
            sys.exit(f"cannot make a memory cgroup: {error}\nSee benches/cluster/README.md, or omit the part `disk`.")
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]


def own_cgroup() -> Path:
    """Returns the folder of this process's cgroup in the hierarchy that controls memory."""
    memberships = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    paths = {name: Path(path) for _, controllers, path in memberships for name in controllers.split(",")}
    is_v1 = "memory" in paths
    own = paths.get("memory" if is_v1 else "")
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        _, _, _, root, mount_point, *_, kind, _, flags = line.split()
        has_memory = (kind == "cgroup" and "memory" in flags.split(",")) if is_v1 else kind == "cgroup2"
        if has_memory and own and own.is_relative_to(root):
            return mount_point / own.relative_to(root)
    raise OSError("no cgroup file system with the memory controller is mounted")


def set_limit(group: Path, limit_bytes: int) -> None:
    """Also turns swapping off for the group, because swap would add to its memory."""
    for limit, swap in [("memory.limit_in_bytes", "memory.swappiness"), ("memory.max", "memory.swap.max")]:
        if (group / limit).exists():
            (group / limit).write_text(str(limit_bytes))
            if (group / swap).exists():
                (group / swap).write_text("0")
            return
    raise OSError(f"{group.parent}/cgroup.subtree_control does not list `memory`")


def evict(files: Iterable[Path]) -> None:
    """Drops files from the page cache, because pages that another cgroup has read do not count for the limit."""
    for path in files:
        with path.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def counter(pid: int, file: str, name: str) -> int:
    """Reads a number from a file in /proc/PID. Returns 0 if the process has ended."""
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{pid}/{file}").read_text().splitlines():
            if line.startswith(f"{name}:"):
                return int(line.split()[1])
    return 0


@contextlib.contextmanager
def anonymous_mib(pid: int) -> Iterator[list[float]]:
    """Yields a growing list of samples, because Linux records no peak of anonymous memory alone."""
    samples: list[float] = []
    over = threading.Event()

    def sample() -> None:
        while not over.wait(SAMPLE_INTERVAL_S):
            samples.append(counter(pid, "status", "RssAnon") / 1024)

    threading.Thread(target=sample).start()
    try:
        yield samples
    finally:
        over.set()
