"""A command gives the same report with and without each of its shortcuts."""

import random
from contextlib import nullcontext
from importlib import import_module

import pytest

from kschedctl import Cluster, OverviewQuestion, capacity_overview
from kschedctl.control_plane.scheduler.cache.undo_journal import Journal
from kschedctl.control_plane.scheduler.cycle.ordinary_pods import OrdinaryPods
from kschedctl.control_plane.scheduler.volumes import cluster_storage
from kschedctl.diagnosis.causes.suspects.witnessed_changes import NodeChanges
from kschedctl.operations.check.risks import ClusterRisks
from kschedctl.operations.shared.diagnosis.pool_losses import PoolLosses
from kschedctl.simulation.informer import Informer
from kschedctl.whatif import cuts
from kschedctl.whatif.growth import search
from kschedctl.whatif.node_planning import removal_search
from tests.support import manifests as m
from tests.support.cases import Case, labeled
from tests.support.check_clusters import NODES, app
from tests.support.input_files import write_files
from tests.support.node_pools import POOL, RECREATE, move, shape
from tests.support.tight_clusters import tight_cluster

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def two_pools(seed):
    """Return nodes whose workloads each select one pool or none. One node has lost the label that its pods select."""
    rng = random.Random(seed)
    objects = []
    for index in range(8):
        name = f"n{index}"
        pool = ("blue", "green")[index % 2]
        objects.append(labeled(m.node(name), {"team": pool} if index else {}))
        for number in range(rng.randint(1, 3)):
            fields = rng.choice([{}, *[{"nodeSelector": {"team": pool}}] * 3])
            objects += app(
                f"app{index}{number}", name, cpu=rng.choice([400, 900, 1300]), pod=fields, strategy=RECREATE
            )
    return objects


def checking_everything_again(monkeypatch):
    module = import_module("kschedctl.operations.check.api")
    check = module._check
    monkeypatch.setattr(module, "_check", lambda *arguments, only_verdict=False, **named: check(*arguments, **named))
    monkeypatch.setattr(ClusterRisks, "found_so_far", lambda *_: [])


def rebuilding_after_each_node(monkeypatch):
    monkeypatch.setattr(Informer, "removing_many_nodes", nullcontext)
    monkeypatch.setattr(Journal, "forget", lambda _: None)
    monkeypatch.setattr(cluster_storage._VolumeIndex, "outlasts", lambda *_: False)


def filtering_with_plugins(monkeypatch):
    monkeypatch.setattr(OrdinaryPods, "evaluate", lambda *_: None)


def crowded_pool(seed):
    """Return nodes that are too full to lose one, and a workload that already lacks capacity."""
    rng = random.Random(seed)
    objects = [*POOL, *app("large", "", "", cpu=3500)]
    for number in range(4):
        objects += app(f"app{number}", *rng.sample(list(NODES), rng.randint(3, 4)), cpu=rng.choice([700, 900]))
    return objects


def diagnosing_every_loss(monkeypatch):
    diagnose = PoolLosses._diagnose
    monkeypatch.setattr(
        PoolLosses, "_diagnose", lambda *arguments, **named: diagnose(*arguments, **named | {"finds_symptoms": True})
    )
    monkeypatch.setattr(PoolLosses, "_with_symptoms", lambda _, loss, tolerance: loss)


def confirming_the_plan_again(monkeypatch):
    module = import_module("kschedctl.operations.plan.api")
    planned_trial = module.planned_trial
    monkeypatch.setattr(module, "planned_trial", lambda planned, observer, **_: planned_trial(planned, observer))


def ignoring_pools(monkeypatch):
    lacks_capacity = removal_search._lacks_capacity
    monkeypatch.setattr(removal_search, "_lacks_capacity", lambda *arguments: lacks_capacity(*arguments[:-1], {}))


def comparing_nodes_for_each_workload(monkeypatch):
    suspects = NodeChanges.suspects
    monkeypatch.setattr(NodeChanges, "suspects", lambda self, *pods: suspects(NodeChanges(self._witnesses), *pods))


@pytest.mark.sampled
@pytest.mark.parametrize("seed", [0, 3, 4])
@pytest.mark.parametrize(
    ("command", "cluster", "general_path"),
    [
        ("check --orders 1", tight_cluster, checking_everything_again),
        ("check --orders 1 --no-fixes", tight_cluster, filtering_with_plugins),
        ("drain main --replace --autoscale --orders 2 --no-fixes", tight_cluster, rebuilding_after_each_node),
        ("simulate --replace-pool main=2 --orders 1", tight_cluster, rebuilding_after_each_node),
        ("plan --shrink --orders 1", two_pools, ignoring_pools),
        ("plan --grow 40% --orders 3 --no-fixes", crowded_pool, confirming_the_plan_again),
        ("capacity --orders 1 --no-fixes", crowded_pool, diagnosing_every_loss),
        ("drain n2 n4 n6 n1 n3 --orders 1", two_pools, comparing_nodes_for_each_workload),
    ],
)
def test_general_path_gives_the_same_report(command, cluster, general_path, seed, monkeypatch):
    case = Case(command, cluster(seed))
    report = case.run().report
    general_path(monkeypatch)
    assert case.run().report == report


@pytest.mark.parametrize(
    ("max_pods", "options", "events"), [(200, "", []), (1, "", ["rollout", "zone-loss"]), (1, "--orders 2", [])]
)
def test_check_names_the_events_that_are_too_large_to_repeat(max_pods, options, events, monkeypatch):
    monkeypatch.setattr(cuts, "_MAX_CYCLES_OF_CHEAP_TRIAL", max_pods)
    report = Case(f"check {options}", [*POOL, *app("web", *NODES)]).run().report
    assert (report["verdict"], report["fewerOrders"]) == ("yes", events)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.slow("0")
def test_search_that_does_not_leap_with_pending_pods_has_the_same_growth(seed, monkeypatch):
    monkeypatch.setattr(search, "_CYCLES_FOR_ORDERS", 1)  # every cluster is large
    rng = random.Random(seed)
    small = [obj for name in "abc" for obj in app(name, *NODES, cpu=rng.choice([200, 300]))]
    write_files(cluster=[*POOL, *small, *app("large", "", "", cpu=3500)])
    cluster = Cluster.load("cluster.json")
    question = OverviewQuestion(only_shown_fixes=True)
    short = capacity_overview(cluster, question)
    monkeypatch.setattr(search.GrowthSearch, "_has_pods_without_capacity", lambda _: False)
    whole = capacity_overview(cluster, question)
    assert short == whole


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(4))
def test_model_proposes_the_type_that_simulating_all_would_choose(seed, monkeypatch):
    rng = random.Random(seed)
    shapes = [
        shape(name, cpu, cpu * rng.randint(3, 8) / 100) for name, cpu in {"small": 2, "medium": 4, "large": 8}.items()
    ]
    case = move("", app("web", *NODES, *NODES, cpu=rng.choice([700, 1300])), "plan --orders 1", shapes=shapes)
    best = case.run("--survive", "today").report["replacement"]["options"][0]
    monkeypatch.setattr("kschedctl.whatif.node_planning.estimated_risk.MAX_NODES_WITHOUT_MODEL", 0)
    first = case.run("--survive", "today").report["replacement"]["options"][0]
    assert (first["nodeType"], first["count"], first["verified"]) == (best["nodeType"], best["count"], True)
