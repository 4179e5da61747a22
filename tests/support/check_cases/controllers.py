"""Cases for the checks of queues, operators and rollouts."""

from tests.support import kueue as q
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, container, cron_job, job, labeled, patched, web, with_last
from tests.support.check_cases.common import (
    A1,
    BLOCKER,
    NODE_LOSS,
    NODES,
    NOTE,
    NOTHING,
    ON_A1,
    OPERATOR,
    POD,
    SHOP,
    SPEC,
    UNKNOWN,
    WEB,
    drain,
    expect,
    explain,
    running_job,
    simulate,
    stateful,
)
from tests.support.check_clusters import app, running
from tests.support.findings import scaled_object

CASES = {}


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
TOO_LARGE = [*QUEUES, *q.waiting_job("next", 6)]
CASES["queue-stuck"] = {
    "above the quota": (BLOCKER, simulate(cluster=[*QUEUES, *q.waiting_job("next", 5)])),
    "behind another": (NOTHING, simulate(cluster=[*QUEUES, *q.running_job("now", ["a1"]), *q.waiting_job("next", 4)])),
    "two Workloads": (BLOCKER, simulate([], [*TOO_LARGE, *q.waiting_job("last", 5)])),
    "ignored": (NOTHING, simulate([], TOO_LARGE, "--ignore-pending")),
    "deactivated": (NOTHING, simulate([], with_last(TOO_LARGE, spec={"active": False}))),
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

RUNNING_JOB, ITS_WORKLOAD, ITS_POD = q.running_job("now", ["a1"])
COUNTED_QUEUES = [SHOP, q.flavor(), q.cluster_queue() | {"status": {"reservingWorkloads": 1}}, q.local_queue()]
SNAPSHOT = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "takenAt": "2026-03-02T10:00:00Z"}
CASES["queue-not-evaluated"] = {
    "snapshot without a LocalQueue": (
        BLOCKER,
        simulate([q.job()], [SNAPSHOT | {"podTemplates": [], "pods": [], "items": QUEUES[:-1]}]),
    ),
    "no queues": (UNKNOWN, simulate([q.job()])),
    "all queues": (NOTHING, simulate([q.job()], QUEUES)),
    "admitted before": (NOTHING, drain([RUNNING_JOB, ITS_POD])),
    "Job without its Workload": (UNKNOWN, simulate([q.job()], [*QUEUES, RUNNING_JOB, ITS_POD])),
    "Job outside the queues": (NOTHING, simulate([q.job()], [*QUEUES, *running_job(1, "a1")])),
    "status counts more Workloads": (UNKNOWN, simulate([q.job()], COUNTED_QUEUES)),
    "status counts all Workloads": (
        NOTHING,
        simulate([q.job()], [*COUNTED_QUEUES, RUNNING_JOB, ITS_WORKLOAD, ITS_POD]),
    ),
}

CASES["queue-waiting"] = {
    "behind another": (NOTE, CASES["queue-stuck"]["behind another"][1]),
    "quota still too small": (NOTE, simulate([q.cluster_queue(cpu=5)], TOO_LARGE)),
    "release has pods": (NOTHING, simulate([q.cluster_queue(cpu=5), WEB], TOO_LARGE)),
    "unrelated change": (NOTHING, simulate([], TOO_LARGE, "--cordon a1")),
}


def rollout_in_quota(quota_pods, **spec):
    cluster = [*app("web", "a1", "a1", "b1", "b1", cpu=100), m.quota({"cpu": f"{100 * quota_pods}m"})]
    return simulate([patched(web(4, 100, image="example.com/app:2"), spec=spec)], cluster)


CASES["quota-backoff"] = {
    "each step is refused": (UNKNOWN, rollout_in_quota(4)),
    "quota covers the surge": (NOTHING, rollout_in_quota(5)),
    "rollout is stuck anyway": (NOTHING, rollout_in_quota(3)),
    "Recreate": (NOTHING, rollout_in_quota(4, strategy={"type": "Recreate"})),
}


def mid_rollout(cpu):
    """Return a Deployment with two old pods. Its new ReplicaSet has yet to create one."""
    _, *old = app("web", "a1", "b1")
    deployment, new_set = app("web", cpu=cpu)
    template_hash = {"pod-template-hash": "new"}
    spec = {"selector": {"matchLabels": template_hash}, "template": {"metadata": {"labels": template_hash}}}
    return [patched(deployment, spec={"replicas": 2}), patched(new_set, metadata={"name": "web-new"}, spec=spec), *old]


CASES["workload-unfinished"] = {
    "rollout would get stuck": (UNKNOWN, drain(mid_rollout(2500))),
    "rollout would finish": (NOTHING, drain(mid_rollout(1000))),
    "pods are left alone": (NOTHING, simulate([POD], mid_rollout(4001))),
    "drain fails anyway": (NOTHING, drain([*mid_rollout(2500), *app("api", "a1", pod=ON_A1)])),
    "quota lets a replica start": (
        UNKNOWN,
        simulate([m.quota({"pods": "9"})], [*running(api(3), "a1"), m.quota({"pods": "1"})]),
    ),
    "quota is unchanged": (
        NOTHING,
        simulate([m.quota({"pods": "9"})], [*running(api(3), "a1"), m.quota({"pods": "9"})]),
    ),
}


def operated(cpu, node=""):
    return running(q.owned(web(1, cpu), OPERATOR), node)


CASES["operator-owned"] = {
    "unschedulable pod": (NOTE, explain([], operated(4001), "shop/web-5d4f-0")),
    "pod that fits": (NOTHING, explain([], operated(4000), "shop/web-5d4f-0")),
    "no operator": (NOTHING, explain([], app("web", "", cpu=4001), "shop/web-5d4f-0")),
    "replacement": (NOTE, drain(operated(4000, "a1"), nodes=[A1])),
    "pending before": (NOTHING, simulate([POD], operated(4001))),
}


def with_count_quota(manifest, limit, used, *cluster):
    quota = m.quota({limit: "2"}) | {"status": {"used": {limit: str(used)}}}
    return Case("simulate", [*NODES, quota, *cluster], [manifest, WEB])


BALANCER = m.manifest("v1", "Service", "edge", m.NAMESPACE, spec={"type": "LoadBalancer", "ports": [{"port": 80}]})
COUNTED = {
    "count/controllerrevisions.apps": m.stateful_set("db", 1, m.pod_spec(100)),
    "services.loadbalancers": BALANCER,
    "services.nodeports": BALANCER,
    "configmaps": m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE),
    "count/secrets": m.manifest("v1", "Secret", "token", m.NAMESPACE),
}
TOKEN_USER = app("api", "a1", pod=container(envFrom=[{"secretRef": {"name": "token"}}]))
# A cluster's Secrets are never read, so only a running pod shows that one exists.
EXISTING = {limit: TOKEN_USER if obj["kind"] == "Secret" else [obj] for limit, obj in COUNTED.items()}
CASES["quota-object-count"] = {
    **{f"{limit}, full": (UNKNOWN, with_count_quota(obj, limit, 2)) for limit, obj in COUNTED.items()},
    **{f"{limit}, one left": (NOTHING, with_count_quota(obj, limit, 1)) for limit, obj in COUNTED.items()},
    **{
        f"{limit}, exists": (NOTHING, with_count_quota(obj, limit, 2, *EXISTING[limit]))
        for limit, obj in COUNTED.items()
    },
}
