"""The admission plugins and schedulers of managed platforms."""

import pytest

from kschedctl.control_plane.scheduler.cache.mutation.platform_admission import detect_platform
from kschedctl.sources.snapshots.snapshot import API_VERSION, KIND
from tests.support.cli import NoAnswerError
from tests.support.mutated_workloads import (
    AKS,
    BIN_PACKING,
    EKS,
    FARGATE,
    GKE,
    OPENSHIFT,
    aks_scheduler,
    counts,
    deployment,
    messages,
    namespace,
    nodes,
    openshift_scheduler,
    running,
)
from tests.support.own_formats import caveats, scenario
from tests.support.whatif import OTHER, node, pod

SIMULATE = "simulate -c c.json -f m.json"
GPU = {"nvidia.com/gpu": "1"}
MOST_ALLOCATED = {
    "pluginConfig": [{"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}]
}


def explain(ask, cluster, candidate, flags=""):
    code, report = ask(f"explain m.json -c c.json {flags}", c=cluster, m=[candidate])
    return code, report.get("items", [report])[0]


@pytest.mark.parametrize(
    ("version", "name"), [("v1.33.5-eks-3025e55", "eks"), ("v1.34.2-gke.1000", "gke"), ("v1.34.2", "auto")]
)
def test_eks_and_gke_are_detected_from_the_version_suffix(version, name):
    assert detect_platform([], version).name == name


@pytest.mark.parametrize(
    ("labels", "flags", "selected"),
    [
        (EKS, "", "gpu"),
        (GKE, "", "gpu"),
        (AKS, "", "gpu"),
        (OPENSHIFT, "", None),
        ({}, "", None),
        ({}, "--platform eks", "gpu"),
        (EKS, "--platform none", None),
    ],
)
def test_managed_platforms_add_a_toleration_for_requested_gpus(ask, labels, flags, selected):
    cluster = [*nodes(labels), node("gpu", more=GPU, taints=["nvidia.com/gpu:NoSchedule"])]
    assert explain(ask, cluster, pod("p", more=GPU), flags)[1]["selectedNode"] == selected


def test_unknown_platform_is_an_error(ask):
    with pytest.raises(NoAnswerError, match="unknown platform 'eksx'"):
        ask("simulate -c c.json --platform eksx", c=nodes())


@pytest.mark.parametrize(
    ("labels", "source"),
    [
        (
            AKS,
            namespace(annotations={"scheduler.alpha.kubernetes.io/node-selector": "kubernetes.io/hostname=c"}),
        ),
        (OPENSHIFT, namespace(annotations={"openshift.io/node-selector": "kubernetes.io/hostname=c"})),
        ({}, openshift_scheduler(defaultNodeSelector="kubernetes.io/hostname=c")),
    ],
)
def test_namespace_default_node_selector_restricts_new_pods(ask, labels, source):
    cluster = [*nodes(labels), pod("other", "a"), source]
    _, report = ask(SIMULATE, c=cluster, m=[deployment(5)])
    assert (counts(report), caveats(report)) == ((4, 1), [])
    code, report = explain(ask, cluster, pod("p", nodeSelector={"kubernetes.io/hostname": "a"}))
    assert (code, report["blocked"][0]["cause"]["code"]) == (1, "admission-denied")


@pytest.mark.parametrize(
    ("labels", "name"),
    [(GKE, BIN_PACKING), (GKE, "gke.io/default-scheduler"), (AKS, "aks-system"), ({}, BIN_PACKING)],
)
def test_gke_and_aks_scheduler_names_are_simulated(ask, labels, name):
    code, report = explain(ask, [*nodes(labels), *running()], pod("p", cpu="1", schedulerName=name))
    assert (code, caveats(report)) == (0, [] if labels else ["mutation-unknown"])
    assert bool(messages(report, "platform-scheduler")) == bool(labels)
    assert ask("capacity m.json -c c.json")[1]["sets"] == 10


@pytest.mark.parametrize("name", [BIN_PACKING, FARGATE])
@pytest.mark.parametrize(
    "command",
    ["drain a", "simulate --remove-node a", "simulate m.json", "gate g.json", "explain pod/web-abc-0"],
)
def test_evicted_pods_of_platform_schedulers_are_rescheduled(ask, command, name):
    files = {"m": [deployment(3, **OTHER)], "g": scenario({"survives": {"nodes": 1}, "drainable": "a"})}
    assert ask(f"{command} -c c.json", c=[*nodes(), *running("aa", schedulerName=name)], **files)[0] == 0


@pytest.mark.parametrize(
    "objects",
    [
        running("bb", schedulerName=BIN_PACKING),
        [*running("bb"), openshift_scheduler(profile="HighNodeUtilization")],
        [*running("bb"), aks_scheduler(MOST_ALLOCATED)],
    ],
    ids=["gke", "openshift", "aks"],
)
def test_platform_bin_packing_profile_picks_the_fullest_node(ask, objects):
    cluster = [*nodes(), *objects]
    candidate = pod("p", cpu="1", namespace="new")
    assert explain(ask, cluster, candidate)[1]["selectedNode"] == "b"
    assert explain(ask, cluster, candidate, "--platform none")[1]["selectedNode"] != "b"


def test_invalid_aks_scheduler_configuration_is_a_caveat(ask):
    broken = aks_scheduler({"plugins": {"filter": {"enabled": [{"name": "Unknown"}]}}})
    code, report = explain(ask, [*nodes(), *running(), broken], pod("p"))
    assert (code, caveats(report)) == (0, ["object-malformed"])


@pytest.mark.parametrize(("size", "code"), [({"cpu": "8"}, 0), ({"cpu": "17"}, 1), ({"more": GPU}, 1)])
def test_fargate_pod_gets_its_own_node_if_the_size_exists(ask, size, code):
    assert explain(ask, nodes(EKS), pod("p", schedulerName=FARGATE, **size))[0] == code
    assert ask(SIMULATE)[0] == code


def test_fargate_pods_use_no_capacity_on_regular_nodes(ask):
    release = [deployment(5, pod={"schedulerName": FARGATE}), deployment(2, "plain")]
    assert counts(ask(SIMULATE, c=[node("a", pods="1", labels=EKS)], m=release)[1]) == (6, 1)


@pytest.mark.parametrize(("cpu", "verdict"), [("1", "would fit on a"), ("5", "3 Insufficient cpu")])
def test_unknown_scheduler_caveat_shows_the_default_scheduler_result(ask, cpu, verdict):
    for code, report in (explain(ask, nodes(), pod("p", cpu=cpu, schedulerName="volcano")), ask(SIMULATE)):
        (message,) = messages(report, "unknown-scheduler")
        assert (code, verdict in message, "--scheduler-config" in message) == (1, True, True)


def test_eks_version_alone_enables_extended_resource_toleration(ask):
    items = [*nodes(), node("gpu", more=GPU, taints=["nvidia.com/gpu:NoSchedule"])]
    snapshot = {
        "apiVersion": API_VERSION,
        "kind": KIND,
        "kubernetesVersion": "v1.34.1-eks-3025e55",
        "items": items,
    }
    code, report = explain(ask, snapshot, pod("p", more=GPU))
    assert (code, report["selectedNode"]) == (0, "gpu")
