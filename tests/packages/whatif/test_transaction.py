"""Transactions: their operations, their results, and complete rollback."""

from __future__ import annotations

import doctest
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import hypothesis.strategies as st
import pytest
from hypothesis import given
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.errors import InputError, UsageError
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.operations import transaction as documented
from kschedctl.simulation.scheduler.immediate import SinglePassLoop
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import AddNode, Cordon, Delete
from kschedctl.whatif.transaction.transaction import Transaction
from tests.support import dra, storage
from tests.support.builders import ZONE, Data, made, node, pod, session
from tests.support.hypothesis_profiles import examples
from tests.support.random_clusters import random_objects, random_pod
from tests.support.whatif import without_controllers


def with_cpu(amount):
    """Return an edit of a node's allocatable cpu."""
    return lambda old: replace(old, status=replace(old.status, allocatable={**old.status.allocatable, "cpu": amount}))


def shop(*more: Data) -> Session:
    """Build two 2-CPU nodes, one of them tainted, with one running pod and one pending pod."""
    return session(
        [node("n1", "a", cpu="2"), node("n2", "b", cpu="2", taints=["dedicated=db:NoSchedule"])],
        [pod("old", "n1", cpu="1500m"), pod("waits", cpu="500m")],
        list(more),
    )


def test_documented_examples_pass_as_doctests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(Path(__file__).parents[3])
    result = doctest.testmod(documented)
    assert result.attempted > 10
    assert not result.failed


def test_placement_result_includes_per_node_diagnosis() -> None:
    with Transaction(shop()) as trial:
        placed = trial.place(pod("web", cpu="500m"))
        refused = trial.place(pod("large", cpu="1500m"))

    assert (placed.outcome, placed.node, placed.message) == (Outcome.SCHEDULED, "n1", "")
    assert placed.diagnosis is not None
    assert placed.diagnosis.fits == ("n1",)
    assert [status.plugin for status in placed.diagnosis.why("n2")] == ["TaintToleration"]
    assert refused.node is None
    assert refused.message == "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint(s)."
    assert refused.diagnosis is not None
    assert refused.diagnosis.fits == ()
    assert {node: [s.message for s in why] for node, why in refused.diagnosis.by_node.items()} == {
        "n1": ["Insufficient cpu"],
        "n2": ["node(s) had untolerated taint(s)"],
    }


def test_diagnosis_lists_every_plugin_that_rejects_a_node() -> None:
    with Transaction(shop()) as trial:
        diagnosis = trial.diagnose(pod("web", cpu="3"))
    assert [status.plugin for status in diagnosis.why("n2")] == ["TaintToleration", "NodeResourcesFit"]


def test_disabling_diagnosis_keeps_the_failure_message() -> None:
    with Transaction(shop(), diagnose=False) as trial:
        refused = trial.place(pod("web", cpu="3"))
    assert refused.diagnosis is None
    assert refused.message == "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint(s)."


def test_placement_can_be_restricted_to_given_nodes() -> None:
    with Transaction(session([node(f"n{i}") for i in range(4)])) as trial:
        placed = trial.place(pod("web", cpu="1"), nodes=["n3", "n1"])
        assert placed.diagnosis is not None
        assert placed.diagnosis.fits == ("n1", "n3")
        nowhere = trial.place(pod("none", cpu="1"), nodes=[])
    assert (nowhere.node, nowhere.message) == (None, "no nodes available to schedule pods")


def test_place_preempts_only_if_preempt_is_set() -> None:
    urgent = pod("urgent", cpu="1", priority=10)
    with Transaction(shop()) as trial:
        assert not trial.place(urgent).is_placed
        placed = trial.place(urgent, preempt=True)
        assert (placed.node, placed.evicted) == ("n1", ("default/old",))
        assert placed.diagnosis is not None
        assert [s.message for s in placed.diagnosis.why("n1")] == ["Insufficient cpu"]
        assert trial.pods_on("n1") == ("default/urgent",)
        assert trial.node_of("default/old") is None
        assert not trial.place("default/old").is_placed
        assert "preemption: " in trial.place(pod("huge", cpu="9", priority=10), preempt=True).message


def test_fill_places_copies_until_the_count_or_capacity_is_reached() -> None:
    with Transaction(session([node("n1", cpu="2"), node("n2", cpu="1")])) as trial:
        some = trial.fill(pod("web", cpu="1"), 2)
        assert (some.pods, some.by_node, some.stopped_by) == (
            ("default/web-1", "default/web-2"),
            {"n1": 2},
            None,
        )
        more = trial.fill(pod("web", cpu="1"), 9)
        assert more.pods == ("default/web-3",)
        assert more.stopped_by is not None
        assert more.stopped_by.message == "0/2 nodes are available: 2 Insufficient cpu."


def test_removed_pod_can_be_put_back_only_if_it_still_fits() -> None:
    with Transaction(shop()) as trial:
        removed = trial.remove("default/old")
        assert (removed.pod, removed.node) == ("default/old", "n1")
        assert trial.pods_on("n1") == ()
        assert trial.place(removed, nodes=["n1"]).node == "n1"
        trial.remove("default/old")
        trial.place(pod("web", cpu="1"))
        assert trial.place(removed, nodes=["n1"]).message == "0/1 nodes are available: 1 Insufficient cpu."


def test_existing_pending_pod_can_be_placed_by_name() -> None:
    with Transaction(shop()) as trial:
        assert trial.place("default/waits").node == "n1"
        assert trial.place("waits" if trial.remove("waits") else "").node == "n1"


def test_pod_with_node_name_bypasses_the_scheduler() -> None:
    with Transaction(shop()) as trial:
        placed = trial.place(pod("web", "n2", cpu="1"))
        assert (placed.node, placed.diagnosis) == ("n2", None)
        refused = trial.place(pod("large", "n1", cpu="1"))
        assert (refused.node, refused.message) == (
            None,
            "OutOfcpu: Insufficient cpu: requests 1 cpu, 500m of 2000m free",
        )
        assert trial.place(pod("lost", "n9")).message == "NodeNotFound: node n9 is not in the cluster"


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_placements_and_victims_match_a_simulation(seed: int) -> None:
    """Sequential placement with preemption selects the same nodes and the same victims."""
    rng = random.Random(seed)
    candidates = [random_pod(rng, f"c{i}") for i in range(20)]
    for data in candidates:
        data["spec"]["priority"] = rng.choice((0, 5, 50))
        for container in data["spec"]["containers"]:
            container["resources"] = {"requests": {"cpu": "900m"}}
    asked = loaded(seed)
    expected = []
    for data in candidates:
        candidate = made(data)
        assert isinstance(candidate, Pod)
        simulator = without_controllers(asked, SinglePassLoop)
        task = simulator.api_state.create_pod(candidate)
        simulator.settle()
        expected.append((task.node, tuple(task.victims)))
    with Transaction(loaded(seed), diagnose=False) as trial:
        result = [trial.place(candidate, preempt=True) for candidate in candidates]
    assert [(answer.node, answer.evicted) for answer in result] == expected
    assert any(answer.evicted for answer in result)


def test_unschedulable_pod_can_be_retried_after_a_change() -> None:
    with Transaction(shop()) as trial:
        web = pod("web", cpu="1")
        assert not trial.place(web).is_placed
        trial.untaint("n2", "dedicated")
        assert trial.place(web).node == "n2"
        with pytest.raises(UsageError, match="pod default/web is already on node n2"):
            trial.place(web)


@pytest.mark.parametrize(
    ("change", "rejects"),
    [
        pytest.param(lambda t: t.cordon("n1"), ["NodeUnschedulable", "TaintToleration"], id="cordoned"),
        pytest.param(lambda t: t.taint("n1", Taint(key="a", effect="NoSchedule")), ["TaintToleration"], id="tainted"),
        pytest.param(lambda t: t.label("n1", ZONE, "z"), ["NodeAffinity"], id="labelled"),
        pytest.param(lambda t: t.label("n1", ZONE, None), ["NodeAffinity"], id="label taken off"),
        pytest.param(lambda t: t.change_node("n1", with_cpu("1")), ["NodeResourcesFit"], id="other room"),
    ],
)
def test_node_change_in_a_fork_affects_scheduling_until_undone(
    change: Callable[[Transaction], None], rejects: list[str]
) -> None:
    web = pod("web", cpu="100m", nodeSelector={ZONE: "a"})
    with Transaction(shop()) as trial:
        assert trial.place(web, nodes=["n1"]).is_placed
        trial.remove("web")
        with trial.fork() as inner:
            change(inner)
            assert [s.plugin for s in inner.diagnose(web).why("n1")] == rejects
        assert trial.place(web).node == "n1"


def test_pods_of_a_removed_node_can_be_placed_on_an_added_node() -> None:
    with Transaction(shop()) as trial:
        trial.add_node(made(node("n3", cpu="4")))  # type: ignore[arg-type]
        assert trial.nodes == ("n1", "n2", "n3")
        gone = trial.remove_node("n1")
        assert [(removed.pod, removed.node) for removed in gone] == [("default/old", "n1")]
        assert trial.nodes == ("n2", "n3")
        assert trial.place(gone[0]).node == "n3"
        assert trial.pods_on("n3") == ("default/old",)


def test_fork_changes_are_undone_unless_kept() -> None:
    with Transaction(shop()) as trial:
        with trial.fork() as kept:
            kept.place(pod("one", cpu="100m"))
            with kept.fork() as undone:
                undone.place(pod("two", cpu="100m"))
                undone.remove("default/one")
            kept.keep()
        assert trial.pods_on("n1") == ("default/old", "default/one")
        with trial.fork() as again:
            again.remove("default/old")
            again.undo()
        assert trial.node_of("default/old") == "n1"


def test_exception_rolls_back_the_transaction() -> None:
    def place_and_fail(trial):
        trial.place(pod("web", cpu="100m"))
        trial.place("none")

    asked = shop()
    with pytest.raises(UsageError), Transaction(asked) as trial:
        place_and_fail(trial)
    assert not asked.in_transaction
    assert len(asked.cluster.usage.pods[0]) == 1


@pytest.mark.parametrize(
    ("what", "message"),
    [
        pytest.param(lambda t: t.place("none"), "pod none not found", id="unknown pod"),
        pytest.param(lambda t: t.remove("none"), "pod none not found", id="unknown pod to remove"),
        pytest.param(lambda t: t.place("old"), "pod old is already on node n1", id="placed already"),
        pytest.param(lambda t: t.place(pod("x"), nodes=["n9"]), "node 'n9' not found", id="unknown node"),
        pytest.param(lambda t: t.cordon("n9"), "node 'n9' not found", id="unknown node to change"),
        pytest.param(lambda t: t.add_node(t.node("n1")), "node 'n1' already exists", id="node twice"),
        pytest.param(
            lambda t: t.change_node("n1", lambda n: replace(n, metadata=ObjectMeta(name="n7"))),
            "cannot rename node n1 to n7",
            id="another name",
        ),
        pytest.param(lambda t: t.change_node("n1", with_cpu("many")), "many", id="no quantity"),
        pytest.param(lambda t: t.put(t.node("n1")), "do not accept a Node", id="a node as an object"),
        pytest.param(lambda t: t.keep(), "cannot keep the outermost", id="nobody to keep it"),
        pytest.param(
            lambda t: (t.fork(), t.nodes, t.cordon("n1")),
            "nested transaction is still open",
            id="an open fork",
        ),
        pytest.param(lambda t: (t.undo(), t.cordon("n1")), "the transaction has ended", id="ended"),
        pytest.param(
            lambda t: (t.undo(), t.remove_node("n1")), "the transaction has ended", id="a node after the end"
        ),
        pytest.param(lambda t: (t.undo(), t.undo()), "the transaction has already ended", id="ended twice"),
        pytest.param(
            lambda t: t.diagnose(pod("x", hostUsers=False, hostNetwork=True)),
            "would reject default/x",
            id="refused",
        ),
    ],
)
def test_api_misuse_raises_a_specific_usage_error(what: Callable[[Transaction], object], message: str) -> None:
    with Transaction(shop()) as trial, pytest.raises(UsageError, match=message):
        what(trial)


def test_cluster_allows_only_one_open_transaction() -> None:
    asked = shop()
    with Transaction(asked), pytest.raises(UsageError, match="already has an open transaction"):
        Transaction(asked)
    with Transaction(asked) as trial:
        assert trial.nodes


def test_malformed_pod_raises_but_rejected_pod_returns_an_outcome() -> None:
    with Transaction(shop()) as trial:
        with pytest.raises(InputError, match="invalid pod manifest"):
            trial.place({"metadata": {"name": "x"}, "spec": {"containers": "none"}})
        with pytest.raises(InputError, match="some"):
            trial.place(pod("x", cpu="some"))
        refused = trial.place(pod("x", hostUsers=False, hostNetwork=True))
        assert (refused.outcome, refused.diagnosis) == (Outcome.INVALID, None)
        gated = trial.place(pod("y", schedulingGates=[{"name": "wait"}]))
        assert (gated.outcome, gated.diagnosis) == (Outcome.GATED, None)


# Volumes, devices and other objects


def test_adding_or_deleting_a_pvc_affects_placement() -> None:
    asked = shop()
    with Transaction(asked) as trial:
        web = pod("web", cpu="100m", volumes=[storage.mount("data")])
        assert 'persistentvolumeclaim "data" not found' in trial.place(web).message
        trial.put(storage.volume("v", on="n1"))
        trial.put(storage.claim("data", volume="v"))
        assert trial.place(web).node == "n1"
        trial.remove("web")
        claim = asked.cluster.objects.find(PersistentVolumeClaim, "data", "default")
        assert claim is not None
        trial.delete(claim)
        assert 'persistentvolumeclaim "data" not found' in trial.place(web).message


def test_admission_sees_a_new_priority_class_until_it_is_undone():
    with Transaction(session([node("n1")])) as outer:
        with outer.fork() as inner:
            inner.put(PriorityClass(metadata=ObjectMeta(name="high")))
            assert inner.place(pod("p", priorityClassName="high")).node == "n1"
        assert outer.place(pod("p", priorityClassName="high")).outcome is Outcome.INVALID


def storing() -> Session:
    return session(
        [node("n1"), node("n2")],
        [
            storage.local_class(),
            storage.volume("v1", "local", on="n1"),
            storage.claim("a", "local"),
            storage.claim("b", "local"),
        ],
    )


def test_pv_bound_in_a_fork_is_released_on_undo() -> None:
    with Transaction(storing()) as trial:
        with trial.fork() as inner:
            assert inner.place(pod("one", volumes=[storage.mount("a")])).node == "n1"
            assert not inner.place(pod("two", volumes=[storage.mount("b")])).is_placed
            inner.put(storage.claim("c", "local"))
            assert not inner.place(pod("three", volumes=[storage.mount("c")])).is_placed
        assert trial.place(pod("two", volumes=[storage.mount("b")])).node == "n1"
        trial.cordon("n2")
        bound = session(trial.objects()).cluster.objects.find(PersistentVolumeClaim, "b", "default")
    assert bound is not None
    assert bound.spec.volume_name == "v1"


def test_placing_a_pod_creates_its_claim_from_the_template() -> None:
    template = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaimTemplate",
        "metadata": {"name": "gpu", "namespace": "default"},
        "spec": {"spec": {"devices": {"requests": [dra.exactly()]}}},
    }
    loaded = session(
        [node("n1"), node("n2")], [template], [dra.device_class(), dra.resource_slice("s", dra.devices("d0"))]
    )
    wanted = {"resourceClaims": [{"name": "g", "resourceClaimTemplateName": "gpu"}]}
    with Transaction(loaded) as trial:
        assert trial.place(pod("one", **wanted)).node == "n1"
        assert not trial.place(pod("two", **wanted)).is_placed
        with Transaction(session(trial.objects())) as afterwards:
            assert not afterwards.place(pod("two", **wanted)).is_placed
            afterwards.remove("one")
            assert afterwards.place(pod("two", **wanted)).node == "n1"
        trial.remove("one")
        assert trial.place("two").node == "n1"


# Invariants of all transactions

OPERATIONS = ("place", "place some", "preempt", "remove", "change", "lose", "add", "fork", "keep", "undo")
STEPS = st.lists(st.tuples(st.sampled_from(OPERATIONS), st.integers(0, 999)), min_size=3, max_size=14)

CHANGES: tuple[Callable[[Transaction, str], None], ...] = (
    lambda t, n: t.cordon(n),
    lambda t, n: t.cordon(n, False),
    lambda t, n: t.taint(n, Taint(key="dedicated", value="db", effect="NoSchedule")),
    lambda t, n: t.untaint(n, "dedicated"),
    lambda t, n: t.label(n, ZONE, "b"),
    lambda t, n: t.label(n, "disk", None),
    lambda t, n: t.change_node(n, with_cpu("500m")),
)


def play(loaded: Session, steps: list[tuple[str, int]], look: Callable[[Transaction], None]) -> None:
    """Perform the applicable steps, then call `look` while all transactions are still open."""

    with Transaction(loaded, diagnose=False) as outermost:
        open_ones = [outermost]
        for step, (what, number) in enumerate(steps):
            trial = open_ones[-1]
            rng = random.Random(number)
            nodes = trial.nodes
            name = f"p{step}"
            on_nodes = [item for where in nodes for item in trial.pods_on(where)]
            match what:
                case "place":
                    trial.place(random_pod(rng, name))
                case "place some":
                    trial.place(random_pod(rng, name), nodes=rng.sample(nodes, min(2, len(nodes))))
                case "preempt":
                    trial.place(random_pod(rng, name), preempt=True)
                case "remove" if on_nodes:
                    removed = trial.remove(rng.choice(on_nodes))
                    if number % 2:
                        trial.place(removed)
                case "change":
                    CHANGES[number % len(CHANGES)](trial, rng.choice(nodes))
                case "lose" if len(nodes) > 2:
                    for removed in trial.remove_node(rng.choice(nodes)):
                        trial.place(removed)
                case "add":
                    trial.add_node(made(node(f"x{step}", rng.choice("ab"))))  # type: ignore[arg-type]
                case "fork":
                    open_ones.append(trial.fork())
                case "keep" if len(open_ones) > 1:
                    open_ones.pop().keep()
                case "undo" if len(open_ones) > 1:
                    open_ones.pop().undo()
        look(open_ones[-1])


def cluster_state(loaded: Session) -> dict[str, Any]:
    """Return the cluster state as comparable values."""
    cluster = loaded.cluster
    return {
        "nodes": cluster.nodes.objects,
        "order": cluster.present.order.tolist(),
        "requested": cluster.usage.requested.tolist(),
        "on nodes": [list(listed) for listed in cluster.usage.pods],
        "pods": [record.pod for record in cluster.pods.records],
        "nominated": {name: list(pods) for name, pods in cluster.nominations.items() if pods},
        "start": cluster.next_start,
        "revision": cluster.journal.revision,
        "objects": cluster.objects,
        "open": loaded.in_transaction,
    }


def loaded(seed: int) -> Session:

    return session([made(data) for data in random_objects(random.Random(seed), 5)], score_single=False)


@examples(60)
@given(seed=st.integers(0, 20), steps=STEPS)
def test_ending_a_transaction_restores_the_whole_cluster_state(seed: int, steps: list[tuple[str, int]]) -> None:
    asked = loaded(seed)
    before = cluster_state(asked)
    play(asked, steps, lambda _: None)
    assert cluster_state(asked) == before


@examples(40)
@given(seed=st.integers(0, 20), steps=STEPS)
def test_transaction_decides_like_a_cluster_rebuilt_from_its_objects(seed: int, steps: list[tuple[str, int]]) -> None:
    """Compare feasible nodes and rejection reasons only. Ties may differ because node order may differ."""

    def look(trial: Transaction) -> None:
        candidates = [random_pod(random.Random(number), f"c{number}") for number in range(8)]
        result = [diagnosis_summary(trial, data) for data in candidates]
        with Transaction(session(trial.objects())) as rebuilt:
            assert [diagnosis_summary(rebuilt, data) for data in candidates] == result

    play(loaded(seed), steps, look)


def diagnosis_summary(trial: Transaction, data: Data) -> tuple[list[str], dict[str, list[tuple[str, str]]]]:
    result = trial.diagnose(data)
    why = {node: [(s.plugin, s.message) for s in statuses] for node, statuses in result.by_node.items()}
    return sorted(result.fits), why


def test_applied_changes_show_before_the_cluster_settles() -> None:
    with Transaction(shop()) as trial:
        trial.apply(AddNode(like="n1"), Cordon("n1"), Delete("pod/old"))
        assert (len(trial.nodes), trial.node("n1").spec.unschedulable, trial.pods_on("n1")) == (3, True, ())
