"""When a question is repeated in other orders, how often, and how the results are combined."""

from types import SimpleNamespace

import pytest

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions, TieBreak
from kschedctl.simulation.order import EventOrder
from kschedctl.whatif.orders import Course, Question, attempts, compare_orders, is_worth_repeating, tightest
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind, RiskEffect
from kschedctl.whatif.risks.likelihood import RiskImpact, merged_orders
from kschedctl.whatif.risks.loss_judge import is_failure
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support import manifests as m
from tests.support.builders import node, session
from tests.support.cases import parsed, web
from tests.support.check_clusters import app


def scripted(calls, failing_seeds=(), **fields):
    """Return a question that fails in some orders without simulating anything."""

    def run(_, options, spec):
        calls.append((options, spec))
        return SimpleNamespace(seed=spec.order.seed, api_state=SimpleNamespace(scale_up=SimpleNamespace(nodes=[])))

    return Question(run, lambda result: "fails" * (getattr(result, "seed", 0) in failing_seeds), **fields)


def course(may_differ=True, has_races=True, has_evictions=False, cycles=0, **fields):
    return {"passed": Course(may_differ, has_races, has_evictions, cycles, **fields)}


def compared(question, first=None, counts_failures=True, **options):
    arguments = question, session(node("a")), SchedulingOptions(**options), SimulationSpec(), first
    return compare_orders(*arguments, counts_failures=counts_failures)


@pytest.mark.parametrize(
    ("fields", "options", "repeats", "spare_runs"),
    [
        (course(), {}, 9, 40),
        (course(has_evictions=True), {}, 29, 120),
        (course(cycles=196), {}, 9, 40),
        (course(cycles=197), {}, 9, 0),
        (course(cycles=2221), {}, 9, 0),
        (course(cycles=2222), {}, 2, 0),
        (course(cycles=10**6, is_roomy=True), {}, 9, 0),
        (course(cycles=10**6, is_uniform=True), {}, 0, None),
        (course(cycles=10**6, is_uniform=True) | {"reads_placement": True}, {}, 2, 0),
        (course(cycles=10**6), {}, 2, 0),
        (course(cycles=10**6), {"orders": 5}, 4, 20),
        (course(), {"counts_failures": False}, 2, 40),
        (course(), {"orders": 1}, 0, None),
        (course(may_differ=False), {}, 0, None),
        (course(has_races=False), {}, 9, 40),
        (course(has_races=False), {"tie_break": TieBreak.FIRST}, 0, None),
        (course(), {"tie_break": TieBreak.FIRST}, 9, 40),
        ({}, {}, 0, None),
    ],
)
def test_number_of_repeats(fields, options, repeats, spare_runs):
    calls = []
    comparison = compared(scripted(calls, {2, 3}, **fields), **options)
    assert [spec.order.seed for _, spec in calls] == list(range(1, repeats + 1))
    assert (comparison and comparison.spare_runs) == spare_runs
    assert comparison is None or comparison.failure.order.seed == 2


def simulated(release, cluster=(), node_count=1):
    loaded = session(parsed(*(m.node(f"n{index}") for index in range(node_count)), *cluster))
    return simulate(loaded, SchedulingOptions(), SimulationSpec(parsed(release), measures_slack=True))


@pytest.mark.parametrize(
    ("failing_seeds", "orders", "repeats", "failures"),
    [({0, 1, 2, 3}, None, 3, None), ({0, 1, 2, 4, 5}, None, 9, 5), ({0, 1, 2, 3}, 6, 5, 4), ((), None, 9, None)],
)
def test_four_failures_in_a_row_are_a_plain_no(failing_seeds, orders, repeats, failures):
    calls = []
    first = simulated(web(2, 3000))
    comparison = compared(scripted(calls, failing_seeds), first, orders=orders)
    assert (len(calls), comparison and len(comparison.failed_orders)) == (repeats, failures)
    assert len(first.api_state.scale_up.repeated_counts) == (len(failing_seeds) - 1 if failing_seeds else repeats)


@pytest.mark.parametrize(
    ("node_count", "tie_break", "seed", "expected"),
    [
        (101, TieBreak.UPSTREAM, 3, (TieBreak.RANDOM, 3)),
        (101, TieBreak.RANDOM, 3, (TieBreak.RANDOM, 3)),
        (1, TieBreak.FIRST, 3, (TieBreak.FIRST, 7)),
        (1, TieBreak.UPSTREAM, 0, (TieBreak.UPSTREAM, 7)),
    ],
)
def test_other_orders_vary_ties_and_skip_what_only_reports_need(node_count, tie_break, seed, expected):
    calls = []
    options = SchedulingOptions(tie_break=tie_break, seed=7, every_failure=True, score_single=True, reuse=False)
    spec = SimulationSpec(record_events=True, measures_slack=True)
    cluster = session(node(f"n{index}") for index in range(node_count))
    list(attempts(scripted(calls), cluster, options, spec, [EventOrder(seed)]))
    ((options, spec),) = calls
    assert (options.tie_break, options.seed) == expected
    assert options.reuse
    assert not any((options.every_failure, options.score_single, spec.record_events, spec.measures_slack))


@pytest.mark.parametrize(
    ("release", "cluster", "node_count", "passes", "expected"),
    [
        (web(0), [], 1, True, False),
        (web(1, 3000), [], 1, True, False),
        (web(1, 3000), app("web", "n0"), 1, True, True),
        (web(2, 2000), [], 1, True, True),
        (web(2, 2000), [], 20, True, False),
        (web(5, 3000), [], 1, False, True),
        (web(6, 3000), [], 1, False, False),
        (web(6, 3000), [], 1, True, True),
        (web(2, 3000), app("old", "", cpu=9000), 1, False, False),
        (web(1, 3000), app("old", "", cpu=9000), 1, True, False),
        (web(1, 3000), app("old", ""), 1, True, True),
    ],
)
def test_only_a_close_result_is_worth_repeating(release, cluster, node_count, passes, expected):
    assert is_worth_repeating(simulated(release, cluster, node_count), passes=passes) == expected


@pytest.mark.parametrize(("slacks", "titles"), [({"a": 5, "b": 4}, "b"), ({"a": 3, "c": 1, "b": 1, "d": 0}, "dbca")])
def test_all_tight_trials_are_repeated_the_tightest_first(slacks, titles):
    assert [
        question.title for question in tightest((slack, Question(title=key)) for key, slack in slacks.items())
    ] == [*titles]


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([{"a": 2}, {"a": 1}], {("a", 1): "certain"}),
        ([{}, {"a": 0}], {("a", 0): "possible"}),
        ([{"a": 0}, {}, {}], {("a", 0): "likely"}),
        ([{}, {"a": 0}, {"b": 0}, {}], {("a", 0): "possible", ("b", 0): "possible"}),
        ([{}, {"a": 0}, {"b": 0}], {("a", 0): "likely", ("b", 0): "possible"}),
        ([{"a": 0}, {"a": 0}, {}], {("a", 0): "likely"}),
        ([{"a": 1}, {"a": 0}], {("a", 0): "possible", ("a", 1): "certain"}),
        ([{"a": 0}, {"b": 0}, {"b": 0}, {"c": 0}], {("a", 0): "possible", ("b", 0): "likely", ("c", 0): "possible"}),
        ([{"a": 0, "c": 1}, {"b": 0, "c": 1}], {("a", 0): "likely", ("b", 0): "possible", ("c", 1): "certain"}),
    ],
)
def test_likelihood_of_a_risk(runs, expected):
    """Each run has the number of pods that its affected workloads keep."""
    loss = Disruption(DisruptionKind.NODE_LOSS)
    impacts = [
        [RiskImpact(name, loss, RiskEffect.DEGRADED if pods else RiskEffect.DOWN, pods) for name, pods in run.items()]
        for run in runs
    ]
    merged = merged_orders(impacts, is_failure, lambda _: True)
    assert {(impact.workload, impact.running): impact.likelihood for impact in merged} == expected
