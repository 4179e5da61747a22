"""Wording of preemption reports: ages, PDBs, each victim's outcome, and the summary of all victims."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.preempt.api import preempt
from kschedctl.reports.preempt import sentences
from kschedctl.reports.preempt.model import Aftermath, BudgetCharge, Displaced
from kschedctl.reports.preempt.subject import preempt_subject

FIXTURE = Path(__file__).parents[4] / "fixtures" / "preempt-cascade"


@pytest.fixture(scope="module")
def answer():
    cluster = Cluster.load(str(FIXTURE / "cluster.yaml"), options=SchedulingOptions())
    return preempt(cluster, str(FIXTURE / "pod.yaml"))[0]


def displaced(name="v", fate="Gone", node=None, victims=()):
    return Displaced(
        namespace="ns",
        name=name,
        priority=0,
        owner=None,
        evicted_from="n1",
        breaks_budget=False,
        fate=fate,
        node=node,
        message="no room.",
        keeps_claims=False,
        victims=list(victims),
    )


@pytest.mark.parametrize(
    ("start", "seconds", "exact", "told"),
    [
        pytest.param("2026-01-01T08:00:00Z", 86_400, True, "1 d", id="the snapshot's time is known"),
        pytest.param("2026-01-01T08:00:00Z", 86_400, False, "over 1 d", id="it is not"),
        pytest.param("2026-01-01T08:00:00Z", 0, False, "since 2026-01-01", id="the newest start itself"),
        pytest.param(None, None, True, "not started", id="no start"),
    ],
)
def test_victim_age_is_formatted_from_start_time(answer, start, seconds, exact, told):
    victim = replace(answer.victims[0], start_time=start, age_seconds=seconds)
    cluster = replace(answer.cluster, taken_at=answer.age_reference if exact else None)
    assert sentences.age_text(victim, replace(answer, cluster=cluster)) == told


@pytest.mark.parametrize(
    ("allowed", "number", "violated", "told"),
    [
        pytest.param(0, 1, True, "violates pdb/b (0 allowed)", id="violated"),
        pytest.param(2, 1, False, "pdb/b (1 of 2 allowed)", id="kept"),
        pytest.param(0, 0, False, "pdb/b already counts it as disrupted", id="disrupted already"),
    ],
)
def test_pdb_text_shows_allowed_disruptions_and_violations(allowed, number, violated, told):
    charge = BudgetCharge(namespace="ns", name="b", allowed=allowed, number=number, violated=violated)
    assert sentences.pdb_charge_text(charge) == told


@pytest.mark.parametrize(
    ("fate", "node", "one", "two"),
    [
        ("Moves", "n2", "ns/a is recreated on n2", "ns/a and ns/b are recreated on n2"),
        ("Moves", "n1", "ns/a is recreated on n1 again", "ns/a and ns/b are recreated on n1 again"),
        ("Pending", None, "ns/a stays pending: no room.", "ns/a and ns/b stay pending: no room."),
        (
            "Gone",
            None,
            "ns/a is deleted permanently (no controller)",
            "ns/a and ns/b are deleted permanently (no controller)",
        ),
        ("Leaving", None, "ns/a was already terminating", "ns/a and ns/b were already terminating"),
        ("Unknown", None, "ns/a is not simulated further", "ns/a and ns/b are not simulated further"),
    ],
)
def test_victims_with_same_outcome_share_a_line(fate, node, one, two):
    first, second = (displaced(name, fate, node) for name in "ab")
    assert sentences.victim_tree_lines([first]) == [(0, one)]
    assert sentences.victim_tree_lines([first, second]) == [(0, two)]


def test_victims_that_preempt_in_turn_get_their_own_lines():
    chain = [displaced(name, "Preempts", "n2", [displaced(f"{name}-low")]) for name in "ab"]
    assert sentences.victim_tree_lines(chain) == [
        (0, "ns/a is recreated on n2, preempting 1 pod"),
        (1, "ns/a-low is deleted permanently (no controller)"),
        (0, "ns/b is recreated on n2, preempting 1 pod"),
        (1, "ns/b-low is deleted permanently (no controller)"),
    ]


def test_describes_victim_that_preempts_but_stays_unschedulable():
    assert sentences.victims_outcome_text([displaced(fate="Preempts", victims=[displaced("low")])]) == (
        "ns/v preempts other pods but is still unschedulable: no room."
    )


def test_summary_counts_cascading_victims():
    victims = [displaced("a", "Preempts", "n2", [displaced("low")]), displaced("b", "Moves", "n3")]
    after = Aftermath(placed_on="n1", message="", victims=victims, dropped_nominations=[], decided=2, cut=False)
    assert sentences.aftermath_summary(after) == (
        "2 victims and 1 pod preempted in turn: 1 recreated, 1 preempts other pods, 1 deleted permanently"
    )


def test_notes_cover_failed_placement_lost_nomination_and_volumes(answer):
    after = replace(
        answer.aftermath,
        placed_on=None,
        message="a claim is taken",
        dropped_nominations=["ns/waits"],
        victims=[replace(displaced("v", "Moves", "n2"), keeps_claims=True)],
    )
    rows = sentences.notes(replace(answer, aftermath=after))
    warnings = preempt_subject(replace(answer, aftermath=after)).warnings
    assert warnings == ["default/trainer is still unschedulable afterward: a claim is taken."]
    assert rows[0] == ("note", "ns/waits loses the nomination to this node")
    assert rows[1][1].startswith("ns/v is evaluated with the old volumes or devices")
