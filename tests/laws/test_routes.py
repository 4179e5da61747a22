"""A blocked workload gets the same cause and the same kind of first step from every command.

An abandoned pod changes none of that.
"""

import pytest

from tests.laws.problems import PROBLEMS, problems_with
from tests.laws.routes import abandon_pod, answers_by_route, leading_workload, overview_of
from tests.laws.screens import show
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import patched
from tests.support.causes import GPU, gpu_spec
from tests.support.check_clusters import app, running

_NOT_YET = "the cause arose after the release, so the earlier snapshot cannot show it"
_BY_CHANCE = "the zone of a new volume is still open, so the gate has a doubt with the same step, and no cause"
_NO_DRAIN_ASKED = "no pod is pending and no drain is simulated, so only `explain` notes the PDB on a cordoned node"
EXCEPTIONS = {
    "agent-rollout-on-full-node": {"gate": "a gate forbids preemption, so the PriorityClass is its alternative"},
    "both-replicas-in-the-lost-zone": {"gate": _NOT_YET},
    "claim-is-a-helm-hook": {"gate": "the release can still keep the PVC from being deleted"},
    "disk-made-before-the-pod": {"gate": _BY_CHANCE},
    "disk-made-in-another-zone": {"gate": _BY_CHANCE},
    "gpu-group-stays-at-zero": {"gate": "Cluster Autoscaler has yet to record that it declines"},
    "gpu-node-never-initializes": {"gate": _NOT_YET},
    "injected-pdb-overlap": {"simulate": _NO_DRAIN_ASKED},
    "injected-pdb-selector-empty": {"simulate": _NO_DRAIN_ASKED},
    "operator-budget-on-one-instance": {"simulate": _NO_DRAIN_ASKED},
    "scale-down-kills-a-job": {
        "simulate": "no pod is left to schedule, so the failed Job is a warning with the same step",
        "gate": _NOT_YET,
    },
    "scheduler-is-down": {"check": "it states the same blocker for the cluster, not for a workload", "gate": _NOT_YET},
    "selected-pool-is-full": {"gate": "the same shortage first hits the release's own workload"},
    "test-jobs-outlast-the-upgrade": {"simulate": _NO_DRAIN_ASKED},
    "undeclared-startup-taint": {
        "check": "it counts the node that Karpenter launches, and gives the same cause and step for a lost zone",
        "simulate": "the tainted node is still starting, and the pod runs once it is ready",
        "gate": _NOT_YET,
    },
}
"""For some problems, the routes that differ from `explain` without arguments, and why."""
ABANDONED_PODS = [("aaa", "aaa"), (None, "zzz"), (None, "aaa"), ("zzz", "zzz")]
"""Namespaces and names that sort first and last. None is the workload's namespace. Four seeds try them all."""


@pytest.mark.slow("pod-limit-during-drain")
@pytest.mark.parametrize("problem", problems_with("after.json"), indirect=True)
def test_routes_agree_on_the_cause_and_the_first_step(problem, pytestconfig):
    overview = overview_of(problem)
    answers = answers_by_route(problem, overview)

    differing = {route for route, answer in answers.items() if answer != answers["explain"]}
    assert differing == set(EXCEPTIONS.get(problem.name, ())), answers

    if workload := leading_workload(overview):
        turn = list(PROBLEMS).index(problem.name) + pytestconfig.getoption("--law-seed")
        namespace, name = ABANDONED_PODS[turn % len(ABANDONED_PODS)]
        abandon_pod(problem, namespace or workload.namespace, name)
        untidy = overview_of(problem)

        assert leading_workload(untidy) == workload
        changed = {route: new for route, new in answers_by_route(problem, untidy).items() if new != answers[route]}
        assert changed.keys() <= differing, (changed, answers["explain"])


@pytest.mark.parametrize("is_rejected", [True, False])
def test_check_fails_on_what_another_scheduler_has_recorded(in_tmp_path, is_rejected):
    *owners, pod = app("db", "", pod={"schedulerName": "other"})
    rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no room"}
    pod["status"] = {"phase": "Pending", "conditions": [rejection] if is_rejected else []}

    report = cli.ask_json("check", [m.node("a1"), *owners, pod]).report

    assert report["verdict"] == ("no" if is_rejected else "unknown")
    assert [entry["cause"]["type"] for entry in report["blocked"]] == ["SchedulerRefuses"] * is_rejected


@pytest.mark.parametrize("problem", ["operator-pod-lost-its-claim"], indirect=True)
def test_custom_resource_stands_for_its_pending_pod_in_a_question_but_not_in_a_change(problem):
    assert show("explain cluster/orders -n data -c after.json --no-fixes").exit_code == 1
    deletion = cli.run("simulate", "--delete", "data/cluster/orders", "-c", "after.json", "-o", "json").report
    assert (deletion["verdict"], len(deletion["removed"])) == ("yes", 3)


@pytest.mark.parametrize("command", ["explain", "simulate", "check"])
def test_nodes_without_a_device_do_not_hide_those_with_too_few(in_tmp_path, command):
    gpu_node = patched(m.node("g1"), status={"allocatable": {GPU: "1"}})
    trainer = running(m.deployment("trainer", 1, gpu_spec(2)), "")

    def cause_beside(*nodes):
        report = cli.ask_json(f"{command} --no-fixes", [*nodes, gpu_node, *trainer]).report
        return report["blocked"][0]["cause"]["nextStep"]

    assert cause_beside(m.node("a1"), m.node("a2")) == cause_beside()


@pytest.mark.parametrize("command", ["drain a1", "simulate --drain a1"])
def test_pod_with_two_pdbs_is_the_only_one_that_they_block(in_tmp_path, command):
    for_all = m.pdb("web", "all", maxUnavailable=2)
    for_all["spec"]["selector"] = {}
    cluster = [m.node("a1"), m.node("a2"), *app("web", "a1", "a2"), *app("api", "a2"), *app("db", "a1")]

    report = cli.ask_json(f"{command} --no-fixes", [*cluster, m.pdb("web", maxUnavailable=1), for_all]).report

    assert [entry["workload"]["name"] for entry in report["blocked"]] == ["web"]
