"""A pass accounts for every pod of the input. Each false pass here has a healthy twin."""

from dataclasses import dataclass

import pytest

import kschedctl
from kschedctl.simulation.controllers import registry
from kschedctl.simulation.controllers.controller import Controller
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.moving_clusters import (
    HOURS,
    IN_PLACE,
    NODES,
    OLD,
    ask,
    assert_answer,
    counted_pdb,
    deleted,
    deployment,
    hosts,
    job,
    named_by,
    pods_deleted,
    pulling,
    rolling,
    spec,
    stateful_set,
    tainted_node,
    web,
    worker,
    workers,
)

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WEB = deployment("web", hosts(3))
UNREACHABLE = "node.kubernetes.io/unreachable"
NOT_READY = "node.kubernetes.io/not-ready"


def deciding(report):
    """Return the verdict, or the workload or node on which an unknown depends."""
    names = named_by("under-way", report)
    return names[0].split("-")[0] if names and report["verdict"] == "unknown" else report["verdict"]


def with_deadline(manifest, seconds):
    return patched(manifest, spec={"progressDeadlineSeconds": seconds})


def store(cpu=1200, tag=1):
    return m.stateful_set("store", 6, spec(cpu, tag, terminationGracePeriodSeconds=HOURS))


LIVE_STORE = s.observed(store(), OLD, replicas=6)
STORE = [LIVE_STORE, *(s.pod(f"store-{i}", LIVE_STORE, node, OLD) for i, node in enumerate(hosts(6)))]


def scaled_down(minutes_left):
    return pods_deleted(workers(6, replicas=0), -minutes_left)


SLOW_PODS = {
    "hours of grace are left": (scaled_down(360), [web(5)], "worker"),
    "minutes are left": (scaled_down(9), [web(5)], "yes"),
    "their capacity is not needed": (scaled_down(360), [web(3)], "yes"),
    "it is not enough": (scaled_down(360), [web(10)], "no"),
    "the release waits that long": (scaled_down(30), [with_deadline(web(5), 3600)], "yes"),
    "the release gives up sooner": (scaled_down(9), [with_deadline(web(5), 120)], "worker"),
    "the release scales them down": (workers(6), [worker(4), web(5)], "worker"),
    "it scales down quick pods": (workers(6, 30), [worker(4, 30), web(5)], "yes"),
    "it scales them down beside free capacity": (workers(4), [worker(2), web(5)], "yes"),
    "it scales up beside its own old pods": (scaled_down(360), [worker(2)], "worker"),
    "a rollout waits for its own pods": (workers(6), [worker(6, tag=2, strategy=IN_PLACE)], "worker"),
    "a Recreate cannot create them before": (workers(6), [worker(6, tag=2, strategy={"type": "Recreate"})], "yes"),
    "a surge runs out of capacity": (workers(5), [worker(5, tag=2)], "worker"),
    "old pods take the capacity for another's surge": (workers(4), [worker(4, tag=2), web(3, 2)], "worker"),
    "there is capacity for both": (workers(2), [worker(2, tag=2), web(3, 2)], "yes"),
    "a StatefulSet waits for its own pods": (STORE, [store(tag=2)], "yes"),
    "it shrinks in a full cluster": (STORE, [store(1100)], "yes"),
    "it shrinks for another workload": (STORE, [store(100), web(5)], "store"),
}


@pytest.mark.parametrize(("neighbors", "release", "expected"), SLOW_PODS.values(), ids=SLOW_PODS)
def test_slow_pod_is_a_doubt_if_it_decides(neighbors, release, expected):
    assert deciding(ask("gate", [*WEB, *neighbors], release)) == expected


@pytest.mark.parametrize(("grace", "expected"), [(HOURS, "worker"), (30, "yes")])
def test_pruned_workload_may_be_slow(grace, expected):
    cluster = [*WEB, *workers(6, grace)]

    assert deciding(ask("gate --base old.json", cluster, [web(5)], old=[web(3), worker(6, grace)])) == expected


@pytest.mark.parametrize(("grace", "expected"), [(HOURS, "worker"), (30, "yes")])
def test_preemptor_waits_for_its_victim(grace, expected):
    cluster = [s.pod(f"quick-{index}", on=node, spec=spec(priority=5)) for index, node in enumerate(hosts(8))]
    cluster.append(s.pod("worker", on="c1", spec=spec(terminationGracePeriodSeconds=grace)))
    urgent = m.pod("urgent", spec(priorityClassName="urgent"))

    assert deciding(ask("simulate", [*cluster, m.priority_class("urgent", 1000)], [urgent])) == expected


@pytest.mark.parametrize(
    "command",
    [
        "simulate --scale shop/deploy/web=5",
        "capacity shop/deploy/web --target 2",
        "check --fail-on degraded",
        "drain a1",
    ],
)
@pytest.mark.parametrize(("minutes_left", "expected"), [(360, "worker"), (1, "yes")])
def test_every_question_about_the_future_accounts_for_pods(command, minutes_left, expected):
    assert deciding(ask(command, [*WEB, *scaled_down(minutes_left)])) == expected


def test_doubt_gives_the_time():
    report = ask("gate", [*WEB, *scaled_down(359)], [web(5)])

    assert "6 h" in next(finding["message"] for finding in report["findings"] if finding["code"] == "under-way")


def soaking(workload, seconds):
    return patched(workload, spec={"minReadySeconds": seconds, "progressDeadlineSeconds": 7200})


def soaking_rollout(seconds):
    live, *rest = rolling("search", 2, hosts(2), hosts(2, 2))
    return [soaking(live, seconds), *rest]


def database(replicas, grace, cpu=1200, **fields):
    return m.stateful_set("db", replicas, spec(cpu, terminationGracePeriodSeconds=grace), **fields)


def six_replicas(grace, *, is_shrinking=False, **fields):
    live = s.observed(database(1 if is_shrinking else 6, grace, **fields), OLD, replicas=6)
    *pods, last = (s.pod(f"db-{index}", live, node, OLD) for index, node in enumerate(hosts(6)))
    return [live, *pods, deleted(last, -grace / 60) if is_shrinking else last]


PARALLEL = {"podManagementPolicy": "Parallel"}


def cache(replicas):
    return m.stateful_set("cache", replicas, spec(), **PARALLEL)


PACED_PODS = {
    "new pods must be ready for an hour": (soaking_rollout(3600), [web(7)], "search"),
    "or for seconds": (soaking_rollout(10), [web(7)], "yes"),
    "their surge is not needed": (soaking_rollout(3600), [web(5)], "yes"),
    "the release's own rollout soaks": (workers(4, 30), [soaking(worker(4, 30, tag=2), 3600), web(5)], "worker"),
    "it soaks alone": (workers(5, 30), [soaking(worker(5, 30, tag=2), 3600)], "yes"),
    "one round is too long": (workers(5, 30), [soaking(worker(5, 30, 10, strategy=IN_PLACE), 700), web(8)], "worker"),
    "each round is progress": (workers(5, 30), [soaking(worker(5, 30, 10, strategy=IN_PLACE), 200), web(8)], "yes"),
    "a scale-down does not soak": (workers(6, 30), [soaking(worker(1, 30), 3600), web(8)], "yes"),
    "replicas go one after another": (six_replicas(280, is_shrinking=True), [cache(5)], "db"),
    "each of them is a Deployment's progress": (six_replicas(280, is_shrinking=True), [web(8)], "yes"),
    "the first two are enough": (six_replicas(280, is_shrinking=True), [cache(2)], "yes"),
    "each of them is quick": (six_replicas(30, is_shrinking=True), [cache(5)], "yes"),
    "the release removes them": (six_replicas(280), [database(1, 280), cache(5)], "db"),
    "it removes them in parallel": (six_replicas(280, **PARALLEL), [database(1, 280, **PARALLEL), cache(5)], "yes"),
    "it shrinks them in turn": (six_replicas(280, **PARALLEL), [database(6, 280, 10, **PARALLEL), cache(5)], "db"),
}


@pytest.mark.parametrize(("neighbors", "release", "expected"), PACED_PODS.values(), ids=PACED_PODS)
def test_wait_before_a_deletion_counts_toward_its_time(neighbors, release, expected):
    assert deciding(ask("gate", [*WEB, *neighbors], release)) == expected


def test_deleted_stateful_set_loses_all_pods_at_once():
    assert deciding(ask("gate --delete shop/sts/db", [*WEB, *six_replicas(280)], [web(8)])) == "yes"


@pytest.mark.parametrize(("terminating_count", "expected"), [(0, "engine"), (1, "engine"), (6, "yes")])
def test_deleted_workload_is_certain_to_go_once_all_its_pods_terminate(terminating_count, expected):
    live, replica_set, *pods = deployment("engine", hosts(6))
    engine = [deleted(live, 1), replica_set, *pods_deleted(pods[:terminating_count]), *pods[terminating_count:]]

    assert deciding(ask("gate", [*WEB, *engine], [web(8)])) == expected


def owned_by(api_version, kind, pod):
    owner = {"apiVersion": api_version, "kind": kind, "name": "db", "controller": True}
    return patched(pod, metadata={"ownerReferences": [owner]})


def operator_pod(node):
    return owned_by("example.com/v1", "Database", s.pod("db-1", on=node, spec=spec()))


def down(key=UNREACHABLE):
    return tainted_node("d1", key, effect="NoExecute")


def tolerating(objects, **fields):
    tolerations = [{"operator": "Exists", "effect": "NoExecute", **fields}]
    return [patched(obj, spec={"tolerations": tolerations}) if obj["kind"] == "Pod" else obj for obj in objects]


FIVE = deployment("engine", hosts(5))
STRANDED = deployment("db", ["d1"])
STRANDED_SET = stateful_set("db", ["d1"])
MAINTENANCE = down("example.com/maintenance")
EXPORT = job("db", ["c1"], age=60)

# Beside web and five other pods, one slot is free. The release takes it.
RETURNING_PODS = {
    "an operator may create its pod again": ([deleted(operator_pod("c1"))], "db"),
    "also from a cordoned node": (
        [tainted_node("d1", "node.kubernetes.io/unschedulable"), deleted(operator_pod("d1"))],
        "db",
    ),
    "a Job has yet to replace its pod": (pods_deleted(EXPORT), "db"),
    "a suspended Job does not": ([patched(EXPORT[0], spec={"suspend": True}), deleted(EXPORT[1])], "yes"),
    "nothing creates a bare pod again": ([deleted(s.pod("db-1", on="c1", spec=spec()))], "yes"),
    "a node is unreachable": ([down(), *tolerating(STRANDED, tolerationSeconds=300)], "d1"),
    "a node is not ready": ([down(NOT_READY), *tolerating(STRANDED, tolerationSeconds=300)], "d1"),
    "its pod is tolerated until the node is deleted": ([down(), *tolerating(STRANDED)], "d1"),
    "its evicted replica has yet to be created": ([down(), *pods_deleted(STRANDED_SET, 30)], "d1"),
    "its evicted pod is no longer wanted": ([down(), *pods_deleted(deployment("db", ["d1"], replicas=0), 30)], "yes"),
    "its DaemonSet pod cannot move": ([down(), owned_by("apps/v1", "DaemonSet", operator_pod("d1"))], "yes"),
    "its bare pod cannot move": ([down(), s.pod("db-1", on="d1", spec=spec())], "yes"),
    "another taint has yet to evict a pod": ([MAINTENANCE, *STRANDED], "d1"),
    "another taint is tolerated forever": ([MAINTENANCE, *tolerating(STRANDED)], "yes"),
}


@pytest.mark.parametrize(("neighbors", "expected"), RETURNING_PODS.values(), ids=RETURNING_PODS)
def test_pod_that_may_come_back_needs_capacity(neighbors, expected):
    assert deciding(ask("gate", [*WEB, *FIVE, *neighbors], [web(4)])) == expected
    assert deciding(ask("gate", [*WEB, *deployment("engine", hosts(4)), *neighbors], [web(4)])) == "yes"


def cron_job(policy, cpu=1200):
    template = {"metadata": {"labels": {"app": "sync"}}, "spec": spec(cpu) | {"restartPolicy": "Never"}}
    fields = {"schedule": "0 3 * * *", "concurrencyPolicy": policy, "jobTemplate": {"spec": {"template": template}}}
    return m.manifest("batch/v1", "CronJob", "sync", m.NAMESPACE, spec=fields)


def runs(count, *, is_stuck):
    live = s.aged(cron_job("Allow"), OLD)
    objects = [live]
    for index, node in enumerate(hosts(count)):
        run = s.job(f"sync-{index + 1}", 60, live, spec(tag="run"), active=1)
        pod = s.pod(f"sync-{index + 1}-x", run, node, 60)
        objects += [run, pulling(pod, "not found", 60) if is_stuck else pod]
    return objects


@pytest.mark.parametrize(
    ("earlier_runs", "manifest", "replicas", "expected"),
    [
        pytest.param(runs(1, is_stuck=False), cron_job("Forbid"), 8, "yes", id="a run and the next are one"),
        pytest.param(runs(1, is_stuck=False), cron_job("Replace"), 8, "yes", id="also if it is replaced"),
        pytest.param(runs(1, is_stuck=False), cron_job("Forbid", 100), 8, "yes", id="the next is smaller"),
        pytest.param(runs(1, is_stuck=False), cron_job("Forbid", 100), 9, "sync", id="the difference is needed"),
        pytest.param(runs(4, is_stuck=False), cron_job("Forbid"), 8, "sync", id="further runs may last"),
        pytest.param(runs(4, is_stuck=True), cron_job("Forbid"), 8, "no", id="stuck runs stay"),
        pytest.param(runs(4, is_stuck=True), cron_job("Forbid"), 5, "yes", id="no run starts beside them"),
        pytest.param(runs(4, is_stuck=True), cron_job("Forbid", 10), 6, "sync", id="a smaller one frees nothing"),
        pytest.param(runs(4, is_stuck=True), cron_job("Replace"), 8, "sync", id="until the next schedule"),
        pytest.param(runs(4, is_stuck=True), cron_job("Replace"), 4, "yes", id="which does not decide"),
    ],
)
def test_next_run_takes_the_place_of_one_run(earlier_runs, manifest, replicas, expected):
    assert deciding(ask("gate", [*WEB, *earlier_runs], [manifest, web(replicas)])) == expected


def counted_quota(entry, amount):
    return s.aged(m.quota({entry: amount}), OLD) | {"status": {"used": {entry: amount}}}


JUST_STARTED = s.pod("tool", on="a1", age=0, spec=spec(10))
FINISHED = [s.pod(f"done-{index}", on="a1", phase="Succeeded") for index in range(2)]
GPU = "example.com/gpu"
GPU_CLASS = m.manifest("resource.k8s.io/v1", "DeviceClass", "gpu", spec={"extendedResourceName": GPU})


@pytest.mark.parametrize(
    ("entry", "others", "is_recounted"),
    [
        ("pods", FINISHED, True),
        ("count/pods", FINISHED, False),
        ("count/pods", [], False),
        (f"requests.{GPU}", [], True),
        (f"requests.{GPU}", [GPU_CLASS], False),
        ("requests.deviceclass.resource.kubernetes.io/gpu", [], False),
    ],
)
def test_quota_is_recounted_only_from_all_that_it_counts(entry, others, is_recounted):
    report = ask("gate", [*WEB, JUST_STARTED, counted_quota(entry, "6"), *others], [web(4)])

    assert named_by("assumed-finished", report) == (["team"] if is_recounted else [])


@pytest.mark.parametrize(("finished", "verdict"), [(FINISHED, "no"), (FINISHED[:1], "yes")])
def test_snapshot_shows_the_finished_pods_of_a_quota(finished, verdict):
    items = [*NODES, *WEB, JUST_STARTED, counted_quota("count/pods", "6"), *finished]
    snapshot = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "takenAt": s.ago(0), "items": items}

    assert cli.ask_json("gate --no-fixes", snapshot, [web(4)]).report["verdict"] == verdict


def full_quota(entry, hard):
    return s.aged(m.quota({entry: str(hard)}), OLD) | {"status": {"used": {entry: "4"}}}


@pytest.mark.parametrize(("grace", "hard", "expected"), [(HOURS, 4, "worker"), (30, 4, "yes"), (HOURS, 5, "yes")])
def test_slow_pod_on_a_closed_node_keeps_its_quota(grace, hard, expected):
    *controllers, pod = workers(1, grace)
    cordoned = tainted_node("d1", "node.kubernetes.io/unschedulable")
    cluster = [*WEB, cordoned, full_quota("pods", hard), *controllers, patched(pod, spec={"nodeName": "d1"})]

    assert deciding(ask("gate", cluster, [worker(0, grace), web(4)])) == expected


@pytest.mark.parametrize(
    ("entry", "hard", "expected"), [("count/pods", 5, "d1"), ("count/pods", 6, "yes"), ("pods", 5, "yes")]
)
def test_pod_of_a_dead_node_stays_stored_beside_its_replacement(entry, hard, expected):
    cluster = [*WEB, down(), *tolerating(STRANDED, tolerationSeconds=300), full_quota(entry, hard)]

    assert deciding(ask("gate", cluster, [web(4)])) == expected


@pytest.mark.parametrize(
    ("taint", "entry", "minutes_left", "expected"),
    [
        (UNREACHABLE, "count/pods", 1, "no"),
        (NOT_READY, "count/pods", 1, "worker"),
        (NOT_READY, "pods", 60, "worker"),
        (NOT_READY, "pods", 1, "yes"),
    ],
)
def test_pod_that_terminates_on_a_dead_node_keeps_its_quota(taint, entry, minutes_left, expected):
    *controllers, pod = pods_deleted(workers(1, replicas=0), -minutes_left)
    cluster = [*WEB, down(taint), *controllers, patched(pod, spec={"nodeName": "d1"})]

    assert deciding(ask("gate", [*cluster, full_quota(entry, 4)], [web(4)])) == expected
    assert deciding(ask("gate", [*cluster, full_quota(entry, 5)], [web(4)])) == "yes"


def web_on(nodes):
    return tolerating(deployment("web", nodes), tolerationSeconds=300)


def leaving(objects):
    """Let the last pod be halfway through its grace period."""
    return [*objects[:-1], deleted(objects[-1], -0.25)]


STRANDED_PODS = {
    "its own pod": ([*web_on([*hosts(2), "d1"]), *deployment("db", ["a1"])], "d1"),
    "that of another workload": ([*WEB, *tolerating(STRANDED, tolerationSeconds=300)], "d1"),
}


@pytest.mark.parametrize("taint", [NOT_READY, UNREACHABLE])
@pytest.mark.parametrize(("pods", "doubt"), STRANDED_PODS.values(), ids=STRANDED_PODS)
@pytest.mark.parametrize(("deadline", "hard", "is_doubted"), [(120, 5, True), (120, 6, False), (600, 5, False)])
@pytest.mark.rotates("taint")
def test_quota_drops_a_stranded_pod_only_when_it_resyncs(taint, pods, doubt, deadline, hard, is_doubted):
    report = ask("gate", [down(taint), *pods, full_quota("pods", hard)], [with_deadline(web(3, 2), deadline)])

    assert deciding(report) == (doubt if is_doubted else "yes")


@pytest.mark.parametrize(
    ("entry", "deadline", "hard", "expected"),
    [("pods", 120, 4, "web"), ("pods", 120, 5, "yes"), ("pods", 600, 4, "yes"), ("count/pods", 600, 4, "web")],
)
def test_successor_inherits_no_quota_from_a_stranded_pod(entry, deadline, hard, expected):
    cluster = [down(NOT_READY), *leaving(deployment("web", [*hosts(3), "d1"], replicas=3)), full_quota(entry, hard)]

    assert deciding(ask("gate", cluster, [with_deadline(web(3, 2), deadline)])) == expected


class Forgetful(Controller):
    def reconcile(self, api_state):
        for pod in api_state.pods_in(m.NAMESPACE):
            if pod.metadata.labels.get("app") == "engine":
                api_state.delete_pod(pod)


@pytest.mark.parametrize(("replicas", "expected"), [(6, "engine"), (4, "yes")])
def test_shortcut_without_a_reason_causes_no_pass(monkeypatch, replicas, expected):
    monkeypatch.setattr(registry, "CONTROLLERS", [Forgetful, *registry.CONTROLLERS])

    assert deciding(ask("gate", [*WEB, *FIVE], [web(replicas)])) == expected


def test_change_of_a_program_is_a_reason():
    @dataclass
    class DeleteEngine:
        def apply(self, api_state):
            Forgetful().reconcile(api_state)

    ask("simulate", [*WEB, *FIVE], [web(6)])
    question = kschedctl.SimulationQuestion(manifests=["release.json"], changes=[DeleteEngine()])

    assert kschedctl.simulate(kschedctl.Cluster.load("cluster.json"), question).verdict == "yes"


NEW_NODE = tainted_node("d1", NOT_READY, age=1)


def untried(**fields):
    return s.pod("fresh", on="", age=0, spec=spec(**fields))


def node_of(name, report):
    return next(pod["node"] for pod in report["pods"] if pod["name"] == name)


@pytest.mark.parametrize("release", [[], [m.pod("tiny", spec(10))]], ids=["alone", "beside a change"])
def test_untried_pod_does_not_wait_for_a_new_node(release):
    assert node_of("fresh", ask("simulate", [*WEB, *FIVE, NEW_NODE, untried()], release)) == "c1"


def test_untried_pod_preempts_by_the_recorded_status_of_a_pdb():
    outdated = [counted_pdb("web", 3, 2, minAvailable=2), counted_pdb("engine", 7, 7, minAvailable=6)]
    cluster = [*WEB, *deployment("engine", hosts(6)), *outdated, NEW_NODE, untried(priority=1000)]
    report = ask("simulate", cluster)

    assert [eviction["pod"].split("-")[0] for eviction in report["evictions"]] == ["shop/engine"]


def test_what_is_certain_still_helps_a_pod_that_the_scheduler_could_not_place():
    cluster = [*WEB, *FIVE, deleted(s.pod("tool", on="c1", spec=spec())), untried()]

    assert_answer(ask("simulate", cluster), "yes")


def test_untried_pod_does_not_make_a_young_symptom_a_failure():
    *rollout, last = rolling("engine", 3, hosts(1), hosts(3))
    throttled = pulling(last, "pull QPS exceeded", 0.3)

    assert_answer(ask("simulate", [*rollout, throttled, untried()]), "yes")
