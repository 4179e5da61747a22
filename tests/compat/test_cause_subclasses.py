"""A cause that was written for an earlier release keeps the effect of its fields and its candidates."""

import pickle

import pytest
from msgspec import defstruct
from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, ComparisonCause, FixOrder, Remark
from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.causes.symptoms.omissions import InputOmission
from kschedctl.reports.cause.build import cause_report
from kschedctl.whatif.changes.changes import Cordon
from tests.support.builders import old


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


class PlainCause(BlockCause, frozen=True, kw_only=True):
    code: str = "RetiredTier"

    def text(self):
        return "tier tin was retired"

    def hint(self):
        return "Select tier gold"


@pytest.mark.parametrize("value", [True, False])
@pytest.mark.parametrize("field", EFFECT_BY_FIELD)
def test_released_field_can_be_passed_to_the_constructor(field, value):
    cause = PlainCause(**{field: value})

    for version in (cause, replace(PlainCause(), **{field: value}), pickle.loads(pickle.dumps(cause))):
        assert getattr(version, field) is value
        assert EFFECT_BY_FIELD[field](version) is value


@pytest.mark.parametrize("value", [True, False])
def test_built_in_cause_can_be_read_by_the_released_name(value):
    assert InputOmission(code="Omitted", names_fault=value).is_decisive is value


def test_stage_cause_accepts_the_released_fields():
    class Unaudited(StageCause, frozen=True, kw_only=True):
        pass

    cause = Unaudited(code="Unaudited", workload=None, reason=None, hint_first=True, recurs=True)

    assert (cause.fix_order, cause.recurs) == (FixOrder.HINT_THEN_TESTED, True)


def test_comparison_cause_accepts_the_released_fields():
    class WrongTier(ComparisonCause, frozen=True, kw_only=True):
        pass

    cause = WrongTier(code="WrongTier", hint_first=True, recurs=True)

    assert isinstance(cause, BlockCause)
    assert (cause.fix_order, cause.recurs, cause.is_comparison) == (FixOrder.HINT_THEN_TESTED, True, True)


def test_current_overrides_win_over_unused_released_fields():
    class Recurring(BlockCause, frozen=True, kw_only=True):
        fix_order: FixOrder = FixOrder.SAFE_FIX_THEN_HINT

        @property
        def recurs(self):
            return True

    cause = Recurring(code="Recurring")

    assert (cause.fix_order, cause.recurs) == (FixOrder.SAFE_FIX_THEN_HINT, True)


EDITS = (PodPatch(({"op": "remove", "path": "/spec/nodeSelector"},)),)
CHANGES = (Cordon("n1", False),)


@pytest.mark.parametrize(
    ("args", "fields", "expected"),
    [
        ((EDITS,), {"subject": "web", "places": ("web",), "scaled": None, "parts": ()}, {"edits": EDITS}),
        ((EDITS, (), None, "Costs more."), {}, {"edits": EDITS, "consequence": "Costs more."}),
        (((), CHANGES), {}, {"explicit_changes": CHANGES}),
        ((), {"changes": CHANGES, "fits_on": "n1"}, {"explicit_changes": CHANGES, "fits_on": "n1"}),
        ((), {"changes": CHANGES, "manual": CHANGES}, {"explicit_changes": CHANGES, "is_manual": True}),
    ],
)
def test_step_accepts_its_released_arguments(args, fields, expected):
    with pytest.deprecated_call():
        step = ChangeStep(FixKind.SETTING, "Select any tier", *args, **fields)

    assert step == CandidateStep(FixKind.SETTING, "Select any tier", **expected)


@pytest.mark.parametrize("name", ["LostZone", "lost_zone", "zone_share", "growth"])
def test_cluster_changes_keeps_its_import_path(name):
    with pytest.deprecated_call():
        assert callable(old(f"causes.cluster_changes:{name}"))


@pytest.mark.parametrize(
    "fields",
    [
        {"covers_symptom": True},
        {"is_detail": True},
        {"requirement": "a"},
        {"headline_clause": "b"},
        {"as_evidence": "c"},
    ],
)
def test_remark_takes_its_released_fields(fields):
    remark = Remark("Successor", "its successor is gold", **fields)
    methods = {"text": lambda _: "tier tin was retired", "details": lambda _: [remark]}
    cause = defstruct("RetiredTier", [], bases=(BlockCause,), namespace=methods)(code="RetiredTier")

    assert {name: getattr(pickle.loads(pickle.dumps(remark)), name) for name in fields} == fields
    assert bool(cause.asides()) is ("is_detail" in fields)


def test_cause_can_quote_the_facts_of_another():
    with pytest.deprecated_call():
        (fact,) = cause_with_default("recurs", value=False).facts_after("before")

    assert fact.text == "before, tier tin was retired"


def test_remark_takes_its_released_arguments_by_position():
    with pytest.deprecated_call():
        remark = Remark("Growth", "it grows", "", (), (), (), "", True, False, False, "/spec/replicas")

    assert (remark.covers_symptom, remark.is_aside, remark.stated_change) == (True, False, "/spec/replicas")
