"""A cause that was written for an earlier release may declare fields that `BlockCause` no longer has."""

import pytest
from msgspec import defstruct

from kschedctl.causes.base import BlockCause, FixOrder
from kschedctl.reports.cause.build import cause_report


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
