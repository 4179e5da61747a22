"""A list that failed for a passing reason makes exactly those results uncertain that its objects could change."""

import json
from pathlib import Path

import msgspec
import pytest

from kschedctl.diagnosis.findings.kind_roles import Activity, roles_of
from kschedctl.sources.snapshots import missing_kinds
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, cron_job, gate, job, labeled, web
from tests.support.check_cases import CASES
from tests.support.check_cases.common import MOUNT
from tests.support.check_clusters import app
from tests.support.failed_lists import OPTIONAL_KINDS, failing_lists
from tests.support.node_pools import POOL, RECREATE, move
from tests.support.own_formats import scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def kinds(*names):
    """Select kinds by their name or API group. Of ConfigMaps, that gives those of Cluster Autoscaler."""
    selected = (kind for kind in OPTIONAL_KINDS if kind.kind in names or kind.group in names)
    return {kind for kind in selected if kind not in missing_kinds.NAMED_KINDS}


WORKLOADS = {kind for kind in OPTIONAL_KINDS if kind.is_workload}
POLICIES = kinds("admissionregistration.k8s.io")
EVIDENCE = kinds("Event", "Lease")
SCHEDULING = EVIDENCE | kinds("Scheduler", "SchedulerConfiguration")
ADMISSION = POLICIES | kinds("Namespace", "LimitRange", "ResourceQuota", "PriorityClass", "VerticalPodAutoscaler")
NEW_POD = SCHEDULING | ADMISSION
RELEASE = NEW_POD | WORKLOADS
EVICTION = RELEASE | kinds("PodDisruptionBudget")
REPLICAS = kinds("HorizontalPodAutoscaler", "ScaledObject")
NODE_AUTOSCALERS = kinds("karpenter.sh", "karpenter.k8s.aws", "CapacityBuffer", "ConfigMap")
VOLUMES = kinds("PersistentVolume", "PersistentVolumeClaim")
NODE_DELETION = EVICTION | NODE_AUTOSCALERS | VOLUMES
QUEUES = kinds("kueue.x-k8s.io")
CHECK = EVICTION | QUEUES | NODE_AUTOSCALERS

WEB = app("web", "a1", "b1", strategy=RECREATE)
CLUSTER = move("4", WEB).files["cluster"]
POD = [m.pod("solo", m.pod_spec(100))]
SWEEP = scenario({"schedulable": "all"}) | {"kind": "Sweep", "axes": [{"loseNodes": "a1"}]}
HEALTHY = {
    "explain": (Case("explain", CLUSTER, POD), NEW_POD),
    "explain nothing": (Case("explain", CLUSTER), EVIDENCE | WORKLOADS | QUEUES),
    "explain an update": (Case("explain", CLUSTER, [web(2)]), RELEASE | REPLICAS),
    "preempt": (Case("preempt", CLUSTER, POD), NEW_POD),
    "capacity": (Case("capacity", CLUSTER, POD), NEW_POD),
    "overview": (Case("capacity", CLUSTER), RELEASE | REPLICAS),
    "simulate": (Case("simulate", CLUSTER, POD), RELEASE),
    "cordon": (Case("simulate --cordon a1", CLUSTER), WORKLOADS | POLICIES),
    "scale": (Case("simulate --scale shop/deploy/web=3", CLUSTER), RELEASE | REPLICAS),
    "autoscale": (Case("simulate --autoscale", CLUSTER, POD), RELEASE | NODE_AUTOSCALERS),
    "compare": (Case("compare --cordon a1", CLUSTER, POD), RELEASE),
    "gate": (Case("gate", CLUSTER, POD), RELEASE),
    "gate with a base": (Case("gate --base base.json", CLUSTER, [web(3)], base=[web(2)]), RELEASE | REPLICAS),
    "drainable": (gate({"drainable": "a1"}, CLUSTER, POD), EVICTION),
    "maxNewNodes": (gate({"maxNewNodes": 1}, CLUSTER, POD), RELEASE | NODE_AUTOSCALERS),
    "sweep": (Case("sweep sweep.json -j 1", CLUSTER, sweep=SWEEP), RELEASE),
    "drain": (Case("drain a1", CLUSTER), EVICTION),
    "upgrade": (Case("drain a1 --replace", CLUSTER), NODE_DELETION),
    "check": (Case("check", CLUSTER), CHECK),
    "plan": (Case("plan", CLUSTER, POD), RELEASE),
    "shrink": (Case("plan --shrink --survive none", CLUSTER), NODE_DELETION),
    "replace a pool": (move("large:2", WEB, "plan"), NODE_DELETION | REPLICAS),
}
"""Questions that pass, each with the kinds that could change that."""


def explain_pod(**fields):
    return Case("explain", CLUSTER, [m.pod("solo", m.pod_spec(100, **fields))])


ACCOUNTS, CONFIG_MAPS = missing_kinds.NAMED_KINDS
CONFIGURED = m.pod_spec(100)["containers"][0] | {"envFrom": [{"configMapRef": {"name": "settings"}}]}
REFERENCES = {
    "volume": (explain_pod(**MOUNT), VOLUMES | kinds("storage.k8s.io")),
    "device": (
        explain_pod(resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "gpu"}]),
        kinds("resource.k8s.io"),
    ),
    "runtime": (explain_pod(runtimeClassName="gvisor"), kinds("RuntimeClass")),
    "account": (explain_pod(serviceAccountName="runner"), {ACCOUNTS}),
    "settings": (explain_pod(containers=[CONFIGURED]), {CONFIG_MAPS}),
    "group": (explain_pod(schedulingGroup={"podGroupName": "gang"}), kinds("scheduling.k8s.io")),
    "queue": (Case("simulate", CLUSTER, [labeled(job(), {"kueue.x-k8s.io/queue-name": "team"})]), QUEUES),
    "service": (Case("simulate", CLUSTER, [*POD, m.manifest("v1", "Service", "web", m.NAMESPACE)]), kinds("Service")),
    "idle CronJob": (Case("check", [*CLUSTER, cron_job(pod=MOUNT)]), VOLUMES),
    "scaled to zero": (Case("check", [*CLUSTER, m.deployment("idle", 0, m.pod_spec(100))]), kinds("ScaledObject")),
}
"""Questions that depend on further kinds."""


def doubts(report):
    findings = (finding for finding in report["findings"] if finding["weight"] == "unknown")
    return " ".join(finding["message"] for finding in findings if finding["code"] == "kind-missing")


@pytest.mark.parametrize("name", HEALTHY)
@pytest.mark.usefixtures("certain_answers")
def test_failed_lists_of_other_kinds_leave_a_firm_yes(name):
    case, needed = HEALTHY[name]
    with failing_lists(*(kind for kind in OPTIONAL_KINDS if kind not in needed)):
        result = case.run("--no-fixes")
    assert (doubts(result.report), result.report["verdict"], result.exit_code) == ("", "yes", 0)


@pytest.mark.parametrize("name", HEALTHY | REFERENCES)
@pytest.mark.usefixtures("certain_answers")
def test_failed_lists_of_needed_kinds_are_named(name):
    case, needed = (HEALTHY | REFERENCES)[name]
    failed = [kind for kind in OPTIONAL_KINDS if kind in needed - kinds("Deployment")]  # some questions name one
    with failing_lists(*failed):
        result = case.run("--no-fixes")
    assert [kind.resource for kind in failed if kind.resource not in doubts(result.report)] == []
    if name in HEALTHY:
        assert (result.report["verdict"], result.exit_code) == ("unknown", 2)


def test_every_kind_has_a_role_and_a_case():
    assert [kind.resource for kind in OPTIONAL_KINDS if roles_of(kind) == ~Activity.NONE] == []
    assert set().union(*(needed for _, needed in (HEALTHY | REFERENCES).values())) == set(OPTIONAL_KINDS)


def cases_of_checks():
    """The default run has the first blocker and the first doubt of each check, which a failed list could hide."""
    for check_id, table in CASES.items():
        seen = {"note"}
        for name, (weights, case) in table.items():
            marks = pytest.mark.slow if seen.issuperset(weights) else ()
            seen.update(weights)
            yield pytest.param(case, id=f"{check_id}: {name}", marks=marks)


@pytest.mark.parametrize("case", list(cases_of_checks()))
def test_no_failed_list_changes_a_verdict_unnoticed(case):
    with failing_lists() as loaded_types:
        verdict = case.report()["verdict"]
    for kind in (kind for kind in OPTIONAL_KINDS if kind.type in loaded_types):
        with failing_lists(kind), case.environment():
            result = cli.run(*case.arguments, "--no-fixes", "-o", "json", exit_codes=(0, 1, 2))
        if not result.stdout:  # the question names such an object
            assert "not found" in result.stderr
        elif result.report["verdict"] != verdict:
            assert kind.resource in doubts(result.report)


def test_snapshot_diff_does_not_compare_a_failed_list():
    (kind,) = kinds("PodDisruptionBudget")
    header = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot"}
    gap = msgspec.to_builtins(missing_kinds.unavailable(kind, "429"))
    Path("failed.json").write_text(json.dumps(header | {"missing": [gap], "items": POOL}))
    for nodes, exit_code in ((POOL, 2), (POOL[1:], 1)):
        Path("whole.json").write_text(json.dumps(header | {"items": [*nodes, m.pdb("web", minAvailable=1)]}))
        result = cli.run("snapshot", "diff", "whole.json", "failed.json", "-o", "json", exit_codes=[exit_code])
        assert kind.resource in result.stderr
    assert [difference["resource"] for difference in result.report["kinds"]] == ["nodes"]
