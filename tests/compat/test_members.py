"""Methods, arguments and stepping classes of e71f75c. That release gives the same results."""

import pytest

import kschedctl
from kschedctl.plugin_api import PluginArgs
from tests.support.builders import old
from tests.support.whatif import controlled, made, node, objects, owned_replica_set, pod, replica, workload

pytestmark = pytest.mark.filterwarnings("ignore:kschedctl.*is deprecated")

RUNNERS = ["whatif.queue.simulator:Simulator", "whatif.queue.in_flight:InFlight"]
WEB = [replica(f"web-{i}", "a", labels={"app": "web"}, cpu="1") for i in range(3)]


def start(*data):
    session = kschedctl.Cluster(objects(node("a"), node("b"), *data), kschedctl.scheduler_of()).session
    return session, old("whatif.world.world:World")(session.objects)


def pdb(minimum):
    spec = {"minAvailable": minimum, "selector": {"matchLabels": {"app": "web"}}}
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "web"},
        "spec": spec,
    }


@pytest.mark.parametrize("runner_path", RUNNERS)
@pytest.mark.parametrize(
    ("path", "kind", "cpu", "expected"),
    [
        ("rolling_deployment:DeploymentRoll", "Deployment", "1", (3, 2, 0, False)),
        ("rolling_members:MembersRoll", "StatefulSet", "4", (2, 2, 0, False)),
        ("rolling_daemons:DaemonRoll", "DaemonSet", "4", (2, 2, 0, False)),
        ("rolling:roll_of", "Deployment", "4", (1, 0, 2, True)),
        ("rolling:roll_of", "StatefulSet", "5", (1, 0, 1, True)),
    ],
)
def test_legacy_rollout_classes_run_step_by_step(runner_path, path, kind, cpu, expected):
    owner = workload(kind, "web", None if kind == "DaemonSet" else 2, cpu=cpu)
    sets = [owned_replica_set("web", workload(kind, "web", 2))] if kind == "Deployment" else []
    reference = controlled("ReplicaSet" if sets else kind, "web")
    session, world = start(owner, sets, [pod(f"web-{i}", on, owner=reference, cpu="1") for i, on in enumerate("ab")])
    runner = old(runner_path)(session, world.workload_of)
    created = old("whatif.world.world:Created")
    origin = old("whatif.world.world:PodOrigin").NEW
    pods = old("workloads:expand")(made(owner), nodes=world.nodes).pods
    new = [old("whatif.simulate:enter")(session, world, created(p, origin)) for p in pods]
    before = old("whatif.updates.rolling_update:old_pods")(runner, world.pods)
    roll = old(f"whatif.updates.{path}")(runner, made(owner), new, before)
    while roll.step():
        runner.settle()
    result = roll.result()
    assert (result.steps, result.updated, result.old, bool(result.stuck)) == expected
    assert sum(task.placed for task in new) == result.updated
    assert session.cluster.usage.pod_count.sum() == result.updated + result.old


@pytest.mark.parametrize("runner_path", RUNNERS)
@pytest.mark.parametrize(("minimum", "expected"), [(1, [1, 1, 2]), (2, [1, 2, 3]), (3, [0, 0, 0])])
def test_legacy_drain_evicts_in_batches_limited_by_pdb(runner_path, minimum, expected):
    session, world = start(WEB, pdb(minimum))
    plan = old("whatif.disruption.drain_plan")
    runner = old(runner_path)(session, world.workload_of)
    waves = old("whatif.disruption.waves:Waves")(runner, old("whatif.disruption.budgets:Budgets")(world))
    pods = [plan.Drained(p, world.workload_of(p), plan.Treatment.EVICT) for p in world.pods]
    assert (waves.run(pods), [p.wave for p in pods]) == (max(expected), expected)
    assert {(waves.is_still_there(p), not (p.task and p.task.placed)) for p in pods} == {(minimum == 3,) * 2}


def test_legacy_pdb_accounting_tracks_healthy_pods():
    _, world = start(WEB, pdb(2))
    budgets = old("whatif.disruption.budgets:Budgets")(world)
    web = world.pods[0]
    (budget,) = budgets.of(web)
    budgets.lose(web)
    budget.charge()
    budget.credit()
    assert (budget.healthy, budgets.refusing(web), budget.rule()) == (2, [budget], "minAvailable 2")
    budgets.recover(web)
    assert (budget.healthy, budgets.refusing(web)) == (3, [])


def test_custom_change_can_displace_recreate_and_create_pods():
    class Shuffle:
        def apply(self, world):
            first, second, _ = world.pods
            assert not world.is_replaced_once_gone(first)
            world.displace(first)
            world.recreate(second)
            world.create([made(pod("extra", cpu="9"))])

    session = start(WEB)[0]
    simulate = old("whatif.simulate")
    result = simulate.simulate(session, session.scheduler.options, simulate.Plan(changes=[Shuffle()]))
    tasks = {task.pod.name: (task.placed, task.running_on or "") for task in result.tasks}
    assert tasks == {"web-0": (True, "a"), "web-1": (True, "a"), "extra": (False, "")}


def test_legacy_apply_manifests_adds_nodes():
    world = start()[1]
    mode = old("whatif.world.change_forms:RolloutMode").ROLLING
    old("whatif.world.release:apply_manifests")(world, objects(node("c")), mode)
    assert [added.name for added in world.nodes] == ["a", "b", "c"]


def test_recreated_ephemeral_volume_pvc_is_unbound():
    volume = {"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": {}}}}
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "p", "controller": True, "uid": "default/p"}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": {"volumeName": "pv"}}
    claim["metadata"] = {"name": "p-tmp", "namespace": "default", "ownerReferences": [owner]}
    _, world = start(pod("p", "a", volumes=[volume]), claim)
    world.renew_volume_claims(world.pods[0])
    assert [(c.name, c.spec.volume_name) for c in world.all(type(made(claim)))] == [("p-tmp", "")]


def test_legacy_node_failure_and_removal_search_still_work():
    survival = old("whatif.fleet.failures:Survival")
    session, world = start(WEB, replica("big", "b", cpu="2"))
    assert [f.failed for f in survival(nodes=1).fatal(session, world.workload_of)] == [("a",), ("b",)]
    assert [f.pending for f in survival(nodes=3).fatal(session, world.workload_of, ["task"])] == [("task",)]
    session, world = start(WEB)
    search = old("whatif.fleet.removal_search:RemovalSearch")
    assert search(session, world.workload_of, {"a": 2, "b": 1}, survival(), 0, 9, old("observer:SILENT")).nodes() == [
        "a"
    ]


def test_legacy_methods_list_pods_by_ordinal_and_start_a_pod():
    session, world = start(WEB[::-1], pod("web-07", "a"))
    assert [(i, r.name) for i, r in session.numbered("default", "web")] == [(i, f"web-{i}") for i in range(3)]
    runner = old(RUNNERS[1])(session, world.workload_of)
    record = session.cluster.add_pending(session.admission.admit_existing(made(pod("p", "b"))))
    runner.run.start(record)
    assert session.cluster.pods.node[record.id] == session.cluster.nodes.row_of["b"]


def test_legacy_victim_report_works_without_profiles_argument():
    session = start(WEB)[0]
    cascade = old("whatif.judgement.cascade")
    victims = old("reports.preempt.victims")
    evicted = cascade.Evicted(session.find("default", "web-0"), "a", False, cascade.Fate.MOVES, "b")
    assert victims.displaced(evicted, victims.PodFacts(session.cluster, None)).node == "b"


@pytest.mark.parametrize(("file", "expected"), [(None, "deployment"), ("web.yaml", "--local")])
def test_legacy_fix_produces_kubectl_patch_command(file, expected):
    measure = old("advice.measure")
    patch = measure.PodPatch((old("advice.json_patch:remove")("spec", "nodeSelector"),))
    fix = old("advice.search:Suggestion")(
        (measure.Measure("selector", "", (patch,)),), 1, old("advice.proof:Proof")("a", ("a",))
    )
    (command,) = old("advice.commands:PodHome")(measure.Reference("Deployment", "default", "web"), file).commands(fix)
    assert all(part in command for part in ("kubectl patch", expected, "/spec/template/spec/nodeSelector"))


def test_renamed_fields_and_arguments_accept_old_names():
    assert old("advice.obstacles.written_claims:WrittenClaim")(None, "claim c").told == "claim c"
    assert old("live.trouble:tls_trouble")("server", error=OSError("expired")).message.endswith(": expired")
    names = old("sources.redaction.names")
    collected = names.Collected()
    collected.derived("ns", "db-0", "", "db", "-0")
    replacements = names.Replacements(collected)
    replacements.derived("ns", "db-0", prefix="", inner="db", suffix="-0")
    assert replacements.local("ns", "db-0") == replacements.local("ns", "db") + "-0"


def test_plugin_args_without_a_plugin_have_an_empty_name():
    assert PluginArgs.plugin == ""
