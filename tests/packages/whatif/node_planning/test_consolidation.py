"""Node consolidation. Fresh drains verify each result, and no result beats the lower bound."""

import random
from collections import Counter
from itertools import combinations, product

import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.node import Node
from kschedctl.simulation.nodes.lifecycle import remove_nodes
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.capacity.headroom import parse_headroom
from kschedctl.whatif.changes.changes import Cordon, RemoveNode
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.node_planning import removal_search
from kschedctl.whatif.node_planning.consolidation import ConsolidationRequirements, ConsolidationResult, consolidate
from kschedctl.whatif.node_planning.node_fit import cannot_fit
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReasonCode
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.simulate import SimulationSpec, settled_session, simulate
from tests.support.builders import Data, pod, session
from tests.support.whatif import fatal_losses, node, objects, replica, workload

OPTIONS = SchedulingOptions()
PRICES = {4: 0.2, 8: 0.37, 16: 0.8}


def shapes(prices=None):
    result = []
    for cpu, price in (prices or PRICES).items():
        (template,) = objects([node("x", cpu=str(cpu), memory=f"{cpu * 4}Gi")])
        result.append(NodeType(f"s{cpu}", template=template, price=price))
    return result


def sized(name, cpu, zone="", **more):
    return node(name, zone, cpu=str(cpu), memory=f"{cpu * 4}Gi", **more)


def budget(name, app, **spec) -> Data:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {"app": app}}, **spec},
    }


def shrunk(cluster, release=(), **requirements) -> ConsolidationResult:
    return consolidate(
        session(cluster), OPTIONS, ConsolidationRequirements(SimulationSpec(objects(release)), **requirements)
    )


def names(found: ConsolidationResult) -> list[str]:
    return [removal.node.name for removal in found.removals]


def after_each_step(cluster, found: ConsolidationResult) -> Session:
    """Replay each round: cordon its nodes, then drain and delete them one at a time."""
    now = session(cluster)
    for number in range(1, len(found.drains) + 1):
        going = [removal.node.name for removal in found.removals if removal.round == number]
        for name in going:
            closed = [Cordon(other) for other in going if any(n.name == other for n in now.cluster.nodes.objects)]
            plan = drain(now, OPTIONS, [name], changes=closed)
            assert plan.succeeds, name
            api_state = ApiState(plan.simulator.objects())
            remove_nodes(api_state, [n for n in api_state.all(Node) if n.name == name])
            now = now.with_objects(api_state.objects, OPTIONS)
    return now


def random_cluster(rng, count, *, full=0.7):
    """Build nodes of three sizes in three zones, with randomly placed replicas."""
    sizes = [rng.choice((4, 8, 16)) for _ in range(count)]
    cluster = [sized(f"n{i}", size, f"z{i % 3}") for i, size in enumerate(sizes)]
    free = [size * 1000 for size in sizes]
    wanted = sum(sizes) * 1000 * (1 - full)
    for at in range(count * 2):
        cpu = rng.choice((250, 500, 1000, 2000))
        alone = rng.random() < 0.2
        took: set[int] = set()
        for item in range(rng.randint(1, 6)):
            fits = [i for i in range(count) if free[i] >= cpu and not (alone and i in took)]
            if not fits or sum(free) < wanted:
                break
            i = rng.choice(fits)
            took.add(i)
            free[i] -= cpu
            apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": f"w{at}"}}}
            ]}}  # fmt: skip
            cluster.append(
                replica(
                    f"w{at}-{item}",
                    f"n{i}",
                    owner=f"w{at}",
                    cpu=f"{cpu}m",
                    labels={"app": f"w{at}"},
                    **({"affinity": apart} if alone else {}),
                )
            )
        if rng.random() < 0.3:
            cluster.append(budget(f"b{at}", f"w{at}", maxUnavailable=1))
    return cluster


@pytest.mark.sampled
@pytest.mark.parametrize("priced", [pytest.param(True, id="prices"), pytest.param(False, id="no prices")])
@pytest.mark.parametrize("seed", range(3))
def test_removed_nodes_drain_successfully_and_respect_the_lower_bound(seed, priced):
    cluster = random_cluster(random.Random(seed), 10)
    result = shrunk(cluster, shapes=shapes() if priced else ())

    assert result.cost - result.savings >= result.lower_bound
    left = after_each_step(cluster, result)
    assert {n.name for n in left.cluster.nodes.objects} == result.keep_reasons.keys()
    running = Counter(item["metadata"]["labels"]["app"] for item in cluster if item["kind"] == "Pod")
    assert Counter(pod.pod.labels["app"] for pod in left.cluster.pods.records) == running
    for name, held in result.keep_reasons.items():  # removing any further node leaves pods pending
        if held.code is KeepReasonCode.NO_CAPACITY:
            assert not drain(left, OPTIONS, [name]).succeeds


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_walks_that_skip_nodes_leave_none_that_could_be_removed(seed, monkeypatch):
    # These nodes come first in every order, and their pods fit nowhere else.
    stuck = [sized(f"s{i}", 8, "z0", labels={"own": f"s{i}"}) for i in range(3)]
    stuck += [replica(f"p{i}", f"s{i}", owner=f"p{i}", cpu="10m", nodeSelector={"own": f"s{i}"}) for i in range(3)]
    cluster = [*stuck, *random_cluster(random.Random(seed), 6, full=0.4)]
    monkeypatch.setattr(removal_search, "kept_nodes_lower_bound", lambda *_: None)  # it would rule them out
    complete = shrunk(cluster)
    monkeypatch.setattr(removal_search, "_FAILURES_BEFORE_SKIPPING", 1)
    monkeypatch.setattr(removal_search, "_FAILURES_PER_KIND", 0)
    result = shrunk(cluster)

    assert result.savings == complete.savings > 0
    assert {reason.code for reason in result.keep_reasons.values()} == {KeepReasonCode.NO_CAPACITY}


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(2))
def test_savings_match_an_exhaustive_search_over_six_nodes(seed):
    """Compare with every subset of six nodes, each drained from scratch."""
    cluster = random_cluster(random.Random(100 + seed), 6, full=0.5)
    result = shrunk(cluster, shapes=shapes())
    price = {n["metadata"]["name"]: PRICES[int(n["status"]["allocatable"]["cpu"])] for n in cluster[:6]}

    best = max(
        sum(map(price.get, gone))
        for count in range(6)
        for gone in combinations(price, count)
        if sum(map(price.get, gone)) <= result.savings or drain(session(cluster), OPTIONS, gone).succeeds
    )
    assert result.savings == pytest.approx(best)
    assert result.cost - best >= result.lower_bound


def test_more_expensive_node_is_removed():
    cluster = [
        sized("cheap", 4),
        sized("dear", 8),
        sized("kept", 16, labels={"node-role.kubernetes.io/control-plane": ""}),
        replica("a", "cheap", cpu="1"),
        replica("b", "dear", cpu="1"),
        replica("c", "kept", cpu="15"),
    ]
    result = shrunk(cluster, shapes=shapes())

    assert (names(result), result.savings) == (["dear"], 0.37)
    assert result.lower_bound == pytest.approx(1.0, abs=1e-3)
    assert result.keep_reasons["kept"].code is KeepReasonCode.CONTROL_PLANE
    assert result.keep_reasons["cheap"].code is KeepReasonCode.NO_CAPACITY


def test_empty_node_is_removed_first_then_nodes_with_fewest_pods():
    cluster = [
        *(sized(name, 4) for name in ("one", "none", "two")),
        sized("rest", 16),
        replica("a", "one", cpu="1"),
        replica("b", "two", cpu="1"),
        replica("c", "two", cpu="1"),
        replica("d", "rest", cpu="8"),
    ]
    result = shrunk(cluster)

    assert names(result) == ["none", "one", "two"]
    assert [len(removal.evicted_pods) for removal in result.removals] == [0, 1, 2]
    assert {drained.task.node for removal in result.removals for drained in removal.evicted_pods} == {"rest"}


UNDISTURBED = replica("r", "n1")
UNDISTURBED["metadata"]["annotations"] = {"karpenter.sh/do-not-disrupt": "true"}
ONE_REPLICA = replica("db", "n1", cpu="1", labels={"app": "db"})


@pytest.mark.parametrize(
    ("more", "wish", "hold", "text"),
    [
        pytest.param(
            [pod("bare", "n1", cpu="1")],
            {},
            KeepReasonCode.BARE_POD,
            "a pod without a controller",
            id="a bare pod",
        ),
        pytest.param(
            [ONE_REPLICA, budget("db", "db", minAvailable=1)],
            {},
            KeepReasonCode.BUDGET,
            "default/db allows no disruption: 1 of 1 pods healthy, 1 needed by minAvailable 1",
            id="a budget",
        ),
        pytest.param(
            [ONE_REPLICA, budget("x", "db", maxUnavailable=1), budget("y", "db", maxUnavailable=1)],
            {},
            KeepReasonCode.BUDGET,
            "Cannot evict a pod that several PDBs select: default/x and default/y",
            id="two budgets",
        ),
        pytest.param(
            [UNDISTURBED],
            {},
            KeepReasonCode.ANNOTATION,
            "a pod annotated karpenter.sh/do-not-disrupt: true",
            id="an annotation of a pod",
        ),
        pytest.param(
            [],
            {"keep": ["kubernetes.io/hostname=n1", "n2"]},
            KeepReasonCode.KEPT_BY_USER,
            "Excluded by --keep",
            id="--keep",
        ),
        pytest.param(
            [],
            {"shapes": shapes({4: 1})},
            KeepReasonCode.PRICE,
            "no node type in the catalog matches",
            id="price",
        ),
        pytest.param(
            [replica("r", "n1", tolerations=[{"operator": "Exists"}], nodeSelector={"on": "n1"})],
            {},
            KeepReasonCode.PODS_RETURN,
            "Its pods tolerate the cordon",
            id="a pod that comes back",
        ),
        pytest.param(
            [replica("r", "n1", cpu="7")],
            {},
            KeepReasonCode.NO_CAPACITY,
            "Its pods cannot be rescheduled",
            id="no room",
        ),
    ],
)
def test_node_that_cannot_be_removed_is_kept_with_a_reason(more, wish, hold, text):
    cluster = [sized("n1", 8, labels={"on": "n1"}), sized("n2", 4), replica("a", "n2", cpu="1"), *more]
    result = shrunk(cluster, **{"keep": ["n2"]} | wish)

    assert "n1" not in names(result)
    assert result.keep_reasons["n1"].code is hold
    assert text in result.keep_reasons["n1"].text


def test_node_is_removed_in_waves_if_a_pdb_limits_evictions():
    cluster = [sized("n1", 4), sized("n2", 8)]
    cluster += [replica(f"r{i}", "n1", cpu="1", labels={"app": "web"}) for i in range(3)]
    cluster += [budget("web", "web", maxUnavailable=1), replica("big", "n2", cpu="5")]
    result = shrunk(cluster)

    assert names(result) == ["n1"]
    (plan,) = result.drains
    assert plan.waves == 3


@pytest.mark.parametrize(
    ("survival", "unit"),
    [
        pytest.param(FailureTolerance(nodes=1), FailureUnit.NODES, id="a node"),
        pytest.param(FailureTolerance(zones=1), FailureUnit.ZONES, id="a zone"),
    ],
)
def test_enough_nodes_are_kept_to_survive_a_node_or_zone_failure(survival, unit):
    cluster = [sized(f"n{i}", 4, f"z{i % 3}") for i in range(6)]
    cluster += [replica(f"r{i}", f"n{i}", cpu="1") for i in range(6)]
    result = shrunk(cluster, survival=survival)

    assert result.removals
    assert len(result.removals) < len(shrunk(cluster).removals)
    left = after_each_step(cluster, result)
    assert not list(fatal_losses(unit, left, 1))
    assert {held.code for held in result.keep_reasons.values()} == {KeepReasonCode.FAILURE}


def test_nothing_is_removed_if_the_full_cluster_fails_survival():
    result = shrunk([sized("n1", 4), replica("r", "n1", cpu="3")], survival=FailureTolerance(nodes=1))

    assert (names(result), result.failed.failed) == ([], ("n1",))


def test_release_needs_capacity_and_blocks_removal_if_it_does_not_fit():
    cluster = [sized("n1", 4), sized("n2", 4)]
    fits = workload("Deployment", "web", 3, cpu="1")
    huge = workload("Deployment", "huge", 1, cpu="9")

    assert len(shrunk(cluster).removals) == 2
    assert len(shrunk(cluster, [fits]).removals) == 1
    gone = [RemoveNode(name) for name in names(shrunk(cluster, [fits]))]
    without = simulate(session(cluster), OPTIONS, SimulationSpec(objects([fits]), changes=gone))
    assert all(task.placed for task in without.tasks)
    stopped = shrunk(cluster, [huge])
    assert (names(stopped), [task.workload.name for task in stopped.unscheduled_pods]) == ([], ["huge"])


def test_unschedulable_pending_pod_does_not_block_node_removal():
    cluster = [sized("n1", 4), sized("n2", 4), replica("a", "n1", cpu="1"), replica("waits", cpu="9")]

    assert len(names(shrunk(cluster))) == 1


def test_node_is_kept_for_a_pending_pod_that_fits():
    cluster = [sized("n1", 4), sized("n2", 4), replica("a", "n1", cpu="2"), replica("waits", cpu="3")]

    assert names(shrunk(cluster)) == []


def test_headroom_limits_removal_without_moving_running_pods():
    cluster = [sized("full", 4), sized("half", 4), sized("none", 4)]
    cluster += [replica("a", "full", cpu="4"), replica("b", "half", cpu="2")]
    result = shrunk(cluster, headroom=[parse_headroom("cpu=25%")])

    assert names(result) == ["none"]
    assert result.lower_bound <= result.cost - result.savings
    assert result.utilization_after.total()["cpu"].allocatable == 8000


def test_daemon_set_and_static_pods_do_not_block_node_removal():
    static = pod("static", "n1", cpu="1")
    static["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "x"}
    daemon = pod("daemon-x", "n1", cpu="1", owner={"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "d"})
    cluster = [sized("n1", 4), sized("n2", 4), static, daemon, replica("r", "n2", cpu="3")]

    assert names(shrunk(cluster)) == ["n1"]


def test_node_removable_only_after_others_goes_in_a_later_round():
    """A node that can be removed only after others is cordoned in a later round."""
    cluster = random_cluster(random.Random(10), 10, full=0.5)
    requirements = ConsolidationRequirements(SimulationSpec(), shapes=shapes())
    result = consolidate(session(cluster), replace(OPTIONS, orders=1), requirements)

    assert [len(plan.nodes) for plan in result.drains] == [2, 1]
    assert [removal.round for removal in result.removals] == [1, 1, 2]
    after_each_step(cluster, result)


def test_baseline_keeps_all_nodes_like_a_plain_simulation():
    cluster = random_cluster(random.Random(3), 6)
    result = shrunk(cluster)

    base = settled_session(simulate(session(cluster), OPTIONS, SimulationSpec()))
    assert result.simulation.session.cluster.nodes.count == base.cluster.nodes.count == 6


def test_the_packing_bound_never_rules_out_pods_that_fit():
    rng = random.Random(0)
    ruled_out = 0
    beyond_totals = 0
    for _ in range(300):
        requests, free = (
            np.array([[rng.randint(low, high) for _ in range(2)] for _ in range(count)], float)
            for low, high, count in ((0, 6, rng.randint(0, 5)), (-1, 9, 3))
        )
        requests = requests.reshape(-1, 2)
        fits = any(
            all((requests[np.equal(rows, row)].sum(axis=0) <= free[row].clip(0)).all() for row in set(rows))
            for rows in product(range(3), repeat=len(requests))
        )
        if cannot_fit(requests, free):
            assert not fits, (requests, free)
            ruled_out += 1
            beyond_totals += (requests.sum(axis=0) <= free.clip(0).sum(axis=0)).all()
    assert ruled_out > 50
    assert beyond_totals > 10


def test_node_stays_if_its_pods_fit_elsewhere_only_in_some_orders():
    result = shrunk(random_cluster(random.Random(10), 10, full=0.5), shapes=shapes())

    assert "drain" in [reason.code for reason in result.keep_reasons.values()]
