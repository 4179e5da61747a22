"""Smoke tests that run the benchmarks on tiny clusters. They make no assertions about time."""

from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.benchmarks import clusters, engine, loops, openb, processes
from tests.benchmarks.__main__ import main
from tests.benchmarks.plot import growth_plot
from tests.benchmarks.results import Figure, load, save, speed_ups
from tests.benchmarks.table import comparison_table, figure_table

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("shape", clusters.SHAPES)
def test_simulate_benchmark_schedules_every_pod_type(shape: str) -> None:
    assert engine.simulate(nodes=60, pods=20, shape=shape)["placed"] == 20


def test_decision_benchmark_times_every_pod_type() -> None:
    measured = engine.decide(nodes=9, per_node=2)

    assert list(measured) == list(clusters.SHAPES)
    assert all(times["warm"] > 0 for times in measured.values())


def test_preempt_benchmark_finds_victims_on_every_node() -> None:
    assert engine.preempt(nodes=6, per_node=20)["candidates"] == 6


def test_drain_benchmark_moves_every_pod_and_restores_state() -> None:
    assert engine.drains(nodes=6, per_node=3, count=7) | {"milliseconds": 0, "total": 0} == {
        "milliseconds": 0,
        "total": 0,
        "moved": 21,
        "clean": True,
    }


def test_trial_benchmark_schedules_every_pod_and_restores_state() -> None:
    measured = engine.trials(nodes=6, per_node=3, count=4)
    assert (measured["placed"], measured["clean"]) == (4 + 4 + 4 + 4 * 3, True)


def test_benchmark_run_can_be_saved_and_compared(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    now = tmp_path / "now.json"
    tiny = ["--nodes", "4", "--pods-per-node", "2", "--share", "0.001", "--repeat", "1"]

    main([*tiny, "--only", "load", "drains", "-o", str(now)])
    main(["--show", str(now), "--against", str(now), "--plots", str(tmp_path / "plots")])

    names = [figure.benchmark for figure in load(now)]
    assert "explain from snapshot, process" in names
    assert names[-1] == "drain and undo"
    output = capsys.readouterr().out
    assert "| explain from list, memory" in output
    assert "1.00x" in output


def test_peak_memory_is_that_of_the_command_alone() -> None:
    _ballast = b"x" * (100 << 20)

    assert processes.run("-c", "pass").megabytes < 50
    assert processes.run("-c", "b'x' * (100 << 20)").megabytes > 100


FIGURES = [
    Figure("start", 0, 0.2, "s"),
    Figure("load", 100, 0.5, "s"),
    Figure("load", 5000, 9.0, "s"),
    Figure("simulate", 100, 8000.0, "pods/s"),
]


def test_results_round_trip_through_json(tmp_path: Path) -> None:
    save(tmp_path / "run.json", FIGURES)

    assert load(tmp_path / "run.json") == FIGURES


def test_speedup_is_lower_time_or_higher_throughput() -> None:
    earlier = [
        Figure("load", 100, 1.0, "s"),
        Figure("simulate", 100, 4000.0, "pods/s"),
        Figure("gone", 1, 1, "s"),
    ]

    assert [(figure.benchmark, up) for figure, up in speed_ups(FIGURES, earlier)] == [
        ("load", 2.0),
        ("simulate", 2.0),
    ]
    assert "2.00x" in comparison_table(FIGURES, earlier)


def test_result_table_has_one_column_per_cluster_size() -> None:
    lines = figure_table(FIGURES).splitlines()

    assert [cell.strip() for cell in lines[0].split("|")[1:-1]] == [
        "benchmark",
        "unit",
        "any",
        "100 nodes",
        "5,000 nodes",
    ]
    assert [cell.strip() for cell in lines[3].split("|")[1:-1]] == ["load", "s", "", "0.50", "9.00"]


def test_plot_draws_lines_only_for_benchmarks_with_several_sizes() -> None:
    root = ElementTree.fromstring(growth_plot(FIGURES, "s", "Seconds"))

    lines = root.findall(".//{http://www.w3.org/2000/svg}polyline")
    assert [len(line.attrib["points"].split()) for line in lines] == [2]


def test_gpu_allocation_curve_is_computed_from_trace() -> None:
    """The cluster has four GPUs. Four pods request one each, and the second is unschedulable."""
    pods = [{"name": name, "num_gpu": "1", "gpu_milli": "1000"} for name in "abcd"]
    report = {"pods": [{"name": name, "node": None if name == "b" else "n"} for name in "abcd"]}
    nodes = [{"gpu": "4"}, {"gpu": ""}]

    result = dict(zip((*openb.POINTS, "end"), openb.curve(report, pods, nodes, "whole"), strict=True))

    assert [result[point] for point in (20, 30, 50, 80, 100, "end")] == [
        "0.0",
        "25.0",
        "25.0",
        "50.0",
        "75.0",
        "75.0",
    ]


def test_throughput_benchmark_subtracts_upstream_startup_time(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The other program takes half a second more for all pods than for one."""
    execute = loops.execute

    def with_fixed_time(*command: str):
        return replace(execute(*command), processor=0.25 if "-n" in command else 0.75)

    monkeypatch.setattr(loops, "execute", with_fixed_time)

    loops.main(["--share", "0.002", "--repeat", "1", "--only", "mixed", "--upstream", "true"])

    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in capsys.readouterr().out.splitlines()[2:]]
    assert [row[:3] for row in rows] == [["200 classes, shapes mixed", "10", "10"]]
    assert float(rows[0][5]) == 20
