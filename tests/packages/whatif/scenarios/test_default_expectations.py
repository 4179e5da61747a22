"""A scenario adds to the expectations of a plain gate, unless it states or turns off its own."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, gate, patched, web
from tests.support.check_clusters import app, nodes
from tests.support.own_formats import catalogue, scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

URGENT = m.manifest("scheduling.k8s.io/v1", "PriorityClass", "urgent", value=1000)
FULL = [*nodes(), URGENT, *app("batch", "a1", "a2", "b1", "b2", cpu=3000)]
STUCK = app("stuck", "", cpu=9000)
HARMFUL_RELEASES = {
    "schedulable": web(5, 1000),
    "noPreemption": web(1, 3000, priorityClassName="urgent"),
    "noUnread": web(1, nodeSelectr={"pool": "general"}),
}
ANY_USAGE = {"headroom": {"cpu": "0%"}}


def failed_rules(case):
    (result,) = case.report()["scenarios"]
    return {expectation["rule"] for expectation in result["expectations"] if not expectation["passed"]}


@pytest.mark.parametrize("key", HARMFUL_RELEASES)
def test_scenario_fails_what_the_plain_gate_fails(key):
    release = [HARMFUL_RELEASES[key]]
    expected = failed_rules(Case("gate", FULL, release))
    assert len(expected) == 1
    assert failed_rules(gate(ANY_USAGE, FULL, release)) == expected


@pytest.mark.parametrize("key", HARMFUL_RELEASES)
def test_scenario_turns_off_only_the_default_that_it_names(key):
    for other_key, release in HARMFUL_RELEASES.items():
        assert bool(failed_rules(gate({key: False}, FULL, [release]))) == (other_key != key)


def test_healthy_release_passes_beside_the_pending_pod_of_another_workload():
    assert not failed_rules(gate(ANY_USAGE, [*FULL, *STUCK], [web(4, 1000)]))


@pytest.mark.parametrize(
    "expectations",
    [
        {"maxPending": 1},
        {"schedulable": ["shop/deploy/batch"]},
        {"nodesNeeded": {"shape": "like=a1", "atMost": 1}},
        {"cost": {"catalogue": "types.json", "atMost": 1}},
    ],
    ids=lambda expectations: next(iter(expectations)),
)
def test_own_rule_about_pending_pods_replaces_the_default(expectations):
    assert not failed_rules(gate(expectations, FULL, [HARMFUL_RELEASES["schedulable"]], types=catalogue("a1")))


@pytest.mark.parametrize("stated", [ANY_USAGE, {"growth": "10%"}], ids=["headroom", "growth"])
@pytest.mark.parametrize(("replicas", "expected"), [(3, set()), (5, {"schedulable"})])
def test_changes_answer_for_their_own_pods_only(stated, replicas, expected):
    cluster = [*nodes(), *STUCK, *app("batch", "a1", cpu=3000)]
    case = gate(stated, cluster, options=f"--scale shop/deploy/batch={replicas}")
    assert failed_rules(case) - {"growth"} == expected


@pytest.mark.parametrize("change", ["", "--label 'a1 unread=yes'"])
@pytest.mark.parametrize(("option", "expected"), [("", {"growth"}), ("--ignore-pending", set())])
def test_change_does_not_excuse_a_pending_workload_from_growth(change, option, expected):
    cluster = [*nodes(), *app("stuck", "", "", cpu=9000), *app("small", "a2", cpu=100)]
    assert failed_rules(gate({"growth": "50%"}, cluster, options=f"{change} {option}")) == expected


@pytest.mark.parametrize("options", ["", "--cordon a1"])
def test_pending_pod_of_the_release_counts(options):
    assert failed_rules(gate(ANY_USAGE, [*nodes(), *STUCK], STUCK[:1], options)) == {"schedulable"}


@pytest.mark.parametrize(("stated", "expected"), [({}, set()), ({"noPreemption": True}, {"no-preemption"})])
def test_preemption_by_another_pending_pod_fails_only_a_stated_expectation(stated, expected):
    rival = m.pod("rival", m.pod_spec(3000, priorityClassName="urgent", priority=1000))
    assert failed_rules(gate(ANY_USAGE | stated, [*FULL, rival], [web(1, 100)])) == expected


def test_scenario_without_manifests_or_changes_gets_no_default():
    (result,) = gate(ANY_USAGE, [*FULL, *STUCK]).report()["scenarios"]
    assert [expectation["rule"] for expectation in result["expectations"]] == ["headroom"]


def test_scenario_that_checks_nothing_does_not_pass():
    result = cli.ask("gate scenario.json", FULL, exit_codes=(2,), scenario=scenario({"noPreemption": False}))
    assert "nothing to check" in result.stderr


@pytest.mark.parametrize(("replicas", "verdict"), [(4, "yes"), (5, "no")])
def test_scenario_keeps_its_defaults_in_a_sweep(replicas, verdict):
    sweep = patched(scenario(None), kind="Sweep", expectations=None, axes=[{"scenarios": ["one.json"]}])
    one = scenario({"noPreemption": True}, manifests=["web.json"])
    files = {"sweep": sweep, "one": one, "web": [web(replicas, 1000)]}
    report = cli.ask_json("sweep sweep.json", FULL, exit_codes=(0, 1, 2), **files).report
    assert (report["verdict"] == "no") == (verdict == "no")
