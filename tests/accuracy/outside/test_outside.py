"""Runs the black-box checks on a few random clusters, and tests that they detect wrong reports."""

import copy

import pytest

from tests.accuracy.outside.campaign import RECREATE, answers, report_on_cluster
from tests.accuracy.outside.clusters import GPU, ZONE, RandomCluster
from tests.accuracy.outside.command_checks import drain
from tests.accuracy.outside.objects import HOST, Node, Pod
from tests.accuracy.outside.replay import simulation
from tests.accuracy.outside.state import State
from tests.accuracy.outside.world import World
from tests.support import cli

VERBS = ["simulate", "drain", "preempt", "capacity", "plan", "gate", "shrink"]
ONE_ORDER = ["--orders", "1"]
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.fixture(scope="module", autouse=True)
def _run_in_this_process():
    """Avoid starting an interpreter for each command. The checker still sees only the printed report."""
    with pytest.MonkeyPatch.context() as patch, cli.without_fixes():
        patch.setenv("KUBECONFIG", "/nowhere")
        patch.setattr(f"{__package__}.campaign._said", lambda arguments: cli.run(*arguments).report)
        yield


@pytest.mark.campaign
@pytest.mark.parametrize("seed", [1000, 1001])
def test_reports_on_random_clusters_pass_independent_checker(tmp_path, seed):
    result = list(answers(seed, tmp_path, least=60, most=70))
    assert [answer.verb for answer in result] == VERBS
    assert [(answer.verb, answer.findings) for answer in result if answer.findings] == []


def node(name, zone="a", cpu="2", **spec):
    labels = {HOST: name, ZONE: zone}
    allocatable = {"cpu": cpu, "memory": "4Gi", "pods": "3"}
    return Node.of(
        {"metadata": {"name": name, "labels": labels}, "spec": spec, "status": {"allocatable": allocatable}}
    )


def pod(name, on=None, *, cpu="500m", terminating=False, **spec):
    container = {"name": "main", "resources": {"requests": {"cpu": cpu}}}
    container |= {key: spec.pop(key) for key in ("ports",) if key in spec}
    return Pod("default", name, {"app": "web"}, {"containers": [container], **spec}, on, terminating=terminating)


def term(key):
    return {"topologyKey": key, "labelSelector": {"matchLabels": {"app": "web"}}}


def spread(skew, **more):
    constraint = {"maxSkew": skew, "whenUnsatisfiable": "DoNotSchedule", **term(ZONE), **more}
    return {"topologySpreadConstraints": [constraint]}


def anti_affinity(key=HOST):
    return {"affinity": {"podAntiAffinity": {REQUIRED: [term(key)]}}}


def pod_affinity(key=ZONE):
    return {"affinity": {"podAffinity": {REQUIRED: [term(key)]}}}


def required(**parts):
    terms = {"nodeSelectorTerms": [{"matchExpressions": [parts]}]}
    return {"affinity": {"nodeAffinity": {REQUIRED: terms}}}


POD_ON_N1 = [pod("a", "n1")]
PORT = {"ports": [{"containerPort": 1, "hostPort": 80}]}


@pytest.mark.parametrize(
    ("there", "asked", "told"),
    [
        pytest.param([], pod("p"), [], id="an empty node"),
        pytest.param([], pod("p", cpu="2"), [], id="just enough"),
        pytest.param(POD_ON_N1, pod("p", cpu="1501m"), ["cpu: 0.500 + 1.501 of 2"], id="cpu"),
        pytest.param([pod(name, "n1", cpu="1m") for name in "abc"], pod("p"), ["pods: 3 + 1 of 3"], id="pods"),
        pytest.param([], pod("p", nodeSelector={ZONE: "b"}), ["node selector or affinity"], id="selector"),
        pytest.param(
            [],
            pod("p", **required(key=ZONE, operator="NotIn", values=["a"])),
            ["node selector or affinity"],
            id="node affinity",
        ),
        pytest.param([pod("a", "n1", **PORT)], pod("p", **PORT), ["host ports [(80, 'TCP')]"], id="ports"),
        pytest.param(POD_ON_N1, pod("p", **anti_affinity()), ["anti-affinity to default/a"], id="anti-affinity"),
        pytest.param(
            [pod("a", "n1", **anti_affinity())],
            pod("p"),
            ["anti-affinity of default/a"],
            id="anti-affinity of others",
        ),
        pytest.param(
            [pod("a", "n1", terminating=True)],
            pod("p", **anti_affinity()),
            ["anti-affinity to default/a"],
            id="anti-affinity to one that ends",
        ),
        pytest.param([pod("a", "n2")], pod("p", **anti_affinity()), [], id="anti-affinity elsewhere"),
        pytest.param(
            [pod("a", "n2")],
            pod("p", **pod_affinity()),
            [f"affinity by {ZONE}"],
            id="affinity in another zone",
        ),
        pytest.param([], pod("p", **pod_affinity()), [], id="affinity of the first"),
        pytest.param(POD_ON_N1, pod("p", **spread(1)), [f"spread over {ZONE}: skew 2 of 1"], id="spread"),
        pytest.param(POD_ON_N1, pod("p", **spread(2)), [], id="spread wide enough"),
        pytest.param([pod("a", "n1", terminating=True)], pod("p", **spread(1)), [], id="spread without who ends"),
        pytest.param(
            [*POD_ON_N1, pod("b", "n2")],
            pod("p", **spread(1, minDomains=3)),
            [f"spread over {ZONE}: skew 2 of 1"],
            id="spread over too few domains",
        ),
    ],
)
def test_checker_finds_resource_affinity_and_spread_violations(there, asked, told):
    state = State([node("n1", "a"), node("n2", "b")])
    for item in there:
        state.put(item.full_name, item)
    assert list(state.forbids(asked, "n1")) == told


@pytest.mark.parametrize(
    ("toleration", "told"),
    [
        pytest.param({}, ["taint gpu"], id="none"),
        pytest.param({"key": "gpu", "operator": "Exists"}, [], id="any value"),
        pytest.param({"key": "gpu", "value": "old"}, ["taint gpu"], id="another value"),
        pytest.param({"key": "gpu", "value": "new", "effect": "NoExecute"}, ["taint gpu"], id="effect"),
    ],
)
def test_checker_finds_untolerated_taints(toleration, told):
    taint = {"key": "gpu", "value": "new", "effect": "NoSchedule"}
    state = State([node("n1", taints=[taint, {"key": "soft", "effect": "PreferNoSchedule"}])])
    assert list(state.forbids(pod("p", tolerations=[toleration] if toleration else []), "n1")) == told


@pytest.fixture(scope="module")
def simulated(tmp_path_factory):
    """Return a cluster and its simulation report."""
    return _cluster_and_report(
        tmp_path_factory, lambda made: ["simulate", "release.json", "--timeline", *RECREATE, *ONE_ORDER]
    )


@pytest.fixture(scope="module")
def drained(tmp_path_factory):
    """Return a cluster and the report of a drain in which PDBs delay evictions."""
    return _cluster_and_report(
        tmp_path_factory, lambda made: ["drain", *made.nodes[:12], "--timeline", "--force", *ONE_ORDER]
    )


def _cluster_and_report(factory, arguments):
    made = RandomCluster(1003, 60, 60)
    return made, report_on_cluster(factory.mktemp("outside"), made, arguments(made))


def test_checker_accepts_correct_simulate_report(simulated):
    made, report = simulated
    assert list(simulation(World(made.objects, made.release), report)) == []


def scheduled(report):
    return next(event for event in report["timeline"] if event["event"] == "Scheduled")


def to_one_node(report, made):
    for event in report["timeline"]:
        if event["event"] == "Scheduled":
            event["node"] = made.nodes[0]


def to_a_tainted_node(report, made):
    tainted = (n for n in made.objects if n["kind"] == "Node" and GPU in n["status"]["allocatable"])
    for event in report["timeline"]:
        if event["event"] == "Scheduled" and "new0" in event["pod"]:
            event["node"] = next(tainted)["metadata"]["name"]


def forgotten(report, made):
    report["pods"].remove(next(item for item in report["pods"] if item["node"] is None))


def twice(report, made):
    report["pods"].append(report["pods"][0])


def elsewhere(report, made):
    first = next(item for item in report["pods"] if item["node"])
    first["node"] = next(name for name in made.nodes if name != first["node"])


@pytest.mark.parametrize(
    ("tamper", "told"),
    [
        pytest.param(to_one_node, "does not fit on", id="all on one node"),
        pytest.param(to_a_tainted_node, "taint gpu", id="a taint"),
        pytest.param(forgotten, "pending, expected", id="a pod that is lost"),
        pytest.param(twice, "is reported 2 times", id="a pod that is there twice"),
        pytest.param(elsewhere, "are reported on", id="another node in the timeline"),
    ],
)
def test_checker_rejects_tampered_simulate_report(simulated, tamper, told):
    made, report = simulated
    report = copy.deepcopy(report)
    tamper(report, made)
    result = list(simulation(World(made.objects, made.release), report))
    assert any(told in text for text in result), result


def test_checker_detects_pdb_violation_in_tampered_drain_report(drained):
    made, report = drained
    assert list(drain(World(made.objects), report)) == []
    assert report["waves"] > 1
    at_once = copy.deepcopy(report)
    for item in at_once["pods"]:
        item["wave"] = item["wave"] and 1
    result = list(drain(World(made.objects), at_once))
    assert any("of PDB" in text for text in result), result
