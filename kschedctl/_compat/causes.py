"""Subclasses of `BlockCause` that declare the fields which `fix_order` and `after_hint` have replaced."""

from __future__ import annotations

from typing import Any

from msgspec.structs import force_setattr

from kschedctl.causes.base import BlockCause, FixOrder
from kschedctl.causes.facts import Origins


def translate_old_fields(subclass: Any) -> None:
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
