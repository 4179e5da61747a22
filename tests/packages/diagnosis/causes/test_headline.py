"""One rule ranks the offers for a headline."""

from itertools import permutations

import pytest

from kschedctl.diagnosis.causes.base import BlockCause, Remark
from kschedctl.diagnosis.causes.headline import cause_from_offers, choose_headline
from kschedctl.diagnosis.causes.pods.preemptors import Preempted, PreemptorsInTheWay

SYMPTOM = BlockCause(code="Symptom")
FAULT = BlockCause(code="Fault", names_fault=True)
FACT = Remark("Fact", "a fact", "a hint")
BEST_FIRST = [
    FAULT,
    BlockCause(code="Other"),
    *(Remark(code, "", reason=code) for code in ("ChangedValue", "Strategy", "Comparison", "Unlisted")),
]


@pytest.mark.parametrize("start", range(len(BEST_FIRST)))
def test_best_offer_wins_in_any_order(start):
    assert all(choose_headline([FACT, *offers]) is BEST_FIRST[start] for offers in permutations(BEST_FIRST[start:]))


def test_symptom_stays_without_another_cause():
    assert cause_from_offers(SYMPTOM, [FACT]) == SYMPTOM.with_remarks(FACT)


def test_nothing_after_the_first_fault_changes_it():
    assert cause_from_offers(SYMPTOM, [FAULT, FACT, BlockCause(code="Later", names_fault=True)]) == FAULT


def test_outranked_preemption_is_evidence_without_advice():
    preemption = PreemptorsInTheWay("Preempted", "a fact", "a hint", preemptors=(), conflict="")

    cause = cause_from_offers(SYMPTOM, [FAULT, Preempted(code="Symptom", preemption=preemption, symptom=SYMPTOM)])

    assert (cause.code, [remark.code for remark in cause.remarks], cause.advice()) == ("Fault", ["Preempted"], "")
