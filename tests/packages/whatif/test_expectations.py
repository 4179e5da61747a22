"""How findings describe the pods that they refer to."""

import pytest

from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.scenario import ALL, Expectations
from kschedctl.whatif.scenarios.values import OnNodesExpectation, SpreadExpectation
from tests.support.whatif import Data, controlled, node, pod, run, workload

HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"


def test_pending_pods_of_a_workload_get_one_finding_per_reason():
    daemons = workload("DaemonSet", "agent", cpu="2")
    cluster = [node("n1", cpu="1"), node("n2", cpu="1"), node("n3", pods="0"), node("n4")]
    (check,) = check_expectations(Expectations(schedulable=ALL), run(cluster, manifests=[daemons]))

    assert [finding.message for finding in check.findings] == [
        "2 pods of DaemonSet/agent stay pending for n1, n2; for example: "
        "0/4 nodes are available: 1 Insufficient cpu, "
        "3 node(s) didn't satisfy plugin(s) [NodeAffinity]",
        "1 pod of DaemonSet/agent stays pending: 0/4 nodes are available: 1 Too many pods, "
        "3 node(s) didn't satisfy plugin(s) [NodeAffinity]",
    ]


def test_uncreated_replicas_fail_schedulable_but_not_max_pending():
    result = run([node("n1", cpu="1")], manifests=[workload("StatefulSet", "db", 4)])
    schedulable, few = check_expectations(Expectations(schedulable=ALL, max_pending=1), result)

    assert [finding.message for finding in schedulable.findings] == [
        "1 pod of StatefulSet/db stays pending: 0/1 nodes are available: 1 Insufficient cpu",
        "2 pods of StatefulSet/db cannot be created: waiting for db-1",
    ]
    assert few.findings == ()


def test_kubelet_rejected_pods_fail_schedulable_and_max_pending():
    pinned = workload("Deployment", "web", 5, pod={"nodeName": "n1"})
    result = run([node("n1"), node("n2")], manifests=[pinned])
    schedulable, few = check_expectations(Expectations(schedulable=ALL, max_pending=0), result)

    assert [finding.message for finding in schedulable.findings] == [
        "1 pod of Deployment/web is rejected by the kubelet on n1: OutOfcpu: Insufficient cpu: requests 1, 0 of 4 free"
    ]
    (finding,) = few.findings
    assert finding.message.startswith(
        "1 pod stays pending or rejected by the kubelet, expected at most 0: default/web-"
    )


def operated(*on: str) -> list[Data]:
    """Build a StatefulSet owned by a custom resource, with a pod on each node. An empty name makes the pod pending."""
    own = workload("StatefulSet", "prom", len(on))
    own["metadata"]["ownerReferences"] = [
        {"apiVersion": "monitoring.coreos.com/v1", "kind": "Prometheus", "name": "main", "controller": True}
    ]
    pods = [pod(f"prom-{i}", n, owner=controlled("StatefulSet", "prom"), cpu="1") for i, n in enumerate(on)]
    return [node("n1", cpu="2"), node("n2", cpu="2"), node("n3", cpu="2"), own, *pods]


@pytest.mark.parametrize(
    ("expectations", "on", "message"),
    [
        pytest.param(
            Expectations(on_nodes=(OnNodesExpectation("statefulset/prom", "n3"),)),
            ("n1", "n3"),
            "1 pod of StatefulSet/prom is not on n3: default/prom-0 on n1",
            id="on nodes",
        ),
        pytest.param(
            Expectations(spread=(SpreadExpectation("default/StatefulSet/prom", HOST, max_skew=1),)),
            ("n1", "n1"),
            f"StatefulSet/prom has a skew of 2 over {HOST}, expected at most 1 (n1 2, n2 0, n3 0)",
            id="spread",
        ),
        pytest.param(
            Expectations(schedulable=("default/StatefulSet/prom",)),
            ("n1", "n1", "n2", "n2", "n3", "n3", ""),
            "1 pod of StatefulSet/prom stays pending: 0/3 nodes are available: 3 Insufficient cpu",
            id="schedulable",
        ),
    ],
)
def test_checks_find_the_pods_of_an_operator_owned_stateful_set(expectations, on, message):
    (check,) = check_expectations(expectations, run(operated(*on)))

    assert [finding.message for finding in check.findings] == [message]


def test_schedulable_passes_for_an_operator_owned_stateful_set():
    expectations = Expectations(schedulable=("statefulset/prom",))
    (check,) = check_expectations(expectations, run(operated("n1", "")))

    assert check.passed


@pytest.mark.parametrize(
    "expectations",
    [
        pytest.param(Expectations(schedulable=("deployment/web",)), id="schedulable"),
        pytest.param(Expectations(on_nodes=(OnNodesExpectation("deployment/web", "n1"),)), id="on nodes"),
        pytest.param(
            Expectations(spread=(SpreadExpectation("deployment/web", HOST, max_skew=1, min_domains=1),)),
            id="spread",
        ),
    ],
)
def test_checks_fail_for_a_workload_without_pods(expectations):
    (check,) = check_expectations(expectations, run([node("n1"), workload("Deployment", "web", 2)]))

    assert [finding.message for finding in check.findings] == ["Deployment/web has no pods"]


@pytest.mark.parametrize(
    "expectations",
    [
        pytest.param(Expectations(on_nodes=(OnNodesExpectation("deployment/web", "n1"),)), id="on nodes"),
        pytest.param(Expectations(spread=(SpreadExpectation("deployment/web", HOST, max_skew=1),)), id="skew"),
        pytest.param(Expectations(spread=(SpreadExpectation("deployment/web", HOST, min_domains=1),)), id="domains"),
    ],
)
def test_placement_checks_fail_if_no_pod_is_scheduled(expectations):
    (check,) = check_expectations(
        expectations, run([node("n1", cpu="1")], manifests=[workload("Deployment", "web", 2, cpu="2")])
    )

    assert [finding.message for finding in check.findings] == [
        "no pod of Deployment/web is scheduled: 0/1 nodes are available: 1 Insufficient cpu"
    ]


@pytest.mark.parametrize(
    ("labels", "message"),
    [
        pytest.param(
            {},
            "2 pods of Deployment/web are on nodes without the label rack, which no node has",
            id="no node",
        ),
        pytest.param(
            {"n1": {"rack": "a"}, "n2": {"rack": "b"}},
            "2 pods of Deployment/web are on nodes without the label rack: n3",
            id="other nodes",
        ),
    ],
)
def test_spread_check_fails_for_pods_on_nodes_without_the_label(labels, message):
    nodes = [node(name, labels=labels.get(name, {})) for name in ("n1", "n2", "n3")]
    pods = [pod(f"web-{i}", "n3", labels={"app": "web"}) for i in range(2)]
    wanted = Expectations(spread=(SpreadExpectation("deployment/web", "rack", max_skew=1),))
    (check,) = check_expectations(wanted, run([*nodes, workload("Deployment", "web", 2), *pods]))

    assert [finding.message for finding in check.findings] == [message]


def test_schedulable_manifests_check_fails_without_manifests():
    (check,) = check_expectations(Expectations(schedulable="manifests"), run([node("n1"), pod("waiting")]))

    assert [finding.message for finding in check.findings] == ["the scenario has no manifests; pass them with -f"]


def test_workload_with_zero_replicas_is_schedulable():
    result = run([node("n1"), workload("Deployment", "web", 0)])
    (check,) = check_expectations(Expectations(schedulable=("deployment/web",)), result)

    assert check.passed


def test_orphan_pod_counts_for_the_workload_that_selects_it():
    cluster = [node("n1"), workload("Deployment", "web", 1), pod("web-1", "n1", labels={"app": "web"})]
    (check,) = check_expectations(Expectations(schedulable=("deployment/web",)), run(cluster))

    assert check.passed


@pytest.mark.parametrize(
    ("expectations", "zones", "message"),
    [
        pytest.param(
            Expectations(survives_zones=1),
            (),
            f"cannot simulate the loss of 1 zone: no node has the label {ZONE}; "
            "label them with their real zones, or test the loss of nodes instead",
            id="no node has a zone",
        ),
        pytest.param(
            Expectations(survives_zones=2),
            ("a", "a"),
            "cannot simulate the loss of 2 zones: the cluster has only 1",
            id="zones",
        ),
        pytest.param(
            Expectations(survives_nodes=3),
            ("a", "b"),
            "cannot simulate the loss of 3 nodes: the cluster has only 2",
            id="nodes",
        ),
        pytest.param(
            Expectations(survives_nodes=1),
            None,
            "cannot simulate the loss of 1 node: the cluster has only 0",
            id="no node",
        ),
    ],
)
def test_survives_check_fails_if_there_are_too_few_nodes_or_zones(expectations, zones, message):
    cluster = [node(f"n{i}", labels={ZONE: zone}) for i, zone in enumerate(zones or ())]
    cluster += [node("plain")] if zones == () else []
    (check,) = check_expectations(expectations, run(cluster))

    assert [finding.message for finding in check.findings] == [message]
