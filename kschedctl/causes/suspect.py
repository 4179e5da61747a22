"""A setting that may be what blocks a workload."""

from __future__ import annotations

import json
from collections.abc import Sequence
from itertools import takewhile
from textwrap import shorten
from typing import TYPE_CHECKING, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import Operation
from kschedctl.workloads import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.whatif.changes.changes import Change

Tokens = tuple[str | int, ...]
"""The keys and indexes that lead to a field."""

WITNESSES: Final = "the running pods"
"""The source of a value that a node must have had, since pods that need it run there."""
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_ENTRY_NAMES: Final = {"taints": "taint", "matchLabelExpressions": "allowedTopologies"}
_AMBIGUOUS_NAMES: Final = ("key", "value", "values", "operator", "effect")
_LABEL_MAPS: Final = ("nodeSelector", "nodeLabels", "matchLabels")
_SELECTOR_FIELDS: Final = ("nodeSelectorTerms", "matchLabels", "matchExpressions")
_MAX_VALUE_LENGTH: Final = 120


class SuspectField(Struct, frozen=True):
    """Why a field is suspected.

    Attributes:
        owner: The object that has the field.
        path: A JSON Pointer to it.
        label: Its name in messages.
        now: Its value as text. Empty if it is not set.
        before: Its earlier value as text. Empty if it was not set.
        source: Where that value is from, such as `the running revision`. Empty if it is only a similar one.
    """

    owner: WorkloadKey
    path: str
    label: str = ""
    now: str = ""
    before: str = ""
    source: str = ""


class Suspect(Struct, frozen=True):
    """A setting, and the edit that corrects it. It is the cause if that edit alone unblocks the workload.

    Attributes:
        text: The edit as an instruction.
        evidence: The fields that it edits.
        operations: The edit as a JSON Patch for the owner of the first.
        changes: The edit, if it is not a patch.
        looks_meant: Whether the current value is probably intended, so that other fixes come first.
        parts: The edits, if it takes several.
        is_difference: Whether it undoes a difference from an earlier version. Those can be undone together.
        kind: The kind of fix, if it neither corrects a slip nor undoes a change.
        note: Its consequence, if that differs from its kind's.
    """

    text: str
    evidence: tuple[SuspectField, ...]
    operations: tuple[Operation, ...] = ()
    changes: tuple[Change, ...] = ()
    looks_meant: bool = False
    parts: tuple[Suspect, ...] = ()
    is_difference: bool = False
    kind: FixKind | None = None
    note: str = ""

    @property
    def edits(self) -> list[Suspect]:
        """Its parts that edit one object each."""
        return [edit for part in self.parts for edit in part.edits] or [self]


def together(suspects: Sequence[Suspect]) -> Suspect:
    """Return the suspect that makes several edits at once."""
    if not suspects[1:]:
        return suspects[0]
    first, *others = dict.fromkeys(suspect.text for suspect in suspects)
    return Suspect(
        ", and ".join([first, *(text[0].lower() + text[1:] for text in others)]),
        tuple(field for suspect in suspects for field in suspect.evidence),
        looks_meant=any(suspect.looks_meant for suspect in suspects),
        parts=tuple(suspects),
    )


def naming_owner(suspect: Suspect) -> Suspect:
    """Return a suspect whose text says which object to edit."""
    owner = suspect.evidence[0].owner
    return replace(suspect, text=f"{suspect.text} {'on' if owner.kind == 'Node' else 'in'} {owner.in_words}")


def field_label(path: Tokens) -> str:
    """Name a field by the end of its path, such as `resources.requests.cpu`."""
    if len(path) > 1 and path[-2] in _LABEL_MAPS and path[-1] not in _SELECTOR_FIELDS:
        return f"{path[-2]} {path[-1]}"  # a label's key has dots of its own
    names = list(takewhile(lambda token: isinstance(token, str) and token != "spec", reversed(path)))
    if len(names) == 1 and names[0] in _AMBIGUOUS_NAMES and len(path) > 1 and isinstance(path[-2], int):
        if len(path) > 2 and (entry := _ENTRY_NAMES.get(str(path[-3]))):
            return f"{entry} {names[0]}"
        return f"{field_label(path[:-2])}[{path[-2]}].{names[0]}"
    return ".".join(map(str, reversed(names))) or field_label(path[:-1])


def value_text(value: object) -> str:
    """Format a value as it could stand in a manifest. None stands for a field that is not set."""
    if value is None or isinstance(value, str):
        return value or '""' * (value is not None)
    return shorten(json.dumps(value).replace('"', ""), _MAX_VALUE_LENGTH, placeholder=" ...")
