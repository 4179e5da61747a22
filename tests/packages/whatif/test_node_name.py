"""Pods with spec.nodeName are bound on creation, then admitted or rejected by that node's kubelet."""

import pytest

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import Cordon, DrainNodes, RemoveNode
from kschedctl.whatif.disruption.drain import drain
from tests.support.whatif import CONFIGURATION, node, nodes_of, objects, placements, pod, replica, run, workload


def kubelet_rejections(found):
    """Map pod names, without the default namespace, to the kubelet's rejection reason."""
    return {task.name.removeprefix("default/"): str(task.kubelet_rejection) for task in found.kubelet_rejected}


def test_replica_beyond_node_capacity_is_rejected_with_out_of_cpu():
    release = workload("Deployment", "web", 9, cpu="500m", pod={"nodeName": "n0"})
    result = run([node("n0"), node("n1")], manifests=[release])

    assert nodes_of(result, "Deployment/web") == [None, *["n0"] * 8]
    assert list(kubelet_rejections(result).values()) == ["OutOfcpu: Insufficient cpu: requests 500m, 0 of 4000m free"]
    assert result.pending == []


@pytest.mark.parametrize(
    ("there", "asked", "refusal"),
    [
        pytest.param({}, {}, None, id="admitted"),
        pytest.param({"cordoned": True}, {}, None, id="a cordon is the scheduler's"),
        pytest.param({"taints": ["a=b:NoSchedule"]}, {}, None, id="so are other taints"),
        pytest.param({"cpu": "1"}, {"cpu": "2"}, "OutOfcpu: Insufficient cpu: requests 2, 1 of 1 free", id="cpu"),
        pytest.param(
            {"memory": "1Gi"},
            {"memory": "2Gi"},
            "OutOfmemory: Insufficient memory: requests 2Gi, ",
            id="memory",
        ),
        pytest.param({"pods": "0"}, {}, "OutOfpods: Too many pods: node has 0, limit is 0", id="pods"),
        pytest.param({"pods": "0", "cpu": "1"}, {"cpu": "2"}, "OutOfpods", id="the number of pods is looked at first"),
        pytest.param(
            {"more": {"example.com/gpu": "1"}},
            {"more": {"example.com/gpu": "2"}},
            "OutOfexample.com/gpu: Insufficient example.com/gpu: requests 2, ",
            id="a device plugin's resource",
        ),
        pytest.param({}, {"more": {"example.com/gpu": "2"}}, None, id="a resource that the node does not know"),
        pytest.param({}, {"nodeSelector": {"disk": "ssd"}}, "NodeAffinity: ", id="selector"),
        pytest.param(
            {"taints": ["a=b:NoExecute"]},
            {},
            "TaintToleration: taint a=b:NoExecute is not tolerated",
            id="NoExecute",
        ),
        pytest.param(
            {"taints": ["a:NoExecute"]},
            {"tolerations": [{"key": "a", "operator": "Exists"}]},
            None,
            id="a tolerated taint",
        ),
    ],
)
def test_kubelet_checks_resources_selector_and_no_execute_taints(there, asked, refusal):
    result = run([node("n0", **there)], manifests=[pod("p", nodeName="n0", **asked)])

    if refusal is None:
        assert (placements(result), result.kubelet_rejected) == ({"p": "n0"}, [])
    else:
        assert kubelet_rejections(result)["p"].startswith(refusal)


def test_kubelet_rejects_a_host_port_conflict():
    ports = {"containers": [{"name": "c", "image": "a", "ports": [{"containerPort": 8080, "hostPort": 80}]}]}
    result = run([node("n0"), pod("old", "n0", **ports)], manifests=[pod("p", nodeName="n0", **ports)])

    assert kubelet_rejections(result) == {"p": "NodePorts: Host port 80/TCP is in use by default/old"}


def test_pod_naming_a_missing_node_is_rejected():
    result = run([node("n0")], manifests=[pod("p", nodeName="n9")])

    assert kubelet_rejections(result) == {"p": "NodeNotFound: node n9 is not in the cluster"}


def test_pod_with_node_name_takes_capacity_before_pending_pods():
    result = run([node("n0"), pod("first", cpu="4")], manifests=[pod("p", nodeName="n0", cpu="3")])

    assert placements(result) == {"first": None, "p": "n0"}


def test_existing_pods_count_even_if_they_overcommit_their_node():
    cluster = [node("n0"), node("n1"), pod("a", "n0", cpu="3"), pod("b", "n0", cpu="3"), pod("c", cpu="1")]
    result = run(cluster)

    assert placements(result) == {"c": "n1"}
    assert result.utilization_after.total()["cpu"].requested == 7000


def test_pod_rejected_by_the_kubelet_uses_no_capacity():
    result = run([node("n0"), pod("q", cpu="4")], manifests=[pod("p", nodeName="n0", cpu="5")])

    assert placements(result) == {"q": "n0", "p": None}


def test_rejected_pod_is_retried_only_if_it_has_a_controller():
    """The high-priority pod preempts the victim, which leaves spare capacity on the node."""
    cluster = [node("n0"), pod("victim", "n0", cpu="4"), pod("large", cpu="1", priority=10)]
    bare = run(cluster, manifests=[pod("p", nodeName="n0", cpu="2")])
    owned = run(cluster, manifests=[workload("ReplicaSet", "web", 1, cpu="2", pod={"nodeName": "n0"})])

    assert kubelet_rejections(bare) == {"p": "OutOfcpu: Insufficient cpu: requests 2, 0 of 4 free"}
    assert nodes_of(owned, "ReplicaSet/web") == ["n0"]
    assert owned.kubelet_rejected == []


NAMED = workload("ReplicaSet", "web", 1, cpu="1", pod={"nodeName": "n0"})


def test_replacement_is_bound_to_the_node_name_in_the_template():
    cluster = [node("n0"), node("n1"), NAMED, replica("web-1", "n0", owner="web", cpu="1")]
    drained = run(cluster, DrainNodes("n0"))
    lost = run(cluster, RemoveNode("n0"))

    assert placements(drained) == {"web-1": "n0"}
    assert kubelet_rejections(lost) == {"web-1": "NodeNotFound: node n0 is not in the cluster"}


def test_node_named_in_a_pod_template_cannot_be_drained():
    cluster = [node("n0"), node("n1"), NAMED, replica("web-1", "n0", owner="web", cpu="1")]
    plan = drain(Session(objects(cluster), CONFIGURATION), SchedulingOptions(), ["n0"])

    assert [task.name for task in plan.returning_pods] == ["default/web-1"]
    assert not plan.succeeds


def test_preempted_pod_returns_to_its_named_node_and_is_rejected():
    cluster = [node("n0", cpu="2"), node("n1"), NAMED, replica("web-1", "n0", owner="web", cpu="1")]
    asked = pod("vip", cpu="2", priority=10, nodeSelector={"kubernetes.io/hostname": "n0"})
    result = run([*cluster, asked])

    assert placements(result) == {"vip": "n0", "web-1": None}
    assert kubelet_rejections(result) == {"web-1": "OutOfcpu: Insufficient cpu: requests 1, 0 of 2 free"}


def test_kubelet_rejection_does_not_affect_an_equivalent_unbound_pod():
    result = run([node("n0", cpu="1"), node("n1")], manifests=[pod("p", nodeName="n0", cpu="2"), pod("q", cpu="2")])

    assert placements(result) == {"p": None, "q": "n1"}


def test_pod_with_node_name_runs_on_a_cordoned_node():
    result = run([node("n0")], Cordon("n0"), manifests=[pod("p", nodeName="n0")])

    assert placements(result) == {"p": "n0"}
