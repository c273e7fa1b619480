#!/usr/bin/env python3
"""Computes the table of `locksim run --backend A,B,...` again from its saved samples.

    recompute.py                 checks headline.md against the samples in headline/
    recompute.py TEXT FOLDER     checks the saved output of your own run against its run folder

It prints each row, and exits with 1 if a printed figure is not what its samples round to.
"""
import csv
import re
import statistics
import sys
from collections import defaultdict
from pathlib import Path

NANOSECONDS = {"": 1, "ns": 1, "µs": 1e3, "ms": 1e6, "s": 1e9}
COLUMNS = ["acquire median", "acquire max", "acquires", "requests per grant", "failover median", "failover max", "failures"]
ROW = re.compile(r"^(\S+) +(clock skew|partitions|latency) +[a-z]+((?: +\S+){7})$", re.M)


def compute(path):
    """Returns the figures of a row, in the order of COLUMNS. A figure is None if it has too few samples."""
    values = defaultdict(list)
    with open(path, newline="") as file:
        for line in csv.DictReader(file):
            values[line["measure"]].append(int(line["value"]))

    def times(samples):
        return [statistics.median(samples) if len(samples) >= 6 else None, max(samples, default=None), len(samples)]

    acquires = values["acquire_ns"]
    requests = values["requests"][0] / len(acquires) if values["requests"] else None
    return times(acquires) + [requests] + times(values["failover_ns"])


def agrees(printed, value):
    """Reports whether value rounds to the printed figure. A time has three significant digits, without trailing zeros."""
    if printed == "-" or value is None:
        return printed == "-" and value is None
    digits, unit = re.fullmatch(r"([\d.]+)([^*]*)\*?", printed).groups()
    decimals = 3 - len(digits.partition(".")[0]) if unit else 1
    return abs(float(digits) - value / NANOSECONDS[unit]) <= 0.5001 * 10**-decimals


def main(text, folder):
    rows = ROW.findall(text.read_text(encoding="utf-8"))
    wrong = [] if rows else [f"{text} has no table"]
    for store, faults, cells in rows:
        figures = compute(folder / f"{store}-{faults.replace(' ', '-')}" / "samples.csv")
        print(f"{store}, {faults}:", *figures)
        for column, printed, value in zip(COLUMNS, cells.split(), figures):
            if not agrees(printed, value):
                wrong.append(f"{store}, {faults}: {column} is printed as {printed}, but the samples give {value}")
    if wrong:
        sys.exit("\n".join(wrong))
    print(f"All {len(rows) * len(COLUMNS)} figures agree with their samples. Times are in nanoseconds.")


if __name__ == "__main__":
    here = Path(__file__).parent
    if len(sys.argv) not in (1, 3):
        sys.exit(__doc__)
    main(*map(Path, sys.argv[1:] or [here / "headline.md", here / "headline"]))
