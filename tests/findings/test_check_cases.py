"""For each check: inputs that make it report, and near misses that must not.

The table decides the weights. The golden files hold the rest of each finding as data, without its sentences.
"""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from kschedctl.admission.dry_run import DryRunAnswer, DryRunOutcome, DryRunResults, ObjectName
from kschedctl.findings.finding import Weight
from kschedctl.findings.registry import all_checks
from kschedctl.operations import manifests
from tests.support import kueue as q
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import profile
from tests.support.cases import Case, annotated, container, cron_job, gate, job, labeled, patched, web, with_last
from tests.support.check_clusters import app, running
from tests.support.extender_server import Server
from tests.support.extenders import extender, with_extenders
from tests.support.findings import budget, custom_pod, scaled_object, service
from tests.support.reference_cluster import policy, webhook

pytestmark = pytest.mark.usefixtures("in_tmp_path")

BLOCKER = ["blocker"]
UNKNOWN = ["unknown"]
NOTE = ["note"]
NOTHING = []

A1 = m.node("a1", "a")
B1 = m.node("b1", "b")
NODES = [A1, B1]
TIMED_NODES = [s.node("a1"), s.node("b1", zone="b")]
SHOP = m.manifest("v1", "Namespace", "shop")
DEFAULT = m.manifest("v1", "Namespace", "default")
SPEC = m.pod_spec(500)
WEB = web()
LIVE = app("web", "a1")
POD = m.pod("solo", SPEC)
AGENT = m.workload("DaemonSet", "agent", SPEC)
ON_A1 = {"nodeSelector": {m.HOSTNAME: "a1"}}
ON_B1 = {"nodeSelector": {m.HOSTNAME: "b1"}}
CORDONED = {"unschedulable": True}
TERMINATING = {"deletionTimestamp": s.ago(30)}
NODE_LOSS = {"survives": {"nodes": 1}}
ZONE_LOSS = {"survives": {"zones": 1}}
DRAINABLE = {"drainable": "a1"}
SCHEDULABLE = {"schedulable": "all"}
WAVE = "argocd.argoproj.io/sync-wave"
SYNC = "argocd.argoproj.io/sync-options"
CHART = {"app.kubernetes.io/managed-by": "Helm"}
HELM = {"meta.helm.sh/release-name": "shop"}
OPERATOR = m.manifest("example.com/v1", "Database", "orders", m.NAMESPACE)
CLAIM = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}

CASES = {}
"""By check id and name: the weights of the expected findings, and the case."""


def simulate(release=(), cluster=(), options="", nodes=NODES):
    return Case(f"simulate --orders 1 {options}", [*nodes, *cluster], release)


def explain(release, cluster=(), options="", nodes=NODES):
    return Case(f"explain {options}", [*nodes, *cluster], release)


def drain(cluster, options="", nodes=NODES):
    return Case(f"drain a1 --orders 1 {options}", [*nodes, *cluster])


def expect(expectations, cluster, release=(), options="", nodes=NODES):
    return gate(expectations, [*nodes, *cluster], release, f"--orders 1 {options}")


def pruning(removed, kept, cluster):
    return Case("gate --orders 1 --base base.json", [*NODES, removed, *cluster], kept, base=[removed, *kept])


def core(kind, name, **fields):
    return m.manifest("v1", kind, name, m.NAMESPACE, **fields)


def elsewhere(obj):
    return patched(obj, metadata={"namespace": "other"})


def hook(obj, phase="pre-install,pre-upgrade", deletion=None):
    return annotated(obj, {"helm.sh/hook": phase, "helm.sh/hook-delete-policy": deletion})


def limit_range(type_="Container", **bounds):
    return core("LimitRange", "bounds", spec={"limits": [{"type": type_, **bounds}]})


def stateful(strategy, cpu=500):
    return m.stateful_set("db", 1, m.pod_spec(cpu), updateStrategy=strategy)


def rolling(limit, annotations=HELM):
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": limit, "maxUnavailable": limit}}
    return running(annotated(patched(WEB, spec={"strategy": strategy}), annotations), "a1")


TIERED = patched(
    WEB, spec={"selector": {"matchLabels": {"tier": "a"}}, "template": {"metadata": {"labels": {"tier": "a"}}}}
)
RECREATED = patched(WEB, spec={"strategy": {"type": "Recreate"}})
PARTITIONED = stateful({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}})
SMALL_CLAIMS = limit_range("PersistentVolumeClaim", max={"storage": "1Mi"})
FLUX = {"kustomize.toolkit.fluxcd.io/name": "shop", "kustomize.toolkit.fluxcd.io/namespace": "flux-system"}


def deployment_quota(count, labels=None):
    return labeled(m.quota({"count/deployments.apps": str(count)}), labels or {})


CASES["apply-rejected"] = {
    "changed selector": (BLOCKER, simulate([TIERED], LIVE)),
    "new selector": (NOTHING, simulate([TIERED])),
    "forced replacement": (NOTHING, simulate([annotated(TIERED, {SYNC: "Force=true,Replace=true"})], LIVE)),
    "invalid field": (BLOCKER, simulate([web(restartPolicy="Never")])),
    "number in a ConfigMap": (BLOCKER, simulate([WEB, core("ConfigMap", "c", data={"port": 80})])),
    "number in a test hook": (NOTHING, simulate([WEB, hook(core("ConfigMap", "c", data={"port": 80}), "test")])),
    "object count at its quota": (NOTHING, simulate([WEB], [deployment_quota(1)])),
    "object count above its quota": (BLOCKER, simulate([WEB, m.deployment("api", 1, SPEC)], [deployment_quota(1)])),
    "quota raised with the release": (NOTHING, simulate([deployment_quota(1), WEB], [deployment_quota(0)])),
    "quota raised by Flux": (BLOCKER, simulate([deployment_quota(1), WEB], [deployment_quota(0, FLUX)])),
    "PVC above a LimitRange": (BLOCKER, simulate([WEB, CLAIM], [SMALL_CLAIMS])),
    "existing PVC above a LimitRange": (NOTHING, simulate([WEB, CLAIM], [SMALL_CLAIMS, CLAIM])),
    "LimitRange of another namespace": (NOTHING, simulate([WEB, CLAIM], [elsewhere(SMALL_CLAIMS)])),
    "OnDelete after a partition": (UNKNOWN, simulate([stateful({"type": "OnDelete"})], [PARTITIONED])),
    "partition removed": (NOTHING, simulate([stateful({"type": "OnDelete", "rollingUpdate": None})], [PARTITIONED])),
    "partition kept": (NOTHING, simulate([stateful({"type": "RollingUpdate"})], [PARTITIONED])),
    "forced server-side apply": (UNKNOWN, simulate([annotated(WEB, {SYNC: "Force=true,ServerSideApply=true"})])),
    "forced apply": (NOTHING, simulate([annotated(WEB, {SYNC: "Force=true"})])),
    "server-side apply": (NOTHING, simulate([annotated(WEB, {SYNC: "ServerSideApply=true"})])),
    "Recreate after default limits": (UNKNOWN, simulate([RECREATED], rolling("25%"))),
    "Recreate after own limits": (NOTHING, simulate([RECREATED], rolling(1))),
    "Recreate with kubectl": (NOTHING, simulate([RECREATED], rolling("25%", {}))),
    "default limits kept": (NOTHING, simulate(rolling("25%")[:1], rolling("25%"))),
}
CASES["namespace-missing"] = {
    "not in a full list": (BLOCKER, simulate([WEB, patched(POD, metadata={"namespace": "default"})], [DEFAULT])),
    "not in a partial list": (UNKNOWN, simulate([WEB], [m.manifest("v1", "Namespace", "other")])),
    "in the cluster": (NOTHING, simulate([WEB], [DEFAULT, SHOP])),
    "in the release": (NOTHING, simulate([SHOP, WEB], [DEFAULT])),
    "in use": (NOTHING, simulate([WEB], [DEFAULT, *app("api", "a1")])),
    "built in": (NOTHING, simulate([m.pod("solo", SPEC, "kube-system")], [DEFAULT])),
}
CASES["namespace-terminating"] = {
    "own": (BLOCKER, simulate([WEB, CLAIM], [patched(SHOP, metadata=TERMINATING)])),
    "another": (NOTHING, simulate([WEB], [SHOP, patched(DEFAULT, metadata=TERMINATING)])),
}


def enforcing(level):
    return labeled(SHOP, {"pod-security.kubernetes.io/enforce": level})


def admission_hook(kind="Mutating", resource="pods", **fields):
    return webhook(kind, "guard.example.com", "shop/guard", "", [resource], **fields)


NOT_SHOP = {"namespaceSelector": {"matchLabels": {"guarded": "yes"}}}
RESTRICTED = [enforcing("restricted"), *LIVE]
CASES["pod-security"] = {
    "host access": (BLOCKER, simulate([web(hostPID=True)], [enforcing("baseline")])),
    "no host access": (NOTHING, simulate([WEB], [enforcing("baseline")])),
    "single pod": (BLOCKER, explain([POD], [enforcing("restricted")])),
    "no replicas": (NOTHING, simulate([web(0)], [enforcing("restricted")])),
    "no new pods": (UNKNOWN, simulate([WEB], RESTRICTED)),
    "level lowered": (NOTHING, simulate([enforcing("baseline"), WEB], [enforcing("restricted")])),
    "label left alone": (BLOCKER, simulate([SHOP, WEB], [enforcing("restricted")])),
    "replacement": (BLOCKER, drain(RESTRICTED)),
    "replacement with host access": (BLOCKER, drain([enforcing("baseline"), *running(web(hostPID=True), "a1")])),
    "replacement behind a webhook": (UNKNOWN, drain([*RESTRICTED, admission_hook()])),
    "webhook for other namespaces": (BLOCKER, drain([*RESTRICTED, admission_hook(**NOT_SHOP)])),
    "webhook for other kinds": (BLOCKER, drain([*RESTRICTED, admission_hook(resource="services")])),
}
CASES["limit-range-rejected"] = {
    "at the minimum": (NOTHING, simulate([WEB], [limit_range(min={"cpu": "500m"})])),
    "below the minimum": (BLOCKER, simulate([WEB], [limit_range(min={"cpu": "501m"})])),
    "single pod": (BLOCKER, explain([POD], [limit_range(min={"cpu": "501m"})])),
}
CASES["quota-exceeded"] = {
    "at the limit": (NOTHING, explain([POD], [*LIVE, *map(elsewhere, LIVE), m.quota({"cpu": "1"})])),
    "above the limit": (BLOCKER, explain([POD], [*LIVE, m.quota({"cpu": "999m"})])),
    "pending pods count": (BLOCKER, explain([POD], [s.pod("waiting", on=""), m.quota({"cpu": "599m"})])),
    "unset limit": (BLOCKER, explain([POD], [m.quota({"limits.cpu": "9"})])),
    "other scope": (
        NOTHING,
        explain([POD], [patched(m.quota({"limits.cpu": "9"}), spec={"scopes": ["Terminating"]})]),
    ),
}
CASES["admission-policy"] = {
    "denied": (BLOCKER, simulate([web(2)], policy("p", ["deployments"], "object.spec.replicas < 2"))),
    "allowed": (NOTHING, simulate([web(1)], policy("p", ["deployments"], "object.spec.replicas < 2"))),
    "depends on the user": (UNKNOWN, simulate([WEB], policy("p", ["deployments"], "request.userInfo.uid == 'a'"))),
    "pods denied": (BLOCKER, simulate([WEB], policy("p", ["pods"], "false"))),
    "replacement denied": (BLOCKER, drain([*LIVE, *policy("p", ["pods"], "false")])),
}
CASES["api-removed"] = {
    "beta": (BLOCKER, simulate([WEB, m.manifest("networking.k8s.io/v1beta1", "Ingress", "web")])),
    "stable": (NOTHING, simulate([WEB, m.manifest("networking.k8s.io/v1", "Ingress", "web")])),
}
GANG_SPEC = {"podGroups": [{"name": "g", "policy": {"gang": {"minCount": 1}}}]}
GANG = [POD, m.manifest("scheduling.k8s.io/v1alpha1", "Workload", "w", m.NAMESPACE, spec=GANG_SPEC)]
GROUPS_ON = "--feature-gates GenericWorkload=true"
CASES["api-not-served"] = {
    "later version": (BLOCKER, simulate(GANG, options=f"{GROUPS_ON} --kubernetes-version 1.37")),
    "its version": (NOTHING, simulate(GANG, options=f"{GROUPS_ON} --kubernetes-version 1.35")),
    "no version": (UNKNOWN, simulate(GANG, options=GROUPS_ON)),
}
APPLICATION = m.manifest("argoproj.io/v1alpha1", "Application", "shop", "argocd", spec={})
CASES["sync-fails"] = {
    "error": (BLOCKER, simulate([WEB, annotated(APPLICATION, {"kschedctl.dev/sync-error": "deleted\nRestore it"})])),
    "rendered": (NOTHING, simulate([WEB, annotated(APPLICATION, {"kschedctl.dev/rendered": "true"})])),
}
CASES["not-rendered"] = {
    "failed": (UNKNOWN, simulate([WEB, annotated(APPLICATION, {"kschedctl.dev/rendered": "false"})])),
    "not tried": (UNKNOWN, simulate([WEB, APPLICATION])),
    "rendered": CASES["sync-fails"]["rendered"],
}


class DryRun(Case):
    """A release whose Deployment and pod get these answers from the API server."""

    def __init__(self, of_manifest, of_pod="ACCEPTED", cluster=(), workload=WEB):
        super().__init__("simulate", [*NODES, *cluster], [workload])
        name = ObjectName("Deployment", m.NAMESPACE, "web")
        self.answers = DryRunResults(*({name: DryRunAnswer(DryRunOutcome[each])} for each in (of_manifest, of_pod)))

    def run(self, *options):
        load = manifests.load_manifests
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(manifests, "load_manifests", lambda *a, **k: replace(load(*a, **k), dry_run=self.answers))
            return super().run(*options)


CASES["dry-run-rejected"] = {"rejected": (BLOCKER, DryRun("REJECTED")), "accepted": (NOTHING, DryRun("ACCEPTED"))}
CASES["dry-run-pod-rejected"] = {
    "rejected": (BLOCKER, DryRun("ACCEPTED", "REJECTED")),
    "no new pods": (UNKNOWN, DryRun("ACCEPTED", "REJECTED", LIVE)),
    "accepted": (NOTHING, DryRun("ACCEPTED")),
}
CASES["namespace-missing"] |= {
    "dry run": (BLOCKER, DryRun("NO_NAMESPACE", cluster=[DEFAULT])),
    "dry run of the pod": (BLOCKER, DryRun("ACCEPTED", "NO_NAMESPACE")),
}


class Extended(Case):
    """A pod for which an extender returns these nodes, and prefers the first."""

    def __init__(self, *nodes):
        super().__init__("explain --allow-extenders --scheduler-config scheduler.json", NODES, [POD])
        items = [{"metadata": {"name": name}} for name in nodes]
        self.answers = {"filter": {"Nodes": {"items": items}}, "prioritize": [{"Host": nodes[0], "Score": 10}]}

    def run(self, *options):
        server = Server()
        server.answers = self.answers
        self.files["scheduler"] = with_extenders(extender(server.url, nodeCacheCapable=False))
        try:
            return super().run(*options)
        finally:
            server.close()


CASES["made-up-node"] = {
    "selected": (BLOCKER, Extended("ghost")),
    "not selected": (NOTE, Extended("a1", "ghost")),
    "real node": (NOTHING, Extended("a1")),
}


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
STORED = patched(WEB, metadata={"uid": "1"})
SETTINGS = core("ConfigMap", "settings")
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
CASES["prune-unconfirmed"] = {
    "confirm": (UNKNOWN, pruning(annotated(AGENT, {SYNC: "Prune=confirm"}), [WEB], LIVE)),
    "plain": (NOTHING, pruning(AGENT, [WEB], LIVE)),
}

ACCOUNT = {"serviceAccountName": "runner"}
RUNNER = core("ServiceAccount", "runner")
ALL_ACCOUNTS = core("ServiceAccount", "default")
CONFIGURED = container(envFrom=[{"configMapRef": {"name": "settings"}}])
ALL_CONFIG_MAPS = core("ConfigMap", "kube-root-ca.crt")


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
}
SANDBOX = m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc")
CASES["runtime-class-missing"] = {
    "misspelled": (BLOCKER, simulate([web(runtimeClassName="sandbx"), POD], [SANDBOX])),
    "listed": (NOTHING, simulate([web(runtimeClassName="sandbox")], [SANDBOX])),
    "no list": (NOTHING, simulate([web(runtimeClassName="sandbox")])),
    "replacement": (BLOCKER, drain([SANDBOX, *app("web", "a1", pod={"runtimeClassName": "gone"})])),
}
URGENT = m.priority_class("urgent", 1000)
IS_URGENT = {"priorityClassName": "urgent"}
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
CASES["pvc-never-bound"] = {
    "nodeName": (BLOCKER, simulate([CLAIM, web(nodeName="a1", **MOUNT)], [m.storage_class()])),
    "nodeSelector": (NOTHING, simulate([CLAIM, web(**ON_A1, **MOUNT)], [m.storage_class()])),
}


def attached(driver=m.CSI_DRIVER, **fields):
    """Return a volume that any node can attach, and a workload that uses it on a1."""
    claim = annotated(s.pvc("data", volumeName="pvc-data"), {"pv.kubernetes.io/bind-completed": "yes"})
    volume = patched(m.zonal_volume(claim, "a"), spec={"nodeAffinity": None, "csi": {"driver": driver}})
    csi_driver = m.manifest("storage.k8s.io/v1", "CSIDriver", driver, spec={"attachRequired": True})
    return [csi_driver, claim, volume, *app("api", "a1", pod=MOUNT | fields)]


UNREACHABLE = "--fail-mode unreachable"
TOLERANT = {"tolerations": [{"operator": "Exists"}]}
CASES["multi-attach"] = {
    "other node": (BLOCKER, simulate([web(2, **MOUNT, **ON_B1)], attached())),
    "same node": (NOTHING, simulate([web(**MOUNT, **ON_A1)], attached())),
    "no CSIDriver": (BLOCKER, simulate([web(**MOUNT, **ON_B1)], attached()[1:])),
    "single pod": (BLOCKER, explain([patched(POD, spec=MOUNT | ON_B1)], attached())),
    "user terminates": (
        UNKNOWN,
        explain([patched(POD, spec=MOUNT | ON_B1)], with_last(attached(), metadata=TERMINATING)),
    ),
    "unreachable node": (BLOCKER, expect(NODE_LOSS, attached(), options=UNREACHABLE)),
    "never evicted": (NOTHING, expect(NODE_LOSS, attached(**TOLERANT), options=UNREACHABLE)),
    "deleted node": (NOTHING, expect(NODE_LOSS, attached(), options="--fail-mode gone")),
    "no failure": (NOTHING, expect(DRAINABLE, attached(), options=UNREACHABLE)),
}

OS = "kubernetes.io/os"
MIXED = [labeled(m.node("a1", cpu=16000), {OS: "linux"}), labeled(B1, {OS: "windows"})]
LINUX = {"os": {"name": "linux"}}
CASES["pod-os-mismatch"] = {
    "placed on the wrong node": (BLOCKER, simulate([web(os={"name": "windows"})], nodes=MIXED)),
    "label": (BLOCKER, explain([labeled(POD, {OS: "windows"})], nodes=MIXED[:1])),
    "wrong node is possible": (UNKNOWN, simulate([web(**LINUX)], nodes=MIXED)),
    "wrong node is cordoned": (NOTHING, simulate([web(**LINUX)], nodes=with_last(MIXED, spec=CORDONED))),
    "nodeSelector": (NOTHING, simulate([web(**LINUX, **ON_A1)], nodes=MIXED)),
    "unlabeled nodes": (NOTHING, simulate([web(**LINUX)])),
}
CRITICAL = {"priorityClassName": "system-cluster-critical"}
PRESSED = with_last(NODES, spec={"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]})
CASES["node-pressure"] = {
    "DaemonSet": (UNKNOWN, simulate([AGENT], nodes=PRESSED)),
    "critical DaemonSet": (NOTHING, simulate([m.workload("DaemonSet", "agent", SPEC | CRITICAL)], nodes=PRESSED)),
    "other node": (NOTHING, simulate([WEB], nodes=PRESSED)),
}


def priority_quota(name):
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": [name]}
    return patched(m.quota({"pods": "9"}), spec={"scopeSelector": {"matchExpressions": [scope]}})


GKE_QUOTA = m.manifest("v1", "ResourceQuota", "gcp-critical-pods", "kube-system", spec={"hard": {"pods": "9"}})
CASES["priority-needs-quota"] = {
    "quota without a scope": (BLOCKER, simulate([web(**CRITICAL), POD], [GKE_QUOTA, m.quota({"pods": "9"})])),
    "quota for another class": (BLOCKER, simulate([web(**CRITICAL)], [GKE_QUOTA, priority_quota("urgent")])),
    "quota": (NOTHING, simulate([web(**CRITICAL)], [GKE_QUOTA, priority_quota("system-cluster-critical")])),
    "system namespace": (NOTHING, simulate([m.pod("dns", SPEC | CRITICAL, "kube-system")], [GKE_QUOTA])),
    "class in use": (UNKNOWN, simulate([web(**CRITICAL)], [GKE_QUOTA, *app("api", "a1", pod=CRITICAL)])),
    "no quotas": (UNKNOWN, simulate([web(**CRITICAL)], options="--platform gke")),
    "no quotas, class in use": (
        NOTHING,
        simulate([web(**CRITICAL)], app("api", "a1", pod=CRITICAL), "--platform gke"),
    ),
    "other platform": (NOTHING, simulate([web(**CRITICAL)], options="--platform eks")),
}


def on_fargate(cluster=(), **fields):
    return simulate([web(2, schedulerName="fargate-scheduler", **fields)], cluster, "--platform eks")


HOST_PORT = container(ports=[{"containerPort": 80, "hostPort": 80}])
CASES["platform-unsupported"] = {
    "host network": (BLOCKER, on_fargate(hostNetwork=True)),
    "host port": (BLOCKER, on_fargate(**HOST_PORT)),
    "privileged": (BLOCKER, on_fargate(**container(securityContext={"privileged": True}))),
    "not privileged": (NOTHING, on_fargate(**container(securityContext={"privileged": False}))),
    "EBS volume": (BLOCKER, on_fargate(attached("ebs.csi.aws.com")[:3], **MOUNT)),
    "EBS class": (BLOCKER, on_fargate([CLAIM, m.storage_class() | {"provisioner": "ebs.csi.aws.com"}], **MOUNT)),
    "EFS volume": (NOTHING, on_fargate(attached("efs.csi.aws.com")[:3], **MOUNT)),
    "ordinary node": (NOTHING, simulate([web(hostNetwork=True)], options="--platform eks")),
}


def service_lb(*nodes, **fields):
    labels = {"svccontroller.k3s.cattle.io/svcname": "edge", "svccontroller.k3s.cattle.io/svcnamespace": m.NAMESPACE}
    daemon_set = m.workload("DaemonSet", "svclb-edge", HOST_PORT | fields)
    return running(patched(daemon_set, spec={"template": {"metadata": {"labels": labels}}}), *nodes)


PORT_81 = container(ports=[{"containerPort": 81, "hostPort": 81}])
CASES["load-balancer-port"] = {
    "taken": (BLOCKER, simulate([WEB, service()], service_lb("a1", "b1"))),
    "free": (NOTHING, simulate([WEB, service(port=81)], service_lb("a1", "b1"))),
    "free on one node": (
        NOTHING,
        simulate([WEB, service(port=81)], [*service_lb("a1", "b1"), s.pod("p", spec=PORT_81)]),
    ),
}


def ray_cluster(workers):
    template = {"spec": m.pod_spec(3000)}
    groups = [{"groupName": "g", "replicas": workers, "template": template}]
    spec = {"headGroupSpec": {"template": template}, "workerGroupSpecs": groups}
    return m.manifest("ray.io/v1", "RayCluster", "ray", m.NAMESPACE, spec=spec)


CASES["roles-do-not-fit"] = {
    "one pod too many": (BLOCKER, explain([ray_cluster(2)])),
    "all fit": (NOTHING, explain([ray_cluster(1)])),
    "none fits": (NOTHING, explain([ray_cluster(1)], nodes=[m.node("a1", cpu=1000)])),
}
QUEUES = [SHOP, q.flavor(), q.cluster_queue(), q.local_queue()]
CASES["queue-stuck"] = {
    "above the quota": (BLOCKER, simulate(cluster=[*QUEUES, *q.waiting_job("next", 5)])),
    "behind another": (NOTHING, simulate(cluster=[*QUEUES, *q.running_job("now", ["a1"]), *q.waiting_job("next", 4)])),
}


def leases(scheduler_age, manager_age, release=WEB):
    ages = {"kube-scheduler": scheduler_age, "kube-controller-manager": manager_age}
    return simulate(
        [release], [s.lease(name, age) for name, age in ages.items() if age is not None], nodes=TIMED_NODES
    )


CASES["control-plane-stalled"] = {
    "scheduler": (BLOCKER, leases(20, 0)),
    "controller manager": (BLOCKER, leases(0, 20)),
    "one old Lease": (UNKNOWN, leases(5, None)),
    "current Leases": (NOTHING, leases(0, 0)),
    "no scheduler needed": (NOTHING, leases(20, 0, web(nodeName="a1"))),
    "no controller needed": (NOTHING, leases(0, 20, POD)),
}


def binding_hook(**fields):
    return webhook("Mutating", "bind.example.com", "guard/guard", "", ["pods/binding"], **fields)


def failed_binding(*release, verb="failed calling"):
    message = f'running Bind plugin "DefaultBinder": {verb} webhook "bind.example.com": no'
    deployment, replica_set = s.deployment("web", 1, SPEC)
    conditions = [s.condition("PodScheduled", "False", "SchedulerError", message)]
    pod = patched(s.pod("web-abc-1", replica_set, on=""), status={"conditions": conditions})
    return simulate(release, [SHOP, deployment, replica_set, pod, binding_hook()], nodes=TIMED_NODES)


CASES["recorded-binding-failure"] = {
    "no change": (BLOCKER, failed_binding()),
    "same workload": (BLOCKER, failed_binding(web(2))),
    "other workload": (UNKNOWN, failed_binding(POD)),
    "webhook changed": (UNKNOWN, failed_binding(WEB, binding_hook(objectSelector=m.selector("web")))),
    "backend changed": (UNKNOWN, failed_binding(WEB, m.pod("guard", SPEC, "guard"))),
    "failures ignored": (NOTHING, failed_binding(WEB, binding_hook(failurePolicy="Ignore"))),
    "denials are not ignored": (UNKNOWN, failed_binding(WEB, binding_hook(failurePolicy="Ignore"), verb="admission")),
    "namespace excluded": (NOTHING, failed_binding(WEB, binding_hook(**NOT_SHOP))),
}

TWO_APPS = [*app("web", "a1", "b1"), *app("api", "a1")]
CASES["drain-blocked-by-pdb"] = {
    "no disruption": (BLOCKER, simulate([], [*TWO_APPS, m.pdb("web", minAvailable=2)], "--drain a1")),
    "one disruption": (NOTHING, simulate([], [*TWO_APPS, m.pdb("web", minAvailable=1)], "--drain a1")),
}
SCRATCH = app("web", "a1", pod={"volumes": [{"name": "tmp", "emptyDir": {}}]})
ORPHAN = running(AGENT, "a1")[1:]
OTHER_AGENT = m.workload("DaemonSet", "other", SPEC)
CASES["drain-needs-flag"] = {
    "emptyDir kept": (BLOCKER, drain(SCRATCH, "--delete-emptydir-data=false")),
    "emptyDir deleted": (NOTE, drain(SCRATCH)),
    "no emptyDir": (NOTHING, drain(LIVE, "--delete-emptydir-data=false")),
    "DaemonSet not ignored": (BLOCKER, drain(running(AGENT, "a1"), "--ignore-daemonsets=false")),
    "DaemonSet ignored": (NOTHING, drain(running(AGENT, "a1"))),
    "DaemonSet not found": (UNKNOWN, drain([*ORPHAN, OTHER_AGENT])),
    "DaemonSet not found, forced": (NOTHING, drain([*ORPHAN, OTHER_AGENT], "--force")),
    "DaemonSets not listed": (NOTHING, drain(ORPHAN)),
}
LOST = {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": each} for each in ("NoSchedule", "NoExecute")]}
A1_LOST = [patched(TIMED_NODES[0], spec=LOST), TIMED_NODES[1]]
STUCK = with_last(LIVE, metadata=TERMINATING)
CASES["drain-stuck-terminating"] = {
    "unreachable node": (BLOCKER, drain(STUCK, nodes=A1_LOST)),
    "reachable node": (UNKNOWN, drain(STUCK, nodes=TIMED_NODES)),
    "wait skipped": (NOTHING, drain(STUCK, "--skip-wait-for-delete-timeout 1", A1_LOST)),
    "running pod": (NOTHING, drain(LIVE, nodes=TIMED_NODES)),
}
CASES["drain-timeout"] = {
    "grace period": (NOTHING, drain(LIVE, "--timeout 30s")),
    "less": (UNKNOWN, drain(LIVE, "--timeout 29s")),
}
CASES["quota-delay-ignored"] = {
    "full quota": (UNKNOWN, drain([*LIVE, m.quota({"cpu": "999m"})], "--effects immediate")),
    "spare quota": (NOTHING, drain([*LIVE, m.quota({"cpu": "1"})], "--effects immediate")),
    "delay simulated": (NOTHING, drain([*LIVE, m.quota({"cpu": "999m"})])),
}
MANAGER_LABELS = {"longhorn.io/component": "instance-manager"}
MANAGER = custom_pod(m.manifest("longhorn.io/v1beta2", "InstanceManager", "im"), "im", "a1", MANAGER_LABELS)
LONGHORN = [MANAGER, budget("im", MANAGER_LABELS)]
A1_CORDONED = [patched(A1, spec=CORDONED), B1]
CASES["pdb-not-lifted"] = {
    "drained": (BLOCKER, drain([*LONGHORN, *running(AGENT, "a1")], nodes=A1_CORDONED)),
    "not cordoned": (NOTHING, drain(LONGHORN)),
    "other pods left": (NOTHING, drain([*LONGHORN, *LIVE], nodes=A1_CORDONED)),
}
CASES["pdb-lifted"] = {
    "drain": (UNKNOWN, drain(LONGHORN)),
    "expectation": (UNKNOWN, expect(DRAINABLE, LONGHORN)),
    "other node": (NOTHING, expect({"drainable": "b1"}, [*LONGHORN, *app("web", "b1")])),
    "other namespace": (NOTHING, drain([elsewhere(MANAGER), LONGHORN[1]])),
}
EVICTION_HOOK = admission_hook("Validating", "pods/eviction")
CASES["eviction-webhook"] = {
    "drain": (UNKNOWN, drain([*LIVE, EVICTION_HOOK])),
    "change": (UNKNOWN, simulate([], [*LIVE, EVICTION_HOOK], "--drain a1")),
    "pod without a controller": (UNKNOWN, drain([s.pod("solo"), EVICTION_HOOK], "--force")),
    "node removed": (NOTHING, simulate([], [*LIVE, EVICTION_HOOK], "--remove-node a1")),
    "only a DaemonSet": (NOTHING, expect(DRAINABLE, [*running(AGENT, "a1"), EVICTION_HOOK])),
    "only a terminating pod": (NOTHING, expect(DRAINABLE, [*STUCK, EVICTION_HOOK])),
    "other namespaces": (NOTHING, drain([SHOP, *LIVE, admission_hook("Validating", "pods/eviction", **NOT_SHOP)])),
}
OPERATED = custom_pod(OPERATOR, "db", "a1")
CASES["unknown-controller"] = {
    "drain": (UNKNOWN, drain([OPERATED, *LIVE])),
    "failure": (UNKNOWN, expect(NODE_LOSS, [OPERATED])),
    "expected drain": (UNKNOWN, expect(DRAINABLE, [OPERATED])),
    "left alone": (NOTHING, expect(SCHEDULABLE, [OPERATED])),
}
ONE_ALLOWED = {"observedGeneration": 1, "disruptionsAllowed": 1, "currentHealthy": 1, "expectedPods": 1}
CASES["pdb-scale-unknown"] = {
    "maxUnavailable": (UNKNOWN, drain([OPERATED, m.pdb("db", maxUnavailable=1)])),
    "expected drain": (UNKNOWN, expect(DRAINABLE, [OPERATED, m.pdb("db", maxUnavailable=1)])),
    "failure": (NOTHING, expect(NODE_LOSS, [OPERATED, m.pdb("db", maxUnavailable=1)])),
    "minAvailable": (NOTHING, drain([OPERATED, m.pdb("db", minAvailable=0)])),
    "computed": (NOTHING, drain([OPERATED, m.pdb("db", maxUnavailable=1) | {"status": ONE_ALLOWED}])),
}


def running_job(backoff_limit, *nodes, **pod):
    return running(job(pod=pod, backoffLimit=backoff_limit, parallelism=len(nodes)), *nodes)


THREE_NODES = [A1, m.node("a2", "a"), B1]
SPREAD_JOB = running_job(1, "a1", "a2")
PREEMPTOR = m.pod("solo", m.pod_spec(4000, **IS_URGENT))
CASES["job-fails"] = {
    "no retry": (BLOCKER, drain(running_job(0, "a1"))),
    "one retry": (NOTHING, drain(running_job(1, "a1"))),
    "one node": (NOTHING, expect(NODE_LOSS, SPREAD_JOB, nodes=THREE_NODES)),
    "worst node": (BLOCKER, expect(NODE_LOSS, running_job(1, "a1", "b1", "b1"))),
    "zone": (BLOCKER, expect(ZONE_LOSS, SPREAD_JOB, nodes=THREE_NODES)),
    "separate drains": (NOTHING, expect({"drainable": f"{m.ZONE}=a"}, SPREAD_JOB, nodes=THREE_NODES)),
    "joint drain": (
        BLOCKER,
        expect({"drainable": {"nodes": f"{m.ZONE}=a", "together": True}}, SPREAD_JOB, nodes=THREE_NODES),
    ),
    "victim": (UNKNOWN, Case("preempt", [A1, URGENT, *running_job(0, "a1")], [PREEMPTOR])),
}
FAIL_A = f"--fail-domain {m.ZONE}=a"
CASES["all-replicas-lost"] = {
    "one node": (NOTE, expect(NODE_LOSS, app("web", "a1", "a1"))),
    "two nodes": (NOTHING, expect(NODE_LOSS, app("web", "a1", "b1"))),
    "one replica": (NOTHING, expect(NODE_LOSS, LIVE)),
    "one zone": (NOTE, expect(ZONE_LOSS, app("web", "a1", "a2"), nodes=THREE_NODES)),
    "one node and zone": (NOTE, expect({"survives": {"nodes": 1, "zones": 1}}, app("web", "a1", "a1"))),
    "restartPolicy Never": (NOTHING, expect(NODE_LOSS, running_job(9, "a1", "a1"))),
    "restartPolicy OnFailure": (NOTHING, expect(NODE_LOSS, running_job(9, "a1", "a1", restartPolicy="OnFailure"))),
    "failed zone": (NOTE, simulate([], app("web", "a1", "a1"), FAIL_A)),
    "failed node": (NOTE, simulate([], app("web", "a1", "a1"), f"--fail-domain {m.HOSTNAME}=a1")),
    "replica outside the failed zone": (NOTHING, simulate([], app("web", "a1", "a1", "b1"), FAIL_A)),
    "one replica in the failed zone": (NOTHING, simulate([], LIVE, FAIL_A)),
    "Job in the failed zone": (NOTHING, simulate([], running_job(9, "a1", "a1"), FAIL_A)),
    "DaemonSet in the failed zone": (NOTHING, simulate([], running(AGENT, "a1", "a2"), FAIL_A, THREE_NODES)),
}
ZONELESS = labeled(m.node("c1"), {m.ZONE: None})
CASES["nodes-without-zone"] = {
    "zone failure": (UNKNOWN, expect(ZONE_LOSS, [ZONELESS, *LIVE])),
    "node failure": (NOTHING, expect(NODE_LOSS, [ZONELESS, *LIVE])),
    "all labeled": (NOTHING, expect(ZONE_LOSS, LIVE)),
}


def api(replicas, cpu=3000):
    return m.deployment("api", replicas, m.pod_spec(cpu))


def updated(build, cpu):
    return simulate([build(cpu)], running(build(500), "a1"))


def paused(cpu):
    return patched(web(1, cpu), spec={"paused": True})


def replica_set(cpu):
    return m.workload("ReplicaSet", "web", m.pod_spec(cpu), replicas=1)


def borrowed(*nodes, owner=OPERATOR, name="api"):
    borrower = q.owned(m.workload("ReplicaSet", name, SPEC, replicas=len(nodes)), owner)
    return running(borrower, *nodes)


CASES["later-pods-pending"] = {
    "scaled from zero": (UNKNOWN, simulate([api(0, 4001), scaled_object()])),
    "fits when scaled from zero": (NOTHING, simulate([api(0, 4000), scaled_object()], nodes=[A1])),
    "scaling paused": (NOTHING, simulate([api(0, 4001), scaled_object({"autoscaling.keda.sh/paused": "true"})])),
    "stays at zero": (NOTHING, simulate([api(0, 4001)])),
    "started by an operator": (UNKNOWN, simulate([api(0, 4001)], [q.owned(api(0), OPERATOR)])),
    "template borrowed": (UNKNOWN, simulate([api(0, 4001)], borrowed("a1"))),
    "borrower has no pods": (NOTHING, simulate([api(0, 4001)], borrowed("a1")[:1])),
    "borrower has other labels": (NOTHING, simulate([api(0, 4001)], borrowed("a1", name="other"))),
    "borrower is a Deployment": (NOTHING, simulate([api(0, 4001)], borrowed("a1", owner=WEB))),
    "paused": (UNKNOWN, updated(paused, 4001)),
    "paused and fits": (NOTHING, updated(paused, 4000)),
    "paused above a quota": (UNKNOWN, simulate([paused(600)], [*running(paused(500), "a1"), m.quota({"cpu": "1"})])),
    "OnDelete": (UNKNOWN, updated(lambda cpu: stateful({"type": "OnDelete"}, cpu), 4001)),
    "ReplicaSet": (UNKNOWN, updated(replica_set, 4001)),
    "suspended CronJob": (UNKNOWN, simulate([cron_job(4001, suspend=True)], [cron_job(suspend=True)])),
    "unchanged CronJob": (NOTHING, simulate([cron_job(4001, suspend=True)], [cron_job(4001, suspend=True)])),
}
CASES["foreign-suspend"] = {
    "managedBy": (UNKNOWN, simulate([job(managedBy="example.com/runner")])),
    "Job controller": (NOTHING, simulate([job(managedBy="kubernetes.io/job-controller")])),
    "queue label": (UNKNOWN, simulate([labeled(job(cpu=4001, suspend=True), {"example.com/queue": "a"})])),
    "queue label, not suspended": (NOTHING, simulate([labeled(job(), {"example.com/queue": "a"})])),
    "other labels": (NOTHING, simulate([labeled(job(suspend=True), {"queue": "a", "example.com/team": "a"})])),
    "operator": (UNKNOWN, simulate([q.owned(job(suspend=True), OPERATOR)])),
    "CronJob": (NOTHING, simulate([q.owned(job(suspend=True), cron_job())])),
}


def fallback(replicas, annotations=None, **spec):
    return scaled_object(annotations, fallback={"failureThreshold": 3, "replicas": replicas}, **spec)


CASES["keda-fallback"] = {
    "same count": (NOTHING, simulate([api(1), fallback(1)])),
    "fits": (NOTE, simulate([api(1), fallback(2)])),
    "does not fit": (UNKNOWN, simulate([api(1), fallback(3)])),
    "bounded": (NOTE, simulate([api(1), fallback(3, maxReplicaCount=2)])),
    "paused": (NOTHING, simulate([api(1), fallback(3, {"autoscaling.keda.sh/paused": "true"})])),
    "other workload": (NOTHING, simulate([WEB], [*running(api(1), "a1"), fallback(3)])),
    "single pod": (NOTE, explain([api(1)], [fallback(3)])),
}


def autoscaled(min_replicas=1, min_available=1):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": min_replicas, "maxReplicas": 5}
    autoscaler = m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)
    return [*LIVE, autoscaler, m.pdb("web", minAvailable=min_available)]


CASES["replicas-may-fall"] = {
    "drain": (UNKNOWN, drain(autoscaled(), "--scale shop/deploy/web=2")),
    "expected drain": (UNKNOWN, expect(DRAINABLE, autoscaled(), [web(2)])),
    "failure": (NOTHING, expect(NODE_LOSS, autoscaled(), [web(2)])),
    "minimum is enough": (NOTHING, drain(autoscaled(min_replicas=2), "--scale shop/deploy/web=3")),
    "PDB allows it": (NOTHING, drain(autoscaled(min_available=0), "--scale shop/deploy/web=2")),
}
GATED = {"schedulingGates": [{"name": "example.com/later"}]}
UNGATED = with_last(app("web", "a1", pod=GATED), spec={"schedulingGates": None})
CASES["foreign-gate"] = {
    "release": (UNKNOWN, simulate([web(2, **GATED), POD])),
    "replacement": (UNKNOWN, drain(UNGATED)),
    "failure": (UNKNOWN, expect(NODE_LOSS, UNGATED)),
    "copies": (UNKNOWN, Case("capacity", NODES, [web(**GATED)])),
    "copies of a pod": (UNKNOWN, Case("capacity", NODES, [patched(POD, spec=GATED)])),
    "gated before": (NOTHING, simulate([POD], app("web", "", pod=GATED))),
}


def member(name, scheduler="volcano", group="train"):
    pod = s.pod(name, on="", spec=m.pod_spec(3000, schedulerName=scheduler))
    return annotated(pod, {"scheduling.k8s.io/group-name": group})


CASES["foreign-pod-group"] = {
    "three pods": (UNKNOWN, explain([], [*map(member, "abc"), member("d", group="other")], "shop/a")),
    "two pods": (UNKNOWN, explain([], [*map(member, "ab")], "shop/a")),
    "one pod": (UNKNOWN, explain([], [member("a")], "shop/a")),
    "empty name": (NOTHING, explain([], [member("a", group="")], "shop/a")),
    "default scheduler": (NOTHING, explain([], [member("a", "default-scheduler")], "shop/a")),
}
GUARD = core("Service", "guard", spec={"selector": {"app": "guard"}})
ALL_SERVICES = m.manifest("v1", "Service", "kubernetes", "default")
NOT_READY = {"conditions": [{"type": "Ready", "status": "False"}]}


def guarded(*cluster, **fields):
    return simulate([WEB], [SHOP, admission_hook("Validating", **fields), *cluster])


CASES["webhook-unavailable"] = {
    "no pod": (UNKNOWN, guarded(GUARD)),
    "ready pod": (NOTHING, guarded(GUARD, *app("guard", "a1"))),
    "unready pod": (UNKNOWN, guarded(GUARD, *with_last(app("guard", "a1"), status=NOT_READY))),
    "unschedulable pod": (UNKNOWN, guarded(GUARD, *app("guard", "", cpu=9000))),
    "pod in another namespace": (UNKNOWN, guarded(GUARD, *map(elsewhere, app("guard", "a1")))),
    "no Service": (UNKNOWN, guarded(ALL_SERVICES)),
    "Services not listed": (NOTHING, guarded()),
    "failures ignored": (NOTHING, guarded(GUARD, failurePolicy="Ignore")),
    "other namespaces": (NOTHING, guarded(GUARD, **NOT_SHOP)),
    "other kinds": (NOTHING, guarded(GUARD, resource="services")),
    "comes with the release": (NOTHING, simulate([WEB, admission_hook("Validating")], [GUARD])),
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


def tainted(key):
    return with_last(NODES, spec={"taints": [{"key": key, "effect": "NoSchedule"}]})


PINNED_AGENT = m.workload("DaemonSet", "agent", SPEC | ON_A1)
CASES["daemonset-skips-nodes"] = {
    "taint": (NOTE, simulate([AGENT], nodes=tainted("dedicated"))),
    "pod predates the taint": (NOTHING, simulate([AGENT], running(AGENT, "a1", "b1"), nodes=tainted("dedicated"))),
    "pod of another DaemonSet": (
        NOTE,
        simulate([AGENT], running(OTHER_AGENT, "a1", "b1"), nodes=tainted("dedicated")),
    ),
    "control plane": (NOTHING, simulate([AGENT], nodes=tainted("node-role.kubernetes.io/control-plane"))),
    "transient taint": (NOTHING, simulate([AGENT], nodes=tainted("node.kubernetes.io/not-ready"))),
    "selector": (NOTHING, simulate([PINNED_AGENT])),
    "selector, when asked": (NOTE, explain([PINNED_AGENT])),
    "selector matches nothing": (NOTE, simulate([PINNED_AGENT], nodes=[B1])),
}


def refused(message, *release, cluster=(), spec=SPEC):
    """Release a Deployment again after the API server has refused its two pods."""
    objects = [*s.deployment("web", 2, spec, failure=message), *cluster]
    return simulate([web(2), *release], objects, nodes=TIMED_NODES)


OVER_QUOTA = "exceeded quota: team, requested: cpu=2, used: cpu=1, limited: cpu=1"
NO_ACCOUNT = 'serviceaccount "runner" not found'
NO_CLASS = "no PriorityClass with name urgent was found"
VIOLATION = 'violates PodSecurity "restricted:latest": '
CASES["recorded-create-failure"] = {
    "denial": (UNKNOWN, refused(s.DENIED)),
    "webhook unchanged": (UNKNOWN, refused(s.DENIED, cluster=[SHOP, admission_hook()])),
    "namespace excluded": (NOTHING, refused(s.DENIED, admission_hook(**NOT_SHOP), cluster=[SHOP, admission_hook()])),
    "quota raised enough": (NOTHING, refused(OVER_QUOTA, m.quota({"cpu": "5"}))),
    "quota raised too little": (UNKNOWN, refused(OVER_QUOTA, m.quota({"cpu": "4999m"}))),
    "limit removed": (NOTHING, refused(OVER_QUOTA, m.quota({"pods": "9"}))),
    "quota not in the input": (UNKNOWN, refused(OVER_QUOTA)),
    "ServiceAccount supplied": (NOTHING, refused(NO_ACCOUNT, RUNNER)),
    "other objects supplied": (UNKNOWN, refused(NO_ACCOUNT, elsewhere(RUNNER), SETTINGS)),
    "class no longer used": (NOTHING, refused(NO_CLASS, cluster=[URGENT], spec=SPEC | IS_URGENT)),
    "class set by a webhook": (UNKNOWN, refused(NO_CLASS)),
    "level privileged": (NOTHING, refused(f"{VIOLATION}host namespaces (hostPID=true)", enforcing("privileged"))),
    "baseline forbids it": (UNKNOWN, refused(f"{VIOLATION}host namespaces (hostPID=true)", enforcing("baseline"))),
    "baseline allows it": (NOTHING, refused(f"{VIOLATION}runAsUser=0 (pod)", enforcing("baseline"))),
    "hostPath": (UNKNOWN, refused(f"{VIOLATION}restricted volume types (hostPath)", enforcing("baseline"))),
}
B1_UNREADY = with_last(NODES, status=NOT_READY)
STARTING = s.pod("starting", on="b1", waiting="ContainerCreating")
CASES["recorded-start-failure"] = {
    "unready node": (UNKNOWN, simulate([web(**ON_B1)], nodes=B1_UNREADY)),
    "ready node": (NOTHING, simulate([web(**ON_A1)], nodes=B1_UNREADY)),
    "unready node is possible": (UNKNOWN, explain([POD], nodes=B1_UNREADY)),
    "unready node is cordoned": (NOTHING, explain([POD], nodes=with_last(B1_UNREADY, spec=CORDONED))),
    "node starts no pod": (UNKNOWN, simulate([web(2, **ON_B1)], [STARTING], nodes=TIMED_NODES)),
    "copies may use it": (UNKNOWN, Case("capacity", [*TIMED_NODES, STARTING], [WEB])),
    "copies avoid it": (NOTHING, Case("capacity", [*TIMED_NODES, STARTING], [web(**ON_A1)])),
    "it is cordoned": (NOTHING, Case("capacity", [*with_last(TIMED_NODES, spec=CORDONED), STARTING], [WEB])),
}


def pool_upgrade(second_labels, **fields):
    pool = {"cloud.google.com/gke-nodepool": "main"}
    nodes = [labeled(A1, pool | {"disk": "ssd"}), labeled(B1, pool | second_labels)]
    return drain(app("web", "a1", pod=fields), "--replace", nodes)


CASES["upgrade-loses-labels"] = {
    "uneven label": (UNKNOWN, pool_upgrade({}, nodeSelector={"disk": "ssd"})),
    "even label": (NOTHING, pool_upgrade({"disk": "ssd"}, nodeSelector={"disk": "ssd"})),
    "zone": (NOTHING, pool_upgrade({}, nodeSelector={m.ZONE: "a"})),
    "required spread": (UNKNOWN, pool_upgrade({}, **m.zone_spread("web", topologyKey="disk"))),
    "preferred spread": (
        NOTHING,
        pool_upgrade({}, **m.zone_spread("web", topologyKey="disk", whenUnsatisfiable="ScheduleAnyway")),
    ),
}
CASES["upgrade-timeout"] = {
    "at the timeout": (NOTHING, pool_upgrade({}, terminationGracePeriodSeconds=3600)),
    "past the timeout": (UNKNOWN, pool_upgrade({}, terminationGracePeriodSeconds=3601)),
}

CASES["queue-not-evaluated"] = {
    "no queues": (UNKNOWN, simulate([q.job()])),
    "all queues": (NOTHING, simulate([q.job()], QUEUES)),
}


def accepted(resource, expression, release, cluster=()):
    """A policy that passes only if its request has what the API server would put there."""
    return NOTHING, simulate(release, [*cluster, *policy("p", [resource], expression)])


def denying(*resources):
    return policy("p", list(resources), "false")


TEAM = {"team": "a"}
HAS_TEAM = "has(object.metadata.labels) && 'team' in object.metadata.labels"
DEFAULT_CLASS = annotated(m.storage_class(), {"storageclass.kubernetes.io/is-default-class": "true"})
CASES["admission-policy"] |= {
    "no new pods": (UNKNOWN, simulate([WEB], [*LIVE, *denying("pods")])),
    "no new pods, undecided": (
        NOTHING,
        simulate([WEB], [*LIVE, *policy("p", ["pods"], "has(object.spec.imagePullSecrets)")]),
    ),
    "no replicas": (NOTHING, simulate([web(0)], denying("pods"))),
    "unchanged manifest": (BLOCKER, simulate([WEB], [*LIVE, *denying("deployments")])),
    "workload and pods denied": (BLOCKER, simulate([WEB], denying("deployments", "pods"))),
    "pending pod exists already": (NOTHING, simulate([], [s.pod("a", LIVE[1], on=""), *denying("pods")])),
    "ConfigMap": (BLOCKER, simulate([WEB, SETTINGS], denying("configmaps"))),
    "Endpoints": (BLOCKER, simulate([WEB, core("Endpoints", "web")], denying("endpoints"))),
    "ClusterRole": (
        BLOCKER,
        simulate([WEB, m.manifest("rbac.authorization.k8s.io/v1", "ClusterRole", "r")], denying("clusterroles")),
    ),
    "test hook": (NOTHING, simulate([WEB, hook(job(), "test")], denying("jobs"))),
    "dry run covers no ReplicaSet": (BLOCKER, DryRun("ACCEPTED", cluster=denying("replicasets"))),
    "dry run skipped the pod": (BLOCKER, DryRun("ACCEPTED", "SKIPPED", denying("pods"))),
    "label may be kept": (UNKNOWN, simulate([WEB], [labeled(WEB, TEAM), *policy("p", ["deployments"], HAS_TEAM)])),
    "old replicas": accepted(
        "deployments", "oldObject.spec.replicas == 1 && object.spec.replicas == 2", [web(2)], LIVE
    ),
    "kept replicas": accepted(
        "deployments", "object.spec.replicas == 2", [patched(WEB, spec={"replicas": None})], [web(2)]
    ),
    "recreated hook": accepted("jobs", "request.operation == 'CREATE'", [hook(job())], [job()]),
    "Job labels": accepted("jobs", "object.metadata.labels['job-name'] == 'task'", [job()]),
    "own Job labels": accepted("jobs", "size(object.metadata.labels) == 1", [labeled(job(), TEAM)]),
    "Job of a CronJob": accepted(
        "jobs",
        "object.spec.activeDeadlineSeconds == 5",
        [patched(cron_job(), spec={"jobTemplate": {"spec": {"activeDeadlineSeconds": 5}}})],
    ),
    "ReplicaSet template": accepted("replicasets", "object.spec.template.spec.hostPID", [web(hostPID=True)]),
    "Namespace labels": accepted("namespaces", "'kubernetes.io/metadata.name' in object.metadata.labels", [SHOP, WEB]),
    "live Namespace labels": accepted(
        "pods", "'team' in namespaceObject.metadata.labels", [SHOP, WEB], [labeled(SHOP, TEAM)]
    ),
    "default StorageClass": accepted(
        "persistentvolumeclaims",
        "object.spec.storageClassName == 'zonal'",
        [WEB, patched(CLAIM, spec={"storageClassName": None})],
        [DEFAULT_CLASS],
    ),
    "token": accepted(
        "pods", "object.spec.containers[0].volumeMounts[0].readOnly && size(object.spec.volumes) == 1", [WEB]
    ),
    "no token": accepted("pods", "!has(object.spec.volumes)", [web(automountServiceAccountToken=False)]),
    "old ServiceAccount field": accepted("pods", "object.spec.serviceAccountName == 'a'", [web(serviceAccount="a")]),
    "generated name": accepted("pods", "object.metadata.generateName == 'task-'", [job()]),
}
RUNNING_JOB, ITS_WORKLOAD, ITS_POD = q.running_job("now", ["a1"])
COUNTED_QUEUES = [SHOP, q.flavor(), q.cluster_queue() | {"status": {"reservingWorkloads": 1}}, q.local_queue()]
CASES["queue-not-evaluated"] |= {
    "admitted before": (NOTHING, drain([RUNNING_JOB, ITS_POD])),
    "Job without its Workload": (UNKNOWN, simulate([q.job()], [*QUEUES, RUNNING_JOB, ITS_POD])),
    "Job outside the queues": (NOTHING, simulate([q.job()], [*QUEUES, *running_job(1, "a1")])),
    "status counts more Workloads": (UNKNOWN, simulate([q.job()], COUNTED_QUEUES)),
    "status counts all Workloads": (
        NOTHING,
        simulate([q.job()], [*COUNTED_QUEUES, RUNNING_JOB, ITS_WORKLOAD, ITS_POD]),
    ),
}
TOO_LARGE = [*QUEUES, *q.waiting_job("next", 6)]
CASES["queue-stuck"] |= {
    "two Workloads": (BLOCKER, simulate([], [*TOO_LARGE, *q.waiting_job("last", 5)])),
    "ignored": (NOTHING, simulate([], TOO_LARGE, "--ignore-pending")),
    "deactivated": (NOTHING, simulate([], with_last(TOO_LARGE, spec={"active": False}))),
}
CASES["queue-waiting"] = {
    "behind another": (NOTE, CASES["queue-stuck"]["behind another"][1]),
    "quota still too small": (NOTE, simulate([q.cluster_queue(cpu=5)], TOO_LARGE)),
    "release has pods": (NOTHING, simulate([q.cluster_queue(cpu=5), WEB], TOO_LARGE)),
    "unrelated change": (NOTHING, simulate([], TOO_LARGE, "--cordon a1")),
}
SIDECAR = {"name": "agent", "image": "agent", "resources": {"requests": {"cpu": "1", "memory": "1Gi"}}}
INJECTED = with_last(app("api", "a1"), spec={"containers": [*SPEC["containers"], SIDECAR]})


def injecting(release, *cluster):
    """A pod in another namespace shows that a webhook adds 1 cpu. It takes 1.5 of the node's 4 cpu."""
    return simulate(
        [release], [SHOP, admission_hook(failurePolicy="Ignore"), *map(elsewhere, INJECTED), *cluster], nodes=[A1]
    )


CASES["mutation-unknown"] = {
    "sidecar fits the node": (NOTHING, injecting(web(2, 250))),
    "sidecar exceeds the node": (UNKNOWN, injecting(web(2, 251))),
    "sidecar fits the quota": (NOTHING, injecting(WEB, m.quota({"cpu": "1500m"}))),
    "sidecar exceeds the quota": (UNKNOWN, injecting(WEB, m.quota({"cpu": "1499m"}))),
    "quota has another scope": (
        NOTHING,
        injecting(WEB, patched(m.quota({"cpu": "0"}), spec={"scopes": ["Terminating"]})),
    ),
    "sidecar breaks a LimitRange": (UNKNOWN, injecting(web(1, 1100), limit_range(min={"cpu": "1100m"}))),
    "running pod has no sidecar": (NOTHING, injecting(web(2, 1000), *app("web", "a1", cpu=1000))),
    "template has changed since": (UNKNOWN, injecting(web(1, 1600), *LIVE)),
}
SELECTING = annotated(SHOP, {"scheduler.alpha.kubernetes.io/node-selector": f"{m.HOSTNAME}=a1"})
CASES["namespace-node-selector"] = {
    "new pods": (UNKNOWN, simulate([web(2)], [SELECTING])),
    "no node matches": (UNKNOWN, simulate([WEB], [SELECTING], nodes=[B1])),
    "pod has the selector": (NOTHING, simulate([web(**ON_A1)], [SELECTING])),
    "existing pod": (NOTHING, simulate([], [SELECTING, s.pod("waiting", on="")])),
}
KARPENTER_NODES = [labeled(A1, {"karpenter.sh/nodepool": "general"}), B1]
CASES["scale-up-unknown"] = {
    "no NodePool": (NOTE, simulate([web(1, 4001)], nodes=KARPENTER_NODES)),
    "no NodePool, autoscaled": (UNKNOWN, simulate([web(1, 4001)], [], "--autoscale", KARPENTER_NODES)),
    "single pod": (NOTE, explain([web(1, 4001)], nodes=KARPENTER_NODES)),
    "release fits": (NOTHING, simulate([WEB], nodes=KARPENTER_NODES)),
    "single pod fits": (NOTHING, explain([WEB], nodes=KARPENTER_NODES)),
}
CASES["no-autoscaler"] = {
    "needed": (UNKNOWN, simulate([web(1, 4001)], options="--autoscale")),
    "not needed": (NOTE, simulate([WEB], options="--autoscale")),
}
CASES["kinds-not-evaluated"] = {
    "custom resource": (UNKNOWN, simulate([WEB, OPERATOR])),
    "drain controller": (UNKNOWN, simulate([WEB, m.manifest("upgrade.cattle.io/v1", "Plan", "agents")])),
    "Application": (NOTHING, simulate([WEB, APPLICATION])),
}


def repelling(name, **term):
    term = {"labelSelector": m.selector(name), "topologyKey": m.HOSTNAME} | term
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


UNAVAILABLE = s.observed(WEB, conditions=[s.condition("Available", "False", "MinimumReplicasUnavailable")])
CASES["kind-absent"] = {
    "PDBs of a drain": (UNKNOWN, drain(LIVE)),
    "ReplicaSet of a pod": (NOTE, simulate([], app("web", "")[-1:])),
    "pod has its own spreading": (NOTHING, simulate([], app("web", "", pod=m.zone_spread("web"))[-1:])),
    "CSINodes of a volume": (UNKNOWN, simulate([web(**MOUNT, **ON_A1)], attached())),
    "CSINodes of an ephemeral volume": (
        UNKNOWN,
        simulate([web(volumes=[m.EPHEMERAL_VOLUME])], [*LIVE, m.storage_class()]),
    ),
    "Namespaces of a term": (UNKNOWN, simulate([web(**repelling("api", **NOT_SHOP))], LIVE)),
    "Namespaces of another pod's term": (
        UNKNOWN,
        simulate([POD], app("api", "a1", pod=repelling("solo", **NOT_SHOP))),
    ),
    "term about other pods": (NOTHING, simulate([POD], app("api", "a1", pod=repelling("web", **NOT_SHOP)))),
    "ReplicaSet of an unavailable Deployment": (UNKNOWN, explain([], [UNAVAILABLE, s.pod("solo")])),
    "available Deployment": (NOTHING, explain([], [WEB, s.pod("solo")])),
}


def slow_rollout(quota_pods, **spec):
    fields = {"terminationGracePeriodSeconds": 300}
    cluster = [*app("web", "a1", "a1", "b1", cpu=100, pod=fields), m.quota({"cpu": f"{100 * quota_pods}m"})]
    return simulate([patched(web(3, 100, image="example.com/app:2", **fields), spec=spec)], cluster)


CASES["quota-backoff"] = {
    "old pods fill the quota": (UNKNOWN, slow_rollout(5)),
    "quota covers both revisions": (NOTHING, slow_rollout(6)),
    "rollout is stuck anyway": (NOTHING, slow_rollout(3)),
    "Recreate": (NOTHING, slow_rollout(5, strategy={"type": "Recreate"})),
}


def preempted(related=None, victim="web-5d4f-x7k2p", ages=(1,), priority=1000, live=LIVE):
    """Explain a workload's last pod. `related` is the preemptor, as the Event of an earlier pod names it."""
    events = [
        patched(
            s.event(s.pod(victim), "Preempted", age=age, component=f"scheduler-{age}", type_="Normal"), related=related
        )
        for age in ages
    ]
    preemptor = with_last(app("api", "b1", pod={"priority": priority}), metadata={"uid": "u1"})
    return explain([], [*live, *preemptor, *events], f"shop/{live[-1]['metadata']['name']}", TIMED_NODES)


API_POD = {"kind": "Pod", "name": "api-5d4f-0"}
DATABASE = running(m.stateful_set("db", 1, SPEC), "a1")
CASES["recently-preempted"] = {
    "no preemptor": (NOTE, preempted()),
    "by a pod": (NOTE, preempted(API_POD)),
    "by a pod that is gone": (NOTE, preempted({"name": "api-5d4f-bcdfg"})),
    "by a pod in another namespace": (NOTE, preempted(API_POD | {"namespace": "other"})),
    "by a uid": (NOTE, preempted({"uid": "u1"})),
    "by a group": (NOTE, preempted({"kind": "PodGroup", "name": "train"})),
    "same priority now": (NOTE, preempted(API_POD, priority=0)),
    "highest user priority": (NOTE, preempted(API_POD, priority=10**9)),
    "system priority": (NOTE, preempted(API_POD, priority=10**9 + 1)),
    "still pending": (NOTE, preempted(API_POD, live=app("web", "", cpu=4001))),
    "twice": (NOTE, preempted(ages=(1, 60, 61))),
    "long ago": (NOTHING, preempted(ages=(61,))),
    "other workload": (NOTHING, preempted(victim="api-5d4f-x7k2p")),
    "StatefulSet": (NOTE, preempted(victim="db-1", live=DATABASE)),
    "no ordinal": (NOTHING, preempted(victim="db-x7k2p", live=DATABASE)),
    "Indexed Job": (NOTE, preempted(victim="task-3-x7k2p", live=running_job(1, "a1"))),
    "no index": (NOTHING, preempted(victim="task-b-x7k2p", live=running_job(1, "a1"))),
}


CASES["apply-rejected"] |= {
    "dry run accepts it": (NOTHING, DryRun("ACCEPTED", cluster=LIVE, workload=TIERED)),
    "dry run skips it": (BLOCKER, DryRun("SKIPPED", cluster=LIVE, workload=TIERED)),
    "dry run counts no quota": (BLOCKER, DryRun("ACCEPTED", cluster=[deployment_quota(0)])),
    "dry run has rejected it": (NOTHING, DryRun("REJECTED", cluster=[deployment_quota(0)])),
    "Job template": (BLOCKER, simulate([job(cpu=1)], [job()])),
    "Job deleted first": (NOTHING, simulate([job(cpu=1)], [job()], "--delete shop/job/task")),
    "image of a suspended Job": (BLOCKER, simulate([job(pod=container(image="new"), suspend=True)], [job(suspend=True)])),
    "placement of a suspended Job": (NOTHING, simulate([job(pod=ON_A1, suspend=True)], [job(suspend=True)])),
    "running pod": (BLOCKER, simulate([POD], [s.pod("solo", uid="1")])),
    "terminating pod": (NOTHING, simulate([POD], [s.pod("solo", uid="1", **TERMINATING)])),
    "question about a pod": (NOTHING, explain([POD], [s.pod("solo", uid="1")])),
}
CASES["pod-security"] |= {
    "dry run accepts the pod": (NOTHING, DryRun("SKIPPED", cluster=[enforcing("restricted")])),
    "dry run skips the pod": (BLOCKER, DryRun("ACCEPTED", "SKIPPED", [enforcing("restricted")])),
}
CASES["dry-run-skipped"] = {"skipped": (NOTE, DryRun("SKIPPED")), "failed": (NOTHING, DryRun("FAILED"))}
CASES["dry-run-failed"] = {"pod": (UNKNOWN, DryRun("ACCEPTED", "FAILED")), "skipped": (NOTHING, DryRun("SKIPPED"))}


def reported(reason, candidate=POD, config=None, **fields):
    condition = s.condition("PodScheduled", "False", "Unschedulable", f"0/2 nodes are available: 2 {reason}.")
    pending = patched(s.pod("old", on=""), spec=fields, status={"conditions": [condition]})
    return Case("explain --scheduler-config config.json", [*NODES, pending], [candidate], config=config or profile())


SKEWED = "node(s) didn't match pod topology spread constraints"
CASES["scheduler-differs"] = {
    "unknown reason": (UNKNOWN, reported("no license")),
    "scheduled since": (NOTHING, reported("no license", nodeName="a1")),
    "from another scheduler": (NOTHING, reported("no license", schedulerName="other")),
    "for another scheduler": (NOTHING, reported("no license", patched(POD, spec={"schedulerName": "other"}))),
    "extender": (NOTHING, reported("no license", config=with_extenders(extender()))),
    "volume": (NOTHING, reported("node(s) had volume node affinity conflict")),
    "known reason": (NOTHING, reported("Too many pods")),
    "disabled plugin": (UNKNOWN, reported("Too many pods", config=profile(plugins={"filter": {"disabled": [{"name": "NodeResourcesFit"}]}}))),
    "no constraint": (UNKNOWN, reported(SKEWED)),
    "own constraint": (NOTHING, reported(SKEWED, **m.zone_spread("old"))),
}


def mid_rollout(cpu):
    """Return a Deployment with two old pods. Its new ReplicaSet has yet to create one."""
    _, *old = app("web", "a1", "b1")
    deployment, new_set = app("web", cpu=cpu)
    template_hash = {"pod-template-hash": "new"}
    spec = {"selector": {"matchLabels": template_hash}, "template": {"metadata": {"labels": template_hash}}}
    return [patched(deployment, spec={"replicas": 2}), patched(new_set, metadata={"name": "web-new"}, spec=spec), *old]


RECREATING = with_last(running(patched(web(1, 3000), spec={"strategy": {"type": "Recreate"}}), "a1"), metadata={"deletionTimestamp": s.ago(-0.25)})
CASES["workload-unfinished"] = {
    "rollout would get stuck": (UNKNOWN, drain(mid_rollout(2500))),
    "rollout would finish": (NOTHING, drain(mid_rollout(1000))),
    "pods are left alone": (NOTHING, simulate([POD], mid_rollout(4001))),
    "drain fails anyway": (NOTHING, drain([*mid_rollout(2500), *app("api", "a1", pod=ON_A1)])),
    "capacity of a Recreate is taken": (UNKNOWN, simulate([api(1, 1001)], RECREATING, nodes=TIMED_NODES[:1])),
    "capacity of a Recreate is left": (NOTHING, simulate([api(1, 1000)], RECREATING, nodes=TIMED_NODES[:1])),
    "quota lets a replica start": (UNKNOWN, simulate([m.quota({"pods": "9"})], [*running(api(3), "a1"), m.quota({"pods": "1"})])),
    "quota is unchanged": (NOTHING, simulate([m.quota({"pods": "9"})], [*running(api(3), "a1"), m.quota({"pods": "9"})])),
}


def survival(cluster, options="", expectations=NODE_LOSS, nodes=NODES):
    return gate(expectations, [*nodes, *cluster], options=options)


CASES["fail-mode-assumed"] = {
    "StatefulSet": (UNKNOWN, survival(DATABASE)),
    "Deployment": (NOTHING, survival(LIVE)),
    "toleration": (UNKNOWN, survival(app("web", "a1", pod=TOLERANT))),
    "zone spread": (UNKNOWN, survival(app("web", "a1", "b1", pod=m.zone_spread("web")), expectations=ZONE_LOSS)),
    "anti-affinity": (UNKNOWN, survival(app("web", "a1", pod=repelling("web", topologyKey="pool")))),
    "fails in both modes": (NOTHING, survival(running(m.stateful_set("db", 1, SPEC | ON_A1), "a1"))),
    "mode chosen": (NOTHING, survival(DATABASE, "--fail-mode gone")),
    "one order": (NOTHING, survival(DATABASE, "--orders 1")),
    "failure as a change": (UNKNOWN, Case(f"simulate {FAIL_A}", [*NODES, *DATABASE])),
}
RETURNING = app("web", "a1", pod=TOLERANT)
LARGER_B1 = [A1, m.node("b1", "b", 64000)]
CASES["pod-may-return"] = {
    "drain": (UNKNOWN, drain([*RETURNING, *app("api", "a1")], nodes=LARGER_B1)),
    "expected drain": (UNKNOWN, expect(DRAINABLE, RETURNING, nodes=LARGER_B1)),
    "does return": (NOTHING, drain(RETURNING, nodes=[A1])),
    "expectation fails": (NOTHING, expect(DRAINABLE, RETURNING, nodes=[A1])),
    "DaemonSet": (NOTHING, expect(DRAINABLE, running(m.workload("DaemonSet", "agent", SPEC | TOLERANT), "a1"))),
    "upgrade deletes the node": (NOTHING, drain(RETURNING, "--replace", LARGER_B1)),
    "upgrade in place": (UNKNOWN, drain(RETURNING, "--replace --platform aks", LARGER_B1)),
    "upgrade needs an empty node": (UNKNOWN, drain(RETURNING, "--replace --platform eks", LARGER_B1)),
}


def facts(finding):
    step = finding["nextStep"]
    values = {
        "objects": [object_name(each) for each in finding["objects"]],
        "blocks": finding["workloads"],
        "file": [finding["source"]["file"]] if finding["source"] else [],
        "settings": [object_name(each["object"] or {}) + each["path"] for each in finding["settings"]],
        "numbers": re.findall(r"(?<![\w.:-])\d+(?:\.\d+)?\w*(?![\w.]*\d)", f"{finding['message']} {step}"),
        "step": ["specific"] if step and step != all_checks()[finding["code"]].next_step else [],
    }
    return "; ".join([finding["weight"], *(f"{key} {' '.join(items)}" for key, items in values.items() if items)])


def object_name(reference):
    return "/".join(filter(None, map(reference.get, ("namespace", "kind", "name"))))


@pytest.mark.parametrize("check_id", CASES)
def test_check_reports_exactly_its_cases(check_id, golden):
    weights = {}
    lines = []
    for name, (_, case) in CASES[check_id].items():
        report = case.report()
        first = (report.get("items") or [report])[0]
        findings = [finding for finding in first["findings"] if finding["code"] == check_id]
        weights[name] = [finding["weight"] for finding in findings]
        assert report["verdict"] == "no" or "blocker" not in weights[name]
        lines += [f"{name}: verdict {report['verdict']}\n", *(f"  {facts(finding)}\n" for finding in findings)]
    assert weights == {name: expected for name, (expected, _) in CASES[check_id].items()}
    golden(Path(__file__).parent / "golden" / f"{check_id}.txt", "".join(lines))


def test_every_blocker_has_a_failing_and_a_passing_case():
    blockers = [check.id for check in all_checks().values() if check.weight is Weight.BLOCKER]
    outcomes = {each: [weights for weights, _ in CASES.get(each, {}).values()] for each in blockers}
    assert [each for each in blockers if BLOCKER not in outcomes[each] or NOTHING not in outcomes[each]] == []
