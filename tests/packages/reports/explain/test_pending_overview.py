"""The overview of many explanations."""

import pytest

from kschedctl.reports.explain.pending_overview import (
    PendingOverview,
    PodOutcome,
    explain_headline,
    overview_document,
    preempt_headline,
    summarize_decision,
)
from kschedctl.reports.model import ClusterSummary
from kschedctl.writers.formats import DisplayOptions, Format
from kschedctl.writers.writer_loading import writer_loaders
from tests.support.builders import decide, node, pod, session


def overview(*briefs):
    return PendingOverview(tuple(PodOutcome(f"default/p{i}", *brief) for i, brief in enumerate(briefs)))


PLACED = (40, "Scheduled", "")
HELPED = (2, "Preempts", "Insufficient cpu")
NOWHERE = (7, "Unschedulable", "Insufficient cpu")
GATED = (1, "Gated", "gated")


@pytest.mark.parametrize(
    ("briefs", "explain", "preempt"),
    [
        (
            [PLACED, PLACED],
            "All 80 pending pods are schedulable",
            "All 80 pending pods are schedulable",
        ),
        (
            [PLACED, NOWHERE],
            "40 of 47 pending pods are schedulable, 7 unschedulable",
            "40 of 47 pending pods are schedulable, 7 unschedulable",
        ),
        (
            [PLACED, HELPED, NOWHERE],
            "40 of 49 pending pods are schedulable, 2 more with preemption, 7 unschedulable",
            "40 of 49 pending pods are schedulable, 2 more with preemption, 7 unschedulable",
        ),
        (
            [HELPED, GATED],
            "0 of 3 pending pods are schedulable, 2 more with preemption, 1 not evaluated",
            "0 of 3 pending pods are schedulable, 2 more with preemption, 1 not evaluated",
        ),
        (
            [NOWHERE, HELPED],
            "0 of 9 pending pods are schedulable, 2 more with preemption, 7 unschedulable",
            "0 of 9 pending pods are schedulable, 2 more with preemption, 7 unschedulable",
        ),
        (
            [GATED, GATED],
            "0 of 2 pending pods are schedulable, 2 not evaluated",
            "0 of 2 pending pods are schedulable, 2 not evaluated",
        ),
    ],
)
def test_headline_counts_pending_pods_by_outcome(briefs, explain, preempt):
    assert explain_headline(overview(*briefs)) == explain
    assert preempt_headline(overview(*briefs)) == preempt


def test_reasons_are_sorted_by_number_of_affected_pods():
    result = overview(GATED, PLACED, NOWHERE, HELPED).reasons
    assert [(reason.text, reason.pods, reason.pods_text) for reason in result] == [
        ("Insufficient cpu", 9, "default/p2 and 8 more"),
        ("gated", 1, "default/p0"),
    ]


@pytest.mark.parametrize(
    ("objects", "candidate", "outcome", "why"),
    [
        pytest.param([node("n1")], pod("a"), "Scheduled", "", id="placed"),
        pytest.param([], pod("a"), "Unschedulable", "no nodes available to schedule pods", id="no nodes"),
        pytest.param(
            [node("n1", cpu="1"), node("n2", cpu="1"), node("n3", taints=["a=b:NoSchedule"])],
            pod("a", cpu="2"),
            "Unschedulable",
            "Insufficient cpu",
            id="the reason of most nodes",
        ),
        pytest.param(
            [node("n1"), node("n2")],
            pod("a", nodeSelector={"gone": "yes"}),
            "Unschedulable",
            "node(s) didn't match Pod's node affinity/selector",
            id="one reason",
        ),
        pytest.param(
            [node("n1", cpu="2"), pod("low", "n1", cpu="2")],
            pod("a", cpu="2", priority=5),
            "Preempts",
            "Insufficient cpu",
            id="room is made",
        ),
        pytest.param([node("n1")], pod("a", schedulingGates=[{"name": "g"}]), "Gated", "gated", id="gated"),
        pytest.param([node("n1")], pod("a", terminating=True), "Terminating", "being deleted", id="being deleted"),
        pytest.param(
            [node("n1")],
            pod("a", schedulerName="other"),
            "NoProfile",
            "uses another scheduler",
            id="no profile",
        ),
    ],
)
def test_pod_summary_has_outcome_and_most_common_reason(objects, candidate, outcome, why):
    result = summarize_decision(decide(session(*objects), candidate), "default/a", 3)
    assert (result.pods, result.outcome, result.main_reason, result.pods_text) == (
        3,
        outcome,
        why,
        "default/a and 2 more",
    )


CLUSTER = ClusterSummary(source=["a.yaml"], taken_at=None, nodes=1, pods=0, pending=1, caveats=[])


def render_overview(overview, form, **look):
    """Render the overview with no explanations below it."""
    write = writer_loaders("kschedctl.reports.explain.document")[form]()
    return "".join(write([], DisplayOptions(**look), [overview_document(overview, "so many", CLUSTER)]))


@pytest.mark.parametrize("form", [Format.TABLE, Format.WIDE, Format.MARKDOWN])
def test_overview_is_printed_in_text_formats_unless_quiet(form):
    assert "so many" in render_overview(overview(PLACED, NOWHERE), form)
    assert render_overview(overview(PLACED), form, quiet=True) == ""


def test_overview_is_omitted_from_name_output():
    assert render_overview(overview(PLACED, NOWHERE), Format.NAME) == ""


def test_long_reason_list_is_truncated_only_in_default_table():
    result = overview(*[(1, "Unschedulable", f"reason {i}") for i in range(20)])
    table, wide, markdown = (render_overview(result, form) for form in (Format.TABLE, Format.WIDE, Format.MARKDOWN))
    assert "8 more reasons, see -o wide" in table
    assert "reason 19" not in table
    assert "reason 19" in wide
    assert "| reason 19 | 1 | default/p19 |" in markdown
