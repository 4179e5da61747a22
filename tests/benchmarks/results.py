"""Benchmark results: JSON storage and comparison with an earlier run."""

from __future__ import annotations

import json
import platform
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from os import cpu_count
from pathlib import Path
from typing import Any


@dataclass(frozen=True, slots=True)
class Figure:
    """One benchmark result.

    Attributes:
        benchmark: Benchmark name, such as `simulate plain`.
        nodes: Cluster size, or 0 if not applicable.
        value: Median of the runs.
        unit: `s`, `ms`, `MB`, `pods/s` or `times`.
        runs: Number of runs.
    """

    benchmark: str
    nodes: int
    value: float
    unit: str
    runs: int = 1

    @property
    def more_is_better(self) -> bool:
        """Whether a larger value is an improvement."""
        return self.unit.endswith("/s")


def save(path: Path, figures: Sequence[Figure]) -> None:
    """Write the results with a description of the machine."""
    machine = {
        "python": platform.python_version(),
        "machine": platform.machine(),
        "system": platform.system(),
        "cpus": cpu_count(),
    }
    run = {"machine": machine, "figures": [asdict(figure) for figure in figures]}
    path.write_text(json.dumps(run, indent=2) + "\n")


def load(path: Path) -> list[Figure]:
    """Read the results that `save` wrote."""
    run: dict[str, Any] = json.loads(path.read_text())
    return [Figure(**figure) for figure in run["figures"]]


def speed_ups(now: Iterable[Figure], earlier: Iterable[Figure]) -> Iterator[tuple[Figure, float]]:
    """Yield each result present in both runs with its improvement factor. Below 1 is a regression."""
    before = {(figure.benchmark, figure.nodes): figure.value for figure in earlier}
    for figure in now:
        was = before.get((figure.benchmark, figure.nodes))
        if was and figure.value:
            yield figure, figure.value / was if figure.more_is_better else was / figure.value
