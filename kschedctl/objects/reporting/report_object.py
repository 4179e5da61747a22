"""The base of all report parts, and the parts that causes have too."""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec


def doc(text: str) -> msgspec.Meta:
    """Attach a JSON Schema description to a field."""
    return msgspec.Meta(description=text)


class ReportObject(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base class of report parts. Every key is always written, as `null` if it has no value."""

    def brief(self) -> ReportObject:
        """Return a copy without per-node data, which dominates the size on large clusters."""
        return self


class NamedObject(ReportObject, frozen=True, kw_only=True):
    """An API object."""

    kind: Annotated[str, doc("Kind.")]
    namespace: Annotated[str | None, doc("Namespace. Null if it is cluster-scoped.")] = None
    name: Annotated[str, doc("Name.")]


class Setting(ReportObject, frozen=True, kw_only=True):
    """A field of an object."""

    object: Annotated[NamedObject | None, doc("The object. Null for the pod, whichever object defines it.")] = None
    path: Annotated[str, doc("A JSON Pointer to the field. Empty for the whole object.")]
    value: Annotated[
        str | None, doc("Its value as text. Empty if it is not set, and null if it is unknown or long.")
    ] = None
    before: Annotated[str | None, doc("Its earlier value as text, if that is known. Empty if it was not set.")] = None
    source: Annotated[
        str, doc("What shows that it has changed, such as the running revision. Empty if nothing does.")
    ] = ""
    label: Annotated[str, doc("The field's name in messages, if it has changed.")] = ""
    side: Annotated[
        Literal["needs", "has", ""], doc("Its side in the comparison that failed. Empty if it only takes part.")
    ] = ""
    file: Annotated[str | None, doc("The manifest that defines it, if one does.")] = None
    line: Annotated[int | None, doc("Its line there, or that of the nearest field above it that is set.")] = None
