"""Cases for the checks of what the API server refuses."""

from contextlib import contextmanager

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.admission.dry_run import DryRunAnswer, DryRunOutcome, DryRunResults, ObjectName
from kschedctl.operations.shared.inputs import manifests
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, container, cron_job, job, labeled, patched, web, with_last
from tests.support.check_cases.common import (
    A1,
    B1,
    BLOCKER,
    CLAIM,
    HELM,
    LIVE,
    NODES,
    NOT_READY,
    NOT_SHOP,
    NOTE,
    NOTHING,
    ON_A1,
    POD,
    SETTINGS,
    SHOP,
    SPEC,
    SYNC,
    TERMINATING,
    UNKNOWN,
    WEB,
    admission_hook,
    core,
    drain,
    elsewhere,
    enforcing,
    explain,
    hook,
    simulate,
    stateful,
)
from tests.support.check_clusters import app, running
from tests.support.reference_cluster import policy

CASES = {}


def limit_range(type_="Container", **bounds):
    return core("LimitRange", "bounds", spec={"limits": [{"type": type_, **bounds}]})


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


class DryRun(Case):
    """A release whose Deployment and pod get these answers from the API server."""

    def __init__(self, of_manifest, of_pod="ACCEPTED", cluster=(), workload=WEB):
        super().__init__("simulate", [*NODES, *cluster], [workload])
        self.outcomes = (of_manifest, of_pod)

    @contextmanager
    def environment(self):
        metadata = self.files["release"][0]["metadata"]
        name = ObjectName("Deployment", metadata["namespace"], metadata["name"])
        answers = DryRunResults(*({name: DryRunAnswer(DryRunOutcome[outcome])} for outcome in self.outcomes))
        load = manifests.load_manifests
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(manifests, "load_manifests", lambda *a, **k: replace(load(*a, **k), dry_run=answers))
            yield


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
    "dry run accepts it": (NOTHING, DryRun("ACCEPTED", cluster=LIVE, workload=TIERED)),
    "dry run skips it": (BLOCKER, DryRun("SKIPPED", cluster=LIVE, workload=TIERED)),
    "dry run counts no quota": (BLOCKER, DryRun("ACCEPTED", cluster=[deployment_quota(0)])),
    "dry run has rejected it": (NOTHING, DryRun("REJECTED", cluster=[deployment_quota(0)])),
    "Job template": (BLOCKER, simulate([job(cpu=1)], [job()])),
    "Job deleted first": (NOTHING, simulate([job(cpu=1)], [job()], "--delete shop/job/task")),
    "image of a suspended Job": (
        BLOCKER,
        simulate([job(pod=container(image="new"), suspend=True)], [job(suspend=True)]),
    ),
    "placement of a suspended Job": (NOTHING, simulate([job(pod=ON_A1, suspend=True)], [job(suspend=True)])),
    "running pod": (BLOCKER, simulate([POD], [s.pod("solo", uid="1")])),
    "terminating pod": (NOTHING, simulate([POD], [s.pod("solo", uid="1", **TERMINATING)])),
    "question about a pod": (NOTHING, explain([POD], [s.pod("solo", uid="1")])),
}

DEFAULT = m.manifest("v1", "Namespace", "default")
CASES["namespace-missing"] = {
    "not in a full list": (BLOCKER, simulate([WEB, patched(POD, metadata={"namespace": "default"})], [DEFAULT])),
    "not in a partial list": (UNKNOWN, simulate([WEB], [m.manifest("v1", "Namespace", "other")])),
    "in the cluster": (NOTHING, simulate([WEB], [DEFAULT, SHOP])),
    "in the release": (NOTHING, simulate([SHOP, WEB], [DEFAULT])),
    "in use": (NOTHING, simulate([WEB], [DEFAULT, *app("api", "a1")])),
    "built in": (NOTHING, simulate([m.pod("solo", SPEC, "kube-system")], [DEFAULT])),
    "dry run": (BLOCKER, DryRun("NO_NAMESPACE", cluster=[DEFAULT])),
    "dry run of the pod": (BLOCKER, DryRun("ACCEPTED", "NO_NAMESPACE")),
}

CASES["namespace-terminating"] = {
    "own": (BLOCKER, simulate([WEB, CLAIM], [patched(SHOP, metadata=TERMINATING)])),
    "another": (NOTHING, simulate([WEB], [SHOP, patched(DEFAULT, metadata=TERMINATING)])),
}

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
    "dry run accepts the pod": (NOTHING, DryRun("SKIPPED", cluster=[enforcing("restricted")])),
    "dry run skips the pod": (BLOCKER, DryRun("ACCEPTED", "SKIPPED", [enforcing("restricted")])),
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


def accepted(resource, expression, release, cluster=()):
    """A policy that passes only if its request has what the API server would put there."""
    return NOTHING, simulate(release, [*cluster, *policy("p", [resource], expression)])


def denying(*resources):
    return policy("p", list(resources), "false")


TEAM = {"team": "a"}
HAS_TEAM = "has(object.metadata.labels) && 'team' in object.metadata.labels"
DEFAULT_CLASS = annotated(m.storage_class(), {"storageclass.kubernetes.io/is-default-class": "true"})
CASES["admission-policy"] = {
    "denied": (BLOCKER, simulate([web(2)], policy("p", ["deployments"], "object.spec.replicas < 2"))),
    "allowed": (NOTHING, simulate([web(1)], policy("p", ["deployments"], "object.spec.replicas < 2"))),
    "depends on the user": (UNKNOWN, simulate([WEB], policy("p", ["deployments"], "request.userInfo.uid == 'a'"))),
    "pods denied": (BLOCKER, simulate([WEB], policy("p", ["pods"], "false"))),
    "replacement denied": (BLOCKER, drain([*LIVE, *policy("p", ["pods"], "false")])),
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

CASES["dry-run-rejected"] = {"rejected": (BLOCKER, DryRun("REJECTED")), "accepted": (NOTHING, DryRun("ACCEPTED"))}

CASES["dry-run-pod-rejected"] = {
    "rejected": (BLOCKER, DryRun("ACCEPTED", "REJECTED")),
    "no new pods": (UNKNOWN, DryRun("ACCEPTED", "REJECTED", LIVE)),
    "accepted": (NOTHING, DryRun("ACCEPTED")),
}

GUARD = core("Service", "guard", spec={"selector": {"app": "guard"}})
ALL_SERVICES = m.manifest("v1", "Service", "kubernetes", "default")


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

CASES["dry-run-skipped"] = {"skipped": (NOTE, DryRun("SKIPPED")), "failed": (NOTHING, DryRun("FAILED"))}

CASES["dry-run-failed"] = {"pod": (UNKNOWN, DryRun("ACCEPTED", "FAILED")), "skipped": (NOTHING, DryRun("SKIPPED"))}
