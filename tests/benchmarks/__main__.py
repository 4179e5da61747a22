"""Run the benchmarks: `python -m tests.benchmarks -o now.json --against earlier.json --plots growth`."""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path

from tests.benchmarks.cases import GROUPS, start_up
from tests.benchmarks.inputs import Inputs
from tests.benchmarks.plot import growth_plot
from tests.benchmarks.results import Figure, load, save
from tests.benchmarks.table import comparison_table, figure_table, number

SIZES = {"small": 100, "medium": 1_000, "large": 5_000}
_PLOTS = {
    "s": "Process run time",
    "ms": "Latency after loading",
    "pods/s": "Pods per second",
    "MB": "Memory",
}


def parsed(arguments: Sequence[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks", description=__doc__)
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=list(SIZES), help="100, 1,000 or 5,000 nodes")
    parser.add_argument("--nodes", nargs="+", type=int, help="node counts to use instead of --sizes")
    parser.add_argument("--pods-per-node", type=int, default=30, help="running pods on each node")
    parser.add_argument("--share", type=float, default=1.0, help="scale factor for the number of pending pods")
    parser.add_argument("--only", nargs="+", choices=["start_up", *GROUPS], help="run only these groups")
    parser.add_argument("--repeat", type=int, default=3, help="number of runs; the median is reported")
    parser.add_argument("-o", "--output", type=Path, help="write the results as JSON")
    parser.add_argument("--against", type=Path, help="compare with the results of an earlier run")
    parser.add_argument("--plots", type=Path, help="directory for growth plots (SVG)")
    parser.add_argument("--show", type=Path, help="print saved results instead of measuring")
    return parser.parse_args(arguments)


def measured(asked: argparse.Namespace) -> list[Figure]:
    """Run the selected groups at the selected sizes, printing each result to stderr as it arrives."""
    figures: list[Figure] = []
    chosen = asked.only or ["start_up", *GROUPS]
    with tempfile.TemporaryDirectory(prefix="kschedctl-benchmarks-") as folder:
        if "start_up" in chosen:
            _note(figures, start_up(asked.repeat))
        for nodes in asked.nodes or [SIZES[size] for size in asked.sizes]:
            inputs = Inputs(Path(folder), nodes, asked.pods_per_node, asked.share)
            for name, group in GROUPS.items():
                if name in chosen:
                    _note(figures, group(inputs, asked.repeat))
    return figures


def _note(figures: list[Figure], fresh: Iterable[Figure]) -> None:
    for figure in fresh:
        figures.append(figure)
        size = f", {figure.nodes:,} nodes" if figure.nodes else ""
        print(f"{figure.benchmark}{size}: {number(figure.value)} {figure.unit}", file=sys.stderr)


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the benchmarks or load saved results, then print, compare and plot them."""
    asked = parsed(arguments)
    figures = load(asked.show) if asked.show else measured(asked)
    print(figure_table(figures))
    if asked.output:
        save(asked.output, figures)
    if asked.against:
        print("\n" + comparison_table(figures, load(asked.against)))
    if asked.plots:
        asked.plots.mkdir(parents=True, exist_ok=True)
        for unit, title in _PLOTS.items():
            name = unit.replace("/", "-per-")
            (asked.plots / f"growth-{name}.svg").write_text(growth_plot(figures, unit, title))


if __name__ == "__main__":
    main()
