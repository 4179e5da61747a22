"""Compare `kschedctl render` and a strict gate with Flux's Go modules, on generated repositories."""

from __future__ import annotations

import argparse
import contextlib
import gzip
import json
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

from tests.support.gitops import compare_with_flux, flux_verdict, write_checkout
from tools.flux_oracle.generator import generate


def record(driver: Path, seed: int) -> dict[str, Any]:
    """Return a generated case with what Flux would apply after its change."""
    case = generate(seed)
    checkouts = [write_checkout(f"flux-{side}", case[side]) for side in ("base", "head")]
    # The base is installed and then upgraded, as in a cluster that has run for a while.
    output = subprocess.run([driver, checkouts[0], *checkouts], capture_output=True, text=True, check=True).stdout
    _, before, after = map(json.loads, output.splitlines())
    if before["errors"]:
        sys.exit(f"seed {seed}: the generated base fails: {before['errors']}")
    failed_resources = [error.partition(":")[0] for error in after["errors"]]
    objects = sorted(after["objects"], key=json.dumps)
    changed_names = [f"{obj['kind']}/{obj['metadata']['name']}" for obj in objects if obj not in before["objects"]]
    return case | {"flux": {"failed": failed_resources, "objects": objects, "changed": changed_names}}


def main() -> int:
    """Print each outcome and the totals. Fail if a verdict is wrong."""
    parser = argparse.ArgumentParser(description=__doc__)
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
            outcome = compare_with_flux(case)
        totals[outcome, "refused" if case["flux"]["failed"] else flux_verdict(case)] += 1
        lines.append(json.dumps(case) + "\n")
        print(seed, outcome, *case["edits"], flush=True)
    for (outcome, expected), count in sorted(totals.items()):
        print(f"{outcome}, expected {expected}: {count}")
    if options.record:
        options.record.write_bytes(gzip.compress("".join(lines).encode(), mtime=0))
    return any(outcome not in ("agrees", "uncertain") for outcome, _ in totals)


if __name__ == "__main__":
    sys.exit(main())
