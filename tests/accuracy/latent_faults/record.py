"""Run experiments on clusters with a latent fault, or on tight ones, and write a record of each cluster."""

import argparse
import json
import os
import runpy
import signal
import sys
import tempfile
from functools import partial
from pathlib import Path

from tests.accuracy.differential import generate
from tests.accuracy.faults.record import find_binaries, seed_range
from tests.accuracy.latent_faults import kinds, recorder
from tests.accuracy.latent_faults.checkpoints import FLAGS, RestorablePlane
from tests.accuracy.latent_faults.watched_cluster import UnusableClusterError, WatchedCluster


def _record_seed(cluster, make_record, seed, path):
    """Write a record, print a line about it, and return whether the seed was usable."""
    try:
        record = make_record(cluster, seed=seed)
    except (UnusableClusterError, OSError) as error:
        print(f"{seed}: skipped: {error}", flush=True)
        return False
    path.write_text(json.dumps(record, separators=(",", ":")) + "\n")
    count = sum(len(cluster["experiments"]) for cluster in record["clusters"].values())
    print(f"{seed}: {record['kind']}, {count} experiments", flush=True)
    return True


def _record_seeds(binaries, make_record, paths):
    """Record the seeds that have no file yet. Restart the control plane after an unusable one."""
    pending = [(seed, path) for seed, path in paths.items() if not path.exists()]
    while pending:
        with tempfile.TemporaryDirectory() as logs, RestorablePlane(binaries, Path(logs), FLAGS) as plane:
            cluster = WatchedCluster(plane)
            while pending and _record_seed(cluster, make_record, *pending.pop(0)):
                pass


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.latent_faults.record", description=__doc__)
    parser.add_argument("out", type=Path, metavar="OUT", help="the directory for the records")
    parser.add_argument("seeds", type=seed_range, nargs="+", metavar="SEEDS", help="SEED or FIRST-LAST")
    parser.add_argument("--kinds", choices=[*kinds.MODULES, "tight"], default="basic", help="default: %(default)s")
    parser.add_argument(
        "--generator",
        type=Path,
        metavar="FILE",
        help="with --kinds tight, a Python file to use instead of tests/accuracy/differential/generate.py",
    )
    options = parser.parse_args()
    if options.generator and not (options.kinds == "tight" and options.generator.is_file()):
        parser.error("--generator requires --kinds tight and an existing file")
    binaries = find_binaries()
    if not (binaries / "kube-apiserver").exists():
        parser.error(f"kube-apiserver not found in {binaries}; run .ci/e2e to install it, or set E2E_BINARIES")
    generator = runpy.run_path(str(options.generator)) if options.generator else vars(generate)
    options.out.mkdir(parents=True, exist_ok=True)
    paths = {seed: options.out / f"{seed}.json" for seeds in options.seeds for seed in seeds}
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]  # snapshots are taken in this process, from loopback
    for number in (signal.SIGTERM, signal.SIGHUP):  # these must stop the servers too
        signal.signal(number, signal.default_int_handler)
    if options.kinds == "tight":
        _record_seeds(binaries, partial(recorder.record_tight, generator=generator), paths)
    else:
        _record_seeds(binaries, partial(recorder.record_fault, module_name=options.kinds), paths)
    return int(not any(path.exists() for path in paths.values()))


if __name__ == "__main__":
    sys.exit(main())
