"""Released simulation helpers work under their old import paths. Only names of release e71f75c are used."""

from pkgutil import resolve_name
from types import SimpleNamespace

import pytest

import kschedctl
from tests.support.compat import OPTIONS, URGENT, cluster_of
from tests.support.whatif import controlled, made, objects, pod, workload

pytestmark = pytest.mark.filterwarnings("ignore:kschedctl.*is deprecated")

RUNNERS = ["queue.simulator:Simulator", "queue.in_flight:InFlight"]


def old(path):
    return resolve_name(f"kschedctl.whatif.{path}")


def start(*more):
    session = cluster_of(*more).session
    return session, old("world.world:World")(session.objects)


def new_task(session, world, manifest):
    created = old("world.world:Created")(made(manifest), old("world.world:PodOrigin").NEW)
    return old("simulate:enter")(session, world, created)


@pytest.mark.parametrize("name", RUNNERS)
def test_legacy_runner_preempts_and_reschedules_victim(name):
    session, world = start(URGENT)
    runner = old(name)(session, world.workload_of, inspect=lambda decision: decision.outcome)
    huge = new_task(session, world, pod("huge", cpu="9"))
    runner.submit([*old("simulate:pending_tasks")(session, world), huge])
    runner.settle()
    runner.finish()
    assert {task.pod.name: task.node for task in runner.tasks} == {"urgent": "a", "huge": None, "web": "b"}
    assert (runner.unplaced, huge.inspected) == ([huge], "Unschedulable")
    assert (runner.seconds > 0) == name.endswith("InFlight")
    evictions = list(runner.evictions)
    old("queue.task:without")(evictions, runner.successor(session.find("default", "web").id))
    assert [(eviction.successor, eviction.retired) for eviction in evictions] == [(None, True)]


def test_legacy_runners_accept_their_old_options():
    session, world = start(URGENT)
    runner = old(RUNNERS[0])(session, world.workload_of, single_pass=True, recreate_victims=False)
    runner.submit(old("simulate:pending_tasks")(session, world))
    runner.settle()
    assert [task.node for task in runner.tasks] == ["a"]

    session, world = start(URGENT)
    rests = []
    runner = old(RUNNERS[1])(session, world.workload_of, until=5, tells=True, rested=lambda: rests.append(1))
    old("simulate:run")(world, runner)
    assert ([task.pod.name for task in runner.unplaced], bool(rests), bool(runner.story)) == (
        ["urgent"],
        True,
        True,
    )

    session, world = start(URGENT)
    runner = old("queue.replay:ReplayRunner")(session, world.workload_of, old("queue.replay:Replay")())
    old("simulate:run")(world, runner)
    assert (runner.unplaced, len(runner.queue_result.lengths) > 0) == ([], True)


@pytest.mark.parametrize("name", RUNNERS)
def test_legacy_run_schedules_drained_and_new_pods(name):
    loaded = cluster_of().session
    plan = old("simulate:Plan")(
        objects(workload("Deployment", "api", 1)), changes=[old("world.changes:DrainNodes")("a")]
    )
    world = old("simulate:changed_world")(loaded.objects, plan, loaded.scheduler.configuration)
    runner = old(name)(loaded.with_objects(world.objects, OPTIONS), world.workload_of)
    assert old("simulate:run")(world, runner) == []
    assert [(task.origin, task.node) for task in runner.tasks] == [("displaced", "b"), ("new", None)]


@pytest.mark.parametrize("name", RUNNERS)
def test_legacy_old_pod_tracking_follows_replacement_after_eviction(name):
    session, world = start()
    runner = old(name)(session, world.workload_of)
    rolling = old("updates.rolling_update")
    (web,) = rolling.old_pods(runner, world.pods)
    runner.evict(web.id)
    runner.settle()
    (now,) = rolling.still_there(runner, [web])
    assert (runner.runs(web.id), now.bound, rolling.stuck_text(runner.tasks)) == (False, True, "")
    rolling.take_away(runner, [now])
    runner.settle()
    assert (runner.tasks, session.cluster.usage.pod_count.sum()) == ([], 0)


def test_legacy_rollout_helpers_distinguish_statefulset_from_deployment():
    database, deployment = objects(workload("StatefulSet", "db", 2), workload("Deployment", "db", 2))
    pods = [old("updates.rolling_update:OldPod")(i, f"db-{i}", "a") for i in range(3)]
    task = new_task(*start(), pod("db-1"))
    rolling = old("updates.rolling")
    assert old("updates.rolling_members:in_turn")(database, [task], pods) == [
        (pods[2], None),
        (pods[1], task),
    ]
    assert [len(rolling.replaced(w, [task], pods)) for w in (database, deployment)] == [2, 0]
    assert [rolling.takes_away_pending(w, task.pod) for w in (database, deployment)] == [False, True]


def test_legacy_losses_reschedules_pods_of_removed_nodes():
    session, world = start()
    losses = old("disruption.losses:Losses")(session, world.workload_of)
    mark = session.cluster.mark()
    losses.cordon(["a"])
    assert [task.node for task in losses.empty("a")] == ["b"]
    losses.delete(["a"])
    assert [task.name for task in losses.unplaced_without({"b"})] == ["default/web"]
    session.cluster.undo_to(mark)
    assert losses.unplaced_without({"b"}) == losses.unplaced_without({"a"}) == ()


@pytest.mark.parametrize(("nodes", "failures", "stuck"), [("a", 0, None), ("ab", 0, "a"), ("b", 1, "b")])
def test_legacy_removal_proof_finds_first_unremovable_node(nodes, failures, stuck):
    arguments = (
        cluster_of().session,
        OPTIONS,
        old("simulate:Plan")(),
        old("fleet.failures:Survival")(failures),
    )
    assert old("fleet.removal_proof:RemovalProof")(*arguments).first_stuck(list(nodes)) == stuck


def test_legacy_quota_ledger_admits_pod_after_another_is_deleted():
    quota = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "q"},
        "spec": {"hard": {"pods": "1"}},
    }
    session, world = start(quota)
    ledger = old("queue.quotas:QuotaLedger")(session, session)
    task = new_task(session, world, pod("new"))
    assert (ledger.admits(task), ledger.notes) == (False, [])
    assert (ledger.gone(session.find("default", "web").pod), len(ledger.notes)) == ([task], 1)


def test_legacy_replacing_creates_one_replacement_pod():
    session = cluster_of().session
    replacing = old("queue.replacing:Replacing")(session)
    web = session.find("default", "web").pod
    assert [[new.name for new in replacing.replacements(web, gone=g)] for g in (False, True)] == [
        ["web-1"],
        [],
    ]


def test_legacy_placing_preempts_only_when_requested():
    session = cluster_of(URGENT).session
    names = old("transaction.names:PodNames")(session)
    mark = session.cluster.mark()
    kubelet = old("queue.kubelet:Kubelet")(session.scheduler.configuration)
    placing = old("transaction.placing:Placing")(session, names, kubelet, diagnose=True)
    assert placing.place(names.find("urgent"), None).node is None
    answer = placing.place(names.find("urgent"), None, preempt=True)
    assert (answer.node, answer.evicted, names.find("web")) == ("a", ("default/web",), None)
    session.cluster.undo_to(mark)
    assert names.find("default/web").name == "web"


def test_legacy_preemption_helpers_accept_scheduler_argument():
    session = cluster_of(URGENT).session
    decision = session.scheduler.decide(session.find("default", "urgent"), session.cluster)
    study = old("judgement.preemption:study")(scheduler=session.scheduler, decision=decision)
    for cascade in (study.cascade, old("judgement.cascade:cascade")(session.scheduler, decision, most=10)):
        assert (cascade.placed_on, cascade.cut, [v.node for v in cascade.victims]) == ("a", False, ["b"])


@pytest.mark.parametrize("detail", [False, True])
def test_legacy_inspector_suggests_fixes(detail):
    cluster = cluster_of(pod("big", cpu="2100m"))
    head = resolve_name("kschedctl.questions.heads:head_of")(cluster)
    inspector = resolve_name("kschedctl.questions.inspectors:inspector")(cluster, head, detail=detail, suggest=True)
    result = old("simulate:simulate")(cluster.session, OPTIONS, old("simulate:Plan")(), inspector=inspector)
    assert result.tasks[0].inspected.suggestions


def test_legacy_helpers_detect_other_scheduler_from_message():
    module = resolve_name("kschedctl.reports.simulate.other_schedulers")
    (group,) = kschedctl.simulate(
        cluster_of(pod("p", schedulerName="volcano")), kschedctl.SimulationQuestion()
    ).pending
    assert "(volcano)" in module.told(group.message)
    assert module.told(message="other") == "other"
    groups = [
        group,
        SimpleNamespace(pods=["q"], message=group.message),
        SimpleNamespace(pods=["r"], message=""),
    ]
    assert module.left_to_others(groups) == ["default/p", "q"]


def test_legacy_member_order_creates_statefulset_pods_in_order():
    session, world = start(workload("StatefulSet", "db", 3))
    tasks = [new_task(session, world, pod(f"db-{i}", owner=controlled("StatefulSet", "db"))) for i in range(3)]
    order = old("queue.member_order:MemberOrder")(session)
    assert order.enter(tasks) == tasks[:1]
    assert order.placed(tasks[0]) == []
    tasks[0].node = "a"
    assert order.placed(tasks[0]) == [tasks[1]]
    order.tell()
    assert [task.waits_for for task in tasks] == ["", "", "db-1"]


def test_legacy_world_lists_created_and_displaced_pods():
    _, world = start()
    owner = made(workload("ReplicaSet", "api", 1))
    old("world.scale:create")(world, owner, resolve_name("kschedctl.workloads:expand")(owner), batch=None)
    world.create([made(pod("new"))], batch=None)
    world.displace(world.pods_on(["a"])[0])
    assert [created.pod.name[:3] for created in world.created] == ["api", "new"]
    assert (world.origins, world.came_from) == ({("default", "web"): "displaced"}, {("default", "web"): "a"})


def test_legacy_deployed_workload_lists_its_old_pods():
    _, world = start(workload("StatefulSet", "db", 1), pod("db-0", "a", owner=controlled("StatefulSet", "db")))
    rolling = old("world.world:RolloutMode").ROLLING
    old("world.release:release")(world, made(workload("StatefulSet", "db", 1, cpu="2")), rolling)
    (deployed,) = world.deployed.values()
    assert ([running.name for running in deployed.old], deployed.rolls) == (["db-0"], True)
    assert old("world.world:Deployed")(rolling, deployed.before, deployed.old).old == deployed.old
