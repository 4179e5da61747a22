"""A controller's `admit_pod` changes, refuses or holds new pods in every command."""

from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from kschedctl import Cluster
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.errors import UsageError
from kschedctl.simulation.bulk import fill_cluster
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.registry import CONTROLLERS
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.simulation.store import pod_key
from tests.support import cli, karpenter
from tests.support.own_formats import VERSION, catalogue, scenario
from tests.support.report_fixes import workload_fixes
from tests.support.whatif import node, pod, replica, workload

QUEUE = WorkloadKey("ClusterQueue", "", "team-a")
HELD = BlockReason(Stage.HOLD, "queued", QUEUE, "no free slot")


class Holds(Controller):
    def admit_pod(self, pod, api_state):
        return HELD


class Refuses(Controller):
    def admit_pod(self, pod, api_state):
        return replace(HELD, stage=Stage.CREATE)


class PinsToMissingPool(Controller):
    selector = (("pool", "missing"),)

    def admit_pod(self, pod, api_state):
        return replace(pod, spec=replace(pod.spec, node_selector=dict(self.selector)))


class PinsToB(PinsToMissingPool):
    selector = (("kubernetes.io/hostname", "b"),)


class Allows(Controller):
    def admit_pod(self, pod, api_state):
        return pod


class HoldsOthers(Holds):
    @classmethod
    def selects(cls, metadata):
        return "queue" in metadata.labels


class Releases(Controller):
    """Holds every pod at first, and releases it when the simulation is idle."""

    def __init__(self):
        self.released = set()

    def admit_pod(self, pod, api_state):
        return pod if pod_key(pod) in self.released else HELD

    def on_idle(self, api_state):
        held = {task.key for task in api_state.tracked_pods if task.blocked and task.blocked.code == HELD.code}
        new = held - self.released
        self.released = held | self.released
        return bool(new)


class ThreeSlots(Controller):
    """Holds a pod while three others exist."""

    def admit_pod(self, pod, api_state):
        existing = [other for other in api_state.pods_in("default") if pod_key(other) not in api_state.uncreated_pods]
        return pod if len(existing) < 3 else HELD


class HoldsSmallPods(Controller):
    def admit_pod(self, pod, api_state):
        return pod if pod.spec.containers[0].resources.requests["cpu"] == "5" else HELD


@pytest.fixture
def register():
    before = list(CONTROLLERS)
    yield CONTROLLERS.append
    CONTROLLERS[:] = before


CLUSTER = [node("a", cpu="4"), node("b", cpu="4"), replica("x", "a", cpu="1")]


@pytest.fixture
def answer(ask):
    def run(command, **files):
        defaults = {
            "c": CLUSTER,
            "pod": pod("new", cpu="1"),
            "survives": scenario({"survives": {"nodes": 1}}),
            "drainable": scenario({"drainable": "*"}),
            "release": scenario({"schedulable": "all"}, manifests=["pod.json"]),
            "same": catalogue("a", limit=2),
            "sweep": VERSION | {"kind": "Sweep", "axes": [{"loseNodes": "*"}]},
        }
        return ask(f"{command} -c c.json", **defaults | files)

    return run


COMMANDS = [
    "simulate -f pod.json",
    "simulate -f pod.json --effects immediate",
    "simulate -f pod.json --queue replay",
    "drain a",
    "gate release.json",
    "gate survives.json",
    "gate drainable.json",
    "sweep sweep.json --jobs 1",
    "plan pod.json --catalogue same.json",
    "explain pod.json",
    "explain pod/x",
    "preempt pod.json",
    "capacity pod.json --target 1",
]


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(
    ("controller", "code"),
    [(Holds, 1), (Refuses, 1), (PinsToMissingPool, 1), (Allows, 0), (HoldsOthers, 0), (Releases, 0)],
)
def test_hook_decides_the_verdict(answer, register, controller, code, command):
    register(controller)
    assert answer(command)[0] == code


@pytest.mark.parametrize(("controller", "stage"), [(Holds, "hold"), (Refuses, "create")])
@pytest.mark.parametrize(
    "command",
    ["simulate -f pod.json", "drain a", "explain pod.json", "preempt pod.json", "capacity pod.json"],
)
def test_report_names_the_blocker(answer, register, controller, stage, command):
    def blocked_by():
        report = answer(command)[1]
        return report.get("workloads", [report])[0]["blockedBy"]

    assert blocked_by() is None
    register(controller)
    reason = blocked_by()
    assert "ClusterQueue/team-a" in reason.pop("message")
    assert reason == {
        "stage": stage,
        "code": "queued",
        "kind": "ClusterQueue",
        "namespace": None,
        "name": "team-a",
        "unsetFields": [],
        "settings": [],
        "rule": "",
        "nextStep": "",
        "unsetIn": "",
        "unsetContainers": [],
        "podStatusReason": "",
        "podStatusMessage": "",
        "wording": None,
    }


@pytest.mark.parametrize(("controller", "placed"), [(Holds, 0), (Refuses, 0), (Releases, 2)])
def test_hook_acts_on_both_sides_of_a_comparison(answer, register, controller, placed):
    register(controller)
    assert repr(answer("compare pod.json --to-version 1.36")).count("'placed': 1") == placed


@pytest.mark.parametrize("controller", [Holds, Refuses])
@pytest.mark.parametrize("output", ["table", "markdown", "html"])
@pytest.mark.parametrize("command", ["simulate -f", "explain", "preempt", "capacity", "gate release.json -f"])
@pytest.mark.rotates("output")
def test_every_format_names_the_blocker(answer, register, controller, command, output):
    answer("simulate", release=scenario({"schedulable": "all"}))
    register(controller)
    assert "ClusterQueue/team-a" in cli.run(*f"{command} pod.json -c c.json -o {output}".split()).stdout


def test_pending_pod_is_not_passed_to_hooks(answer, register):
    register(Holds)
    waiting = partial(answer, c=[*CLUSTER, pod("old", cpu="1")])
    assert [waiting(command)[0] for command in ("simulate", "explain pod/old")] == [0, 0]


def test_changed_pod_is_scheduled_as_changed(answer, register):
    register(PinsToB)
    full_b = partial(answer, c=[node("a", cpu="40"), node("b", cpu="4")])
    assert full_b("explain pod.json")[1]["selectedNode"] == "b"
    assert full_b("simulate -f pod.json")[1]["workloads"][0]["nodes"] == {"b": 1}
    assert full_b("capacity pod.json")[1]["sets"] == 4


def test_capacity_and_simulate_agree_on_a_hook_that_counts(answer, register):
    assert answer("capacity pod.json")[1]["sets"] == 7
    register(ThreeSlots)
    assert answer("capacity pod.json")[1]["sets"] == 2
    assert answer("simulate -f web.json", web=workload("Deployment", "web", replicas=5))[1]["placed"] == 2


def test_capacity_with_a_hook_respects_quota(answer, register):
    quota = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "q"},
        "spec": {"hard": {"pods": "4"}},
    }
    keys = ("sets", "blockedBy", "blockedByQuota", "quotaIncreases")
    before = answer("capacity pod.json", c=[*CLUSTER, quota])[1]
    register(Allows)
    after = answer("capacity pod.json", c=[*CLUSTER, quota])[1]
    assert [after[key] for key in keys] == [before[key] for key in keys]
    assert (after["sets"], after["blockedBy"]["name"]) == (3, "q")


@pytest.mark.parametrize(("controller", "in_bulk"), [(Allows, False), (HoldsOthers, True)])
def test_shortcuts_fall_back_only_if_a_hook_applies(answer, register, monkeypatch, controller, in_bulk):
    monkeypatch.setattr("kschedctl.control_plane.workloads.limits.MIN_GENERATED_PODS", 0)
    calls = []
    lockstep = fill_cluster._fill_all_nodes_at_once
    monkeypatch.setattr(fill_cluster, "_fill_all_nodes_at_once", lambda *args: calls.append(lockstep(*args)))
    register(controller)
    assert (answer("capacity pod.json")[1]["sets"], bool(calls)) == (7, in_bulk)
    report = answer("simulate -f web.json", web=workload("Deployment", "web", replicas=12), c=[node("a", pods="2")])[1]
    assert (report["wanted"], len(report["pods"]) < 12) == (12, in_bulk)


def test_hook_sees_a_replica_only_in_its_turn(answer, register):
    register(Holds)
    report = answer("simulate -f db.json", db=workload("StatefulSet", "db", replicas=2))[1]
    assert [entry["outcome"] for entry in report["pods"]] == ["Gated", "NotCreated"]
    assert report["workloads"][0]["blockedBy"]["code"] == "queued"


def test_fix_is_not_offered_if_the_fixed_pod_is_held(answer, register):
    def changed_fields():
        report = answer("explain pod.json --suggest", pod=pod("new", cpu="5"))[1]
        return {kind for fix in workload_fixes(report) for kind in fix["kinds"]}

    assert "request" in changed_fields()
    register(HoldsSmallPods)
    assert "request" not in changed_fields()


@pytest.mark.parametrize(("controller", "expected"), [(Holds, None), (Refuses, None), (PinsToB, "b"), (Releases, "b")])
def test_hook_acts_in_a_transaction(answer, register, controller, expected):
    answer("simulate")
    register(controller)
    with Cluster.load("c.json").transaction() as trial:
        result = trial.place(pod("new", cpu="1"))
        assert (result.node, "ClusterQueue/team-a" in result.message) == (expected, expected is None)
        assert len(trial.fill(pod("copy", cpu="1"), 2).pods) == (2 if expected else 0)
        if expected is None:
            with pytest.raises(UsageError, match="ClusterQueue/team-a"):
                trial.diagnose(pod("other"))


def test_held_pod_is_released_when_another_is_deleted(answer, register):
    answer("simulate")
    register(ThreeSlots)
    with Cluster.load("c.json").transaction() as trial:
        assert [trial.place(pod(name)).node is not None for name in "pqr"] == [True, True, False]
        trial.remove("p")
        assert [(result.pod, result.node is not None) for result in trial.settle()] == [("default/r", True)]


GANG = Path(__file__).parents[3] / "fixtures" / "gang"


@pytest.mark.parametrize(("controller", "passes"), [(Holds, False), (Refuses, False), (Releases, True)])
@pytest.mark.parametrize("command", ["simulate -f", "explain", "preempt", "capacity"])
def test_hook_acts_on_the_members_of_a_pod_group(register, controller, passes, command):
    register(controller)
    options = ["-c", str(GANG / "cluster.yaml"), "--feature-gates", "GenericWorkload=true", "-o", "json"]
    result = cli.run(*command.split(), str(GANG / "fits.yaml"), *options)
    assert (result.passed, "ClusterQueue/team-a" in result.stdout) == (passes, not passes)


@pytest.mark.parametrize(("controller", "code"), [(Holds, 1), (Refuses, 1), (Releases, 0)])
@pytest.mark.parametrize("command", ["simulate -f", "explain", "preempt", "capacity --target 1"])
def test_autoscaler_adds_a_node_only_for_a_released_pod(answer, register, controller, code, command):
    register(controller)
    files = {"c": karpenter.cluster(karpenter.pool()), "web": karpenter.web(1)}
    result, report = answer(f"{command} web.json --autoscale", **files)
    assert (result, bool(report["cluster"]["scaleUp"] and karpenter.new_nodes(report))) == (code, not code)
