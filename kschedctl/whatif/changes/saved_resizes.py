"""Tie the operations of a JSON Patch that resize a container to its name, and to the amounts that they replace.

Such an operation has the further members `container` and `before`. RFC 6902 lets other programs ignore them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import Operation, pointer_tokens, value_at
from kschedctl.objects.quantity import is_quantity, parse_quantity
from kschedctl.sources.parsing.untyped_data import scalars_in

_RESIZE_PATH: Final = re.compile(
    r"(?P<list>.*/(?:containers|initContainers))/(?P<index>\d{1,9})(?P<field>/resources(?:/(?:requests|limits).*)?)"
)
_CONTAINER_PATH: Final = re.compile(r".*/(?:containers|initContainers)(?:/[^/]+)?")
_MEMBERS: Final = ("container", "before")
_NANO: Final = 10**9
_MEBIBYTE: Final = 2**20

_Amounts = dict[tuple[str | int, ...], Any]
"""Requests and limits by their paths, such as `("resources", "limits", "cpu")`."""


class Resize(NamedTuple):
    """The operations of one patch for the requests and limits of one container."""

    list_path: str
    target: str | int
    operations: Sequence[Operation]

    def container_in(self, document: Any) -> tuple[int | None, Any]:
        """Return the position and the content of the container, or None for both if an object lacks it."""
        for index, container in enumerate(self.containers_in(document)):
            if self.target in (index, value_at(container, "/name")):
                return index, container
        return None, None

    def containers_in(self, document: Any) -> list[Any]:
        """Return the list that it addresses."""
        containers = value_at(document, self.list_path)
        return containers if isinstance(containers, list) else []

    def at(self, index: int) -> list[Operation]:
        """Return plain operations for the container at a position."""
        return [
            {name: value for name, value in operation.items() if name not in _MEMBERS}
            | {"path": f"{self.list_path}/{index}{_field_of(operation)}"}
            for operation in self.operations
        ]

    def is_made_in(self, container: Any) -> bool:
        """Return whether a container has the new amounts. A patch of a repository may have rounded them."""
        current = _amounts_of(container)
        wanted = current
        for operation in self.operations:
            path = pointer_tokens(_field_of(operation))
            wanted = {key: value for key, value in wanted.items() if key[: len(path)] != path}
            wanted |= _amounts(operation.get("value"), path)
        return current.keys() == wanted.keys() and all(
            _is_same(current[key], value) or _is_same(current[key], rounded_amount(str(key[-1]), value))
            for key, value in wanted.items()
        )

    def difference_in(self, container: Any) -> str:
        """Return an amount that is not the one which was saved, as a clause. Empty if there is none."""
        for operation in (operation for operation in self.operations if "before" in operation):
            field = _field_of(operation)
            saved = _amounts(operation["before"], pointer_tokens(field))
            current = _amounts(value_at(container, field), pointer_tokens(field))
            for key in (key for key in saved | current if not _is_same(saved.get(key), current.get(key))):
                title = f"{key[-1]} {str(key[1]).removesuffix('s')}"
                old, new = _text(saved.get(key)), _text(current.get(key))
                return f"its {title} was {old} when the file was saved, and is now {new}"
        return ""


class Outcome(NamedTuple):
    """A patch as it applies to one object.

    Attributes:
        operations: Its plain operations, without those of a container that has changed.
        differences: What has changed in each container that is left out, unless it has the new amounts.
        unnamed: The containers among several that it resizes by their position alone.
    """

    operations: list[Operation]
    differences: dict[str, str]
    unnamed: list[str]


def is_resize(operation: Operation) -> bool:
    """Return whether an operation edits the requests or limits of a container."""
    return _RESIZE_PATH.fullmatch(operation["path"]) is not None


def is_named(operation: Operation) -> bool:
    """Return whether an operation has one of the further members."""
    return any(member in operation for member in _MEMBERS)


def resizes_in(operations: Iterable[Operation]) -> list[Resize]:
    """Group the operations that resize. A name on one of them holds for all with the same position."""
    matches = [(match, each) for each in operations if (match := _RESIZE_PATH.fullmatch(each["path"]))]
    names = {match.group("list", "index"): each["container"] for match, each in matches if "container" in each}
    groups = group_pairs(
        ((match["list"], each.get("container", names.get(match.group("list", "index"), int(match["index"])))), each)
        for match, each in matches
    )
    return [Resize(list_path, target, own) for (list_path, target), own in groups.items()]


def with_targets(operations: Sequence[Operation], document: Any) -> list[Operation]:
    """Give each operation that resizes the name of its container, and the amounts that an object has now."""
    if _moves_containers(operations):
        return list(operations)
    return [{**operation, **dict(_members(operation, document))} for operation in operations]


def outcome_in(document: Any, operations: Sequence[Operation], loaded: Any = None) -> Outcome:
    """Send each resize to the container that it names. A position that does not exist is left for the patch to report.

    `loaded` is the object before the earlier changes of the same command, which do not make a resize outdated.
    """
    outcome = Outcome([], {}, [])
    replacements: dict[int, Operation | None] = {}
    for resize in resizes_in(operations):
        index, container = resize.container_in(document)
        name = str(value_at(container, "/name") or resize.target)
        if isinstance(resize.target, int):
            index = resize.target
            if container and resize.containers_in(document)[1:] and not _moves_containers(operations):
                outcome.unnamed.append(name)
        if index is None:
            outcome.differences[name] = "it no longer exists"
        elif (difference := resize.difference_in(container)) and not _was_current(resize, loaded):
            outcome.differences.update({} if resize.is_made_in(container) else {name: difference})
            index = None
        own_ids = list(map(id, resize.operations))
        replacements |= dict.fromkeys(own_ids) if index is None else zip(own_ids, resize.at(index), strict=True)
    outcome.operations.extend(filter(None, (replacements.get(id(each), each) for each in operations)))
    return outcome


def _was_current(resize: Resize, loaded: Any) -> bool:
    _, container = resize.container_in(loaded)
    return container is not None and not resize.difference_in(container)


def has_same_amounts(first: Any, second: Any) -> bool:
    """Compare the requests and limits of two containers."""
    amounts, others = _amounts_of(first), _amounts_of(second)
    return all(_is_same(amounts.get(key), others.get(key)) for key in amounts | others)


def _amounts_of(container: Any) -> _Amounts:
    return _amounts(value_at(container, "/resources"), ("resources",))


def rounded_amount(resource: str, value: Any) -> str:
    """Write an amount with a unit. Helm prints a long number with an exponent, and a variable must be a string.

    Less than 1Mi is a mistake in the unit, which rounding would hide from the checks.
    """
    nano = parse_quantity(value).nano if is_quantity(value) else None
    if nano is not None and resource == "cpu":
        return f"{-(-nano * 1000 // _NANO)}m"
    if nano is None or resource not in ("memory", "ephemeral-storage") or 0 < nano < _MEBIBYTE * _NANO:
        return str(value)
    mebibytes, rest = divmod(nano, _MEBIBYTE * _NANO)
    return str(value) if not rest and str(value).endswith(("Gi", "Ti")) else f"{mebibytes + bool(rest)}Mi"


def _members(operation: Operation, document: Any) -> Iterator[tuple[str, Any]]:
    match = _RESIZE_PATH.fullmatch(operation["path"])
    if match and isinstance(name := value_at(document, f"{match['list']}/{match['index']}/name"), str) and name:
        yield "container", name
        yield "before", value_at(document, operation["path"])


def _moves_containers(operations: Iterable[Operation]) -> bool:
    """The positions in such a patch are not those of the object."""
    return any(_CONTAINER_PATH.fullmatch(operation["path"]) for operation in operations)


def _field_of(operation: Operation) -> str:
    match = _RESIZE_PATH.fullmatch(operation["path"])
    assert match is not None
    return match["field"]


def _amounts(value: Any, path: tuple[str | int, ...]) -> _Amounts:
    leaves = ((key, amount) for key, amount in scalars_in(value, path) if amount is not None)
    return {key: amount for key, amount in leaves if len(key) == 3 and key[1] in ("requests", "limits")}


def _is_same(first: Any, second: Any) -> bool:
    if first is None or second is None or not (is_quantity(first) and is_quantity(second)):
        return bool(first == second)
    return parse_quantity(first).nano == parse_quantity(second).nano


def _text(amount: Any) -> str:
    """Any other text may have been put there by mistake, and be secret."""
    return "unset" if amount is None else str(amount) if is_quantity(amount) else "invalid"
