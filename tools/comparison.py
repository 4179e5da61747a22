"""The command line that the comparisons with Flux and Argo CD share."""

from __future__ import annotations

import argparse
import contextlib
import gzip
import json
import tempfile
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.support.gitops import compare_with_tool, expected_verdict


def compare(record: Callable[[Path, int], dict[str, Any]], description: str) -> int:
    """Print each outcome and the totals. Fail if a verdict is wrong."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("driver", type=lambda name: Path(name).resolve(), help="the program built from ./driver")
    parser.add_argument("--seed", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=200)
    parser.add_argument("--record", type=Path, help="save the cases to this .jsonl.gz file")
    options = parser.parse_args()
    totals = Counter[tuple[str, str]]()
    lines = []
    for seed in range(options.seed, options.seed + options.count):
        with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
            case = record(options.driver, seed)
            outcome = compare_with_tool(case)
        totals[outcome, "refused" if case["expected"]["failed"] else expected_verdict(case)] += 1
        lines.append(json.dumps(case) + "\n")
        print(seed, outcome, *case["edits"], flush=True)
    for (outcome, expected), count in sorted(totals.items()):
        print(f"{outcome}, expected {expected}: {count}")
    if options.record:
        options.record.write_bytes(gzip.compress("".join(lines).encode(), mtime=0))
    return any(outcome not in ("agrees", "uncertain") for outcome, _ in totals)
