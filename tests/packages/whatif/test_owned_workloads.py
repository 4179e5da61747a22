"""Workloads that are owned by another controller."""

import pytest

from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.changes import Delete, Scale
from tests.support.whatif import (
    Data,
    controlled,
    node,
    nodes_of,
    objects,
    owned_replica_set,
    placements,
    pod,
    replica,
    run,
    workload,
)


def operated(replicas: int = 2) -> list[Data]:
    """Build a StatefulSet owned by a custom resource, with its pods."""
    own = workload("StatefulSet", "prom", replicas)
    own["metadata"]["ownerReferences"] = [
        {"apiVersion": "monitoring.coreos.com/v1", "kind": "Prometheus", "name": "main", "controller": True}
    ]
    pods = [
        pod(f"prom-{i}", f"n{i + 1}", owner=controlled("StatefulSet", "prom"), labels={"app": "prom"})
        for i in range(replicas)
    ]
    return [node("n1"), node("n2"), node("n3"), own, *pods]


def running(found) -> list[str]:
    return [pod.name for pod in found.api_state.pods]


def test_scaling_down_an_operator_owned_stateful_set_removes_a_pod():
    result = run(operated(), Scale("statefulset/prom", 1))

    assert running(result) == ["prom-0"]
    assert placements(result) == {}


def test_deleting_an_operator_owned_stateful_set_removes_its_pods():
    assert running(run(operated(), Delete("statefulset/prom"))) == []


def test_manifest_replaces_the_pods_of_an_operator_owned_stateful_set():
    result = run(operated(), manifests=[workload("StatefulSet", "prom", 2, cpu="2")])

    assert running(result) == sorted(placements(result))
    assert len(placements(result)) == len(nodes_of(result, "StatefulSet/prom")) == 2


@pytest.mark.parametrize(("replicas", "fresh"), [(5, 3), (2, 0)])
def test_scaling_a_deployment_replica_set_counts_its_existing_pods(replicas, fresh):
    web = workload("Deployment", "web", 2)
    pods = [replica(f"web-abc-{i}", "n1", labels={"app": "web", "pod-template-hash": "abc"}) for i in "ab"]
    cluster = [node("n1", cpu="8"), web, owned_replica_set("web-abc", web), *pods]

    assert len(run(cluster, Scale("rs/web-abc", replicas)).tasks) == fresh


def test_pdb_uses_the_replicas_of_an_operator_owned_stateful_set():
    cluster = operated()
    next(data for data in cluster if data["kind"] == "StatefulSet")["spec"]["replicas"] = 4
    assert expected_pods(cluster, "prom") == 4


@pytest.mark.parametrize(
    ("owner", "expected"),
    [pytest.param("Deployment", 3, id="deployment"), pytest.param("Rollout", 5, id="custom resource")],
)
def test_pdb_uses_replica_set_scale_unless_a_deployment_owns_it(owner, expected):
    web = workload("Deployment", "web", 3)
    replicas = owned_replica_set("web-abc", web)
    replicas["spec"]["replicas"] = 5
    replicas["metadata"]["ownerReferences"][0]["kind"] = owner
    mine = replica("web-abc-a", "n1", labels={"app": "web", "pod-template-hash": "abc"})

    assert expected_pods([node("n1"), web, replicas, mine], "web") == expected


def expected_pods(cluster: list[Data], app: str) -> int:
    """Return the expected pod count of a percentage PDB."""
    budget = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "budget"},
        "spec": {"selector": {"matchLabels": {"app": app}}, "maxUnavailable": "50%"},
    }
    api_state = ApiState(objects([*cluster, budget]))
    (result,) = DisruptionBudgets(api_state).of(api_state.pods[0])
    return result.expected_pods
