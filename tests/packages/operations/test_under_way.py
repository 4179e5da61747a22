"""A question about the future is answered for the cluster that the input is becoming."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.moving_clusters import (
    NODES,
    OLD,
    ask,
    assert_answer,
    counted_pdb,
    deleted,
    deployment,
    hosts,
    in_namespace,
    job,
    named_by,
    pods_deleted,
    pulling,
    revision,
    rolling,
    spec,
    stateful_set,
    tainted_node,
    unready,
    web,
)
from tests.support.own_formats import catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WEB = deployment("web", hosts(3))
CORDON = "node.kubernetes.io/unschedulable"
NOT_READY = "node.kubernetes.io/not-ready"
FULL = deployment("engine", hosts(6))


def surging(*, is_ready=True, **fields):
    """Four replicas and two surge pods: the last two, or the first two if they are not ready."""
    old_count = 2 if is_ready else 4
    return rolling("engine", 4, hosts(old_count), hosts(6 - old_count, old_count), is_ready=is_ready, **fields)


def growing(**fields):
    """Five small pods that become as large as a slot."""
    return rolling("engine", 5, hosts(5), ["c1"], old_cpu=100, **fields)


def leaving(node):
    """Five replicas, of which two are on a fourth node."""
    return [node, *deployment("engine", [*hosts(3), "d1", "d1"])]


def namespace(name, age):
    return deleted(s.aged(m.manifest("v1", "Namespace", name), OLD), age)


SHOP = m.manifest("v1", "Namespace", "shop")
PREVIEW = in_namespace("preview", FULL)
STORE, *STORE_PODS = stateful_set("store", hosts(6))
LAST_DELETED = [*STORE_PODS[:5], deleted(STORE_PODS[5])]
RECREATED = deployment("engine", hosts(6), strategy={"type": "Recreate"})

# The neighbors of web, its new replica count, the verdict, and the objects on which an unknown depends.
RELEASES = {
    "surge pods are given back": (surging(), 5, "yes"),
    "the rollout needs them again first": (rolling("engine", 4, hosts(4), hosts(2, first=1)), 5, "engine"),
    "but no more than those": (surging(), 6, "no"),
    "a young rollout may give them back": (surging(is_ready=False), 5, "engine"),
    "a young rollout does not decide a pass": (surging(is_ready=False), 3, "yes"),
    "a young rollout does not decide a failure": (surging(is_ready=False), 6, "no"),
    "a rollout that never got ready keeps them": (surging(is_ready=False, age=30), 5, "no"),
    "an idle rollout may go on": (surging(age=30), 5, "engine"),
    "a rollout takes more": (growing(), 5, "no"),
    "a young rollout may take more": (growing(is_ready=False), 5, "engine"),
    "a release fits beside what a young rollout takes": (growing(is_ready=False), 3, "yes"),
    "an ordered scale-up goes on": (stateful_set("store", hosts(2), replicas=5, age=1), 5, "no"),
    "a release fits beside it": (stateful_set("store", hosts(2), replicas=5, age=1), 4, "yes"),
    "a scale-down goes on": (
        [patched(STORE, spec={"replicas": 4}), *LAST_DELETED],
        5,
        "yes",
    ),
    "a deleted replica comes back": ([STORE, *LAST_DELETED], 4, "no"),
    "the pods of a deleted StatefulSet go": ([*stateful_set("idle", []), *pods_deleted(STORE_PODS)], 9, "yes"),
    "but not if the input may lack that kind": (pods_deleted(STORE_PODS), 9, "no"),
    "a Recreate creates its new pods": (pods_deleted(RECREATED), 4, "no"),
    "a namespace is emptied": ([SHOP, namespace("preview", 1), *PREVIEW], 9, "yes"),
    "an overdue namespace keeps its pods": ([SHOP, namespace("preview", 30), *PREVIEW], 4, "no"),
    "a deleted workload goes": ([deleted(FULL[0], 0), *pods_deleted(FULL[1:])], 9, "yes"),
    "a deleted workload may orphan its pods": ([deleted(FULL[0], 0), *FULL[1:]], 9, "engine"),
    "which does not decide a pass": ([deleted(FULL[0], 0), *FULL[1:]], 3, "yes"),
    "an overdue pod stays": (pods_deleted(deployment("engine", hosts(6), replicas=0), 30), 4, "no"),
    "a young Job may end": (job("export", hosts(6), age=1), 5, "export"),
    "a Job with a deadline may end": (job("export", hosts(6), age=60, activeDeadlineSeconds=7200), 5, "export"),
    "an old Job keeps its capacity": (job("export", hosts(6), age=60), 5, "no"),
    "a Job does not decide a pass": (job("export", hosts(3), age=1), 5, "yes"),
    "a new node may join": ([*FULL, tainted_node("d1", NOT_READY, age=1)], 5, "d1"),
    "an old node stays down": ([*FULL, tainted_node("d1", NOT_READY, age=30)], 5, "no"),
    "an autoscaler may remove a node": (leaving(tainted_node("d1", "ToBeDeletedByClusterAutoscaler")), 5, "d1"),
    "a new cordon may be a drain": (leaving(tainted_node("d1", CORDON, timeAdded=s.ago(2))), 5, "d1"),
    "a drain does not decide a pass": (leaving(tainted_node("d1", CORDON, timeAdded=s.ago(2))), 4, "yes"),
    "an old cordon is no drain": (leaving(tainted_node("d1", CORDON, timeAdded=s.ago(30))), 5, "yes"),
    "a cordon without a time is no drain": (leaving(tainted_node("d1", CORDON)), 5, "yes"),
    "a deleted node goes": (leaving(deleted(s.node("d1"), 0)), 5, "no"),
    "unless a PDB keeps it": (
        [*leaving(deleted(s.node("d1"), 0)), counted_pdb("engine", 5, 5, minAvailable=5)],
        5,
        "d1",
    ),
    "nothing finishes without controllers": ([*surging(age=40), s.lease("kube-controller-manager", 30)], 5, "no"),
}


@pytest.mark.parametrize("deciding", ["archive", "export", "report"])
def test_doubt_names_only_the_operation_that_decides(deciding):
    tiny = {"template": {"spec": spec(1) | {"restartPolicy": "Never"}}}
    others = [name for name in ("archive", "export", "report") if name != deciding]
    jobs = [obj for name in others for obj in job(name, hosts(1), age=1, **tiny)]

    assert_answer(ask("gate", [*WEB, *jobs, *job(deciding, hosts(6), age=1)], [web(5)]), deciding)


@pytest.mark.parametrize(("neighbors", "replicas", "expected"), RELEASES.values(), ids=RELEASES)
def test_release(neighbors, replicas, expected):
    assert_answer(ask("gate", [*WEB, *neighbors], [web(replicas)]), expected)


@pytest.mark.parametrize(
    "command",
    [
        "simulate --scale shop/deploy/web=5",
        "capacity shop/deploy/web --target 2",
        "check --fail-on degraded --scale shop/deploy/web=2",
        "drain a1 --scale shop/deploy/web=2",
    ],
)
@pytest.mark.parametrize("is_ready", [True, False], ids=["certain", "young"])
def test_every_command_asks_about_the_finished_cluster(command, is_ready):
    at_rest = ask(command, [*WEB, *deployment("engine", hosts(4))])
    report = ask(command, [*WEB, *surging(is_ready=is_ready)])

    assert at_rest["verdict"] == "yes"
    assert_answer(report, "yes" if is_ready else "engine")
    assert named_by("assumed-finished", report) == ["engine"]


@pytest.mark.parametrize(("is_ready", "expected"), [(True, "yes"), (False, "engine")])
def test_plan_is_uncertain_if_it_needs_a_guess(is_ready, expected):
    cluster = [*WEB, *surging(is_ready=is_ready)]
    report = ask("plan --catalogue types.json", cluster, [web(5)], types=catalogue("a1"))

    assert report["cost"] == 0
    assert_answer(report, expected)


@pytest.mark.parametrize(
    ("neighbors", "accepted", "verdict"),
    [
        (growing(is_ready=False), "under-way", "yes"),
        (growing(is_ready=False), "workload-unfinished", "unknown"),
        (surging(is_ready=False), "workload-waiting", "unknown"),
        (surging(is_ready=False), "workload-unfinished", "unknown"),
        (job("export", hosts(6), age=1), "under-way", "yes"),
        (job("export", hosts(6), age=1), "workload-waiting", "unknown"),
    ],
)
def test_doubt_is_accepted_only_by_its_own_id(neighbors, accepted, verdict):
    assert ask(f"gate --allow-caveat {accepted}", [*WEB, *neighbors], [web(5)])["verdict"] == verdict


def test_shrink_does_not_count_surge_pods():
    report = ask("plan --shrink --survive none", [*deployment("web", ["a1"]), *surging()])

    assert (len(report["nodes"]), named_by("assumed-finished", report)) == (1, ["engine"])


def test_sweep_finishes_a_rollout_first():
    values = [{"name": f"{count} replicas", "changes": [{"scale": f"shop/deploy/web={count}"}]} for count in (5, 6)]
    axes = [{"name": "replicas", "changes": values}]
    sweep = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Sweep", "metadata": {"name": "web"}, "axes": axes}
    report = cli.ask_json("sweep sweep.json", [*NODES, *WEB, *surging()], sweep=sweep).report

    assert [trial["passed"] for trial in report["trials"]] == [True, False]


def test_release_that_preempts_only_if_it_does_not_wait():
    small = spec(100, tag=2)
    strategy = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    engine = s.observed(m.deployment("engine", 6, small, strategy=strategy), OLD, replicas=6)
    shrinking = [engine, *revision(engine, "old", spec(), hosts(5)), *revision(engine, "new", small, ["c1"], age=1)]
    cluster = [*WEB, *shrinking, m.priority_class("urgent", 1000)]

    assert_answer(ask("gate", cluster, [m.deployment("urgent", 3, spec(priorityClassName="urgent"))]), "engine")
    assert_answer(ask("gate", cluster, [m.deployment("urgent", 3, spec())]), "yes")


def test_edited_workload_continues_from_its_present_state():
    report = ask("simulate", [*WEB, *surging()], [m.deployment("engine", 4, spec(tag=3))])

    assert (report["verdict"], named_by("assumed-finished", report)) == ("yes", [])


def test_named_pod_outlasts_its_rollout():
    report = ask("simulate --delete shop/pod/engine-old-0", [*WEB, *surging()])

    assert report["verdict"] == "yes"


def test_simulation_without_changes_shows_what_the_controllers_do():
    report = ask("simulate", [*WEB, *stateful_set("store", hosts(2), replicas=4, age=1)])

    assert [pod["name"] for pod in report["pods"]] == ["store-2", "store-3"]


def test_scheduling_decision_is_that_of_the_instant():
    pod = m.pod("probe", spec())

    assert ask("explain", [*WEB, *surging()], [pod])["verdict"] == "no"
    assert ask("simulate", [*WEB, *surging()], [pod])["verdict"] == "yes"


def test_pending_pod_keeps_its_place_and_stays_for_the_question():
    waiting = s.unschedulable("waiting", None, age=1, spec=spec())
    cluster = [*WEB, waiting, STORE, *LAST_DELETED]
    report = ask("simulate", cluster, [m.pod("tiny", spec(10))])

    assert [pod["name"] for pod in report["pods"] if not pod["node"]] == ["store-5"]
    assert "waiting" in [pod["name"] for pod in report["pods"]]


def test_volumes_that_another_scale_down_deletes_are_not_announced():
    fields = {"zonal": True, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    store, *pods = stateful_set("store", hosts(2), replicas=1, **fields)
    claims = [s.pvc(f"data-store-{ordinal}", volumeName=f"disk-{ordinal}") for ordinal in range(2)]
    report = ask("gate", [*WEB, store, pods[0], deleted(pods[1]), *claims], [web(3, tag=2)])

    assert [finding["code"] for finding in report["findings"] if "loss" in finding["code"]] == []
    assert "deleted" not in json.dumps([finding["message"] for finding in report["findings"]])


@pytest.mark.parametrize("age", [1, 30], ids=["in time", "overdue"])
def test_namespace_that_is_being_deleted_has_no_say_elsewhere(age):
    cluster = [*WEB, SHOP, namespace("preview", age), *in_namespace("preview", deployment("site", ["a1"]))]

    assert ask("gate --survive nodes=1 --fail-mode gone", cluster, [web(3, tag=2)])["verdict"] == "yes"
    assert ask("drain a1", cluster)["verdict"] == ("yes" if age < 5 else "no")
    assert ask("gate", cluster, in_namespace("preview", [web(1)]))["verdict"] == "no"
    assert ask("simulate --delete preview/pod/site-old-0", cluster)["verdict"] == "no"
    assert ask("capacity deploy/site -n preview --target 1", cluster)["verdict"] == "no"


def with_second_pod(change):
    return [*WEB[:3], change(WEB[3]), WEB[4]]


def completed(objects):
    return [patched(objects[0], status={"conditions": [s.condition("Complete", "True", "", age=0)]}), *objects[1:]]


BLOCKED = counted_pdb("web", 3, 2, minAvailable=2)
THROTTLED = "pull QPS exceeded"
DRAINS = {
    "unready for seconds": ([*with_second_pod(lambda pod: unready(pod, 0.3)), BLOCKED], "web-old-1"),
    "unready for an hour": ([*with_second_pod(lambda pod: unready(pod, 60)), BLOCKED], "no"),
    "its PDB has just blocked": ([*with_second_pod(unready), BLOCKED], "web-old-1"),
    "its PDB has blocked for an hour": (
        [*with_second_pod(unready), counted_pdb("web", 3, 2, 60, minAvailable=2)],
        "no",
    ),
    "unready without a PDB": (with_second_pod(lambda pod: unready(pod, 0.3)), "yes"),
    "throttled for seconds": ([*with_second_pod(lambda pod: pulling(pod, THROTTLED, 0.3)), BLOCKED], "web-old-1"),
    "throttled for an hour": ([*with_second_pod(lambda pod: pulling(pod, THROTTLED, 60)), BLOCKED], "no"),
    "image not found": ([*with_second_pod(lambda pod: pulling(pod, "not found", 0.3)), BLOCKED], "no"),
    "status lacks a ready pod": ([*WEB, BLOCKED], "yes"),
    "status has lacked it for an hour": ([*WEB, counted_pdb("web", 3, 2, 60, minAvailable=2)], "web"),
    "status has a pod too many": ([*WEB, counted_pdb("web", 4, 4, minAvailable=3)], "no"),
    "status counts an unready pod": (
        [*with_second_pod(lambda pod: unready(pod, 60)), counted_pdb("web", 3, 3, minAvailable=2)],
        "no",
    ),
    "failed sync": ([*WEB, counted_pdb("web", 3, 2, reason="SyncFailed", minAvailable=2)], "no"),
    "handwritten status": ([*WEB, patched(BLOCKED, metadata={"creationTimestamp": None})], "no"),
    "young Job that an eviction fails": ([*WEB, *job("export", ["a1"], 1, backoffLimit=0)], "export"),
    "Job that completed after its pods were listed": (
        [*WEB, *completed(job("export", ["a1"], 60, backoffLimit=0))],
        "yes",
    ),
    "old Job that an eviction fails": ([*WEB, *job("export", ["a1"], 60, backoffLimit=0)], "no"),
}


@pytest.mark.parametrize(("cluster", "expected"), DRAINS.values(), ids=DRAINS)
def test_drain(cluster, expected):
    assert_answer(ask("drain a1", cluster), expected)


def scheduled_run(app):
    """Return a CronJob with a young run, whose pod has the label `app`."""
    run, pod = job("export-1", ["b1"], 1)
    cron_job = s.aged(m.manifest("batch/v1", "CronJob", "export", m.NAMESPACE), OLD)
    cron_job["spec"] = {"schedule": "0 * * * *", "jobTemplate": {"spec": run["spec"]}}
    owner = {"apiVersion": "batch/v1", "kind": "CronJob", "name": "export", "controller": True}
    return [
        cron_job,
        patched(run, metadata={"ownerReferences": [owner]}),
        patched(pod, metadata={"labels": {"app": app}}),
    ]


@pytest.mark.parametrize(
    ("app", "rule", "verdict"),
    [
        ("web", {"maxUnavailable": 1}, "no"),
        ("web", {"minAvailable": "50%"}, "no"),
        ("web", {"minAvailable": 2}, "yes"),
        ("export", {"maxUnavailable": 1}, "yes"),
    ],
)
def test_finished_run_of_a_cron_job_still_keeps_a_pdb_from_counting(app, rule, verdict):
    assert_answer(ask("drain a1", [*WEB, *scheduled_run(app)], [m.pdb("web", **rule)]), verdict)


@pytest.mark.parametrize(("node", "is_called_empty"), [("a1", False), ("b1", True)])
def test_drain_does_not_call_a_node_empty_if_its_pods_only_may_finish(node, is_called_empty):
    cluster = [*NODES, m.pdb("none", minAvailable=1), *job("export", ["a1"], 1, backoffLimit=0)]

    assert ("no pods" in " ".join(cli.ask(f"drain {node}", cluster).stdout.split())) is is_called_empty


@pytest.mark.parametrize(
    ("message", "age", "verdict"), [(THROTTLED, 0.3, "yes"), (THROTTLED, 60, "no"), ("not found", 0.3, "no")]
)
def test_explain_gives_a_throttled_pull_two_minutes(message, age, verdict):
    assert ask("explain -A", with_second_pod(lambda pod: pulling(pod, message, age)))["verdict"] == verdict


@pytest.mark.parametrize(("cpu", "verdict"), [(100, "yes"), (9000, "no")])
def test_explain_lets_an_ordered_replica_get_its_first_attempt(cpu, verdict):
    store, *pods = stateful_set("store", hosts(2), replicas=4)
    new_pod = s.pod("store-2", store, on="", age=0, spec=spec(cpu))

    assert ask("explain -A", [store, *pods, new_pod])["verdict"] == verdict


def refused_by_quota(used):
    """Return a Deployment whose third pod was refused, and the quota with its usage now."""
    live, replica_set, *pods = deployment("web", hosts(2), replicas=3)
    amounts = "requested: requests.cpu=1200m, used: requests.cpu=3600m, limited: requests.cpu=3600m"
    failure = s.condition("ReplicaFailure", "True", "FailedCreate", f"exceeded quota: team, {amounts}", 1)
    replica_set = patched(replica_set, spec={"replicas": 3}, status={"conditions": [failure]})
    quota = s.aged(m.quota({"requests.cpu": "3600m"}), OLD) | {"status": {"used": {"requests.cpu": used}}}
    return [live, replica_set, *pods, quota]


HOLDER = s.pod("tool", on="a1", spec=spec())


@pytest.mark.parametrize("command", ["simulate", "explain shop/deploy/web"])
def test_refusal_ends_when_a_change_frees_the_quota(command):
    cluster = [*refused_by_quota("3600m"), HOLDER]

    assert ask(command, cluster)["verdict"] == "no"
    assert ask(f"{command} --delete shop/pod/tool", cluster)["verdict"] == "yes"


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        pytest.param(refused_by_quota("2400m"), "yes", id="freed"),
        pytest.param([*refused_by_quota("3600m"), deleted(HOLDER)], "yes", id="about to be freed"),
        pytest.param(refused_by_quota("3600m"), "team", id="status is higher than the pods"),
        pytest.param([*refused_by_quota("3600m"), HOLDER], "no", id="in use"),
    ],
)
def test_quota_follows_its_pods(cluster, expected):
    assert_answer(ask("gate", cluster, [web(3)]), expected)


@pytest.mark.parametrize("command", ["simulate", "explain shop/pod/waiting"])
def test_waiting_pod_comes_before_a_replacement(command):
    waiting = s.unschedulable("waiting", None, spec=spec(nodeSelector={m.HOSTNAME: "a1"}))
    cluster = [*WEB, *FULL, waiting, patched(s.node("d1"), status={"allocatable": {"cpu": "1200m"}})]

    assert ask(f"{command} --delete shop/pod/web-old-0", cluster)["verdict"] == "yes"


def test_snapshot_stores_the_times_that_tell_what_is_young():
    cluster = [
        *NODES,
        *with_second_pod(lambda pod: unready(pod, 0.5)),
        *job("export", ["a1"], 60, activeDeadlineSeconds=7200),
        tainted_node("d1", CORDON, timeAdded=s.ago(2)),
    ]
    Path("dump.json").write_text(json.dumps(m.as_list(cluster)))
    for options in ([], ["--redact", "names"]):
        stored = cli.run("snapshot", "convert", "dump.json", "--to", "snapshot", *options).stdout

        assert s.ago(0.5) in stored
        assert s.ago(2) in stored
        assert "7200" in stored


def moving_between(name, old_node, new_node):
    """Return two nodes, and a rollout that has started to move two pods of 1500m from one to the other."""
    old, new = (spec(1500, tag, nodeSelector={m.HOSTNAME: node}) for tag, node in ((1, old_node), (2, new_node)))
    strategy = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    live = s.observed(m.deployment(name, 2, new, strategy=strategy), OLD, replicas=3)
    nodes = [s.node(node, zone=node[0]) for node in (old_node, new_node)]
    return [
        *nodes,
        live,
        *revision(live, "old", old, [old_node] * 2),
        *revision(live, "new", new, [new_node], 1, ready=False),
    ]


@pytest.mark.parametrize("bystanders", [1, 3], ids=["all combinations", "too many"])
@pytest.mark.parametrize(("cpu", "expected"), [(2000, "unknown"), (1000, "yes")])
def test_some_of_many_rollouts_may_finish(bystanders, cpu, expected):
    """Zone x is full only if the two rollouts into it finish, and the two out of it do not."""
    moves = [
        ("y1", "x1"),
        ("y2", "x2"),
        ("x3", "y3"),
        ("x4", "y4"),
        *((f"y{i}a", f"y{i}b") for i in range(bystanders)),
    ]
    cluster = [obj for index, move in enumerate(moves) for obj in moving_between(f"app{index}", *move)]

    report = ask("capacity --target 1", cluster, [m.deployment("web", 1, spec(cpu, nodeSelector={m.ZONE: "x"}))])

    assert (report["verdict"], bool(named_by("under-way", report))) == (expected, expected == "unknown")
