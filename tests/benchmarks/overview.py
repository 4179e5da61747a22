"""Compare the capacity overview with a plain `explain`, and with itself on ten times the cluster.

python -m tests.benchmarks.overview --nodes 300
"""

import argparse
import tempfile
from pathlib import Path

from tests.benchmarks import processes
from tests.benchmarks.production.files import ORDINARY_CLUSTER, input_file


def write_inputs(directory, nodes):
    """Return a snapshot and a pod. A child's peak memory starts at that of its parent, so both are streamed."""
    snapshot = str(Path(directory, f"{nodes}.json"))
    listed = input_file(Path(directory), ORDINARY_CLUSTER, nodes, 1)
    processes.kschedctl("snapshot", "convert", str(listed), "--to", "snapshot", "-o", snapshot)
    return snapshot, str(input_file(Path(directory), "pod.json", nodes, 1))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=300)
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        snapshot, pod = write_inputs(directory, options.nodes)
        pairs = [
            (processes.kschedctl("explain", pod, "-c", snapshot), processes.kschedctl("capacity", "-c", snapshot))
            for _ in range(options.runs)
        ]
        explain, overview = map(processes.median_run, zip(*pairs, strict=True))
        larger = processes.kschedctl("capacity", "-c", write_inputs(directory, 10 * options.nodes)[0])
    for name, run, base in (("overview to explain", overview, explain), ("ten times the cluster", larger, overview)):
        print(
            f"{name}: {run.processor:.1f} s CPU ({run.processor / base.processor:.1f}x),",
            f"{run.megabytes:.0f} MB ({run.megabytes / base.megabytes:.1f}x): {run.output.splitlines()[0]}",
        )


if __name__ == "__main__":
    main()
