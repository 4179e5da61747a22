"""Give kschedctl and kube-scheduler the same pods to schedule, and compare the whole processes. Needs Go."""

from __future__ import annotations

import argparse
import re
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from tests.benchmarks import processes
from tests.benchmarks.kube_scheduler.cluster import MIN_NODES
from tests.benchmarks.kube_scheduler.files import input_file
from tests.benchmarks.table import markdown, number

LOADS = {
    "displaced": ("two-zones.json", "displaced.json"),
    "preemption": ("victims.json", "preemptors.json"),
    "preemption-without-pdbs": ("victims-without-pdbs.json", "preemptors.json"),
}
"""The cluster and the pending pods of each load."""
_MAX_DIFFERENCE = 0.1
"""kube-scheduler samples nodes and candidates, so its placements and victims differ a little."""


class Work(NamedTuple):
    scheduled: int
    preempted: int

    def is_close_to(self, other):
        return all(abs(left - right) <= _MAX_DIFFERENCE * left for left, right in zip(self, other, strict=True))


def _count(pattern, output):
    match = re.search(pattern, output)
    return int(match[1].replace(",", "")) if match else 0


def kschedctl_work(output):
    return Work(_count(r"All ([\d,]+) pods scheduled", output), _count(r"([\d,]+) running pods? preempted", output))


def driver_work(output):
    return Work(_count(r" scheduled (\d+)", output), _count(r" preempted (\d+)", output))


def table_rows(load, own_run, driver_run):
    """Return a row for each program and one for the ratios. Refuse to compare different amounts of work."""
    own = kschedctl_work(own_run.output)
    upstream = driver_work(driver_run.output)
    if not own.scheduled or not own.is_close_to(upstream):
        raise RuntimeError(f"{load}: kschedctl did {own}, but kube-scheduler did {upstream}")
    rows = [
        [load, program, number(run.processor), number(run.seconds), f"{run.megabytes:,.0f}", *map(str, work)]
        for program, run, work in (("kschedctl", own_run, own), ("kube-scheduler", driver_run, upstream))
    ]
    ratios = [getattr(driver_run, name) / getattr(own_run, name) for name in ("processor", "seconds", "megabytes")]
    return [*rows, [load, "ratio", *(f"{ratio:.1f}x" for ratio in ratios), "", ""]]


def _measure(load, driver, directory, options):
    cluster, pods = (str(input_file(directory, name, options.nodes, 1)) for name in LOADS[load])
    driver_arguments = ["-time", "-evict", "-percent", "0", "-cluster", cluster, "-podsfile", pods]
    own_runs = []
    driver_runs = []
    for _ in range(options.repeat):  # in turns, so that both meet the same load on the machine
        own_runs.append(processes.kschedctl("simulate", "-c", cluster, "-c", pods, "--orders", "1", "-q"))
        driver_runs.append(processes.execute(driver, *driver_arguments, expected=(0,)))
        print(f"{load}: {own_runs[-1].processor:.1f} and {driver_runs[-1].processor:.1f} CPU seconds", file=sys.stderr)
    return table_rows(load, processes.median_run(own_runs), processes.median_run(driver_runs))


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.kube_scheduler", description=__doc__)
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=list(LOADS), help="default: all")
    parser.add_argument("--nodes", type=int, default=600, help="cluster size")
    parser.add_argument("--repeat", type=int, default=3, help="report the median of this many runs")
    options = parser.parse_args()
    if options.nodes < MIN_NODES or options.repeat < 1:
        parser.error(f"--nodes must be at least {MIN_NODES}, and --repeat at least 1")
    print("The first build of kube-scheduler takes several minutes.", file=sys.stderr)
    try:
        driver = processes.run("-m", "tools.recorder", "build", "1.37", expected=(0,)).output.strip()
        with tempfile.TemporaryDirectory() as directory:
            rows = [row for load in options.loads for row in _measure(load, driver, Path(directory), options)]
    except RuntimeError as error:
        parser.exit(2, f"error: {error}\n")
    print(markdown(["load", "program", "CPU s", "wall s", "MB", "scheduled", "preempted"], rows))


if __name__ == "__main__":
    main()
