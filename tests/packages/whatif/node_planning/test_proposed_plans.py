"""The packing model proposes the plans of larger clusters, and only the simulation accepts one."""

import random

import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl import Cluster
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.operations.plan.shrink import ConsolidationQuestion, consolidate
from kschedctl.whatif import cuts
from kschedctl.whatif.arrays.placement import NO_NODE
from kschedctl.whatif.node_planning import bisection, node_sample, packing_queue, proposed_removals, removal_check
from kschedctl.whatif.node_planning.estimated_risk import EstimatedRisk, RiskEstimator, is_modeled
from kschedctl.whatif.node_planning.packing import Packing
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.plan_orders import PlanOrders
from kschedctl.whatif.node_planning.removal_search import RemovalSearch
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.benchmarks.unseen_orders import failures
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, labeled
from tests.support.check_clusters import running, write
from tests.support.findings import unknown_codes
from tests.support.node_pools import TYPE

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ZONES = {f"n{index}": "abc"[index % 3] for index in range(12)}
NODES = [m.pdb("nothing", maxUnavailable=1), *(labeled(m.node(*pair), {TYPE: "medium"}) for pair in ZONES.items())]
both_plans = pytest.mark.parametrize("command", ["--shrink", "--replace-pool general=medium"])


def app(name, hosts, cpu, **pod):
    return running(m.deployment(name, len(hosts), m.pod_spec(cpu, **pod)), *hosts, zones=ZONES)


WEB_KEY = WorkloadKey("Deployment", "shop", "web")
WEB = app("web", list(ZONES), 1500)
"""Two of these pods fill a node, so that six nodes are the minimum, and nine survive the loss of a zone."""


def mixed(seed, replicas=(6, 11)):
    rng = random.Random(seed)
    sizes = {"large": 1500, "medium": 700, "small": 400, "tiny": 200}
    hosts = {name: rng.sample(list(ZONES), rng.randint(*replicas)) for name in sizes}
    return [obj for name, cpu in sizes.items() for obj in app(name, hosts[name], cpu)]


def safe_plan(command, objects=WEB, options=""):
    return Case(f"plan {command} {options}", [*NODES, *objects]).run().report


def pool_size(report):
    is_shrink = report["kind"] == "Consolidation"
    return len(ZONES) - len(report["nodes"]) if is_shrink else report["replacement"]["options"][0]["count"]


def loaded(tmp_path, objects):
    write(tmp_path / "c.json", *NODES, *objects)
    return Cluster.load(str(tmp_path / "c.json"))


@both_plans
def test_safe_plan_is_verified_in_every_order_whatever_it_costs(command, monkeypatch):
    monkeypatch.setattr(cuts, "MAX_REPEATED_CYCLES", 0)
    monkeypatch.setattr(cuts, "_ROOMY_SHARE", 0)
    survived = set()
    fatal_failure = PlanOrders.fatal_failure

    def recorded(self, survival, moved, order):
        if (failure := fatal_failure(self, survival, moved, order)) is None and len(moved.api_state.nodes) == 9:
            survived.add(order.seed)
        return failure

    monkeypatch.setattr(PlanOrders, "fatal_failure", recorded)
    report = safe_plan(command, options="--jobs 1")
    assert (pool_size(report), unknown_codes(report), survived) == (9, set(), set(range(12)))


@both_plans
@pytest.mark.parametrize(
    "risk", [None, EstimatedRisk(DisruptionKind.NODE_LOSS, "cpu", needs_bad_luck=False, workload=WEB_KEY)]
)
def test_simulation_corrects_a_model_that_is_always_wrong(command, risk, monkeypatch):
    monkeypatch.setattr(RiskEstimator, "_first_risk", lambda *_: risk)
    assert pool_size(safe_plan(command, options="--orders 1")) == 9


@both_plans
def test_rule_that_the_model_ignores_still_sizes_the_plan(command):
    apart = [obj for name in list(ZONES)[:6] for obj in app(name, [name], 100)]
    for obj in apart:
        spec = obj["spec"].get("template", obj)["spec"]
        spec["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    assert pool_size(safe_plan(command, apart, "--orders 1")) == 9


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("is_tight", [True, False])
def test_screen_has_the_plan_of_json_without_searching_for_the_minimum(is_tight, seed, tmp_path, monkeypatch):
    """Most tight clusters need all their nodes for a zone loss, so the others supply the plans to verify."""
    cluster = loaded(tmp_path, mixed(seed) if is_tight else mixed(seed, replicas=(4, 8)))
    monkeypatch.delattr(RemovalSearch, "nodes")
    whole = consolidate(cluster, ConsolidationQuestion())
    shown = consolidate(cluster, ConsolidationQuestion(allows_estimates=True))
    assert (shown.nodes, shown.safety) == (whole.nodes, whole.safety)
    removed = [node.name for node in shown.nodes]
    assert sorted([*removed, *(name for group in shown.stays for name in group.nodes)]) == sorted(ZONES)
    assert removed or is_tight
    if removed:  # otherwise the failures are those of today's cluster, and not of a plan
        assert list(failures(cluster.session, [], removed)) == []


@pytest.mark.parametrize(("replicas", "codes"), [(20, (0, 0)), (22, (0, 1)), (24, (1, 1))])
def test_screen_and_json_have_the_same_exit_code(replicas, codes):
    case = Case("plan --shrink --orders 1", [*NODES, *app("web", [*ZONES, *ZONES][:replicas], 1500)])
    for options, code in zip((["--survive", "none"], []), codes, strict=True):
        assert (case.run(*options).exit_code, cli.run(*case.arguments, *options).exit_code) == (code, code)


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(4))
def test_both_plans_leave_as_many_nodes(seed):
    sizes = {pool_size(safe_plan(command, mixed(seed))) for command in ("--shrink", "--replace-pool general=medium")}
    assert len(sizes) == 1


def test_large_cluster_tries_only_the_largest_zone_for_a_risk_that_needs_bad_luck(monkeypatch):
    risk = EstimatedRisk(DisruptionKind.ZONE_LOSS, "cpu", needs_bad_luck=True, workload=WEB_KEY)
    losses = []
    monkeypatch.setattr(RiskEstimator, "risk_of_removal", lambda *_: risk)
    monkeypatch.setattr(proposed_removals, "_PODS_IN_LARGE_CLUSTER", 0)
    monkeypatch.setattr(proposed_removals, "fatal_again", lambda loss, *_: losses.append(loss))

    assert safe_plan("--shrink", options="--orders 1")["nodes"] == []
    assert [len(loss.nodes) for loss in losses] == [4]


def test_every_node_is_tried_before_none_is_said_to_be_removable(monkeypatch):
    risk = EstimatedRisk(DisruptionKind.NODE_LOSS, "cpu", needs_bad_luck=True, workload=WEB_KEY)
    monkeypatch.setattr(
        RiskEstimator, "risk_of_removal", lambda _, gone, nodes, orders: None if nodes == ("n4",) else risk
    )
    assert [node["name"] for node in safe_plan("--shrink", options="--orders 1")["nodes"]] == ["n4"]


def test_safe_shrink_drains_its_nodes_in_several_sequences(tmp_path, monkeypatch):
    sequences = set()
    drain = removal_check.drain
    monkeypatch.setattr(
        removal_check, "drain", lambda *call, **named: sequences.add(tuple(call[2])) or drain(*call, **named)
    )
    cluster = loaded(tmp_path, WEB)
    consolidate(
        cluster.with_options(replace(cluster.options, jobs=1, orders=4)), ConsolidationQuestion(survive_nodes=1)
    )
    assert (len(sequences), len(set(map(frozenset, sequences)))) == (4, 1)


def test_full_zone_does_not_keep_the_nodes_of_other_zones():
    in_a = [name for name, zone in ZONES.items() if zone == "a"]
    zonal = app("zonal", [*in_a, *in_a[:2]], 1500, nodeSelector={m.ZONE: "a"})
    report = safe_plan("--shrink", [*zonal, *app("web", list(ZONES), 10)], "--orders 1")
    kept = ZONES.keys() - {node["name"] for node in report["nodes"]}
    assert (kept > set(in_a), len(kept)) == (True, len(in_a) + 1)  # web needs that one if zone a is lost


@pytest.mark.slow
@both_plans
def test_other_processes_find_the_same_plan(command):
    assert safe_plan(command, mixed(1), "--jobs 2") == safe_plan(command, mixed(1), "--jobs 1")


@pytest.mark.parametrize(
    ("cpu", "rules", "pending"),
    [(1500, {}, 0), (2500, {}, 4), (100, m.one_per_node("web"), 4), (100, m.zone_spread("web"), 0)],
)
def test_model_loses_a_zone_as_the_simulation_does(cpu, rules, pending, tmp_path):
    session = loaded(tmp_path, app("web", list(ZONES), cpu, **rules)).session
    today = simulate(session, session.scheduler.options, SimulationSpec()).simulator
    model = PackingModel(today)
    after = Packing(model, 3).after_loss(np.arange(3)[:, None] == model.zone)
    assert (after.host == NO_NODE).sum(axis=1).tolist() == [pending] * 3
    assert len(Disruption(DisruptionKind.ZONE_LOSS, ("a",)).unscheduled_pods(today)) == pending


@pytest.mark.parametrize("seed", range(3))
def test_sample_of_nodes_leaves_a_pod_pending_only_if_no_node_fits(seed, tmp_path, monkeypatch):
    monkeypatch.setattr(packing_queue, "_MAX_SCORED_NODES", 3)
    monkeypatch.setattr(node_sample, "_MIN_SIZE", 4)
    session = loaded(tmp_path, mixed(seed)).session
    model = PackingModel(simulate(session, session.scheduler.options, SimulationSpec()).simulator)
    is_lost = np.random.default_rng(seed).random((40, len(ZONES))) < 0.4

    after = Packing(model, 40).after_loss(is_lost)

    pending = np.argwhere(after.host == NO_NODE)
    assert 0 < len(set(pending[:, 0])) < 40
    assert not any(after.choices([pod])[order] for order, pod in pending)
    for order, hosts in enumerate(after.host):
        gained = np.bincount(hosts[hosts >= 0], model.request[1, hosts >= 0], len(ZONES))
        gained -= np.bincount(model.host, model.request[1], len(ZONES))
        assert not is_lost[order, hosts[hosts >= 0]].any()
        assert (after.free[1, order] == model.free[1] - gained)[~is_lost[order]].all()
    assert (after.free >= 0).all()


@pytest.mark.parametrize(
    ("extra", "is_useful"),
    [
        (m.node("extra"), True),
        (m.node("extra", tainted=True), False),
        (m.node("extra", cpu=1000), False),
        (m.node("extra") | {"spec": {"unschedulable": True}}, False),
    ],
)
def test_only_a_node_that_a_pod_can_use_switches_to_the_model(extra, is_useful, tmp_path):
    write(tmp_path / "c.json", *NODES[:11], extra, *app("web", list(ZONES)[:8], 1500))
    session = Cluster.load(str(tmp_path / "c.json")).session
    today = simulate(session, session.scheduler.options, SimulationSpec()).simulator

    assert is_modeled(today, FailureTolerance(nodes=1)) == is_useful


@pytest.mark.parametrize(
    ("options", "size"), [("--survive nodes=1", 1), ("--survive nodes=1 --keep pool=general", 12)]
)
def test_cluster_without_movable_pods_has_a_plan(options, size):
    report = Case(f"plan --shrink --orders 1 --allow-caveat no-pods {options}", NODES).run().report
    assert pool_size(report) == size


@pytest.mark.parametrize("steps", [2, 3])
def test_large_pool_gets_as_many_nodes_in_each_zone(steps, monkeypatch):
    monkeypatch.setattr(bisection, "_STEPS", steps)

    report = safe_plan("--replace-pool general=medium", options="--survive nodes=1 --orders 2")

    assert (report["verdict"], pool_size(report) % 3) == ("yes", 0)
