"""Whether nodes can be drained at the end of a scenario."""

import pytest

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.scenario import DrainableExpectation, Expectations
from tests.support.whatif import Data, controlled, node, pod, run, workload

NODES = [node("n1", cpu="2", labels={"pool": "old"}), node("n2", cpu="2", labels={"pool": "new"})]


def pdb(status: Data | None = None, name: str = "web", **rule: int) -> Data:
    """Build a PDB that selects the web pods."""
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {"app": "web"}}} | rule,
        "status": status or {},
    }


def drainable(cluster: list[Data], manifests: list[Data] = (), nodes: str = "*", *, together: bool = False):
    """Evaluate the `drainable` expectation for a cluster with a release."""
    (check,) = check_expectations(
        Expectations(drainable=DrainableExpectation(nodes, together)), run(cluster, manifests=manifests)
    )
    return check


def messages(check) -> list[str]:
    return [finding.message for finding in check.findings]


def test_pdb_that_never_allows_eviction_fails_the_check():
    check = drainable(NODES, [workload("Deployment", "web", 1), pdb(minAvailable=2)])

    assert check.title == "every node can be drained, one at a time"
    (finding,) = check.findings
    assert finding.message.endswith(
        "cannot be drained: PodDisruptionBudget default/web allows no disruption: "
        "1 of 1 pods healthy, 2 needed by minAvailable 2, "
        "which never allows an eviction"
    )
    assert finding.about == WorkloadKey("PodDisruptionBudget", "default", "web")
    assert finding.field == ("spec", "minAvailable")
    assert finding.workload == WorkloadKey("Deployment", "default", "web")


@pytest.mark.parametrize(
    ("rule", "replicas", "passed"),
    [
        pytest.param({"minAvailable": 1}, 2, True, id="one of two may go"),
        pytest.param({"maxUnavailable": 0}, 2, False, id="none may be unavailable"),
        pytest.param({"maxUnavailable": 1}, 1, True, id="one may be unavailable"),
    ],
)
def test_check_passes_only_if_the_pdb_allows_a_disruption(rule, replicas, passed):
    assert drainable(NODES, [workload("Deployment", "web", replicas), pdb(**rule)]).passed is passed


def test_pdb_counts_pods_added_by_the_release():
    before = {"expectedPods": 1, "currentHealthy": 1, "desiredHealthy": 1, "disruptionsAllowed": 0}
    replica = pod("web-0", "n1", labels={"app": "web"}, owner=controlled("StatefulSet", "web"))
    cluster = [*NODES, workload("StatefulSet", "web", 1), replica, pdb(before, minAvailable=1)]

    assert messages(drainable(cluster)) == [
        "n1 cannot be drained: PodDisruptionBudget default/web allows no disruption: 1 of 1 pods healthy, "
        "1 needed by minAvailable 1, which never allows an eviction"
    ]
    assert drainable(cluster, [workload("StatefulSet", "web", 2)]).passed


def test_blocking_pdb_gives_one_finding_for_all_its_nodes():
    spread = {"podManagementPolicy": "Parallel"}
    check = drainable(NODES, [workload("StatefulSet", "web", 3, **spread), pdb(maxUnavailable=0)])

    assert [text.partition(" cannot")[0] for text in messages(check)] == ["n1, n2"]


def test_check_fails_if_evicted_pods_cannot_be_rescheduled():
    check = drainable(NODES, [workload("Deployment", "web", 3)])

    assert messages(check) == [
        "n1, n2 cannot be drained: 1 pod of Deployment/web cannot be rescheduled: 0/2 nodes are available: "
        "1 Insufficient cpu, 1 node(s) were unschedulable"
    ]


def test_bare_pods_fail_the_check_because_they_need_force():
    cluster = [*NODES, *(pod(f"p{i}", "n1", cpu="0") for i in range(6))]

    assert messages(drainable(cluster)) == [
        "n1 cannot be drained: no controller manages default/p0, default/p1, default/p2, default/p3 and 2 more, "
        "so kubectl drain requires --force"
    ]


def test_pod_selected_by_several_pdbs_fails_the_check():
    release = [workload("Deployment", "web", 1), pdb(minAvailable=0), pdb(name="other", minAvailable=0)]
    (text,) = messages(drainable(NODES, release))

    assert "selected by more than one PDB (default/other, default/web)" in text


def test_pod_that_would_return_to_the_cordoned_node_fails_the_check():
    tolerant = workload("Deployment", "web", 1, pod={"tolerations": [{"operator": "Exists"}]})
    (text,) = messages(drainable([NODES[0]], [tolerant]))

    assert text.startswith("n1 cannot be drained: default/web-")
    assert text.endswith("would return because of the toleration with operator: Exists and no key")


@pytest.mark.parametrize(
    ("nodes", "together", "title"),
    [
        pytest.param("n1", False, "n1 can be drained", id="a node"),
        pytest.param(
            "pool in (old,new)",
            False,
            "every node matching pool in (old,new) can be drained, one at a time",
            id="each",
        ),
        pytest.param(
            "pool in (old,new)",
            True,
            "all nodes matching pool in (old,new) can be drained together",
            id="together",
        ),
    ],
)
def test_check_title_describes_the_selected_nodes(nodes, together, title):
    third = node("n3", cpu="2")
    check = drainable([*NODES, third], [workload("Deployment", "web", 2)], nodes, together=together)

    assert (check.title, check.passed) == (title, True)


def test_nodes_drainable_one_at_a_time_may_fail_together():
    result = [drainable(NODES, [workload("Deployment", "web", 1)], together=both) for both in (False, True)]

    assert [check.passed for check in result] == [True, False]
