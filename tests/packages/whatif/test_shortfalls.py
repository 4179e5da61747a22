"""Which workloads lack pods now, at which stage, and how many. Ages are minutes."""

import pytest

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.simulation.recorded.records import Records
from kschedctl.whatif.missing_pods import missing_count
from kschedctl.whatif.shortfalls import find_shortfalls, refused_workloads
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import session
from tests.support.cases import cron_job, parsed, patched

SECOND = 1 / 60
WEB, WEB_SET = s.deployment("web", 2)
DB = s.observed(m.stateful_set("db", 3, s.SPEC))
ONE_DB = patched(DB, spec={"replicas": 1})
AGENT = s.observed(m.workload("DaemonSet", "agent", s.SPEC), desiredNumberScheduled=1)
CRON = s.aged(cron_job(), 600)
JOB = s.job("task")
STRICT_JOB = patched(JOB, spec={"podReplacementPolicy": "Failed"})
CUSTOM = m.manifest("example.com/v1", "Database", "orders", m.NAMESPACE)
NO_PODS = m.quota({"pods": "0"})
MINIMUM = m.manifest(
    "v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": [{"type": "Container", "min": {"cpu": "1"}}]}
)
TOLERANT = s.SPEC | {"tolerations": [{"operator": "Exists"}]}
DELETED = {"deletionTimestamp": s.ago(1)}


def down(key="unreachable", effects=("NoSchedule", "NoExecute")):
    taints = [{"key": f"node.kubernetes.io/{key}", "effect": effect} for effect in effects]
    return patched(s.node("down"), spec={"taints": taints})


def terminating(name, owner, age=6, on="a1"):
    return s.pod(name, owner, on, deletionTimestamp=s.ago(age))


def with_strategy(type_, replicas=2):
    return [
        patched(WEB, spec={"strategy": {"type": type_}, "replicas": replicas}),
        WEB_SET,
        terminating("old", WEB_SET),
    ]


def failed_job(age, type_="Failed", owner=None):
    return s.job("task", 90, owner, conditions=[s.condition(type_, "True", "BackoffLimitExceeded", age=age)])


def gave_up(*readiness, reason="ProgressDeadlineExceeded", **parts):
    deployment = patched(WEB, status={"conditions": [s.condition("Progressing", "False", reason)]})
    pods = [s.pod(f"web-{index}", WEB_SET, ready=ready) for index, ready in enumerate(readiness)]
    return [patched(deployment, **parts), WEB_SET, *pods]


def rejected(ready_count):
    failed = [
        patched(s.pod(name, WEB_SET, age=1, phase="Failed", ready=False), status={"reason": "OutOfcpu"})
        for name in "ab"
    ]
    return [WEB, WEB_SET, *failed, *(s.pod(f"web-{index}", WEB_SET) for index in range(ready_count))]


def failed_create(obj):
    return s.event(obj, "FailedCreate", s.DENIED, 5, "controller")


def refused(message):
    return s.deployment("web", 2, failure=message)


def unready_first(age, waiting=None, on="a1", database=DB):
    return [database, s.pod("db-0", database, on, age, waiting, ready=False)]


# The objects, then each shortfall: workload, stage, code, count, the object in the way, and `?` if it is uncertain.
CASES = {
    "healthy": ([WEB, WEB_SET, s.pod("a", WEB_SET), s.pod("b", WEB_SET)],),
    "refused": (refused(s.DENIED), "web create failed-create 2"),
    "refused, being deleted": ([WEB, patched(refused(s.DENIED)[1], metadata=DELETED)],),
    "refused, own container": (refused("must specify cpu for: main"), "web create failed-create 2"),
    "refused, injected container": (refused("must specify cpu for: main,proxy"), "web create failed-create 2 proxy"),
    "refused by a LimitRange": (
        [*refused("minimum cpu usage per Container is 1, but request is 100m"), MINIMUM],
        "web create failed-create 2 bounds",
    ),
    "refused before a LimitRange": ([*refused(s.DENIED), MINIMUM], "web create failed-create 2"),
    "quota": ([WEB, WEB_SET, NO_PODS], "web create quota-exceeded 2 team"),
    "quota, outdated status": ([WEB, patched(WEB_SET, metadata={"generation": 2}), NO_PODS],),
    "quota, a pod terminates": ([WEB, WEB_SET, terminating("old", WEB_SET, 0), NO_PODS],),
    "quota, no ReplicaSet": ([WEB, NO_PODS],),
    "quota, never observed": ([m.stateful_set("db", 1, s.SPEC), NO_PODS],),
    "quota, Job": ([JOB, NO_PODS], "task create quota-exceeded 1 team"),
    "quota, DaemonSet": ([AGENT, NO_PODS], "agent create quota-exceeded 1 team"),
    "quota, PVC": (
        [s.observed(m.stateful_set("db", 1, s.SPEC, zonal=True)), m.quota({"persistentvolumeclaims": "0"})],
        "db create quota-exceeded 1 team",
    ),
    "LimitRange": ([WEB, WEB_SET, MINIMUM], "web create admission-rejected 2 bounds"),
    "silent ReplicaSet": ([WEB, WEB_SET],),
    "silent StatefulSet, new": ([s.aged(DB, 10)],),
    "silent StatefulSet": ([s.aged(DB, 10 + SECOND), s.node("new", 1)], "db create pods-missing 3 ?"),
    "silent DaemonSet": ([AGENT], "agent create pods-missing 1 ?"),
    "silent DaemonSet, new node": ([AGENT, s.node("new", 1)],),
    "silent Job": ([JOB], "task create pods-missing 1 ?"),
    "Job in backoff": ([s.job("task", failed=1)],),
    "Job between pods": ([patched(s.job("task", succeeded=1), spec={"completions": 2})],),
    "suspended Job, new": ([s.job("task", 2, suspend=True)],),
    "suspended Job": ([s.job("task", 2 + SECOND, suspend=True)], "task hold job-suspended 1 task ?"),
    "Job suspended just now": (
        [s.job("task", suspend=True, conditions=[s.condition("Suspended", "True", "", age=1)])],
    ),
    "failed Job": ([failed_job(60)], "task start job-failed 1"),
    "failing Job": ([failed_job(1, "FailureTarget")], "task start job-failed 1"),
    "Job failed long ago": ([failed_job(61)],),
    "failed run": ([CRON, failed_job(5, owner=CRON)], "daily start job-failed 1"),
    "failed run, then another": ([CRON, failed_job(5, owner=CRON), s.job("next", 1, CRON)],),
    "failed Job, then an unrelated one": ([failed_job(5), s.job("next", 1)], "task start job-failed 1"),
    "refused CronJob": ([CRON, failed_create(CRON)], "daily create failed-create 1"),
    "refused CronJob, suspended": ([patched(CRON, spec={"suspend": True}), failed_create(CRON)],),
    "refused CronJob, then a run": ([CRON, failed_create(CRON), s.job("next", 1, CRON)],),
    "refused custom resource": ([failed_create(CUSTOM)], "orders create failed-create 1 ?"),
    "refused custom resource, then a pod": ([failed_create(CUSTOM), s.aged(s.pod("orders-1"), 1, CUSTOM)],),
    "other Event of a custom resource": ([s.event(CUSTOM, "BackupFailed")],),
    "first replica starts": (unready_first(10),),
    "first replica stays unready": (unready_first(11), "db create earlier-replica 2 db-0"),
    "first replica is unscheduled": (unready_first(1, on=""), "db create earlier-replica 2 db-0"),
    "first replica crashes": (
        unready_first(1, "CrashLoopBackOff"),
        "db create earlier-replica 2 db-0",
        "db start not-started 1 a1",
    ),
    "two replicas are unready": (
        [*unready_first(11), s.pod("db-1", DB, ready=False)],
        "db create earlier-replica 1 db-0",
    ),
    "later replica is unready": (
        [DB, s.pod("db-0", DB), s.pod("db-2", DB, ready=False)],
        "db create pods-missing 1 ?",
    ),
    "parallel replicas": (unready_first(1, on="", database=patched(DB, spec={"podManagementPolicy": "Parallel"})),),
    "terminating in time": ([ONE_DB, terminating("db-0", DB, 5)],),
    "terminating too long": ([ONE_DB, terminating("db-0", DB, 5 + SECOND)], "db create old-pod-terminating 1 db-0"),
    "terminating, unreachable": (
        [ONE_DB, down(), terminating("db-0", DB, 0, "down")],
        "db create old-pod-terminating 1 db-0",
    ),
    "terminating, scaled down": ([ONE_DB, s.pod("db-0", DB), terminating("db-1", DB)],),
    "terminating, Recreate": (with_strategy("Recreate", 1), "web create old-pod-terminating 1 old"),
    "terminating, Recreate, no replicas": (with_strategy("Recreate", 0),),
    "terminating, Recreate, replaced": ([*with_strategy("Recreate"), s.pod("new", WEB_SET)],),
    "terminating, RollingUpdate": (with_strategy("RollingUpdate"),),
    "terminating, default strategy": ([WEB, WEB_SET, terminating("old", WEB_SET)],),
    "terminating, Job": ([JOB, terminating("old", JOB)],),
    "terminating, Job waits": ([STRICT_JOB, terminating("old", JOB)], "task create old-pod-terminating 1 old"),
    "terminating, Job has its pod": ([STRICT_JOB, terminating("old", JOB), s.pod("new", JOB)],),
    "terminating, no controller": ([terminating("solo", None)],),
    "node down": ([ONE_DB, down(), s.pod("db-0", DB, "down", ready=False)], "db start node-not-ready 1 down"),
    "node down, starting": (
        [down(), s.pod("solo", on="down", waiting="ContainerCreating")],
        "solo start node-not-ready 1 down",
    ),
    "node down, bad image": (
        [down(), s.pod("solo", on="down", waiting="ErrImagePull")],
        "solo start not-started 1 down",
    ),
    "node down, tolerated": (
        [ONE_DB, down(), s.pod("db-0", DB, "down", ready=False, spec=TOLERANT)],
        "db start never-evicted 1 down",
    ),
    "node down, no NoExecute": (
        [ONE_DB, down(effects=["NoSchedule"]), s.pod("db-0", DB, "down", ready=False, spec=TOLERANT)],
        "db start node-not-ready 1 down",
    ),
    "node down, no controller": (
        [down(), s.pod("solo", on="down", ready=False, spec=TOLERANT)],
        "solo start node-not-ready 1 down",
    ),
    "node down, DaemonSet": ([AGENT, down(), s.pod("agent-1", AGENT, "down", ready=False)],),
    "node down, finished pod": ([down(), s.pod("solo", on="down", ready=False, phase="Succeeded")],),
    "node not in the input": ([s.pod("solo", on="gone", ready=False)],),
    "kubelet rejects all": (rejected(0), "web start kubelet-rejected 2"),
    "kubelet rejects one": (rejected(1), "web start kubelet-rejected 1"),
    "kubelet rejected spare pods": (rejected(2),),
    "deadline, unready pod": (gave_up(True, False), "web start rollout-stuck 1"),
    "deadline, no pods": (gave_up(), "web create rollout-stuck 2"),
    "deadline, pod only in the status": (gave_up(status={"replicas": 1}), "web create rollout-stuck 1"),
    "deadline, recovered": ([*gave_up(True, True), terminating("old", WEB_SET)],),
    "deadline, paused": (gave_up(False, spec={"paused": True}),),
    "deadline, being deleted": (gave_up(False, metadata=DELETED),),
    "deadline, unscheduled pod": ([*gave_up(True), s.pod("new", WEB_SET, "")],),
    "deadline, quota": ([*gave_up(), NO_PODS], "web create quota-exceeded 2 team"),
    "no new ReplicaSet": (gave_up(True, True, reason="ReplicaSetCreateError"), "web create rollout-stuck 1"),
    "not observed": (
        [s.aged(m.deployment("web", 2, s.SPEC), 4, generation=1)],
        "web create control-plane-stalled 2 ?",
    ),
}


def loaded(objects):
    typed = parsed(s.node("a1"), *objects)
    return Records(typed), session(typed)


def facts(shortfall):
    reason = shortfall.reason
    parts = [shortfall.workload.name, reason.stage, reason.code, str(shortfall.count)]
    return " ".join(parts + ([reason.blocker.name] if reason.blocker else []) + ["?"] * (not shortfall.is_certain))


@pytest.mark.parametrize("name", CASES)
def test_shortfalls(name):
    objects, *expected = CASES[name]
    cluster = loaded(objects)
    assert list(map(facts, find_shortfalls(*cluster))) == expected
    assert find_shortfalls(*cluster, namespace="other") == []
    assert find_shortfalls(*cluster, only=WorkloadKey("Deployment", m.NAMESPACE, "other")) == []


def test_job_that_failed_long_ago_is_reported_when_it_is_named():
    (shortfall,) = find_shortfalls(*loaded([failed_job(61)]), only=WorkloadKey("Job", m.NAMESPACE, "task"))
    assert shortfall.record.reason == "BackoffLimitExceeded"


def test_stalled_rollout_lists_its_unready_pods():
    (shortfall,) = find_shortfalls(*loaded(gave_up(True, False)))
    assert [pod.name for pod in shortfall.pods] == ["web-1"]


def test_suspended_job_quotes_what_holds_it_and_not_its_own_controller():
    job = s.job("task", suspend=True)
    events = [s.event(job, "Suspended", component="job-controller"), s.event(job, "Queued", age=2, component="queue")]
    (shortfall,) = find_shortfalls(*loaded([job, *events]))
    assert shortfall.record.reason == "Queued"


@pytest.mark.parametrize(
    ("objects", "count"),
    [
        ([CRON], 0),
        ([failed_job(1)], 0),
        ([s.job("task", active=1)], 0),
        ([WEB, patched(WEB_SET, spec={"replicas": 3})], 3),
        ([WEB_SET, terminating("old", WEB_SET)], 2),
        ([patched(WEB_SET, status={"replicas": 3})], 0),
        ([DB, s.pod("db-3", DB)], 3),
        ([AGENT, terminating("old", AGENT)], 0),
        ([patched(AGENT, status=None)], 1),
        ([patched(AGENT, status={"desiredNumberScheduled": 0})], 0),
        ([AGENT | {"status": {"desiredNumberScheduled": 5, "currentNumberScheduled": 2}}], 3),
    ],
)
def test_missing_count(objects, count):
    records, _ = loaded(objects)
    assert missing_count(records, records.workloads[0]) == count


@pytest.mark.parametrize(
    ("name", "workloads"),
    [
        ("refused", ["web"]),
        ("quota", ["web"]),
        ("quota, Job", ["task"]),
        ("refused, being deleted", []),
        ("quota, never observed", []),
        ("silent ReplicaSet", []),
        ("refused CronJob", []),
    ],
)
def test_refused_workloads(name, workloads):
    assert [workload.name for workload in refused_workloads(*loaded(CASES[name][0]), lambda _: True)] == workloads


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize("kind", ["DaemonSet", "StatefulSet", "ReplicaSet"])
@pytest.mark.parametrize(("priority_class", "verdict"), [("absent", "no"), ("system-node-critical", "yes")])
def test_status_of_the_input_hides_no_pod_that_a_change_loses(kind, priority_class, verdict):
    is_agent = kind == "DaemonSet"
    counts = {"desiredNumberScheduled": 1, "currentNumberScheduled": 1} if is_agent else {"replicas": 1}
    owner = s.observed(m.workload(kind, "web", s.SPEC, **({} if is_agent else {"replicas": 1})), **counts)
    operation = {"op": "add", "path": "/spec/template/spec/priorityClassName", "value": priority_class}
    changes = [{"json-patch": {"object": f"shop/{kind}/web", "patch": [operation]}}]
    changes += [{"delete": "shop/Pod/web-0"}] if kind == "ReplicaSet" else []
    cluster = [*s.BASE, m.priority_class("high", 1), owner, s.pod("web-0", owner)]
    listed = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes", "changes": changes}

    assert cli.ask_json("explain --no-fixes --changes c.json", cluster, c=listed).report["verdict"] == verdict
