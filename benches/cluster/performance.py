#!/usr/bin/env python3
"""Measures the questions of the performance page, and generates its figures and those of the README.

Each question's report is stored in benches/reports as soon as it is complete. A question that fails keeps
its last report. Questions that compare keep their servers running, and a round is one short turn of each load.
Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import dataclasses
import datetime
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import aged
import answers
import cluster_sizes
import index_fanout
import questions
from answers import Report, Round
from cluster import ROOT, machine
from peers import DYNOXIDE
from questions import PROBED_KEYS
from report import fill, say
from rounds import Lines, checked, in_rounds
from workloads import Options

PAGE = "docs/reference/performance.md"
README = "README.md"
REPORTS = "benches/reports"
BLOCK = re.compile(r"<!-- (?P<name>[a-z-]+):begin -->\n.*?<!-- (?P=name):end -->", re.DOTALL)
BUSY_SHARE_MAX = 0.1
BUSY_SAMPLE_S = 2
ROUNDS = 3
DURATION_S = 4
TURN_S = 1
# At the lowest fixed rate, this is enough to open every connection.
TURN_WARMUP_S = 0.15
# The page describes this setup, so it has no flags.
SETUP = {"items": 10_000, "attributes": 10, "consistent": False, "workers": os.cpu_count(), "base_port": 17700}


class Question(NamedTuple):
    measure: Callable[[Options], Lines]
    answer: Callable[[Report], Iterator[str]]
    connections: int
    # How many turns each load gets, if the question keeps its servers running and loads them in turns.
    turns: int = 0
    # A long question has one round without a time limit, and runs only if `--only` names it.
    is_long: bool = False
    # How many time limits its first turn may take, which includes starting and filling the servers.
    setup_limits: int = 1


QUESTIONS = {
    "three-nodes": Question(questions.three_nodes, answers.three_nodes, connections=64, turns=13),
    "latency": Question(questions.latency, answers.latency, connections=32, turns=7),
    "failover": Question(questions.failover, answers.failover, connections=PROBED_KEYS),
    "one-node": Question(questions.one_node, answers.one_node, connections=64, turns=5),
    "costs": Question(questions.costs, answers.costs, connections=32, turns=7),
    "beside-mongodb": Question(
        questions.beside_mongodb, answers.beside_mongodb, connections=16, turns=5, setup_limits=3
    ),
    "index-queries": Question(index_fanout.index_queries, answers.index_queries, connections=32),
    "cluster-sizes": Question(
        cluster_sizes.measure, answers.cluster_sizes, connections=cluster_sizes.IN_FLIGHT, is_long=True
    ),
    "aged": Question(aged.measure, answers.aged, connections=aged.CONNECTIONS, is_long=True),
}


class Conditions(NamedTuple):
    date: str
    commit: str
    machine: str
    busy_share: float
    build: str


def main() -> None:
    options = arguments()
    if options.render:
        render()
        return
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("it has exceeded --time-limit"))
    options.dir.mkdir(parents=True, exist_ok=True)
    conditions = check_conditions(options)
    failed = []
    for name in options.only:
        try:
            report = measure(name, options, conditions)
        except (Exception, SystemExit) as failure:  # noqa: BLE001 - No failure may cost the other questions.
            say(f"{name} has failed: {failure!r}")
            failed.append(name)
        else:
            store(name, report)
            render()
    if failed:
        sys.exit(f"measure again with --only {' '.join(failed)}")


def arguments() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("programs", nargs="?", type=programs_folder, help="a folder with a build of this commit")
    action.add_argument("--render", action="store_true", help="only generate the figures from the stored reports")
    parser.add_argument(
        "--plain",
        type=programs_folder,
        help="a plain build of this commit, which says that the other one is profile-guided",
    )
    short = [name for name, question in QUESTIONS.items() if not question.is_long]
    parser.add_argument("--only", nargs="+", choices=QUESTIONS, default=short, help="measure only these")
    parser.add_argument("--rounds", type=int, help=f"how often to measure (default {ROUNDS}, and more in turns)")
    parser.add_argument("--duration", type=float, help=f"seconds per load (default {DURATION_S}, or {TURN_S} in turns)")
    parser.add_argument("--time-limit", type=int, default=90, help="seconds until a round or turn fails (default 90)")
    parser.add_argument("--dir", type=Path, default=ROOT / "target", help="a folder on the disk to measure")
    parser.add_argument("--dynoxide", type=Path, default=DYNOXIDE, help="the program of Dynoxide")
    parser.add_argument("--aged-data", type=Path, help="a new folder that keeps the aged cluster for later runs")
    parser.add_argument("--allow-dirty", action="store_true", help="measure although the checkout has changes")
    parser.add_argument("--allow-busy", action="store_true", help="measure although the machine is busy")
    parser.set_defaults(**SETUP)
    options = parser.parse_args()
    if any(value is not None and value <= 0 for value in [options.rounds, options.duration]):
        parser.error("--rounds and --duration must be positive")
    return options


def programs_folder(text: str) -> Path:
    folder = Path(text).resolve()
    for program in ["slipring-node", "slipring-bench"]:
        if not shutil.which(folder / program):
            raise argparse.ArgumentTypeError(f"{folder} lacks the program {program}")
    return folder


# --- the conditions ---


def check_conditions(options: Options) -> Conditions:
    commit = git("rev-parse", "--short=12", "HEAD").strip()
    if changes := local_changes():
        if not options.allow_dirty:
            sys.exit(f"commit these files, or pass --allow-dirty: {', '.join(changes)}")
        commit += " with local changes"
    busy = busy_share()
    if busy > BUSY_SHARE_MAX and not options.allow_busy:
        sys.exit(f"the CPUs are {busy:.0%} busy; wait, or pass --allow-busy")
    today = datetime.datetime.now(datetime.UTC).date()
    host = machine(options.dir, os.getloadavg()[0])
    return Conditions(str(today), commit, host, round(busy, 3), "profile-guided" if options.plain else "plain")


def local_changes() -> list[str]:
    """Lists the files that differ from the commit in more than what this script writes."""
    status = git("status", "--porcelain", "--", ".", f":!{REPORTS}")
    paths = [line[3:] for line in status.splitlines()]
    return [path for path in paths if not has_only_new_figures(path)]


def has_only_new_figures(path: str) -> bool:
    if path not in {PAGE, README}:
        return False
    committed = git("show", f"HEAD:{path}")
    present = (ROOT / path).read_text()
    return BLOCK.sub("", committed) == BLOCK.sub("", present)


def git(*words: str) -> str:
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True)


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


# --- measuring ---


def measure(name: str, options: Options, conditions: Conditions) -> Report:
    question = QUESTIONS[name]
    peers = questions.peer_versions(name, options)
    options = settings(question, options)
    begun = time.monotonic()
    try:
        rounds = measure_turns(question, options) if question.turns else measure_rounds(name, options)
    finally:
        signal.alarm(0)
    say(f"{name} took {time.monotonic() - begun:.0f} s")
    return Report(*conditions, peers, options.duration, question.connections, rounds, in_turns=bool(question.turns))


def settings(question: Question, options: Options) -> Options:
    """Adds the question's own settings to the options."""
    options = questions.changed(options, connections=question.connections)
    if question.is_long:
        return questions.changed(options, rounds=1, time_limit=0, duration=0)
    if question.turns:
        duration = options.duration or TURN_S
        rounds = options.rounds or question.turns
        return questions.changed(options, rounds=rounds, duration=duration, warmup=TURN_WARMUP_S)
    duration = options.duration or DURATION_S
    rounds = options.rounds or ROUNDS
    return questions.changed(options, rounds=rounds, duration=duration, warmup=duration / 4)


def measure_rounds(name: str, options: Options) -> list[Round]:
    def one_round(number: int) -> Lines:
        signal.alarm(options.time_limit)
        lines = dict(QUESTIONS[name].measure(questions.changed(options, round=number)))
        for line, figures in lines.items():
            yield line, checked(line, figures)

    return in_rounds(name, options.rounds, one_round).rounds


def measure_turns(question: Question, options: Options) -> list[Round]:
    """The first round holds the first turn of each line, and so on."""
    rounds: list[Round] = [{} for _ in range(options.rounds)]
    signal.alarm(options.time_limit * question.setup_limits)
    # Closing the generator stops its servers, also if a check fails.
    with contextlib.closing(question.measure(options)) as lines:
        for line, figures in lines:
            signal.alarm(options.time_limit)
            unfinished = next(one for one in rounds if line not in one)
            unfinished[line] = checked(line, figures)
    return rounds


# --- the reports and the pages ---


def report_file(name: str) -> Path:
    return ROOT / REPORTS / f"{name}.json"


def store(name: str, report: Report) -> None:
    text = json.dumps(dataclasses.asdict(report), indent=2)
    file = report_file(name)
    file.parent.mkdir(exist_ok=True)
    file.write_text(f"{text}\n")


def load(name: str) -> Report:
    fields = json.loads(report_file(name).read_text())
    return Report(**fields)


def render() -> None:
    reports = {name: load(name) for name in QUESTIONS if report_file(name).exists()}
    for name, question in QUESTIONS.items():
        fill(ROOT / PAGE, name, question.answer(reports[name]) if name in reports else [])
    fill(ROOT / PAGE, "conditions", answers.conditions(reports))
    fill(ROOT / README, "headlines", answers.headlines(reports))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("stopped")
