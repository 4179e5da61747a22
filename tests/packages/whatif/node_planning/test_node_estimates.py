"""What the planners assume about nodes before they simulate anything."""

import numpy as np
import pytest

from kschedctl.whatif.capacity.node_count import fewest_nodes
from kschedctl.whatif.node_planning.consolidation_bound import kept_nodes_lower_bound
from kschedctl.whatif.node_planning.node_fit import cannot_fit, is_one_per_node, usable_nodes
from kschedctl.whatif.node_planning.own_node_types import own_node_types
from kschedctl.whatif.node_planning.shared_faults import shared_faults
from tests.support import manifests as m
from tests.support.builders import enter, made, node, pod, session
from tests.support.cases import container
from tests.support.whatif import objects, replica

WEB = {"app": "web"}


def repelling(**fields):
    term = {"labelSelector": m.selector("web"), "topologyKey": m.HOSTNAME} | fields
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, False),
        (container(ports=[{"containerPort": 80, "hostPort": 80}]), True),
        (repelling(), True),
        (repelling(namespaces=["default"]), True),
        (repelling(namespaces=["other"]), False),
        (repelling(namespaceSelector=m.selector("other")), False),
        (repelling(topologyKey="rack"), False),
        (repelling(labelSelector=m.selector("other")), False),
    ],
)
def test_one_pod_per_node(fields, expected):
    assert is_one_per_node(enter(session(node("a")), pod("p", labels=WEB, **fields))) == expected


@pytest.mark.parametrize(
    ("fields", "if_empty", "now"),
    [
        ({}, "abd", "ad"),
        (repelling(), "abd", "ad"),
        (m.zone_spread("web"), "ab", "a"),
        ({"schedulerName": "other"}, "", ""),
        ({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "later"}}]}, "abcd", ""),
    ],
)
def test_usable_nodes(fields, if_empty, now):
    nodes = [node("a", "1"), node("b", "2"), node("c", "1", taints=["x:NoSchedule"]), node("d")]
    loaded = session(nodes, pod("peer", "a", labels=WEB), pod("large", "b", cpu="4"))
    masks = usable_nodes(loaded, enter(loaded, pod("p", cpu="1", labels=WEB, **fields)))
    assert ["".join(sorted(np.array(loaded.cluster.nodes.names)[mask])) for mask in masks] == [if_empty, now]


@pytest.mark.parametrize(
    ("requests", "free", "expected"),
    [([2, 2], [2, 2, -1], False), ([2, 2, 2], [3, 3], True), ([2, 3], [4, 1], True), ([1, 1], [1], True)],
)
def test_packing_is_ruled_out_by_slots_or_by_volume(requests, free, expected):
    assert cannot_fit(np.array([requests], float).T, np.array([free], float).T) == expected


@pytest.mark.parametrize(
    ("others", "max_pods", "count"),
    [
        ([], "2", 1),
        ([replica("old", "a", cpu="1", terminating=True)], "9", 1),
        ([pod(name, name, cpu="1m") for name in "ab"], "9", 2),
        ([pod(name, name) for name in "ab"], "3", 1),
        ([pod(name, name) for name in "ab"], "2", 2),
    ],
)
def test_pods_that_stay_on_their_node_reduce_its_capacity(others, max_pods, count):
    loaded = session(*([node(name, pods=max_pods), replica(f"web-{name}", name, cpu="2")] for name in "ab"), others)
    assert kept_nodes_lower_bound(loaded, {0: 1, 1: 1}).cost == pytest.approx(count, abs=1e-3)


GPU = {"nvidia.com/gpu": "1"}
MASTER = {"node-role.kubernetes.io/control-plane": ""}
SAME_TYPE = {"node.kubernetes.io/instance-type": "m5"}


def failing(name, message="no network 1", status="False", **fields):
    return node(name, conditions=[{"type": "Ready", "status": status, "message": message, "reason": "Down"}], **fields)


@pytest.mark.parametrize(
    ("nodes", "fields", "types"),
    [
        ([node("a", "1"), node("b", "2", cpu="3900m")], {}, ["like-b 1 2"]),
        ([node("a", memory="9Gi"), node("b"), node("c")], {}, ["like-b", "like-a"]),
        ([node("a", labels=SAME_TYPE), node("b", cpu="3", labels=SAME_TYPE)], {}, ["m5"]),
        (
            [node("a", labels=SAME_TYPE), node("b", labels=SAME_TYPE, taints=["x:NoSchedule"])],
            {},
            ["like-a", "like-b"],
        ),
        (
            [node("a"), node("b", labels={"disk": "ssd"}, more={"nvidia.com/gpu": "0", "hugepages-2Mi": "2Mi"})],
            {},
            ["like-a"],
        ),
        ([node("a"), node("b", labels={"disk": "ssd"})], {"nodeSelector": {"disk": "ssd"}}, ["like-a", "like-b"]),
        ([node("a", more=GPU), node("b")], {}, ["like-b"]),
        ([node("a", more=GPU), node("b")], {"more": GPU}, ["like-a", "like-b"]),
        ([node("a", more=GPU), node("b")], {"resourceClaims": [{"name": "gpu"}]}, ["like-a", "like-b"]),
        ([node("a", more=GPU)], {}, ["like-a"]),
        ([node("a", labels=MASTER), node("b")], {}, ["like-b"]),
        ([node("a", labels=MASTER)], {}, ["like-a"]),
        ([node("a", labels=MASTER, taints=["x:NoSchedule"])], {}, []),
        ([node("a", labels={"eks.amazonaws.com/compute-type": "fargate"})], {}, []),
        ([failing("a")], {}, []),
    ],
)
def test_own_node_types(nodes, fields, types):
    catalog = own_node_types(objects(nodes), [made(pod("p", **fields))])
    assert [" ".join((node_type.name, *node_type.zones)) for node_type in catalog.shapes] == types


@pytest.mark.parametrize(
    ("nodes", "names"),
    [
        ([failing("a"), failing("b", "no network 2"), failing("c", "no disk")], "ab"),
        ([failing("a"), failing("b"), node("c")], ""),
        ([failing("a"), failing("b"), node("c", labels=MASTER)], "ab"),
        ([failing("a"), failing("b"), node("c", taints=["node.kubernetes.io/unreachable:NoSchedule"])], "ab"),
        ([failing("a", "")], "a"),
        ([failing("a", status="Unknown")], ""),
        ([failing("a", "node is shutting down")], ""),
    ],
)
def test_fault_is_shared_if_no_node_of_the_group_works(nodes, names):
    assert "".join(shared_faults(objects(nodes))) == names


@pytest.mark.parametrize(
    ("sets_with", "trials", "nodes"),
    [
        (lambda count: 10 + count, [1, 16, 90, 89], 90),
        (lambda count: 10 + count**2, [1, 16, 15, 8, 12, 10, 9], 10),
        (lambda count: 100 if count > 4 else 10, [1, 2, 4, 8, 7, 5], 5),
        (lambda count: 10, [1, 2, 4, 8, 16], None),
    ],
)
def test_node_count_is_extrapolated_and_then_bisected(sets_with, trials, nodes):
    tried = []
    result = fewest_nodes(lambda count: tried.append(count) or sets_with(count), 100, 10)
    assert (tried, result.nodes, result.max_tried) == (trials, nodes, max(trials))
