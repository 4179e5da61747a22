"""An object that arrives during a queue replay has the same consequences as one that is applied before it."""

import pytest

from tests.support.own_formats import VERSION
from tests.support.two_zones import CLASS, QUOTA, USER, manifest, pv, pvc
from tests.support.whatif import node, pod, replica, workload

CLUSTER = [node("a"), replica("w", "a")]
LARGE_DEFAULT = manifest("LimitRange", spec={"limits": [{"type": "Container", "defaultRequest": {"cpu": "9"}}]})
URGENT = manifest("PriorityClass", "scheduling.k8s.io/v1", "urgent", value=5)


def replay(ask, *entries):
    arrivals = [{"at": 100 * index} | entry for index, entry in enumerate(entries)]
    return ask(
        "simulate -c c.json --arrivals r.json",
        c=CLUSTER,
        r=VERSION | {"kind": "Arrivals", "arrivals": arrivals},
    )


@pytest.mark.parametrize(
    ("objects", "code"),
    [
        *(([workload(kind, "web", count)], count - 4) for kind in ("Deployment", "StatefulSet") for count in (4, 5)),
        ([workload("DaemonSet", "agent", cpu="5")], 1),
        ([workload("Deployment", "web", 2), workload("Deployment", "web", 2, cpu="3")], 1),
        ([workload("Deployment", "web", 2), workload("Deployment", "web", 2, cpu="500m")], 0),
        ([CLASS, pvc("fast"), USER], 0),
        ([pvc("fast"), USER, CLASS], 0),
        ([pvc(""), USER, pv("")], 0),
        ([URGENT, pod("p", priorityClassName="urgent")], 0),
        ([LARGE_DEFAULT, pod("p")], 1),
        ([pod("p"), QUOTA, pod("q")], 1),
        ([QUOTA, pod("q")], 0),
        ([node("a", taints=["x:NoExecute"])], 1),
    ],
)
def test_object_arriving_in_a_replay_acts_like_an_applied_manifest(ask, objects, code):
    assert replay(ask, *({"create": obj} for obj in objects))[0] == code
    assert (
        ask(
            "simulate -c c.json -f m.json",
            m=list({(o["kind"], o["metadata"]["name"]): o for o in objects}.values()),
        )[0]
        == code
    )


@pytest.mark.parametrize(
    "shrink",
    [
        {"delete": {"kind": "Deployment", "name": "web"}},
        {"patch": {"kind": "Deployment", "name": "web", "merge": {"spec": {"replicas": 3}}}},
    ],
)
def test_deleting_or_scaling_down_a_workload_frees_capacity_in_replay(ask, shrink):
    entries = {"create": workload("Deployment", "web", 4)}, {"create": pod("p", cpu="1")}
    assert [group["pods"] for group in replay(ask, *entries)[1]["pending"]] == [["default/p"]]
    assert replay(ask, *entries, shrink)[0] == 0


def test_replayed_pods_of_a_replayed_deployment_are_not_duplicated(ask):
    entries = {"create": workload("Deployment", "web", 1, cpu="3")}, {"create": replica("web-abc-x", cpu="3")}
    code, report = replay(ask, *entries)
    assert (code, report["placed"]) == (0, 1)
