"""A drain meets admission and volume attachment in the same way, whichever command tries it."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

DRAINS = [
    "drain n0",
    "drain n0 --replace",
    "gate drainable.json",
    "gate upgradable.json",
    "check --fail-on blocks-maintenance",
]
NODES = [m.node(f"n{index}") for index in range(9)]
"""Enough for the proof that skips trials."""
WEB = app("web", "n0", "n1")
EVICTION = ("CREATE", "pods/eviction")
UNDECIDED = "request.userInfo.username == 'admin'"
VERDICTS = [("true", "yes"), ("false", "no"), (UNDECIDED, "unknown")]


def policy(expression, operation, resource):
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": [operation], "resources": [resource]}
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": expression}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": "freeze", "validationActions": ["Deny"]},
    }
    return [m.manifest("admissionregistration.k8s.io/v1", kind, "freeze", spec=spec) for kind, spec in specs.items()]


SCENARIOS = {
    name: m.manifest("kschedctl.dev/v1alpha1", "Scenario", name, failMode="gone", expectations={name: value})
    for name, value in {"drainable": "n0", "upgradable": "n0", "survives": {"nodes": 1}}.items()
}
OPTIONS = (
    "--kubernetes-version=1.34",
    *(f"--allow-caveat={code}" for code in ("kind-absent", "upgrade-assumed", "all-replicas-lost")),
)


def report_of(command, *objects, nodes=NODES):
    return cli.ask_json(command, [*nodes, *objects], (), *OPTIONS, **SCENARIOS).report


def causes(report):
    return " ".join(finding["message"] for finding in report["findings"] if finding["weight"] != "note")


@pytest.mark.parametrize("command", DRAINS)
@pytest.mark.parametrize("rule", [EVICTION, ("UPDATE", "nodes")], ids=["eviction", "cordon"])
@pytest.mark.parametrize(("expression", "verdict"), VERDICTS)
@pytest.mark.rotates("rule")
def test_policy_decides_a_drain(command, rule, expression, verdict):
    report = report_of(command, *WEB, *policy(expression, *rule))

    assert report["verdict"] == verdict
    assert ("'freeze'" in causes(report)) == (verdict != "yes")


@pytest.mark.parametrize("command", DRAINS)
def test_accepted_rule_refuses_nothing(command):
    assert (
        report_of(f"{command} --allow-caveat admission-policy", *WEB, *policy("false", *EVICTION))["verdict"] == "yes"
    )


def test_refused_pod_stays_while_the_others_leave():
    report = report_of("drain n0", *WEB, *app("api", "n0"), *policy("request.name.startsWith('api')", *EVICTION))

    assert [(pod["workload"], pod["wave"]) for pod in report["pods"]] == [
        ("shop/Deployment/api", 1),
        ("shop/Deployment/web", None),
    ]
    assert [request["node"] for request in report["denied"]] == ["n0"]
    assert not report["deadlocks"]


def test_cordoned_node_needs_no_update():
    nodes = [NODES[0] | {"spec": {"unschedulable": True}}, *NODES[1:]]

    assert report_of("drain n0", *WEB, *policy("false", "UPDATE", "nodes"), nodes=nodes)["verdict"] == "yes"


@pytest.mark.parametrize(("expression", "verdict", "removed"), [("false", "yes", 1), (UNDECIDED, "unknown", 2)])
def test_shrink_keeps_only_the_nodes_with_a_refused_eviction(expression, verdict, removed):
    report = report_of("plan --shrink --survive none", *WEB, *policy(expression, *EVICTION), nodes=NODES[:3])

    assert (report["verdict"], len(report["nodes"])) == (verdict, removed)


@pytest.mark.parametrize(("overhead", "removed"), [("2", 0), ("100m", 1)])
def test_shrink_counts_what_replacement_pods_request(overhead, removed):
    runtime_class = m.manifest(
        "node.k8s.io/v1", "RuntimeClass", "vm", handler="vm", overhead={"podFixed": {"cpu": overhead}}
    )
    web = app("web", "n0", "n1", cpu=500, pod={"runtimeClassName": "vm"})
    web = [
        item | {"spec": item["spec"] | {"overhead": {"cpu": "2"}}} if item["kind"] == "Pod" else item for item in web
    ]

    assert len(report_of("plan --shrink --survive none", *web, runtime_class, nodes=NODES[:2])["nodes"]) == removed


@pytest.mark.parametrize(
    ("expression", "verdict"), [*VERDICTS, ("object.spec.replicas == oldObject.spec.replicas", "yes")]
)
def test_policy_decides_a_restart(expression, verdict):
    report = report_of("check --fail-on degraded", *WEB, *policy(expression, "UPDATE", "deployments"))

    assert report["verdict"] == verdict
    assert ("'freeze'" in causes(report)) == (verdict != "yes")


def sharing_a_volume(mode):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | {"accessModes": [mode]})
    claim["metadata"] |= {"uid": "1", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    claim["spec"]["volumeName"] = "pvc-1"
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    return [claim, m.zonal_volume(claim, "a"), m.storage_class(), *app("web", "n0", "n0", pod={"volumes": volumes})]


@pytest.mark.parametrize("command", [*DRAINS[:-1], "gate survives.json"])
@pytest.mark.parametrize("mode", ["ReadWriteOnce", "ReadWriteMany"])
def test_pods_that_share_a_volume_cannot_be_separated(command, mode):
    report = report_of(command, *sharing_a_volume(mode))

    assert report["verdict"] == ("no" if mode == "ReadWriteOnce" else "yes")
    assert ("Multi-Attach" in causes(report)) == (mode == "ReadWriteOnce")


@pytest.mark.parametrize(("mode", "removed"), [("ReadWriteOnce", 0), ("ReadWriteMany", 1)])
def test_shrink_keeps_the_node_of_a_shared_volume(mode, removed):
    report = report_of("plan --shrink --keep n1 --keep n2", *sharing_a_volume(mode), nodes=NODES[:3])

    assert len(report["nodes"]) == removed


@pytest.mark.parametrize(
    ("mode", "effects"), [("ReadWriteOnce", {"degraded", "blocks-maintenance"}), ("ReadWriteMany", set())]
)
def test_one_of_the_separated_pods_gets_the_volume(mode, effects):
    risks = report_of("check", *sharing_a_volume(mode))["risks"]

    assert {risk["effect"] for risk in risks if risk["cause"]["code"] == "multi-attach"} == effects
