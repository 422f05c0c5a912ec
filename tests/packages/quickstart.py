"""Follows the quickstart with installed programs, until it kills a node: quickstart.py PAGE PROGRAMS"""

import os
import re
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

# An indented command, and the lines that it prints.
STEP = re.compile(r"^    \$ (.*)\n((?:    (?!\$ ).*\n)*)", re.MULTILINE)

# Contexts and terms differ from run to run, and so do the versions in the table that `where` prints.
VARYING = re.compile(r"(?<=context )\S+|(?<=term )\d+|NODE +ROLE.*", re.DOTALL)


def read_steps(page):
    basics, _ = page.read_text().split("## Kill a node")
    # Each port moves up by 10,000, because a node may be running on the usual ones.
    steps = STEP.findall(basics.replace("127.0.0.1:", "127.0.0.1:1"))
    assert len(steps) > 6, "the page has lost its commands"
    return steps


def follow(command, shown):
    printed = subprocess.check_output(command, shell=True, text=True)
    parts = " ".join(VARYING.sub("...", shown).split()).split("...")
    pattern = ".*".join(re.escape(part.strip()) for part in parts)
    assert re.fullmatch(pattern, " ".join(printed.split())), f"{command} printed\n{printed}\ninstead of\n{shown}"


@contextmanager
def playground(programs, *options):
    start = [programs / "slipring-node", "playground", "--http-port", "18000", "--bridge-port", "17400", *options]
    with (
        tempfile.TemporaryDirectory() as folder,
        subprocess.Popen(start, cwd=folder, stdout=subprocess.PIPE, text=True) as process,
    ):
        try:
            assert any("Ctrl-C" in line for line in process.stdout), "the playground has not started"
            yield
        finally:
            process.terminate()
            process.communicate()


def main(page, programs):
    steps = read_steps(page)
    os.environ["PATH"] = f"{programs}:{os.environ['PATH']}"
    os.environ["SLIPRING_ADMIN_CONNECT"] = "127.0.0.1:17400"
    with playground(programs):
        for command, shown in steps:
            follow(command, shown)
    print(f"{len(steps)} commands of the quickstart print what the page shows")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]).resolve())
