#!/usr/bin/env python3
"""Measures the questions of the performance page, and generates its figures and those of the README.

The pages change only once all questions have been measured, so they show one run. If a question fails, the same
command measures what is missing. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import dataclasses
import datetime
import hashlib
import json
import os
import shutil
import signal
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import answers
import beside_mongodb
import cluster_sizes
import questions
import tenants
import vectors
import volume
from answers import Report, Round
from cluster import ROOT, machine
from report import fill, say
from rounds import Lines, checked, in_rounds
from workloads import Options

PAGE = ROOT / "docs/reference/performance.md"
README = ROOT / "README.md"
RUN = ROOT / "benches/performance.json"
PEERS = {"etcd": "etcd", "MongoDB": "mongod", "Dynoxide": "dynoxide"}
BUSY_SHARE_MAX = 0.1
BUSY_SAMPLE_S = 2
TIME_LIMIT_S = 1_800
TURN_S = 1
# At the lowest fixed rate, this is enough to open every connection.
TURN_WARMUP_S = 0.15
# The page describes this setup, so it has no flags.
SETUP = {
    "items": 10_000,
    "attributes": 10,
    "workers": os.cpu_count(),
    "base_port": 17700,
    "duration": TURN_S,
    "warmup": TURN_WARMUP_S,
}


class Question(NamedTuple):
    measure: Callable[[Options], Lines]
    answer: Callable[[Report], Iterator[str]]
    rounds: int = 1
    # Whether the question keeps its servers running, and gives each load one turn in each round.
    in_turns: bool = True
    connections: int = 0
    peers: Sequence[str] = ()


QUESTIONS = {
    "three-nodes": Question(questions.three_nodes, answers.three_nodes, 13, connections=64, peers=["etcd", "MongoDB"]),
    "latency": Question(questions.latency, answers.latency, 7, connections=32, peers=["etcd"]),
    "failover": Question(questions.failover, answers.failover, 3, in_turns=False),
    "one-node": Question(questions.one_node, answers.one_node, 5, connections=64, peers=["Dynoxide"]),
    "costs": Question(questions.costs, answers.costs, 7, connections=32),
    "beside-mongodb": Question(beside_mongodb.measure, answers.beside_mongodb, 5, connections=16, peers=["MongoDB"]),
    "vectors": Question(vectors.measure, answers.vector_search, 5, connections=16),
    "tenants": Question(tenants.measure, answers.sessions_and_floods, 5, connections=33),
    "cluster-sizes": Question(
        cluster_sizes.measure, answers.cluster_sizes, in_turns=False, connections=cluster_sizes.IN_FLIGHT
    ),
    "volume": Question(volume.measure, answers.large_amounts, in_turns=False, peers=["MongoDB"]),
}


def main() -> None:
    options = arguments()
    if options.render:
        render()
        return
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"it has taken more than {TIME_LIMIT_S} s"))
    options.dir.mkdir(parents=True, exist_ok=True)
    needed = {peer for name in options.only or QUESTIONS for peer in QUESTIONS[name].peers}
    options.versions = {peer: questions.version_of(PEERS[peer]) for peer in needed}
    busy = busy_share()
    if busy > BUSY_SHARE_MAX and not (options.only and options.allow_busy):
        sys.exit(f"the CPUs are {busy:.0%} busy, which would distort the figures")
    if options.only:
        for name in options.only:
            print(*QUESTIONS[name].answer(measure(name, options)), sep="\n", end="\n\n")
    else:
        measure_all(options)
        render()


def arguments() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("programs", nargs="?", type=programs_folder, help="the folder of a release build")
    action.add_argument("--render", action="store_true", help="only generate the pages from the stored run")
    parser.add_argument("--only", nargs="+", choices=QUESTIONS, help="print these answers, and change no page")
    parser.add_argument("--allow-busy", action="store_true", help="with --only, measure although the machine is busy")
    parser.add_argument("--dir", type=Path, default=ROOT / "target", help="a folder on the disk to measure")
    parser.set_defaults(**SETUP)
    return parser.parse_args()


def programs_folder(text: str) -> Path:
    folder = Path(text).resolve()
    for program in ["slipring-node", "slipring-admin", "slipring-bench"]:
        if not shutil.which(folder / program):
            raise argparse.ArgumentTypeError(f"{folder} lacks the program {program}")
    return folder


def busy_share() -> float:
    """Samples the CPUs, because the load average stays high for minutes after a build or an earlier run."""
    idle_before, total_before = cpu_ticks()
    time.sleep(BUSY_SAMPLE_S)
    idle, total = cpu_ticks()
    return 1 - (idle - idle_before) / (total - total_before)


def cpu_ticks() -> tuple[int, int]:
    """Returns the idle time and the total time of all CPUs."""
    words = Path("/proc/stat").read_text().split()
    user, nice, system, idle, *others = map(int, words[1:9])
    return idle, user + nice + system + idle + sum(others)


def measure_all(options: Options) -> None:
    node = options.programs / "slipring-node"
    # The reports wait here until the run is complete. Another build does not find them.
    folder = options.dir / f"performance-{hashlib.sha256(node.read_bytes()).hexdigest()[:16]}"
    folder.mkdir(exist_ok=True)
    files = {name: folder / f"{name}.json" for name in QUESTIONS}
    for name, file in files.items():
        try:
            if not file.exists():
                file.write_text(json.dumps(dataclasses.asdict(measure(name, options))))
        except (Exception, SystemExit) as failure:  # noqa: BLE001 - No failure may cost the other questions.
            say(f"{name} has failed: {failure!r}")
    if missing := [name for name, file in files.items() if not file.exists()]:
        sys.exit(f"these questions have failed, and the same command measures them again: {', '.join(missing)}")
    run = {
        "date": str(datetime.datetime.now(datetime.UTC).date()),
        "version": questions.version_of(node),
        "machine": machine(options.dir),
        "reports": {name: json.loads(file.read_text()) for name, file in files.items()},
    }
    RUN.write_text(json.dumps(run, indent=2) + "\n")
    shutil.rmtree(folder)


def measure(name: str, options: Options) -> Report:
    question = QUESTIONS[name]
    options = questions.changed(options, rounds=question.rounds, connections=question.connections)
    begun = time.monotonic()
    signal.alarm(TIME_LIMIT_S)
    try:
        rounds = measure_turns(question, options) if question.in_turns else measure_rounds(name, options)
    finally:
        signal.alarm(0)
    say(f"{name} took {time.monotonic() - begun:.0f} s")
    return Report({peer: options.versions[peer] for peer in question.peers}, rounds, question.in_turns)


def measure_rounds(name: str, options: Options) -> list[Round]:
    def one_round(number: int) -> Lines:
        lines = dict(QUESTIONS[name].measure(questions.changed(options, round=number)))
        for line, figures in lines.items():
            yield line, checked(line, figures)

    return in_rounds(name, options.rounds, one_round).rounds


def measure_turns(question: Question, options: Options) -> list[Round]:
    """The first round holds the first turn of each line, and so on."""
    rounds: list[Round] = [{} for _ in range(options.rounds)]
    # Closing the generator stops its servers, also if a check fails.
    with contextlib.closing(question.measure(options)) as lines:
        for line, figures in lines:
            unfinished = next(one for one in rounds if line not in one)
            unfinished[line] = checked(line, figures)
    return rounds


def render() -> None:
    run = json.loads(RUN.read_text())
    reports = {name: Report(**fields) for name, fields in run["reports"].items()}
    for name, question in QUESTIONS.items():
        fill(PAGE, name, question.answer(reports[name]))
    conditions = f"All figures are from one run of version {run['version']}, on {run['date']}, with {run['machine']}."
    fill(PAGE, "conditions", [answers.wrap(conditions)])
    fill(README, "headlines", answers.headlines(reports))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("stopped")
