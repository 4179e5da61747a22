"""Inject faults into healthy clusters on a real control plane, and write a record of each."""

import argparse
import json
import os
import re
import signal
import sys
import tempfile
from pathlib import Path

from tests.accuracy.faults import kinds
from tests.accuracy.faults.live_cluster import FLAGS, LiveCluster
from tests.accuracy.faults.recorder import UnusableSeedError, make_record
from tests.support.control_plane import ControlPlane

_E2E_SCRIPT = Path(__file__).parents[3] / ".ci" / "e2e"


def find_binaries() -> Path:
    """Return the directory that `.ci/e2e` uses."""
    if directory := os.environ.get("E2E_BINARIES"):
        return Path(directory).resolve()
    version = re.search(r"^version=(\S+)$", _E2E_SCRIPT.read_text(), re.MULTILINE)[1]
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "kschedctl" / "e2e" / f"kubernetes-{version}" / "bin"


def seed_range(text: str) -> range:
    match = re.fullmatch(r"(\d+)(?:-(\d+))?", text)
    if not match or not (seeds := range(int(match[1]), int(match[2] or match[1]) + 1)):
        raise argparse.ArgumentTypeError(f"expected SEED or FIRST-LAST, got {text!r}")
    return seeds


def _record_seed(cluster, module_name, seed, path):
    """Write a record unless it exists, and return a line about it."""
    if path.exists():
        return f"skipped: {path} exists"
    try:
        record = make_record(cluster, module_name, seed)
    # A kind raises IndexError or StopIteration if no node has the pods that it needs.
    except (UnusableSeedError, IndexError, StopIteration, OSError, RuntimeError) as error:
        return f"skipped: {error!r}"
    path.write_text(json.dumps(record, separators=(",", ":")) + "\n")
    names = " and ".join(fault["kind"] for fault in record["faults"]) or record["kind"]
    return f"{names}; stuck: {', '.join(record['real']['stuck']) or '<none>'}"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.faults.record", description=__doc__)
    parser.add_argument("out", type=Path, metavar="OUT", help="the directory for the records")
    parser.add_argument("seeds", type=seed_range, nargs="+", metavar="SEEDS", help="SEED or FIRST-LAST")
    parser.add_argument("--kinds", choices=kinds.MODULES, default=kinds.MODULES[0], help="default: %(default)s")
    options = parser.parse_args()
    binaries = find_binaries()
    if not (binaries / "kube-apiserver").exists():
        parser.error(f"kube-apiserver not found in {binaries}; run .ci/e2e to install it, or set E2E_BINARIES")
    options.out.mkdir(parents=True, exist_ok=True)
    paths = {seed: options.out / f"{seed}.json" for seeds in options.seeds for seed in seeds}
    for number in (signal.SIGTERM, signal.SIGHUP):  # these must stop the servers too
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory() as logs, ControlPlane(binaries, Path(logs), FLAGS) as plane:
        cluster = LiveCluster(plane)
        for seed, path in paths.items():
            print(f"{seed}: {_record_seed(cluster, options.kinds, seed, path)}", flush=True)
    return int(not any(path.exists() for path in paths.values()))


if __name__ == "__main__":
    sys.exit(main())
