"""`kschedctl sweep`: a grid of scenarios."""

import json
import re
from pathlib import Path

import jsonschema
import pytest
import yaml

from kschedctl.operations.sweep import api as asking
from kschedctl.parallel.job import WorkerError
from kschedctl.reports.sweep.model import SweepReport
from kschedctl.writers.schema import shipped_schema
from tests.support.builders import node, pod
from tests.support.extender_server import Server
from tests.support.extenders import extender, names, with_extenders
from tests.support.input_files import write_list
from tests.support.report_json import read_report

STORED = Path(__file__).parent / "golden"
FILE = "fixtures/release-shop/sweep.yaml"

pytestmark = pytest.mark.usefixtures("in_the_root")


@pytest.fixture
def sweep_of(run, tmp_path):
    """Return a function that runs a sweep on two 1-CPU nodes in two zones, with one pending pod."""
    objects = [node("n1", "a", cpu="1"), node("n2", "b", cpu="1"), pod("waits", cpu="600m")]
    write_list(tmp_path / "cluster.json", objects)

    def sweep(axes, *more, stdin=b"", **parts):
        data = {
            "apiVersion": "kschedctl.dev/v1alpha1",
            "kind": "Sweep",
            "metadata": {"name": "two nodes"},
            "axes": axes,
        }
        path = tmp_path / "sweep.yaml"
        path.write_text(yaml.safe_dump(data | parts))
        cluster = ("-c", str(tmp_path / "cluster.json"))
        return run("sweep", str(path), *cluster, "-j", "1", *more, stdin=stdin)

    return sweep


def trials_of(done):
    return read_report(done.out)["trials"]


@pytest.mark.slow("sweep-plan")
@pytest.mark.parametrize(
    ("name", "arguments", "code"),
    [
        ("sweep", (), 1),
        ("sweep-markdown", ("-o", "markdown"), 1),
        ("sweep-wide", ("-o", "wide"), 1),
        ("sweep-name", ("-o", "name"), 1),
        ("sweep-plan", ("--plan",), 0),
        ("sweep-cpu", ("--show", "cpu", "--rows", "workers more"), 1),
    ],
)
def test_output_matches_golden_file(run, golden, name, arguments, code):
    result = run("sweep", FILE, "-j", "1", *arguments)
    assert (result.code, result.err) == (code, "")
    golden(STORED / f"{name}.txt", result.out)


def test_json_output_matches_schema_and_results_of_simulate(run):
    report = json.loads(run("sweep", FILE, "-j", "1", "-o", "json", "--orders", "1").out)
    jsonschema.validate(report, shipped_schema(SweepReport))
    cluster = ("-c", "fixtures/release-shop/cluster.yaml", "-c", "fixtures/release-shop/csi-nodes.yaml")
    for trial in report["trials"][::4]:
        lost, more = trial["values"]
        changes = ["--add-node", f"like=w1={more}"] if more != "0" else []
        changes += ["--remove-node", lost] if lost != "none" else []
        result = run(
            "simulate",
            "fixtures/release-shop/manifests",
            *cluster,
            *changes,
            "-o",
            "json",
            "--orders",
            "1",
            "--no-fixes",
        )
        simulated = json.loads(result.out)
        for name in ("wanted", "placed", "seconds"):
            assert trial[name] == simulated[name], (trial["values"], name)
        assert trial["evictions"] == len(simulated["evictions"])
        assert trial["passed"] == (result.code == 0)
        load = {item["resource"]: item["after"] for item in simulated["load"]}
        cpu = load["cpu"]["requested"] / load["cpu"]["allocatable"]
        assert trial["load"]["cpu"] == pytest.approx(cpu, abs=1e-6)


@pytest.mark.slow
def test_parallel_and_serial_runs_give_same_output(run):
    alone, two = (run("sweep", FILE, "-j", jobs, "-o", "json", "--orders", "1") for jobs in ("1", "2"))
    assert alone.out == two.out


def test_nodes_are_removed_after_nodes_are_added(sweep_of):
    """A sweep can remove a node that other nodes are copied from, regardless of axis order."""
    result = sweep_of([{"loseNodes": "n1"}, {"addNodes": {"shape": "like=n1", "count": [2]}}], "-o", "json")
    (trial,) = trials_of(result)
    assert (trial["error"], trial["nodes"], result.code) == (None, 3, 0)


def test_a_bad_scenario_does_not_stop_the_others(sweep_of):
    result = sweep_of([{"versions": ["1.36", "9.9", "1.37"]}], "-o", "json")
    assert [trial["error"] for trial in trials_of(result)] == [
        None,
        "'9.9' is not a Kubernetes version",
        None,
    ]
    assert result.code == 2


def test_internal_error_in_one_scenario_does_not_stop_the_others(sweep_of, monkeypatch):
    asked = []

    def run_of(*_):
        asked.append(1)
        raise ZeroDivisionError("once")

    monkeypatch.setattr("kschedctl.operations.sweep.trials.simulate_without_report", run_of)
    result = sweep_of([{"seeds": [1, 2]}], "-o", "json")
    assert [trial["error"] for trial in trials_of(result)] == ["internal error: ZeroDivisionError: once"] * 2
    assert (result.code, len(asked)) == (2, 2)


def test_expectations_are_checked_in_every_scenario(sweep_of):
    lost = [{"loseDomains": "topology.kubernetes.io/zone"}]
    assert sweep_of(lost, "-q").out == "✓ two nodes: all 2 scenarios passed\n"
    reported = sweep_of(lost, "-o", "json", expectations={"headroom": {"cpu": "50%"}})
    assert [trial["findings"] for trial in trials_of(reported)] == [
        [
            "40% of cpu is free on schedulable nodes, expected 50% "
            "(pods request 600m of 1 cpu; lower requests by 100m, or add nodes with 200m cpu)"
        ]
    ] * 2
    assert reported.code == 1


def test_different_seeds_pick_different_tied_nodes(sweep_of):
    axes = [{"weight": {"plugin": "NodeResourcesFit", "values": [1, 5]}}, {"seeds": {"from": 0, "to": 9}}]
    trials = trials_of(sweep_of(axes, "-o", "json"))
    assert len({trial["placements"] for trial in trials}) == 2  # either node, as they are identical


def test_weight_for_unknown_plugin_is_a_scenario_error(sweep_of):
    result = sweep_of([{"weight": {"plugin": "Nobody", "values": [1]}}], "-o", "json")
    assert trials_of(result)[0]["error"].startswith("no profile enables the Score plugin 'Nobody'")
    assert result.code == 2


def test_resume_reuses_saved_results(sweep_of, tmp_path, monkeypatch):
    kept = tmp_path / "done.jsonl"
    resumed = ("--results", str(kept), "--resume", "-o", "json")
    first = sweep_of([{"seeds": [1, 2, 3]}], "--results", str(kept), "-o", "json")
    lines = kept.read_bytes().splitlines(keepends=True)
    assert len(lines) == 4
    kept.write_bytes(b"".join(lines[:2]) + lines[2][:30])  # interrupted in the middle of a line
    again = sweep_of([{"seeds": [1, 2, 3]}], *resumed)
    assert trials_of(again) == trials_of(first)
    assert json.loads(again.out)["resumed"] == 1
    monkeypatch.setattr(
        "kschedctl.operations.sweep.trials.simulate_without_report", None
    )  # no trial may run from here on
    more = sweep_of([{"name": "tie", "seeds": [3, 2]}], *resumed)
    assert [trial["values"] for trial in trials_of(more)] == [["3"], ["2"]]
    assert json.loads(more.out)["resumed"] == 2


def test_resume_ignores_results_for_a_different_cluster(sweep_of, tmp_path):
    kept = tmp_path / "done.jsonl"
    sweep_of([{"seeds": [1]}], "--results", str(kept))
    cluster = tmp_path / "cluster.json"
    cluster.write_text(cluster.read_text().replace("600m", "700m"))
    result = sweep_of([{"seeds": [1]}], "--results", str(kept), "--resume", "-o", "json")
    assert json.loads(result.out)["resumed"] == 0


@pytest.mark.parametrize(
    ("content", "more", "told"),
    [
        pytest.param('{"a": 1}\n', ("--resume",), "not a sweep results file", id="something else"),
        pytest.param("cluster", ("--resume",), "not a sweep results file", id="not even a line"),
        pytest.param('{"a": 1}\n', (), "Use --resume", id="not asked for"),
    ],
)
def test_foreign_results_file_is_rejected_and_not_overwritten(sweep_of, tmp_path, content, more, told):
    kept = tmp_path / "done.jsonl"
    kept.write_text(content)
    result = sweep_of([{"seeds": [1]}], "--results", str(kept), *more)
    assert (result.code, result.out) == (2, "")
    assert told in result.err
    assert kept.read_text() == content


def test_resume_requires_results_flag(sweep_of):
    result = sweep_of([{"seeds": [1]}], "--resume")
    assert (result.code, result.out) == (2, "")
    assert "--results FILE" in result.err


def test_unknown_axis_in_rows_flag_exits_2(sweep_of):
    result = sweep_of([{"seeds": [1]}], "--rows", "seeds")
    assert result.code == 2
    assert "axis 'seeds' not found" in result.err
    assert "The axes are seed." in result.err


@pytest.fixture
def server():
    made = Server()
    made.answers = {"filter": names("n1", "n2"), "prioritize": [], "preempt": {}}
    yield made
    made.close()


def test_plan_flag_estimates_extender_requests_without_sending_any(sweep_of, server, tmp_path):
    path = tmp_path / "scheduler.json"
    path.write_text(json.dumps(with_extenders(extender(server.url))))
    axes = [{"seeds": [1, 2, 3]}]
    extended = ("--scheduler-config", str(path), "--allow-extenders")
    verbs = 2  # filter and prioritize
    planned = sweep_of(axes, *extended, "--plan", "-o", "json")
    assert server.requests == []
    assert f"3 scenarios send about {3 * verbs} requests to {server.url}" in planned.err
    assert json.loads(planned.out)["extenders"] == [{"url": server.url, "requests": 3 * verbs}]
    result = sweep_of(axes, *extended, "-o", "json")
    assert len(server.requests) == 3 * verbs
    assert [trial["requests"] for trial in trials_of(result)] == [verbs] * 3


def test_worker_crash_exits_2_with_message(sweep_of, monkeypatch):
    def ended(*_, **__):
        raise WorkerError("a worker process exited unexpectedly")
        yield

    monkeypatch.setattr(asking, "parallel_map", ended)
    result = sweep_of([{"seeds": [1]}])
    assert (result.code, result.out) == (2, "")
    assert "exited unexpectedly" in result.err


def test_html_output_has_heat_map_cells(run):
    page = run("sweep", FILE, "-j", "1", "-o", "html", "--orders", "1").out
    assert re.search(r'<td class="number heat-4 no">6</td>', page)


def test_grid_with_many_columns_fits_80_columns(sweep_of):
    result = sweep_of([{"seeds": {"from": 0, "to": 119}}, {"versions": ["1.36", "1.37"]}], "--rows", "version")
    assert max(map(len, result.out.splitlines())) <= 80


def test_results_with_nodes_needed_expectation_are_not_resumed(sweep_of, tmp_path):
    kept = tmp_path / "done.jsonl"
    expected = {"nodesNeeded": {"shape": "like=n1", "atMost": 1}}
    for resume in ((), ("--resume",)):
        result = sweep_of([{"seeds": [1]}], "--results", str(kept), *resume, "-o", "json", expectations=expected)
        assert (result.code, json.loads(result.out)["resumed"]) == (0, 0)


def test_expected_growth_comes_on_top_of_the_growth_of_an_axis(run, tmp_path):
    def verdicts(growth, *options):
        sweep = {
            "apiVersion": "kschedctl.dev/v1alpha1",
            "kind": "Sweep",
            "metadata": {"name": "growth"},
            "expectations": {"growth": growth},
            "axes": [{"changes": [{"name": percent, "changes": [{"grow": percent}]} for percent in ("10%", "30%")]}],
        }
        path = tmp_path / "sweep.yaml"
        path.write_text(yaml.safe_dump(sweep))
        options += ("--results", str(tmp_path / "results.jsonl"), "-j", "1", "-o", "json")
        report = json.loads(run("sweep", str(path), "-c", "fixtures/planning/cluster.yaml", *options).out)
        return [(trial["passed"], trial["error"]) for trial in report["trials"]]

    assert verdicts("30%") == [(True, None), (False, None)]
    assert verdicts("1%", "--resume") == [(True, None), (True, None)]


@pytest.mark.slow
def test_caveat_of_many_scenarios_has_one_example_at_the_top(run):
    report = read_report(run("sweep", FILE, "--orders", "1", "-j", "1", "-o", "json").out)

    def messages(caveats):
        return [caveat["message"] for caveat in caveats if caveat["code"] == "fail-mode-assumed"]

    in_scenarios = messages(caveat for trial in report["trials"] for caveat in trial["caveats"])
    assert len(set(in_scenarios)) > 1
    assert messages(report["findings"]) == in_scenarios[:1]
