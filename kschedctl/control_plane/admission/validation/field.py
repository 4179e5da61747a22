"""Path-aware access to a document's fields, and constructors for field errors."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from difflib import get_close_matches
from functools import reduce
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import FieldEdit, FieldProblem
from kschedctl.objects import field_errors
from kschedctl.objects.quantity import ZERO, Quantity, QuantityError, parse_quantity
from kschedctl.objects.text.phrases import join_with_or

Problems = Iterator[FieldProblem]

_MAX_CHOICES: Final = 5
_MAX_ALTERNATIVE_VALUES: Final = 2
_MIN_SIMILARITY: Final = 0.8


class Field(Struct):
    """A value in a JSON-like document, with its field path.

    An absent or `null` field has the value None. Typed accessors return Go's zero value if the field is
    absent or has the wrong type.
    """

    path: str
    value: Any = None

    def __getitem__(self, name: str) -> Field:
        child_value = self.value.get(name) if isinstance(self.value, dict) else None
        return Field(f"{self.path}.{name}" if self.path else name, child_value)

    def at(self, path: str) -> Field:
        """Return a descendant by its dotted path."""
        return reduce(Field.__getitem__, path.split("."), self)

    def each(self, path: str) -> list[Field]:
        """Return the descendants that are set at a dotted path, in which `[]` stands for every entry of a list."""
        fields = [self]
        for step in path.split("."):
            fields = [field[step.removesuffix("[]")] for field in fields]
            if step.endswith("[]"):
                fields = [item for field in fields for item in field.items]
        return [field for field in fields if field.is_set]

    def at_index(self, index: int, value: Any = None) -> Field:
        """Return an entry of this list, by position."""
        return Field(f"{self.path}[{index}]", value)

    def at_key(self, key: str, value: Any = None) -> Field:
        """Return an entry of this map, by key."""
        return Field(f"{self.path}[{key}]", value)

    def with_value_of(self, source_field: Field) -> Field:
        """Return another field's value at this path, for errors that the API server reports at an odd path."""
        return Field(self.path, source_field.value)

    def with_value(self, value: Any) -> Field:
        """Return a field with another value at this path."""
        return Field(self.path, value)

    @property
    def is_set(self) -> bool:
        """Whether the field is present and not null."""
        return self.value is not None

    @property
    def text(self) -> str:
        """The string value, or an empty string."""
        return self.value if isinstance(self.value, str) else ""

    @property
    def number(self) -> int:
        """The integer value, or 0."""
        return int(self.value) if self.value and isinstance(self.value, int | float) else 0

    @property
    def is_true(self) -> bool:
        """Whether the field is true."""
        return self.value is True

    @property
    def is_false(self) -> bool:
        """Whether the field is explicitly false."""
        return self.value is False

    @property
    def items(self) -> list[Field]:
        """The entries of a list."""
        if not self.value or not isinstance(self.value, list | tuple):
            return []
        return [Field(f"{self.path}[{i}]", value) for i, value in enumerate(self.value)]

    @property
    def strings(self) -> list[str]:
        """The strings of a list."""
        return [list_element.text for list_element in self.items]

    @property
    def mapping(self) -> dict[str, Any]:
        """The value of a map, or an empty one."""
        return self.value if isinstance(self.value, dict) else {}

    @property
    def entries(self) -> dict[str, Field]:
        """The entries of a map, in order of their keys."""
        if not isinstance(self.value, dict):
            return {}
        return {str(key): self.at_key(str(key), value) for key, value in sorted(self.value.items())}

    @property
    def quantity(self) -> Quantity:
        """The quantity, or 0 if it is absent or malformed."""
        try:
            return parse_quantity(self.value) if isinstance(self.value, str | int | float) else ZERO
        except QuantityError:
            return ZERO

    @property
    def _short_path(self) -> str:
        """The path without the way to the pod template, as in `containers[0].name`."""
        return self.path.rpartition("template.spec.")[2]

    def _instruction_to_choose(self, choices: Sequence[str]) -> str:
        if len(choices) > _MAX_CHOICES:
            return f"Set {self._short_path} to one of the supported values"
        values = [choice or '""' for choice in choices]
        return f"Set {self._short_path} to {join_with_or(values)}" if values else f"Set {self._short_path}"

    def edit_to(self, value: str | int) -> FieldEdit:
        """Return the edit that sets this field."""
        return FieldEdit(f"Set {self._short_path} to {value}", self.path, value, is_new=not self.is_set)

    def removal(self) -> FieldEdit:
        """Return the edit that removes this field."""
        return FieldEdit(f"Remove {self._short_path}", self.path)

    def _edits_to_choose(self, choices: Sequence[str]) -> tuple[FieldEdit, ...]:
        """Return the edit that corrects a misspelled choice, or else one for each choice if there are very few."""
        choice_by_lowercase = {choice.lower(): choice for choice in choices if choice}
        if closest := get_close_matches(self.text.lower(), choice_by_lowercase, n=1, cutoff=_MIN_SIMILARITY):
            return (self.edit_to(choice_by_lowercase[closest[0]]),)
        if len(choices) > _MAX_ALTERNATIVE_VALUES:
            return ()
        return tuple(map(self.edit_to, choice_by_lowercase.values()))

    def with_choices(self, problem: FieldProblem, choices: Sequence[str]) -> FieldProblem:
        """Return an error with the instruction and the edits that set this field to one of its valid values."""
        return replace(problem, correction=self._instruction_to_choose(choices), edits=self._edits_to_choose(choices))

    def _asking_to_choose(self, message: str, choices: Sequence[str]) -> FieldProblem:
        return self.with_choices(FieldProblem(self.path, message), choices)

    def required(self, error_detail: str = "", choices: Sequence[str] = ()) -> FieldProblem:
        """Return a `Required value` error. `choices` are the valid values, if `error_detail` lists them."""
        return self._asking_to_choose(field_errors.required_value(error_detail), choices)

    def forbidden(self, error_detail: str) -> FieldProblem:
        """Return a `Forbidden` error for a wrong value or a wrong combination of fields."""
        return FieldProblem(self.path, field_errors.forbidden(error_detail))

    def must_be_unset(self, error_detail: str) -> FieldProblem:
        """Return a `Forbidden` error that is corrected by removing the field."""
        removal = self.removal()
        return replace(self.forbidden(error_detail), correction=removal.instruction, edits=(removal,))

    def invalid(self, error_detail: str) -> FieldProblem:
        """Return an `Invalid value` error."""
        return self.invalid_value(self.value, error_detail)

    def invalid_value(self, bad_value: object, error_detail: str) -> FieldProblem:
        """Return an `Invalid value` error that prints `bad_value` instead of the field's value."""
        return FieldProblem(self.path, field_errors.invalid_value(bad_value, error_detail))

    def must_be(self, bound: str) -> FieldProblem:
        """Return an `Invalid value` error for a value beyond a `bound`, such as `greater than 0`."""
        return replace(self.invalid(f"must be {bound}"), correction=f"Make {self._short_path} {bound}")

    def invalid_pointer(self, error_detail: str) -> FieldProblem:
        """Return an `Invalid value` error for a `*string` field, which the API server prints as JSON."""
        return FieldProblem(self.path, field_errors.invalid_pointer(self.text, error_detail))

    def invalid_each(self, error_details: Iterable[str]) -> Problems:
        """Yield an `Invalid value` error for each detail."""
        for error_detail in error_details:
            yield self.invalid_value(self.text, error_detail)

    def unsupported(self, supported_values: Sequence[str]) -> FieldProblem:
        """Return an `Unsupported value` error."""
        return self._asking_to_choose(field_errors.unsupported_value(self.text, supported_values), supported_values)

    def as_own(self, problem: FieldProblem) -> FieldProblem:
        """Report the error of another field at this one's path, as the API server may. Its edits keep their path."""
        return replace(problem, path=self.path)

    def duplicate(self, bad_value: str | None = None) -> FieldProblem:
        """Return a `Duplicate value` error."""
        return FieldProblem(self.path, field_errors.duplicate_value(self.text if bad_value is None else bad_value))

    def not_found(self, error_detail: str = "") -> FieldProblem:
        """Return a `Not found` error."""
        return FieldProblem(self.path, field_errors.not_found(self.text, error_detail))

    def too_long(self, limit: int) -> FieldProblem:
        """Return a `Too long` error for a limit in bytes."""
        return FieldProblem(self.path, field_errors.too_long(limit))

    def too_many(self, limit: int) -> FieldProblem:
        """Return a `Too many` error for a list."""
        return FieldProblem(self.path, field_errors.too_many(len(self.items), limit))


def validate_enum(field: Field, supported_values: Sequence[str]) -> Problems:
    """Check that the field, if set, has a supported value. An empty string counts as set."""
    if field.is_set and field.text not in supported_values:
        yield field.unsupported(supported_values)


def validate_optional_enum(field: Field, supported_values: Sequence[str]) -> Problems:
    """Check that the field is empty, which selects its default, or has a supported value."""
    if field.text and field.text not in supported_values:
        yield field.unsupported(supported_values)


def validate_unique(fields: Iterable[Field]) -> Problems:
    """Check that no field repeats the value of an earlier one."""
    seen = set[str]()
    for field in fields:
        if repr(field.value) in seen:
            yield field.duplicate()
        seen.add(repr(field.value))


def validate_in_range(field: Field, lower_bound: int, upper_bound: int) -> Problems:
    """Check that the field, if set, is within an inclusive range."""
    if field.is_set and not lower_bound <= field.number <= upper_bound:
        yield field.must_be(f"between {lower_bound} and {upper_bound}, inclusive")


def validate_nonnegative(field: Field) -> Problems:
    """Check that the field is not negative."""
    if field.number < 0:
        yield field.must_be("greater than or equal to 0")


def validate_required(field: Field, validate_text: Callable[[Field], Problems]) -> Problems:
    """Check that a string field is not empty, and then validate it."""
    if field.text:
        yield from validate_text(field)
    else:
        yield field.required()


def validate_required_strings(parent_field: Field, *field_names: str) -> Problems:
    """Check that the named string fields are not empty."""
    for name in field_names:
        if not parent_field[name].text:
            yield parent_field[name].required()
