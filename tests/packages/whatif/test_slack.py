"""The rule that skips repeated orders, against always repeating."""

import random

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions, TieBreak
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.session import Session
from kschedctl.whatif.orders import ENOUGH_SLACK, Question, attempts, compare_orders, is_worth_repeating, slack_of
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support import manifests as m
from tests.support.running_workloads import random_question, random_spec, running
from tests.support.whatif import CONFIGURATION, objects, placements


def compare_with_always_repeating(seeds, count=10):
    """Return the seeds of the successes that the rule skips, of those it repeats, and of those that can fail."""
    skipped = set()
    repeated = set()
    can_fail = set()
    for seed in seeds:
        question, session, spec = random_question(seed)
        first = question.run(session, SchedulingOptions(), replace(spec, measures_slack=True))
        if first.succeeds:
            (repeated if is_worth_repeating(first, passes=True) else skipped).add(seed)
            orders = [EventOrder(number) for number in range(1, count)]
            if any(attempt.problem for attempt in attempts(question, session, SchedulingOptions(), spec, orders)):
                can_fail.add(seed)
    return skipped, repeated, can_fail


def test_no_skipped_success_fails_in_another_order(sample_size):
    skipped, repeated, can_fail = compare_with_always_repeating(range(sample_size(150, at_least=50)))
    assert skipped
    assert can_fail
    assert can_fail <= repeated


@pytest.mark.parametrize("node_count", [60, 204, 282])
def test_slack_is_sampled_in_every_zone(node_count):
    """Every third, ninth or twelfth node would be in the first zone."""
    cluster = [m.node(f"n{i:03}", "abc"[i % 3], 1100 if i == 1 else 1000) for i in range(node_count)]
    release = m.deployment("web", 1, m.pod_spec(600, **m.zone_spread("web")))
    spec = SimulationSpec(objects(release), measures_slack=True)
    first = Question().run(Session(objects(cluster), CONFIGURATION), SchedulingOptions(), spec)
    assert first.tasks[0].node == "n001"
    assert slack_of(first.simulator) >= ENOUGH_SLACK


def test_simulation_that_never_reads_its_order_is_the_same_in_every_order(sample_size):
    options = SchedulingOptions(tie_break=TieBreak.FIRST)
    unread_count = 0
    for seed in range(sample_size(40)):
        rng = random.Random(seed)
        question, session, spec = random_question(seed)
        pending = [m.pod(f"p{i}", random_spec(rng, f"p{i}", "example.com/app:1")) for i in range(6)]
        session = Session([*session.objects, *objects(pending)], CONFIGURATION)
        if seed % 2:
            question = Question()
            spec = SimulationSpec()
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
    options = SchedulingOptions(tie_break=tie_break)
    spec = SimulationSpec(objects(release), measures_slack=True)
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
