"""Cases for the checks of deploy tools, and objects that pods refer to."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, container, cron_job, job, labeled, patched, web, with_last
from tests.support.check_cases.common import (
    A1,
    AGENT,
    BLOCKER,
    CLAIM,
    HELM,
    IS_URGENT,
    LIVE,
    MOUNT,
    NODE_LOSS,
    NODES,
    NOTE,
    NOTHING,
    OPERATOR,
    POD,
    RUNNER,
    SETTINGS,
    SPEC,
    SYNC,
    UNKNOWN,
    URGENT,
    WEB,
    core,
    drain,
    elsewhere,
    expect,
    hook,
    simulate,
)
from tests.support.check_cases.starts import MISSING_KEYS
from tests.support.check_clusters import app, running
from tests.support.edit_cases import EditCase, YamlEditCase

CASES = {}

APPLICATION = m.manifest("argoproj.io/v1alpha1", "Application", "shop", "argocd", spec={})
CASES["sync-fails"] = {
    "error": (BLOCKER, simulate([WEB, annotated(APPLICATION, {"kschedctl.dev/sync-error": "deleted\nRestore it"})])),
    "rendered": (NOTHING, simulate([WEB, annotated(APPLICATION, {"kschedctl.dev/rendered": "true"})])),
}

CASES["not-edited"] = {
    "other container": (BLOCKER, EditCase("gate", [*NODES, *LIVE], [web(**container(name="renamed"))])),
    "same container": (NOTHING, YamlEditCase([*NODES, *LIVE], WEB)),
    "whole manifest on one line": (BLOCKER, EditCase("gate", [*NODES, *LIVE], [WEB])),
}

CASES["not-rendered"] = {
    "failed": (UNKNOWN, simulate([WEB, annotated(APPLICATION, {"kschedctl.dev/rendered": "false"})])),
    "not tried": (UNKNOWN, simulate([WEB, APPLICATION])),
    "rendered": CASES["sync-fails"]["rendered"],
}

RENDERED = annotated(APPLICATION, {"kschedctl.dev/rendered": "true", "kschedctl.dev/kube-version": "1.34.0"})
CASES["render-version"] = {
    "other minor version": (UNKNOWN, simulate([WEB, RENDERED], options="--kubernetes-version 1.36")),
    "other patch": (NOTHING, simulate([WEB, RENDERED], options="--kubernetes-version 1.34.2")),
}

WAVE = "argocd.argoproj.io/sync-wave"


def first_wave(obj):
    return simulate([annotated(obj, {WAVE: "-1"}), m.deployment("api", 1, SPEC)], [m.storage_class()])


def claim_hook(user_deletion=None, pod=MOUNT, **spec):
    hooks = [hook(CLAIM, deletion="hook-succeeded"), hook(job(pod=pod, **spec), deletion=user_deletion)]
    return simulate([*hooks, WEB], [m.storage_class()])


def claim_hook_with(*users):
    return simulate([hook(CLAIM), WEB], [m.storage_class(), CLAIM, *users])


CASES["wave-deadlock"] = {
    "suspended Job": (BLOCKER, first_wave(job(suspend=True))),
    "Job": (NOTHING, first_wave(job())),
    "paused Deployment": (BLOCKER, first_wave(patched(WEB, spec={"paused": True}))),
    "PVC before its pod": (BLOCKER, first_wave(CLAIM)),
    "PVC hook whose Job stays": (BLOCKER, claim_hook()),
    "PVC hook whose Job expires": (UNKNOWN, claim_hook(ttlSecondsAfterFinished=1)),
    "PVC hook whose Job is deleted": (NOTHING, claim_hook("hook-succeeded")),
    "PVC hook that no Job uses": (NOTHING, claim_hook(pod={})),
    "PVC hook with a running pod": (BLOCKER, claim_hook_with(s.pod("user", spec=SPEC | MOUNT))),
    "PVC hook with a pending pod": (NOTHING, claim_hook_with(s.pod("user", on="", spec=SPEC | MOUNT))),
    "PVC hook with a namesake": (NOTHING, claim_hook_with(elsewhere(s.pod("user", spec=SPEC | MOUNT)))),
    "PVC hook with a finished Job": (BLOCKER, claim_hook_with(s.job("user", spec=SPEC | MOUNT, succeeded=1))),
}

CHART = {"app.kubernetes.io/managed-by": "Helm"}
STORED = patched(WEB, metadata={"uid": "1"})
SECRET = core("Secret", "token")
TWO_PHASES = "pre-install,post-install"
CASES["object-exists"] = {
    "created by hand": (UNKNOWN, simulate([labeled(WEB, CHART)], [STORED])),
    "created by Helm": (NOTHING, simulate([labeled(WEB, CHART)], [annotated(STORED, HELM)])),
    "created from helm template": (NOTHING, simulate([labeled(WEB, CHART)], [labeled(STORED, CHART)])),
    "not from a chart": (NOTHING, simulate([WEB], [STORED])),
    "hook that stays": (UNKNOWN, simulate([WEB, hook(job(), deletion="hook-failed")], [job()])),
    "hook that is replaced": (NOTHING, simulate([WEB, hook(job())], [job()])),
    "new hook": (NOTHING, simulate([WEB, hook(job(), deletion="hook-failed")])),
    "hook in two phases": (UNKNOWN, simulate([WEB, hook(job(), TWO_PHASES, "hook-failed")])),
    "hook deleted between phases": (NOTHING, simulate([WEB, hook(job(), TWO_PHASES, "hook-succeeded")])),
    "ConfigMap hook": (UNKNOWN, simulate([WEB, hook(SETTINGS, deletion="hook-failed")], [SETTINGS])),
    "new ConfigMap hook": (NOTHING, simulate([WEB, hook(SETTINGS, deletion="hook-failed")], LIVE)),
    "Secret hook in an upgrade": (UNKNOWN, simulate([WEB, hook(SECRET, deletion="hook-failed")], LIVE)),
    "Secret hook in an install": (NOTHING, simulate([WEB, hook(SECRET, deletion="hook-failed")])),
    "Secret hook that is deleted": (NOTHING, simulate([WEB, hook(SECRET, deletion="hook-succeeded")], LIVE)),
}

CHART_CLAIM = labeled(CLAIM, CHART)
CASES["helm-wait-times-out"] = {
    "unused PVC": (UNKNOWN, simulate([CHART_CLAIM, WEB], [m.storage_class()])),
    "used PVC": (NOTHING, simulate([CHART_CLAIM, web(**MOUNT)], [m.storage_class()])),
    "PVC of a post hook": (
        UNKNOWN,
        simulate([CHART_CLAIM, hook(job(pod=MOUNT), "post-install")], [m.storage_class()]),
    ),
    "Immediate PVC": (NOTHING, simulate([CHART_CLAIM, WEB], [m.storage_class() | {"volumeBindingMode": "Immediate"}])),
}

CASES["hooks-not-phased"] = {
    "hook in a replay": (UNKNOWN, simulate([hook(job()), hook(CLAIM), WEB], options="--queue replay")),
    "waves in a replay": (UNKNOWN, simulate([annotated(job(), {WAVE: "1"}), WEB], options="--queue replay")),
    "one wave in a replay": (NOTHING, simulate([annotated(WEB, {WAVE: "1"})], options="--queue replay")),
    "hook": (NOTHING, simulate([hook(job()), WEB])),
}

CASES["hook-waits-for-job"] = {
    f"hook of {cpu}m": (weights, simulate([job(cpu=3000), hook(job("after", cpu), "post-install")], nodes=[A1]))
    for cpu, weights in ((1000, NOTHING), (1001, UNKNOWN), (4001, NOTHING))
}


def pruning(removed, kept, cluster):
    return Case("gate --orders 1 --base base.json", [*NODES, removed, *cluster], kept, base=[removed, *kept])


CASES["prune-unconfirmed"] = {
    "confirm": (UNKNOWN, pruning(annotated(AGENT, {SYNC: "Prune=confirm"}), [WEB], LIVE)),
    "plain": (NOTHING, pruning(AGENT, [WEB], LIVE)),
}

ACCOUNT = {"serviceAccountName": "runner"}
ALL_ACCOUNTS = core("ServiceAccount", "default")


def witness(fields, phase, node="a1"):
    """Release a workload that needs what the pod of another workload names."""
    return simulate([web(**fields)], with_last(app("api", node, pod=fields), status={"phase": phase}))


def without_pods(*others, **status):
    return simulate([web(**ACCOUNT)], [s.observed(m.deployment("api", 1, SPEC | ACCOUNT), **status), *others])


REFUSED = [s.condition("ReplicaFailure", "True", "FailedCreate")]
CASES["service-account-missing"] = {
    "not in a full list": (BLOCKER, simulate([web(**ACCOUNT)], [ALL_ACCOUNTS])),
    "in the cluster": (NOTHING, simulate([web(**ACCOUNT)], [ALL_ACCOUNTS, RUNNER])),
    "in the release": (NOTHING, simulate([RUNNER, web(**ACCOUNT)], [ALL_ACCOUNTS])),
    "no list": (UNKNOWN, simulate([web(**ACCOUNT)])),
    # The API server checks a ServiceAccount when it creates the pod. A ConfigMap is first read by the kubelet.
    "pending pod uses it": (NOTHING, witness(ACCOUNT, "Pending", "")),
    "status counts a pod": (NOTHING, without_pods(replicas=1)),
    "status counts no pod": (UNKNOWN, without_pods(replicas=0)),
    "status shows a refusal": (UNKNOWN, without_pods(replicas=1, conditions=REFUSED)),
    "status counts a pod that is gone": (UNKNOWN, without_pods(s.pod("other"), replicas=1)),
    "CronJob uses it": (NOTHING, simulate([web(**ACCOUNT)], [cron_job(pod=ACCOUNT)])),
    "no new pods": (UNKNOWN, simulate([web(**ACCOUNT)], [ALL_ACCOUNTS, *app("web", "a1", pod=ACCOUNT)])),
    "replacement": (BLOCKER, drain([ALL_ACCOUNTS, *app("web", "a1", pod=ACCOUNT)])),
    "pruned": (BLOCKER, pruning(RUNNER, [WEB], [*LIVE, *app("api", "a1", pod=ACCOUNT)])),
    "after its hook": (BLOCKER, simulate([RUNNER, hook(job(pod=ACCOUNT))], [ALL_ACCOUNTS])),
    "after its hook, without a list": (UNKNOWN, simulate([RUNNER, WEB, hook(job(pod=ACCOUNT))])),
    "from an earlier release": (NOTHING, simulate([RUNNER, WEB, hook(job(pod=ACCOUNT))], LIVE)),
}

CONFIGURED = container(envFrom=[{"configMapRef": {"name": "settings"}}])
ALL_CONFIG_MAPS = core("ConfigMap", "kube-root-ca.crt")
GENERATOR = OPERATOR | {"spec": {"target": {"name": "settings"}}}
CASES["config-missing"] = {
    "not in a full list": (BLOCKER, simulate([web(**CONFIGURED)], [ALL_CONFIG_MAPS])),
    "in the cluster": (NOTHING, simulate([web(**CONFIGURED)], [ALL_CONFIG_MAPS, SETTINGS])),
    "not in a partial list": (UNKNOWN, simulate([web(**CONFIGURED)], [core("ConfigMap", "other")])),
    "running pod uses it": (NOTHING, witness(CONFIGURED, "Running")),
    "finished pod used it": (NOTHING, witness(CONFIGURED, "Succeeded")),
    "unscheduled pod names it": (NOTE, witness(CONFIGURED, "Pending", "")),
    "starting pod names it": (NOTE, witness(CONFIGURED, "Pending")),
    "failed pod names it": (NOTE, witness(CONFIGURED, "Failed")),
    "may be generated": (UNKNOWN, simulate([web(**CONFIGURED), GENERATOR], [ALL_CONFIG_MAPS])),
    "may be generated, without a list": (NOTHING, simulate([web(**CONFIGURED), GENERATOR])),
    "only a label": (BLOCKER, simulate([web(**CONFIGURED), labeled(OPERATOR, {"a": "settings"})], [ALL_CONFIG_MAPS])),
    "deleted hook": (BLOCKER, simulate([web(**CONFIGURED), hook(SETTINGS, deletion="hook-succeeded")])),
    "post hook": (UNKNOWN, simulate([web(**CONFIGURED), hook(SETTINGS, "post-install")], [ALL_CONFIG_MAPS])),
    "test hook needs it": (NOTHING, simulate([WEB, hook(job(pod=CONFIGURED), "test")], [ALL_CONFIG_MAPS])),
    "replacement": (BLOCKER, drain([ALL_CONFIG_MAPS, *app("web", "a1", pod=CONFIGURED)])),
    "pruned": (BLOCKER, pruning(SETTINGS, [web(**CONFIGURED)], app("web", "a1", pod=CONFIGURED))),
    **MISSING_KEYS,
}

SANDBOX = m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc")
CASES["runtime-class-missing"] = {
    "misspelled": (BLOCKER, simulate([web(runtimeClassName="sandbx"), POD], [SANDBOX])),
    "listed": (NOTHING, simulate([web(runtimeClassName="sandbox")], [SANDBOX])),
    "no list": (NOTHING, simulate([web(runtimeClassName="sandbox")])),
    "replacement": (BLOCKER, drain([SANDBOX, *app("web", "a1", pod={"runtimeClassName": "gone"})])),
}

IN_ZONE_A = SANDBOX | {"scheduling": {"nodeSelector": {m.ZONE: "a"}}}
CASES["admission-denied"] = {
    "conflict": (BLOCKER, simulate([web(runtimeClassName="sandbox", nodeSelector={m.ZONE: "b"})], [IN_ZONE_A])),
    "same value": (NOTHING, simulate([web(runtimeClassName="sandbox", nodeSelector={m.ZONE: "a"})], [IN_ZONE_A])),
}

CASES["set-by-admission"] = {
    "number": (BLOCKER, Case("gate --orders 1", [*NODES, URGENT], [web(priority=1000)])),
    "hypothetical": (NOTE, simulate([web(priority=1000)], [URGENT])),
    "class": (NOTHING, Case("gate --orders 1", [*NODES, URGENT], [web(**IS_URGENT)])),
}

CROWDED = [URGENT, m.pod("ledger", m.pod_spec(2000, nodeName="a1")), web(1, 1000, **IS_URGENT)]
CASES["preempted-by-changes"] = {
    "victim": (NOTE, Case("preempt --scale shop/deployment/web=3", [A1, *CROWDED], [POD])),
    "room": (NOTHING, Case("preempt --scale shop/deployment/web=2", [A1, *CROWDED], [POD])),
}

SYSTEM_CLASS = m.priority_class("system-node-critical", 2_000_001_000)
CASES["priority-class-missing"] = {
    "not in a full list": (BLOCKER, simulate([web(**IS_URGENT)], [SYSTEM_CLASS])),
    "listed": (NOTHING, simulate([web(**IS_URGENT)], [SYSTEM_CLASS, URGENT])),
    "not in a partial list": (NOTHING, simulate([web(priorityClassName="other")], [URGENT])),
    "pruned": (BLOCKER, pruning(URGENT, [WEB], [*LIVE, *app("api", "a1", pod=IS_URGENT)])),
}

CASES["pvc-missing"] = {
    "in use": (BLOCKER, pruning(CLAIM, [web(**MOUNT)], app("web", "a1", pod=MOUNT))),
    "unused": (NOTHING, pruning(CLAIM, [WEB], LIVE)),
    "no replicas": (NOTHING, pruning(CLAIM, [WEB], [*LIVE, *app("api", pod=MOUNT)])),
    "Job": (NOTHING, pruning(CLAIM, [WEB], [*LIVE, *running(job(pod=MOUNT), "a1")])),
    "CronJob": (BLOCKER, pruning(CLAIM, [WEB], [*LIVE, cron_job(pod=MOUNT)])),
    "suspended CronJob": (NOTHING, pruning(CLAIM, [WEB], [*LIVE, cron_job(pod=MOUNT, suspend=True)])),
}

UNPLACED = patched(WEB, metadata={"namespace": None})
CASES["namespace-guessed"] = {
    "exists elsewhere": (UNKNOWN, simulate([UNPLACED], LIVE)),
    "also in default": (NOTHING, simulate([UNPLACED], [*LIVE, patched(WEB, metadata={"namespace": "default"})])),
    "new": (NOTHING, simulate([UNPLACED], app("api", "a1"))),
}

MILLIBYTES = container(resources={"requests": {"memory": "512m"}})
CASES["memory-in-millibytes"] = {
    "new": (UNKNOWN, simulate([web(**MILLIBYTES)])),
    "already running": (NOTE, simulate([web(2, **MILLIBYTES)], app("web", "a1", pod=MILLIBYTES))),
    "mebibytes": (NOTHING, simulate([WEB])),
}

CASES["kinds-not-evaluated"] = {
    "custom resource": (UNKNOWN, simulate([WEB, OPERATOR])),
    "drain controller": (UNKNOWN, simulate([WEB, m.manifest("upgrade.cattle.io/v1", "Plan", "agents")])),
    "Application": (NOTHING, simulate([WEB, APPLICATION])),
}


def _applied_by_helm(operation, replicas=3):
    """Return the live Deployment, whose replicas `kubectl scale` has set."""
    scale = {"manager": "kubectl", "subresource": "scale", "fieldsV1": {"f:spec": {"f:replicas": {}}}}
    live = annotated(m.deployment("web", replicas, SPEC), HELM)
    live["metadata"]["managedFields"] = [{"manager": "helm", "operation": operation}, scale]
    return live


CASES["apply-conflict"] = {
    "scaled by hand": (BLOCKER, simulate([WEB], [_applied_by_helm("Apply")])),
    "same replicas": (NOTHING, simulate([WEB], [_applied_by_helm("Apply", WEB["spec"]["replicas"])])),
    "client-side apply": (NOTHING, simulate([WEB], [_applied_by_helm("Update")])),
}
REPEATED_SECRET = web(imagePullSecrets=[{"name": "registry"}] * 2)
CASES["apply-may-fail"] = {
    "new chart": (UNKNOWN, simulate([labeled(REPEATED_SECRET, CHART)])),
    "no deploy tool": (NOTHING, simulate([REPEATED_SECRET])),
    "distinct entries": (NOTHING, simulate([labeled(WEB, CHART)])),
}


def _renamed_claim(policy, release):
    """Return a gate whose base revision has a bound PVC."""
    claim = patched(CLAIM, spec={"volumeName": "pvc-data"}, status={"phase": "Bound"}, metadata={"uid": "data"})
    volume = patched(m.zonal_volume(claim, "a"), spec={"persistentVolumeReclaimPolicy": policy})
    cluster = [*NODES, m.storage_class(), claim, volume, *LIVE]
    return Case("gate --base base.json", cluster, [WEB, *release], base=[WEB, CLAIM])


RENAMED_CLAIM = patched(CLAIM, metadata={"name": "files"})
CASES["volume-deleted"] = {
    "renamed": (BLOCKER, _renamed_claim("Delete", [RENAMED_CLAIM])),
    "unknown reclaim policy": (UNKNOWN, _renamed_claim(None, [RENAMED_CLAIM])),
    "retained": (NOTE, _renamed_claim("Retain", [RENAMED_CLAIM])),
    "removed": (NOTE, _renamed_claim("Delete", [])),
    "kept": (NOTHING, _renamed_claim("Delete", [CLAIM, RENAMED_CLAIM])),
}


def _renamed_owner(**spec):
    """Return a gate in which a Flux Kustomization gets another name."""

    def revision(name):
        owner = m.manifest("kustomize.toolkit.fluxcd.io/v1", "Kustomization", name, "flux-system", spec=spec)
        return [owner, labeled(LIVE[0], {"kustomize.toolkit.fluxcd.io/name": name})]

    return Case("gate --base base.json", [*NODES, *LIVE], revision("store"), base=revision("shop"))


def _pruned_definition(*removed):
    """Return a gate that removes the CRD of a resource with a running pod."""
    spec = {"group": "example.com", "names": {"kind": "Cache", "plural": "caches"}}
    definition = m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "caches.example.com", spec=spec)
    owner = {"apiVersion": "example.com/v1", "kind": "Cache", "name": "sessions", "controller": True}
    pod = patched(m.pod("sessions-0", SPEC | {"nodeName": "a1"}), metadata={"ownerReferences": [owner]})
    cluster = [*NODES, *LIVE, pod | {"status": {"phase": "Running"}}]
    return Case("gate --base base.json", cluster, [LIVE[0]], base=[LIVE[0], definition, *removed])


CASES["deleted-by-owner"] = {
    "pruned CRD": (UNKNOWN, _pruned_definition()),
    "renamed owner": (NOTE, _renamed_owner(prune=True)),
    "owner that does not prune": (NOTHING, _renamed_owner(prune=False)),
    "CRD with its resources": (NOTHING, _pruned_definition(m.manifest("example.com/v1", "Cache", "sessions", "shop"))),
}


def _removed_namespace(*declared, live=LIVE):
    """Return a gate that removes a Namespace, and whatever else the base revision declares."""
    namespace = m.manifest("v1", "Namespace", m.NAMESPACE)
    other = m.manifest("v1", "Namespace", "other")
    return Case(
        "gate --base base.json", [*NODES, namespace, other, *live], [other], base=[namespace, other, *declared]
    )


OPERATED = patched(
    LIVE[0], metadata={"ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Site", "name": "a"}]}
)
CASES["lost-by-change"] = {
    "another team's workload": (BLOCKER, _removed_namespace()),
    "an operator's workload": (UNKNOWN, _removed_namespace(live=[OPERATED, *LIVE[1:]])),
    "own workload": (NOTHING, _removed_namespace(LIVE[0])),
}

RUNNING_AGENT = running(AGENT, "a1", "b1")
CASES["replacement-refused"] = {
    "quota below use": (BLOCKER, expect(NODE_LOSS, RUNNING_AGENT, [m.quota({"requests.cpu": "500m"})])),
    "without survive": (UNKNOWN, expect({"schedulable": "all"}, RUNNING_AGENT, [m.quota({"requests.cpu": "500m"})])),
    "quota at use": (NOTHING, expect(NODE_LOSS, RUNNING_AGENT, [m.quota({"requests.cpu": "1"})])),
}
