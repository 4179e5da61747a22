"""A fix that one command gives can be tried with another, which then passes."""

import re

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import DATA, NO_REQUESTS, bound_claim, run_with_fix
from tests.support.report_fixes import question_fixes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

IMMEDIATE = m.storage_class() | {"volumeBindingMode": "Immediate"}
CLAIM = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
OTHER_CLAIM = CLAIM | {"spec": m.CLAIM_SPEC | {"accessModes": ["ReadWriteOncePod"]}}
OPTIONS = "--allow-caveat kind-absent"
DB = m.stateful_set("db", 1, s.SPEC, podManagementPolicy="OrderedReady")


def text(command, cluster, fix=None):
    return " ".join(run_with_fix(command, cluster, fix).stdout.split())


def limit_range(**item):
    return m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec={"limits": [{"type": "Container", **item}]})


def halted_rollout():
    """Return three old pods of 100m, and a quota that refuses the first new pod of 200m."""
    new_spec = m.pod_spec(100)
    new_spec["containers"].append({"name": "agent", "image": "agent"})
    refusal = "exceeded quota: team, requested: requests.cpu=200m, used: requests.cpu=300m, limited: requests.cpu=400m"
    web, new = s.deployment("web", 3, new_spec, failure=refusal)
    new["spec"]["replicas"] = 1
    old = s.observed(m.workload("ReplicaSet", "web", s.SPEC, replicas=3), 90, web)
    pods = [s.pod(f"web-{index}", old) for index in range(3)]
    return [web, new, old, *pods, limit_range(defaultRequest={"cpu": "100m"}), m.quota({"requests.cpu": "400m"})]


@pytest.mark.usefixtures("certain_answers")
def test_explain_asks_for_the_quota_that_completes_a_rollout():
    cluster = halted_rollout()
    report = run_with_fix("explain -A -o json", cluster).report
    item = next(item for item in report.get("items", [report]) if item.get("shortfall"))
    shortfall = item["shortfall"]
    (change,) = question_fixes(item)[0]["steps"]
    assert '"requests.cpu":"700m"' in change["commands"][0]
    assert "agent" in shortfall["remark"]
    assert run_with_fix("simulate", cluster, [m.quota({"requests.cpu": "700m"})]).passed
    (rollout,) = run_with_fix("simulate -o json", cluster, [m.quota({"requests.cpu": "600m"})]).report["rollouts"]
    assert (rollout["updated"], rollout["old"]) == (2, 1)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["simulate", "gate"])
@pytest.mark.parametrize(
    ("live", "manifest"),
    [
        ([IMMEDIATE], m.storage_class()),
        (bound_claim("a"), OTHER_CLAIM),
        ([m.storage_class(), DB, s.pod("db-0", DB)], m.stateful_set("db", 1, s.SPEC, podManagementPolicy="Parallel")),
        ([s.job("j")], s.job("j", spec=m.pod_spec(100, image="other"))),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_rejection_says_how_to_simulate_a_replacement(command, live, manifest):
    release = [manifest, m.pod("app", s.SPEC)]
    assert not run_with_fix(command, live, release).passed
    flag = re.search(r"--delete \S+\w", text(command, live, release))[0]
    assert run_with_fix(f"{command} {flag} {OPTIONS}", [*live, s.pod("other")], release).passed


def test_pvc_in_use_is_recreated_only_after_its_pod_stops():
    cluster = [*bound_claim("a"), s.pod("app", spec=m.pod_spec(100, volumes=DATA))]
    with pytest.raises(cli.NoAnswerError, match="shop/pod/app"):
        run_with_fix("simulate --delete shop/pvc/data", cluster, [OTHER_CLAIM])
    assert run_with_fix("simulate --delete shop/pvc/data --delete shop/pod/app", cluster, [OTHER_CLAIM]).passed


KINDS = {
    "pod": lambda spec: m.pod("app", spec),
    "deployment": lambda spec: m.deployment("app", 1, spec),
    "statefulset": lambda spec: m.stateful_set("app", 1, spec),
    "replicaset": lambda spec: m.workload("ReplicaSet", "app", spec, replicas=1),
    "job": lambda spec: s.job("app", spec=spec),
}


@pytest.mark.parametrize("command", ["simulate", "gate"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("cpu", "fits"), [(200, True), (900_000, False)])
@pytest.mark.usefixtures("certain_answers")
def test_object_that_is_deleted_and_applied_is_created_again(command, kind, cpu, fits):
    cluster = [KINDS[kind](s.SPEC), s.pod("other")]
    release = [KINDS[kind](m.pod_spec(cpu))]
    result = run_with_fix(f"{command} --delete shop/{kind}/app {OPTIONS} -o json", cluster, release)
    assert result.passed == fits
    assert command == "gate" or result.report["placed"] == fits


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("wave", ["0", "1"])
def test_object_that_only_the_manifests_have_is_applied_and_then_deleted(kind, wave):
    app = KINDS[kind](m.pod_spec(900_000))
    app["metadata"]["annotations"] = {"argocd.argoproj.io/sync-wave": wave}
    result = run_with_fix(f"simulate --delete shop/{kind}/app -o json", [], [app, m.deployment("web", 1, s.SPEC)])
    assert (result.passed, result.report["placed"]) == (True, 1)
    assert any("only in the manifests" in note for note in result.report["notes"])


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_default_report_says_that_an_object_is_created_again(command):
    app = KINDS["deployment"](s.SPEC)
    assert "deleted first" in " ".join(
        run_with_fix(f"{command} --delete shop/deploy/app", [app], [app]).stdout.split()
    )


def test_recreated_quota_still_applies():
    quota = m.quota({"pods": "0"})
    assert not run_with_fix("simulate --delete shop/quota/team", [quota], [quota, m.pod("app", s.SPEC)]).passed


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_request_below_the_default_comes_before_a_node(command):
    cluster = [limit_range(defaultRequest={"cpu": "3"}), s.pod("other")]
    steps = text(command, cluster, [m.deployment("web", 2, NO_REQUESTS)]).partition("Next step")[2]
    assert steps.index("resources.requests.cpu") < steps.index("node")


def test_misplaced_volume_is_traced_to_its_class():
    pod = m.pod("app", m.pod_spec(100, volumes=DATA, nodeSelector={m.HOSTNAME: "a1"}))
    cluster = [m.node("b1", "b"), *bound_claim("b")[:2], IMMEDIATE]
    cause = run_with_fix("simulate -o json", cluster, [pod]).report["pending"][0]["cause"]
    assert (cause["object"]["kind"], cause["field"], cause["recurs"]) == ("StorageClass", "volumeBindingMode", True)


@pytest.mark.parametrize(("class_field", "lacks_default"), [({}, True), ({"storageClassName": ""}, False)])
@pytest.mark.usefixtures("certain_answers")
def test_missing_default_class_is_the_cause(class_field, lacks_default):
    spec = {key: value for key, value in m.CLAIM_SPEC.items() if key != "storageClassName"} | class_field
    release = [CLAIM | {"spec": spec}, m.pod("app", m.pod_spec(100, volumes=DATA))]
    cause = run_with_fix("simulate -o json", [m.storage_class()], release).report["pending"][0]["cause"]
    assert cause["recurs"] == lacks_default
    default = m.storage_class()
    default["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    assert run_with_fix(f"simulate {OPTIONS}", [default, s.pod("other")], release).passed == lacks_default


@pytest.mark.parametrize(("cpu", "too_large"), [(600_000, "cpu"), (600, "")])
def test_quota_is_not_raised_for_a_pod_that_fits_no_node(cpu, too_large):
    refusal = f"exceeded quota: team, requested: requests.cpu={cpu}m, used: requests.cpu=0, limited: requests.cpu=400m"
    cluster = [*s.deployment("web", 1, m.pod_spec(cpu), failure=refusal), m.quota({"requests.cpu": "400m"})]
    report = run_with_fix("explain -A -o json", cluster).report
    assert (report["shortfall"]["tooLarge"], bool(question_fixes(report))) == (too_large, not too_large)
