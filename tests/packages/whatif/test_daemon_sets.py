"""DaemonSet pods that are created and deleted when node labels and taints change."""

import pytest

from kschedctl.objects.node import Taint
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.whatif.changes.changes import AddNode, Change, Cordon, LabelNodes, Patch, TaintNodes
from kschedctl.whatif.simulate import SimulationResult
from tests.support.whatif import Data, controlled, node, placements, pod, remaining_old_pods, run, workload

GPU = {"gpu": "true"}
SELECTS: Data = {"nodeSelector": GPU}
FOR_A_WHILE = {"key": "k", "operator": "Exists", "tolerationSeconds": 60}


def agents(spec: Data | None = None, cpu: str = "1") -> Data:
    return workload("DaemonSet", "agent", cpu=cpu, pod=spec or {})


def daemon_set_pod(on: str, **spec) -> Data:
    return pod(f"agent-{on}", on, cpu="1", owner=controlled("DaemonSet", "agent"), **spec)


def taint(effect: str, remove: bool = False) -> TaintNodes:
    return TaintNodes("n1", Taint(key="k", value="v", effect=effect), remove)


def started(found: SimulationResult) -> list[str | None]:
    assert all(task.origin is PodOrigin.DAEMON for task in found.tasks)
    return sorted((task.node for task in found.tasks), key=str)


def label(value: str | None) -> LabelNodes:
    return LabelNodes("n1", "gpu", value)


GPU_PATCH = {"kind": "Node", "metadata": {"name": "n1", "labels": GPU}}


@pytest.mark.parametrize(
    ("there", "changes", "on"),
    [
        pytest.param(node("n1"), [label("true")], ["n1"], id="label"),
        pytest.param(node("n1"), [label("false")], [], id="another value"),
        pytest.param(node("n1"), [label("true"), label(None)], [], id="label, and back"),
        pytest.param(node("n1"), [Patch(GPU_PATCH)], ["n1"], id="patch"),
        pytest.param(node("n1"), [label("true"), AddNode(like="n1")], ["n1", "n1-new-1"], id="and a copy"),
        pytest.param(
            node("n1", labels=GPU, taints=["k=v:NoSchedule"]),
            [taint("NoSchedule", True)],
            ["n1"],
            id="taint goes",
        ),
        pytest.param(node("n1", labels=GPU, cordoned=True), [Cordon("n1", False)], [], id="uncordon"),
        pytest.param(node("n1", labels=GPU), [Cordon("n1")], [], id="cordon"),
    ],
)
def test_daemon_set_pod_starts_when_a_node_becomes_eligible(there, changes: list[Change], on):
    result = run([there, node("n2"), agents(SELECTS)], *changes)

    assert started(result) == on
    assert result.notes == []


def test_new_daemon_set_pod_is_pending_on_a_full_node():
    result = run([node("n1", cpu="1"), pod("full", "n1", cpu="1"), agents(SELECTS)], label("true"))

    assert started(result) == [None]


@pytest.mark.parametrize(
    ("change", "kept"),
    [
        pytest.param(label(None), False, id="label goes"),
        pytest.param(label("other"), False, id="label changes"),
        pytest.param(LabelNodes("n1", "more", "x"), True, id="another label"),
        pytest.param(taint("NoSchedule"), True, id="NoSchedule"),
        pytest.param(taint("NoExecute"), False, id="NoExecute"),
        pytest.param(Cordon("n1"), True, id="cordon"),
    ],
)
@pytest.mark.parametrize("known", [True, False], ids=["set in the input", "set not in the input"])
def test_daemon_set_pod_is_deleted_when_its_node_becomes_ineligible(known, change, kept):
    sets = [agents(SELECTS)] if known else []
    result = run([node("n1", labels=GPU), node("n2"), *sets, daemon_set_pod("n1", **SELECTS)], change)

    assert remaining_old_pods(result) == (["agent-n1"] if kept else [])
    assert placements(result) == {}
    assert result.lost_pods == []
    assert result.notes == ([] if kept else ["DaemonSet/agent no longer runs on n1 after the label or taint change"])


def test_daemon_set_pod_with_toleration_seconds_stays_on_its_node():
    spec = {"tolerations": [FOR_A_WHILE]}
    result = run([node("n1"), agents(spec), daemon_set_pod("n1", **spec)], taint("NoExecute"))

    assert remaining_old_pods(result) == ["agent-n1"]
    assert placements(result) == {}


def test_added_node_gets_no_daemon_set_pod_if_its_label_is_removed():
    result = run(
        [node("n1", labels=GPU), agents(SELECTS), daemon_set_pod("n1", **SELECTS)],
        AddNode(like="n1"),
        LabelNodes("n1-new-1", "gpu", None),
    )

    assert placements(result) == {}
    assert remaining_old_pods(result) == ["agent-n1"]


def test_unrelated_label_change_does_not_start_a_missing_daemon_set_pod():
    result = run([node("n1"), agents()], LabelNodes("n1", "more", "x"))

    assert placements(result) == {}


def test_deleted_daemon_set_pod_frees_its_capacity():
    result = run(
        [
            node("n1", labels=GPU, cpu="1"),
            agents(SELECTS),
            daemon_set_pod("n1", **SELECTS),
            pod("a", cpu="1"),
        ],
        label(None),
    )

    assert placements(result) == {"a": "n1"}


def test_reapplied_daemon_set_adds_no_second_pod_to_a_node():
    result = run(
        [node("n1"), node("n2"), agents(), daemon_set_pod("n1")],
        manifests=[agents(cpu="2")],
        rollout=RolloutMode.ADD,
    )

    assert [task.node for task in result.tasks] == ["n2"]
    assert remaining_old_pods(result) == ["agent-n1"]
