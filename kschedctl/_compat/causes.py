"""Subclasses of `BlockCause` that declare its former fields, or that yield a `ChangeStep` as a candidate."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from msgspec.structs import force_setattr

from kschedctl.causes.base import BlockCause, FixOrder
from kschedctl.causes.facts import Origins
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.step import ChangeStep


def step_with_edits(*args: Any, **fields: Any) -> CandidateStep:
    """Return the candidate that a `ChangeStep` with edits has become."""
    if "changes" in fields:
        fields["explicit_changes"] = fields.pop("changes")
    return CandidateStep(*args, **fields)


def adapt_subclass(subclass: Any) -> None:
    """Let a subclass work that may have been written for an earlier release."""
    if vars(subclass).keys() & {"hint_first", "has_all_fixes", "needs_pod_deletion"}:
        _translate_old_fields(subclass)
    if "candidates" in vars(subclass):
        _convert_steps_to_candidates(subclass)


def _convert_steps_to_candidates(subclass: Any) -> None:
    own_candidates = subclass.candidates

    def candidates(cause: BlockCause) -> Iterator[CandidateStep]:
        for step in own_candidates(cause):
            yield CandidateStep.from_step(step) if isinstance(step, ChangeStep) else step

    subclass.candidates = candidates


def _translate_old_fields(subclass: Any) -> None:
    """Make each instance of a subclass derive the current fields from the old ones."""
    own_post_init = getattr(subclass, "__post_init__", None)

    def post_init(cause: BlockCause) -> None:
        if own_post_init is not None:
            own_post_init(cause)
        if getattr(cause, "has_all_fixes", False):
            force_setattr(cause, "fix_order", FixOrder.CANDIDATES_THEN_HINT)
        elif getattr(cause, "hint_first", False):
            force_setattr(cause, "fix_order", FixOrder.HINT_THEN_TESTED)
        if getattr(cause, "needs_pod_deletion", False):
            force_setattr(cause, "after_hint", Origins(outlives_template=True).after_template_change)

    subclass.__post_init__ = post_init
