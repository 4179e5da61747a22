"""A cause that was written for an earlier release keeps the effect of its fields and its candidates."""

import pytest
from msgspec import defstruct

from kschedctl.causes.base import BlockCause, FixOrder
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.reports.cause.build import cause_report
from kschedctl.whatif.changes.changes import Cordon


def cause_with_default(field, value):
    methods = {"text": lambda _: "tier tin was retired", "hint": lambda _: "Select tier gold"}
    subclass = defstruct("RetiredTier", [(field, bool, value)], bases=(BlockCause,), namespace=methods, kw_only=True)
    return subclass(code="RetiredTier")


EFFECT_BY_FIELD = {
    "is_decisive": lambda cause: cause_report(cause).decisive,
    "recurs": lambda cause: cause_report(cause).recurs,
    "hint_first": lambda cause: cause_report(cause).next_step_first,
    "has_all_fixes": lambda cause: cause.fix_order is FixOrder.CANDIDATES_THEN_HINT,
    "needs_pod_deletion": lambda cause: "delete the pending pod" in cause_report(cause).next_step,
}


@pytest.mark.parametrize("value", [True, False])
@pytest.mark.parametrize("field", EFFECT_BY_FIELD)
def test_released_field_keeps_its_effect(field, value):
    assert EFFECT_BY_FIELD[field](cause_with_default(field, value)) is value


def test_released_steps_become_candidates():
    edits = (PodPatch(({"op": "remove", "path": "/spec/nodeSelector"},)),)
    changes = (Cordon("n1", False),)

    class RetiredTier(BlockCause, frozen=True, kw_only=True):
        def candidates(self):
            yield ChangeStep(FixKind.SETTING, "Select any tier", edits, fits_on="n1")
            yield ChangeStep(FixKind.SETTING, edits=edits, changes=changes)
            yield ChangeStep(FixKind.UNCORDON, changes=changes)

    with pytest.deprecated_call():
        candidates = list(RetiredTier(code="RetiredTier").candidates())

    assert candidates == [
        CandidateStep(FixKind.SETTING, "Select any tier", edits, fits_on="n1"),
        CandidateStep(FixKind.SETTING, edits=edits, explicit_changes=changes),
        CandidateStep(FixKind.UNCORDON, explicit_changes=changes),
    ]
