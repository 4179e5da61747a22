"""Read a custom resource's fields, and report a wrong type with the field's path."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct

from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.storage import PersistentVolumeClaimSpec
from kschedctl.sources.operators.embedded_template import BadValueError, parse_pod_count
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode

_MAX_GROUPS: Final = 1_000


class CustomField(Struct, frozen=True):
    """A value, None if it is unset, and its path. Every method raises `BadValueError` for a wrong type."""

    value: Any
    path: FieldPath = ()

    def __getitem__(self, name: str) -> CustomField:
        return CustomField(self.mapping().get(name), (*self.path, name))

    def __bool__(self) -> bool:
        """Return whether the field is set, so that `a or b` is the first one that is."""
        return self.value is not None

    def mapping(self) -> dict[str, Any]:
        """Return a copy of a mapping without its null values."""
        self._expect(Mapping, "a mapping")
        return {key: value for key, value in (self.value or {}).items() if value is not None}

    def entries(self) -> list[CustomField]:
        """Return the entries of a list."""
        self._expect(list, "a list")
        return [CustomField(list_element, (*self.path, index)) for index, list_element in enumerate(self.value or ())]

    def mappings(self) -> list[dict[str, Any]]:
        """Return a list of mappings."""
        return [list_element.mapping() for list_element in self.entries()]

    def text(self, default: str = "") -> str:
        """Return a string."""
        self._expect(str, "a string")
        return self.value or default

    def flag(self, *, default: bool = False) -> bool:
        """Return a boolean."""
        self._expect(bool, "true or false")
        return bool(self.value) if self else default

    def count(self, default: int = 1) -> int:
        """Return a number of pods."""
        return parse_pod_count(self.value, self.path) if self else default

    def group_count(self) -> int:
        """Return a count of things that each need their own template."""
        if self.count() > _MAX_GROUPS:
            raise BadValueError(self.path, f"at most {_MAX_GROUPS:,}", self.value)
        return self.count()

    def quantity(self) -> str:
        """Return a quantity as text."""
        try:
            parse_quantity(str(self.value))
        except QuantityError:
            raise BadValueError(self.path, "a quantity, such as 500m or 2Gi", self.value) from None
        return str(self.value)

    def resources(self) -> dict[str, Any]:
        """Return a container's resource requirements."""
        return self.mapping() | {
            requests_or_limits: {
                name: self[requests_or_limits][name].quantity() for name in self[requests_or_limits].mapping()
            }
            for requests_or_limits in ("requests", "limits")
        }

    def claim_spec(self) -> dict[str, Any]:
        """Return the spec of a PVC, which is ReadWriteOnce by default."""
        spec = {"accessModes": ["ReadWriteOnce"]} | self.mapping() | {"resources": self["resources"].resources()}
        try:
            decode(spec, PersistentVolumeClaimSpec)
        except SchemaMismatchError as error:
            mismatch = error.mismatches[0]
            raise BadValueError((*self.path, *mismatch.path), "a PVC spec", mismatch.message) from None
        return spec

    def pick(self, *field_names: str) -> dict[str, Any]:
        """Return those of the named fields that are set."""
        return {name: self[name].value for name in field_names if self[name]}

    def paths_in_use(self, *field_names: str) -> tuple[str, ...]:
        """Return the paths of those of the named fields that are neither empty nor false."""
        return tuple(path_text(self[name].path) for name in field_names if self[name].value)

    def _expect(self, kind: type, description: str) -> None:
        if self and not isinstance(self.value, kind):
            raise BadValueError(self.path, description, self.value)
