"""The search for a gate's fixes pays for the cycles that it uses, and spends few on candidates that fail."""

import json
from pathlib import Path

import pytest

from kschedctl.operations.gate import scenario_fixes
from kschedctl.operations.gate.failed_trials import FailedLosses
from kschedctl.parallel.forks import forked_map
from kschedctl.parallel.meter import count_cycle, metered
from tests.support import manifests as m
from tests.support import pull_requests
from tests.support.cases import Case, with_fix
from tests.support.check_clusters import app
from tests.support.own_formats import caveats

pytestmark = pytest.mark.usefixtures("in_tmp_path")
NODES = [m.node(name) for name in ("a1", "a2", "a3")]
CLUSTER = [*NODES, *app("api", "a1", "a2", "a3", cpu=1500), *app("web", "a1", "a2")]
SHORT_ALREADY = [*NODES, *app("api", "a1", "a2", "a3", cpu=2100), *app("web", "a1", "a2")]


def test_meter_counts_all_work_whatever_the_number_of_jobs():
    with metered() as outer:
        list(forked_map(lambda _: count_cycle(), range(6), jobs=3))
        with metered() as inner:
            count_cycle()

    assert (outer.cycles, inner.cycles) == (6, 1)


@pytest.mark.parametrize("options", ["", "--only-new"])
@pytest.mark.parametrize(
    ("cluster", "replicas", "cpu"),
    [(CLUSTER, 10, 500), (CLUSTER, 2, 1800), (SHORT_ALREADY, 10, 500)],
    ids=["more replicas", "more cpu", "short already"],
)
@pytest.mark.rotates("options")
@pytest.mark.slow("more replicas", "short already")
def test_known_losses_cost_no_tested_first_step(options, cluster, replicas, cpu, monkeypatch):
    case = Case(f"gate --survive nodes=1 {options}", cluster, [m.deployment("web", replicas, m.pod_spec(cpu))])

    first = case.run().report["fixes"][0]
    monkeypatch.setattr(FailedLosses, "failing", lambda *_, **__: [])
    without_shortcut = case.run().report["fixes"][0]

    assert (set(first["kinds"]), first["proof"]) == (set(without_shortcut["kinds"]), without_shortcut["proof"])
    assert with_fix(case, first)["verdict"] != "no"


@pytest.mark.parametrize(("options", "searches"), [([], False), (["-o", "json"], True), (["--save-fix", "f"], True)])
def test_screen_whose_step_is_only_new_needs_no_search(options, searches, monkeypatch, run):
    release = m.deployment("web", 2, m.pod_spec(500))
    case = Case("gate --survive nodes=1", SHORT_ALREADY, [release])
    case.report()
    calls = []
    search = scenario_fixes.scenario_advice
    monkeypatch.setattr(scenario_fixes, "scenario_advice", lambda *args: calls.append(args) or search(*args))

    done = run(*case.arguments, *options)

    assert (done.code, bool(calls)) == (1, searches)


def test_fix_with_which_any_loss_depends_on_the_order_says_so(gate):
    running = [pull_requests.app(f"app{index}", *size) for index, size in enumerate([(2, 1500), (3, 1100), (3, 1100)])]
    release = [*running, pull_requests.app("web", 5, 900)]
    nodes = [m.node(f"{zone}{number}", zone) for zone in "ab" for number in (1, 2)]
    options = ("--survive", "nodes=1", "--fail-mode", "gone", "--orders", "8")

    first = gate(running, release, *options, nodes=nodes, with_base=False)[1]["fixes"][0]
    Path("fix.json").write_text(json.dumps([change["entry"] for change in first["changes"]]))
    _, after = gate(running, release, *options, "--no-fixes", "--changes", "fix.json", nodes=nodes, with_base=False)

    assert "order-dependent" in caveats(after["simulation"])
    assert first["proof"] == "some-orders"
