"""A suspect is a setting that may be what blocks a workload, together with the edit that would correct it.

For example, a pending pod has the nodeSelector `pool: bach`, and the nodes are labeled `pool: batch`. The suspect has
the text "Change nodeSelector pool from bach to batch", that field as its evidence, and a JSON Patch. A suspect is only
a guess until a simulation shows that its edit unblocks the workload.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from textwrap import shorten
from typing import TYPE_CHECKING, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.patches.json_patch import Operation

if TYPE_CHECKING:
    from kschedctl.whatif.changes.changes import Change

Tokens = tuple[str | int, ...]
"""The keys and indexes that lead to a field."""

WITNESSES: Final = "the running pods"
"""The `source` of an earlier value that an object must have had, because running pods depended on that value."""
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_ENTRY_NAMES: Final = {"taints": "taint", "matchLabelExpressions": "allowedTopologies"}
_AMBIGUOUS_NAMES: Final = ("key", "value", "values", "operator", "effect")
_LABEL_MAPS: Final = ("nodeSelector", "nodeLabels", "matchLabels")
_SELECTOR_FIELDS: Final = ("nodeSelectorTerms", "matchLabels", "matchExpressions")
_MAX_VALUE_LENGTH: Final = 120


class SuspectField(Struct, frozen=True):
    """A field that a suspect edits, with its current value and the value that it should get.

    Attributes:
        owner: The object that has the field. The object can be of any kind.
        path: A JSON Pointer to the field.
        label: The field's name in messages.
        now: The current value as text. Empty if the field is not set.
        before: The earlier value as text. Empty if the field was not set.
        source: Where `before` is from, such as `the running revision`. If this is empty, no earlier value is known,
            and `before` is only a proposal, such as a similar name.
    """

    owner: WorkloadKey
    path: str
    label: str = ""
    now: str = ""
    before: str = ""
    source: str = ""


class Suspect(Struct, frozen=True):
    """A setting that may block a workload, and the edit that corrects the setting.

    Attributes:
        text: The edit as an instruction to the user.
        evidence: The edited fields. The first is the main one.
        operations: The edit as a JSON Patch for the object that has the main field.
        changes: The edit as cluster changes, such as labeling nodes, if one patch cannot express it.
        looks_meant: Whether the current value is probably intended and no mistake, so that other fixes come first.
        members: The suspects that `together` has combined into this one.
        is_difference: Whether the edit undoes a difference from an earlier version. The search combines such edits.
        kind: The kind of fix, if the edit neither corrects a mistake nor undoes a change.
        note: The consequence of the edit, if the usual text for its kind does not apply.
    """

    text: str
    evidence: tuple[SuspectField, ...]
    operations: tuple[Operation, ...] = ()
    changes: tuple[Change, ...] = ()
    looks_meant: bool = False
    members: tuple[Suspect, ...] = ()
    is_difference: bool = False
    kind: FixKind | None = None
    note: str = ""

    @property
    def edits(self) -> list[Suspect]:
        """The suspects that hold the actual operations and changes: all nested members, or else this suspect."""
        if not self.members:
            return [self]
        return [edit for member in self.members for edit in member.edits]


def together(suspects: Sequence[Suspect]) -> Suspect:
    """Combine one or more suspects into one that makes all their edits, with a text like `Set X, and remove Y`."""
    if len(suspects) == 1:
        return suspects[0]
    first_text, *other_texts = dict.fromkeys(suspect.text for suspect in suspects)
    lowercased_texts = [text[0].lower() + text[1:] for text in other_texts]
    return Suspect(
        ", and ".join([first_text, *lowercased_texts]),
        evidence=tuple(field for suspect in suspects for field in suspect.evidence),
        looks_meant=any(suspect.looks_meant for suspect in suspects),
        members=tuple(suspects),
    )


def naming_owner(suspect: Suspect) -> Suspect:
    """Return a suspect whose text says which object to edit."""
    owner = suspect.evidence[0].owner
    return replace(suspect, text=f"{suspect.text} {'on' if owner.kind == 'Node' else 'in'} {owner.in_words}")


def field_label(path: Tokens) -> str:
    """Return a field's short name for messages: its path after the last list index or `spec`.

    Examples are `resources.requests.cpu` and `nodeSelector pool`. A name that says too little alone also gets its
    list, as in `tolerations[0].key` or `taint value`. A list entry has the name of its list.
    """
    parent = path[-2] if len(path) > 1 else None
    if parent in _LABEL_MAPS and path[-1] not in _SELECTOR_FIELDS:
        return f"{parent} {path[-1]}"  # A label's key has dots of its own, so a space sets it apart.
    if isinstance(parent, int) and path[-1] in _AMBIGUOUS_NAMES:
        list_path = path[:-2]
        entry_name = _ENTRY_NAMES.get(str(list_path[-1])) if list_path else None
        if entry_name:
            return f"{entry_name} {path[-1]}"
        return f"{field_label(list_path)}[{parent}].{path[-1]}"
    last_names: list[str] = []
    for token in reversed(path):
        if not isinstance(token, str) or token == "spec":
            break
        last_names.insert(0, token)
    return ".".join(last_names) or (field_label(path[:-1]) if parent is not None else "spec")


def value_text(value: object) -> str:
    """Format a value for a message, like one line of YAML. None, for a field that is not set, gives no text."""
    if value is None:
        return ""
    if isinstance(value, str):
        return value or '""'
    text = json.dumps(value, default=lambda _: "...")  # for the Ellipsis of `without_free_text`
    return shorten(text.replace('"', ""), _MAX_VALUE_LENGTH, placeholder=" ...")
