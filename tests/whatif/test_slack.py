"""The rule that skips repeated orders, against always repeating."""

import random

import pytest
from msgspec.structs import replace

from kschedctl.scheduler.cycle.options import SchedulingOptions, TieBreak
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.orders import ENOUGH_SLACK, Question, attempts, compare_orders, is_worth_repeating, slack_of
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.consistency import manifests as m
from tests.simulation.owned import owned, running

from .builders import CONFIGURATION, objects, placements


def random_spec(rng, name, image):
    constraints = rng.choice(
        [{}, {}, m.zone_spread(name), m.one_per_node(name), {"nodeSelector": {m.ZONE: rng.choice("abc")}}]
    )
    return m.pod_spec(rng.choice([100, 250, 500, 900, 1500, 2500]), image=image, **constraints)


def random_question(seed):
    """Return a cluster that is 20% to 80% full, and a release or drain for it."""
    rng = random.Random(seed)
    free = {f"n{i}": rng.choice([4000, 8000]) for i in range(rng.randint(4, 14))}
    cluster = [m.node(name, "abc"[i % 3], cpu) for i, (name, cpu) in enumerate(free.items())]
    zone_of = {name: "abc"[i % 3] for i, name in enumerate(free)}
    spare, deployments = sum(free.values()) * rng.uniform(0.2, 0.8), []
    for index in range(60):
        name = f"app{index}"
        spec = random_spec(rng, name, "example.com/app:1")
        zone, cpu = spec.get("nodeSelector", {}).get(m.ZONE), m.cpu_request(spec)
        nodes = [node for node in free if free[node] >= cpu and zone in (None, zone_of[node])]
        nodes = rng.sample(nodes, min(len(nodes), rng.randint(1, 3)))
        if sum(free.values()) <= spare or not nodes:
            continue
        deployment = m.deployment(name, len(nodes), spec)
        replica_set = owned(m.workload("ReplicaSet", f"{name}-1", spec, replicas=len(nodes)), deployment)
        replica_set["spec"] |= {key: deployment["spec"][key] for key in ("selector", "template")}
        cluster += [deployment, replica_set, *(running(replica_set, f"{name}-1-{n}", spec, n) for n in nodes)]
        free |= {node: free[node] - cpu for node in nodes}
        deployments.append(name)
    session = Session(objects(cluster), CONFIGURATION)
    if rng.random() < 0.4:
        node = rng.choice(list(free))
        return Question(lambda s, options, spec: drain(s, options, [node], spec=spec)), session, SimulationSpec()
    names = rng.sample([*deployments, "new0", "new1"], rng.randint(1, 3))
    release = [m.deployment(name, rng.randint(1, 4), random_spec(rng, name, "example.com/app:2")) for name in names]
    return Question(), session, SimulationSpec(objects(release))


def compare_with_always_repeating(seeds, count=10):
    """Return the seeds of the successes that the rule skips, of those it repeats, and of those that can fail."""
    skipped, repeated, can_fail = set(), set(), set()
    for seed in seeds:
        question, session, spec = random_question(seed)
        first = question.run(session, SchedulingOptions(), replace(spec, measures_slack=True))
        if first.succeeds:
            (repeated if is_worth_repeating(first, passes=True) else skipped).add(seed)
            orders = [EventOrder(number) for number in range(1, count)]
            if any(attempt.problem for attempt in attempts(question, session, SchedulingOptions(), spec, orders)):
                can_fail.add(seed)
    return skipped, repeated, can_fail


@pytest.mark.slow
def test_no_skipped_success_fails_in_another_order(sample_size):
    skipped, repeated, can_fail = compare_with_always_repeating(range(sample_size(150, at_least=50)))
    assert skipped
    assert can_fail
    assert can_fail <= repeated


@pytest.mark.parametrize("node_count", [204, 282])
def test_slack_is_sampled_in_every_zone(node_count):
    """Every ninth or twelfth node would be in the first zone."""
    cluster = [m.node(f"n{i:03}", "abc"[i % 3], 1100 if i == 1 else 1000) for i in range(node_count)]
    release = m.deployment("web", 1, m.pod_spec(600, **m.zone_spread("web")))
    spec = SimulationSpec(objects(release), measures_slack=True)
    first = Question().run(Session(objects(cluster), CONFIGURATION), SchedulingOptions(), spec)
    assert first.tasks[0].node == "n001"
    assert slack_of(first.simulator) >= ENOUGH_SLACK


def test_simulation_that_never_reads_its_order_is_the_same_in_every_order(sample_size):
    options, unread_count = SchedulingOptions(tie_break=TieBreak.FIRST), 0
    for seed in range(sample_size(40)):
        rng = random.Random(seed)
        question, session, spec = random_question(seed)
        pending = [m.pod(f"p{i}", random_spec(rng, f"p{i}", "example.com/app:1")) for i in range(6)]
        session = Session([*session.objects, *objects(pending)], CONFIGURATION)
        if seed % 2:
            question, spec = Question(), SimulationSpec()
        first = question.run(session, options, spec)
        if not spec.order.was_read:
            unread_count += 1
            for attempt in attempts(question, session, options, spec, [EventOrder(1), EventOrder(2)]):
                assert placements(attempt.result) == placements(first)
    assert unread_count


@pytest.mark.parametrize(
    ("kind", "tie_break", "is_repeated"),
    [("Pod", TieBreak.FIRST, False), ("Pod", TieBreak.UPSTREAM, True), ("Deployment", TieBreak.FIRST, True)],
)
def test_tight_result_is_repeated_only_if_something_raced(kind, tie_break, is_repeated):
    pending = [m.pod(name, m.pod_spec(1000)) for name in "ab" if kind == "Pod"]
    release = [m.deployment(name, 1, m.pod_spec(1000)) for name in "ab" if kind == "Deployment"]
    session = Session(objects([m.node("n1", cpu=1000), m.node("n2", cpu=1000), *pending]), CONFIGURATION)
    options, spec = SchedulingOptions(tie_break=tie_break), SimulationSpec(objects(release), measures_slack=True)
    runs = []
    question = Question(lambda *arguments: runs.append(arguments) or simulate(*arguments))
    assert compare_orders(question, session, options, spec, simulate(session, options, spec)) is None
    assert bool(runs) == is_repeated


@pytest.mark.parametrize(
    ("requests", "priority_class", "races"),
    [([500], "", False), ([500], "system-cluster-critical", True), ([500, 900], "", True)],
)
def test_replicas_of_one_workload_race_only_if_they_can_overtake_other_pods(requests, priority_class, races):
    waiting = m.workload("ReplicaSet", "old", m.pod_spec(100), replicas=1)
    cluster = [m.node("n0", "a", 8000), waiting, running(waiting, "old-1", m.pod_spec(100), "n0")]
    release = [m.deployment(f"app{cpu}", 3, m.pod_spec(cpu, priorityClassName=priority_class)) for cpu in requests]
    spec = SimulationSpec(objects(release), order=EventOrder())
    assert simulate(Session(objects(cluster), CONFIGURATION), SchedulingOptions(), spec).succeeds
    assert spec.order.was_read == races
