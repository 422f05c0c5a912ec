#!/usr/bin/env python3
"""Runs compare_builds.py with other defaults: three turns of 3 s through all nodes, with the last build's load."""

import compare_builds

if __name__ == "__main__":
    compare_builds.main(rounds=3, duration=3, through="all", bench=None)
