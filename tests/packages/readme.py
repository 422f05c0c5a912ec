"""Follows the README's example with an installed node and the `aws` CLI: readme.py PAGE PROGRAMS"""

import sys
from pathlib import Path

from quickstart import STEP, follow, playground


def read_steps(page):
    _, rest = page.read_text().split("## Start a cluster")
    example, _ = rest.split("\n## ", 1)
    # The playground's ports are 10,000 higher than the usual ones.
    example = example.replace("127.0.0.1:", "127.0.0.1:1").replace("\\\n", "")
    (start, _), *steps = STEP.findall(example)
    assert start == "cargo run -- playground --nodes 3" and len(steps) > 3, "the page has lost its example"
    return steps


def main(page, programs):
    steps = read_steps(page)
    exports = ""
    with playground(programs, "--nodes", "3"):
        for command, shown in steps:
            follow(exports + command, shown)
            if command.startswith("export "):
                exports += f"{command}; "
    print(f"{len(steps)} commands of the README print what it shows")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]).resolve())
