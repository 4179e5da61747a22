"""Read the requests and limits that a file of changes asks for."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.right_sizing import ResizeRemark
from kschedctl.errors import InputError, Place
from kschedctl.gitops.documents import get
from kschedctl.gitops.tracing.amounts import SECTIONS, is_amount
from kschedctl.gitops.tracing.fields import Field, NamedEntry
from kschedctl.objects.patches.json_patch import Operation, apply_patch, pointer, pointer_tokens
from kschedctl.objects.quantity import is_quantity, parse_quantity
from kschedctl.sources.parsing.untyped_data import scalars_in
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key
from kschedctl.whatif.changes.saved_resizes import Resize, has_same_amounts, resizes_in, rounded_amount
from kschedctl.whatif.scenarios.changes_file import load_changes

_HINT: Final = "Save such a file with plan --shrink --right-size vpa --save-fix FILE. Other changes go in --changes."
_CONTAINER_PATH: Final = r"/spec/(?:containers|initContainers)/\d+/resources(?:/(?:requests|limits)(?:/[^/]+)?)?"


def read_patches(path: str) -> dict[WorkloadKey, list[JsonPatch]]:
    """Return the patches of each workload, in their order.

    Raises:
        InputError: The file is invalid, or changes something else than requests and limits.
        InputErrors: It has several problems.
    """
    patches: dict[WorkloadKey, list[JsonPatch]] = {}
    for document in load_changes(path, ChangeContext()):
        for change in document.changes:
            if not isinstance(change, JsonPatch):
                raise InputError(
                    "--edit takes only a json-patch of requests and limits", place=change.place, hint=_HINT
                )
            key = reference_key(change.reference)
            for operation in change.operations:
                if problem := _problem(key, operation):
                    raise InputError(problem, place=change.place, hint=_HINT)
            patches.setdefault(key, []).append(change)
    return patches


def _problem(key: WorkloadKey, operation: Operation) -> str:
    if not re.fullmatch(re.escape(pointer(*template_path(key.kind))) + _CONTAINER_PATH, operation["path"]):
        return f"--edit changes only requests and limits, not {operation['path']}"
    for path, value in scalars_in(operation.get("value"), pointer_tokens(operation["path"])):
        if "claims" in path:  # a saved fix repeats them
            continue
        is_valid = path[-2] in SECTIONS and not isinstance(value, bool) and is_quantity(value)
        if not is_valid or parse_quantity(value).nano < 0:
            return f"{pointer(*path)} is not a request or a limit with an amount such as 500m or 256Mi"
    return ""


class AskedAmounts(NamedTuple):
    """What a file asks of one workload.

    Attributes:
        amounts: The requests and limits that it writes, and None for those that it removes.
        outdated: Why some containers are left out, each as a clause.
        unnamed: The containers among several for which it only has a position.
    """

    amounts: dict[Field, Any]
    outdated: dict[Field, str]
    unnamed: list[ResizeRemark]


class Versions(NamedTuple):
    """A workload as the working tree and the base revision render it, and as it runs. The last two may be None."""

    rendered: Any
    base: Any
    live: Any


def asked_amounts(key: WorkloadKey, versions: Versions, patches: Sequence[JsonPatch]) -> AskedAmounts:
    """Read the patches of a workload. A position counts the containers of the live object, if there is one.

    Raises:
        InputError: The workload lacks a path.
    """
    asked = AskedAmounts({}, {}, [])
    places = {id(operation): patch.place for patch in patches for operation in patch.operations}
    for resize in resizes_in(operation for patch in patches for operation in patch.operations):
        place = places[id(resize.operations[0])]
        is_unnamed = isinstance(resize.target, int)
        original = _original(resize, versions)
        index, container = resize.container_in(original)
        if index is None and is_unnamed:
            raise _missing_path(key, place)
        named = resize._replace(target=str(get(container, "name", resize.target)))
        field = Field(key, (*pointer_tokens(resize.list_path), NamedEntry(str(named.target))))
        _, rendered = named.container_in(versions.rendered)
        if index is None:
            asked.outdated[field] = f"container {named.target} no longer exists"
        elif rendered and named.difference_in(rendered) and named.is_made_in(rendered):
            continue
        elif difference := _difference(named, versions):
            asked.outdated[field] = f"container {named.target} has changed: {difference}"
        else:
            asked.amounts.update(_written_amounts(key, original, resize.at(index), place))
            if is_unnamed and any(resize.containers_in(each)[1:] for each in (versions.live, versions.rendered)):
                asked.unnamed.append(ResizeRemark(key, str(named.target), "", place))
    return asked


def _original(resize: Resize, versions: Versions) -> Any:
    """Return the object that a patch was most likely written for. Saved amounts are compared with the rendered one."""
    if isinstance(resize.target, int):
        return versions.live or versions.rendered
    has_amounts = any("before" in operation for operation in resize.operations)
    candidates = (versions.rendered, versions.live) if has_amounts else (versions.live, versions.rendered)
    return next((each for each in candidates if resize.container_in(each)[1]), None)


def _difference(resize: Resize, versions: Versions) -> str:
    """The cluster counts if it has left the repository behind, as after `kubectl set resources` in an incident."""
    rendered, base, live = (resize.container_in(each)[1] for each in versions)
    if rendered and (difference := resize.difference_in(rendered)):
        return f"{difference} in the repository"
    has_drifted = live and not (resize.is_made_in(live) or (base and has_same_amounts(base, live)))
    if has_drifted and (difference := resize.difference_in(live)):
        return f"{difference} in the cluster"
    return ""


def _missing_path(key: WorkloadKey, place: Place | None) -> InputError:
    hint = "Save the file again with a current snapshot."
    return InputError(f"{key} lacks a container or a field of this patch", place=place, hint=hint)


def _written_amounts(
    key: WorkloadKey, original: Any, operations: Sequence[Operation], place: Place | None
) -> dict[Field, Any]:
    try:
        patched = apply_patch(original, operations)
    except (LookupError, TypeError):
        raise _missing_path(key, place) from None
    paths = [pointer_tokens(operation["path"]) for operation in operations]

    def amounts_in(obj: Any) -> Iterator[tuple[Field, Any]]:
        for path, value in scalars_in(obj):
            if any(path[: len(start)] == start for start in paths) and is_amount(field := Field.at(key, obj, path)):
                yield field, value

    return {field: None for field, _ in amounts_in(original)} | dict(amounts_in(patched))


def amount_text(field: Field, value: Any) -> str:
    """Write an amount as the patch has it."""
    return rounded_amount(str(field.steps[-1]), value)
