"""A mutation that is evident but not simulated is a caveat that counts."""

import pytest

from tests.support.mutated_workloads import AKS, GKE, container, deployment, messages, nodes, running
from tests.support.own_formats import caveats
from tests.support.whatif import controlled, node, pod, workload

RELEASE = "simulate -c c.json -f m.json --rollout recreate"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
HOST = "kubernetes.io/hostname"
TERM = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "web"}}}
KEYED = TERM | {"matchLabelKeys": ["pod-template-hash"]}
HASH = {"matchExpressions": [{"key": "pod-template-hash", "operator": "In", "values": ["abc"]}]}
MERGED = KEYED | {"labelSelector": TERM["labelSelector"] | HASH}
ANY_HOST = {"matchExpressions": [{"key": HOST, "operator": "Exists"}]}
PINNED = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a"]}]}
PVC = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-web-0"}}]}
HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 9,
}


def node_affinity(term):
    return {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}}


def anti_affinity(term):
    return {"affinity": {"podAntiAffinity": {REQUIRED: [term]}}}


def spread(term, when="DoNotSchedule"):
    return {"topologySpreadConstraints": [term | {"maxSkew": 1, "whenUnsatisfiable": when}]}


PREFERRED = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": TERM}]}
SOFT = spread(TERM, "ScheduleAnyway") | {"affinity": {"podAntiAffinity": PREFERRED}}
INJECTED = {
    "required node affinity": node_affinity(ANY_HOST),
    "required pod affinity": {"affinity": {"podAffinity": {REQUIRED: [TERM]}}},
    "required pod anti-affinity": anti_affinity(TERM),
    "topology spread": spread(TERM),
    "PriorityClass high": {"priorityClassName": "high"},
    "PVC volume data": PVC,
}


def unknown(ask, command=RELEASE, **files):
    report = ask(command, **files)[1]
    text = " ".join(messages(report, "mutation-unknown"))
    assert ("mutation-unknown" in caveats(report)) == bool(text)
    return text


@pytest.mark.parametrize(("name", "fields"), INJECTED.items(), ids=INJECTED)
def test_webhook_injected_scheduling_constraint_is_a_caveat(ask, name, fields):
    cluster = [*nodes(), HIGH, *running(**fields)]
    assert name in unknown(ask, c=cluster, m=[deployment(3)])
    assert not unknown(ask, m=[deployment(3, pod=fields)])
    assert name in unknown(ask, m=[deployment(1, "new")])
    assert not unknown(ask, c=[*cluster, *running("c", "plain")])


@pytest.mark.parametrize(
    ("template", "actual"),
    [
        (spread(KEYED), spread(MERGED)),
        (spread(KEYED), spread(KEYED)),
        (anti_affinity(KEYED), anti_affinity(MERGED)),
        ({}, SOFT),
        ({}, {"priorityClassName": "high"}),
        ({}, {"priorityClassName": "system-node-critical", "schedulerName": "fargate-scheduler"}),
        ({}, {"volumes": [{"name": "kube-api-access", "projected": {}}]}),
    ],
)
def test_defaulted_or_soft_constraints_are_not_reported_as_injected(ask, template, actual):
    cluster = [*nodes(), HIGH | {"globalDefault": True}, *running(template=template, **actual)]
    assert not unknown(ask, c=cluster, m=[deployment(3)])


@pytest.mark.parametrize(
    ("kind", "fields", "actual", "is_injected"),
    [
        ("DaemonSet", {}, node_affinity(PINNED), False),
        ("DaemonSet", {"pod": node_affinity(ANY_HOST)}, node_affinity(PINNED), False),
        ("DaemonSet", {}, node_affinity(PINNED | ANY_HOST), True),
        ("StatefulSet", {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}, PVC, False),
        ("StatefulSet", {}, PVC, True),
    ],
)
def test_constraint_added_by_a_controller_is_not_reported_as_injected(ask, kind, fields, actual, is_injected):
    replica = pod("web-0", "a", owner=controlled(kind, "web"), containers=[container()], **actual)
    cluster = [*nodes(), workload(kind, "web", **fields), replica]
    assert bool(unknown(ask, c=cluster, m=[deployment(1, "new")])) is is_injected


WARDEN = {"autopilot.gke.io/warden-version": "2.7.41"}
AZURE_POLICY = deployment(0) | {"metadata": {"name": "azure-policy", "namespace": "kube-system"}}
AUTOMATIC = [*nodes(AKS), node("aks-hostedpool-16652789-vms1"), *running()]


@pytest.mark.parametrize(
    ("cluster", "name"),
    [
        ([*nodes(GKE), node("gk3-prod-pool-1-6b56f6a2-852v"), *running()], "GKE Autopilot"),
        ([*nodes(GKE), *running(annotations=WARDEN)], "GKE Autopilot"),
        (AUTOMATIC, "AKS Deployment Safeguards"),
        ([*nodes(AKS), AZURE_POLICY, *running(template=SOFT)], "AKS Deployment Safeguards"),
    ],
)
def test_autopilot_or_aks_safeguards_request_rewrite_is_a_caveat(ask, cluster, name):
    assert name in unknown(ask, c=cluster, m=[deployment(3, cpu="10m")])
    assert name in unknown(ask, f"{RELEASE} --no-learn-mutations")
    ask("snapshot convert c.json -o s.json")
    assert name in unknown(ask, "simulate -c s.json -f m.json")
    for command in (
        f"{RELEASE} --platform none",
        "drain a -c c.json",
        "simulate -c c.json --scale deploy/web=3",
    ):
        assert not unknown(ask, command)


@pytest.mark.parametrize(
    ("cluster", "memory"),
    [
        ([*nodes(GKE), *running()], "1Mi"),
        ([*nodes(AKS), AZURE_POLICY, *running()], "1Mi"),
        ([*nodes(AKS), *running(template=SOFT)], "1Mi"),
        (AUTOMATIC, "100Mi"),
    ],
)
def test_no_caveat_if_the_platform_would_not_rewrite_requests(ask, cluster, memory):
    release = deployment(3, pod={"containers": [container(limits={"memory": memory})]})
    assert not unknown(ask, c=cluster, m=[release])
