"""Measure commands on large clusters against their targets: `python -m tests.benchmarks.scale`.

Times are CPU seconds, including loading and reporting. Memory is the peak of the process.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Final

from tests.benchmarks import clusters
from tests.benchmarks.big_clusters import BigCluster
from tests.benchmarks.processes import Run, execute, kschedctl, median_run
from tests.benchmarks.table import markdown, number

_ZONE: Final = f"{clusters.ZONE}=zone-0"
_GATE: Final = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "Scenario",
    "metadata": {"name": "any node may fail"},
    "expectations": {"survives": {"nodes": 1}},
}


@dataclass(frozen=True)
class ScaleInputs:
    """Input files for clusters of three sizes, generated on first use.

    Attributes:
        folder: Directory for the generated files.
        share: Scale factor for the number of nodes, pods and PDBs. Use less than 1 for a quick run.
    """

    folder: Path
    share: float = 1.0

    @cached_property
    def roomy(self) -> str:
        """5,000 nodes, 120,000 pods and 1,400 PDBs without a status. 40% of the CPU is free."""
        return self._cluster("roomy", BigCluster(5_000, 120_000, 2_000, 1_400))

    @cached_property
    def full(self) -> str:
        """Like `roomy`, but with only 5% of the CPU free."""
        return self._cluster("full", BigCluster(5_000, 120_000, 2_000, 1_400, fill=0.95))

    @cached_property
    def small(self) -> str:
        """300 nodes, 6,000 pods and 260 PDBs, with 5% of the CPU free."""
        return self._cluster("small", BigCluster(300, 6_000, 350, 260, fill=0.95))

    @cached_property
    def huge(self) -> str:
        """15,000 full nodes with 300,000 pods, as kubectl prints them."""
        return self._cluster("huge", BigCluster(15_000, 300_000, 5_000, 3_500, fill=0.95, padded=True))

    @cached_property
    def empty(self) -> str:
        """5,000 nodes."""
        return self._list("empty", clusters.nodes(self._of(5_000)))

    @cached_property
    def many(self) -> str:
        """100,000 pods of 50 apps."""
        return self._list("many", clusters.candidates("plain", self._of(100_000)))

    @cached_property
    def pod(self) -> str:
        """A pod that fits without preemption on a node with free capacity."""
        return self._file("pod", clusters.pod("asked", "asked", cpu="2", memory="4Gi"))

    @cached_property
    def preemptor(self) -> str:
        """A pod that must preempt others to fit on a full node."""
        data = clusters.preemptor()
        data["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "16"
        data["spec"]["priority"] = 5_000
        return self._file("preemptor", data)

    @cached_property
    def gate(self) -> str:
        """A scenario that expects the cluster to survive the loss of any single node."""
        return self._file("gate", _GATE)

    def _of(self, count: int) -> int:
        return max(int(count * self.share), 9)

    def _cluster(self, name: str, cluster: BigCluster) -> str:
        sizes = {key: self._of(getattr(cluster, key)) for key in ("nodes", "pods", "apps", "budgets")}
        return self._list(name, replace(cluster, **sizes).objects())

    def _list(self, name: str, items: Iterator[clusters.Data]) -> str:
        path = self.folder / f"{name}.json"
        clusters.write_list(path, items)
        return str(path)

    def _file(self, name: str, data: clusters.Data) -> str:
        path = self.folder / f"{name}.json"
        path.write_text(json.dumps(data))
        return str(path)


@dataclass(frozen=True)
class Case:
    """A command with its CPU time target and an optional memory target."""

    name: str
    arguments: Callable[[ScaleInputs], Sequence[str]]
    seconds: float
    megabytes: float | None = None


CASES: Final = (
    Case("drain of a node", lambda i: ("drain", "node-00007", "-c", i.roomy), 8),
    Case("simulate --drain of a zone", lambda i: ("simulate", "--drain", _ZONE, "-c", i.roomy), 40),
    Case("simulate --drain of a zone, full", lambda i: ("simulate", "--drain", _ZONE, "-c", i.full), 40),
    Case(
        "simulate --drain of a zone, full, --no-preemption",
        lambda i: ("simulate", "--drain", _ZONE, "-c", i.full, "--no-preemption"),
        40,
    ),
    Case("--fail-domain of a zone", lambda i: ("simulate", "--fail-domain", _ZONE, "-c", i.roomy), 15, 800),
    Case("preempt", lambda i: ("preempt", i.preemptor, "-c", i.full), 5),
    Case("capacity --target 200", lambda i: ("capacity", i.pod, "--target", "200", "-c", i.roomy), 4),
    Case("gate, survives any node", lambda i: ("gate", i.gate, "-c", i.roomy), 60),
    Case("drain of a zone of 300 nodes", lambda i: ("drain", _ZONE, "-c", i.small), 8),
    Case("100,000 pods onto 5,000 nodes", lambda i: ("simulate", "-c", i.empty, "-f", i.many), 15),
    Case("300,000 pods: explain", lambda i: ("explain", i.pod, "-c", i.huge), 15, 1_500),
    Case("300,000 pods: preempt", lambda i: ("preempt", i.preemptor, "-c", i.huge), 15, 1_500),
)
"""The two cases with 15,000 nodes and 300,000 pods have a combined target of 30 seconds."""


def measured(
    inputs: ScaleInputs, cases: Sequence[Case], repeat: int, baseline: Path | None = None
) -> Iterator[tuple[Case, Run, Run | None]]:
    """Yield each case with the median of its runs, and of the baseline's. The two take turns."""
    for case in cases:
        arguments = [*case.arguments(inputs), "-q"]
        own = []
        other = []
        for _ in range(repeat):
            own.append(kschedctl(*arguments))
            other += [execute(str(baseline.absolute()), *arguments)] if baseline else []
        yield case, median_run(own), median_run(other) if other else None


def table(found: Sequence[tuple[Case, Run, Run | None]]) -> str:
    """Format the measurements of each case next to its targets."""
    rows = []
    for case, run, baseline in found:
        ratio = "" if baseline is None else f"{run.processor / baseline.processor:.2f}"
        aim = "" if case.megabytes is None else number(case.megabytes)
        rows.append([case.name, number(run.processor), number(case.seconds), number(run.megabytes), aim, ratio])
    return markdown(["case", "s", "target", "MB", "target", "vs baseline"], rows)


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.scale", description=__doc__)
    parser.add_argument("--only", nargs="+", metavar="TEXT", help="run only cases whose name contains TEXT")
    parser.add_argument("--share", type=float, default=1.0, help="scale factor for node, pod and PDB counts")
    parser.add_argument("--repeat", type=int, default=1, help="number of runs; the median is reported")
    parser.add_argument("--baseline", type=Path, help="another kschedctl to compare CPU time with")
    asked = parser.parse_args(arguments)
    chosen = [case for case in CASES if not asked.only or any(text in case.name for text in asked.only)]
    results = []
    with tempfile.TemporaryDirectory(prefix="kschedctl-scale-") as folder:
        for case, run, baseline in measured(
            ScaleInputs(Path(folder), asked.share), chosen, asked.repeat, asked.baseline
        ):
            results.append((case, run, baseline))
            print(f"{case.name}: {number(run.processor)} s, {number(run.megabytes)} MB", file=sys.stderr)
    print(table(results))


if __name__ == "__main__":
    main()
