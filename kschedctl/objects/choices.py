"""Options with a fixed set of values, which Python callers may give as strings."""

from enum import StrEnum
from typing import NoReturn

from msgspec import Struct
from msgspec.structs import force_setattr

from kschedctl.errors import UsageError


class ChoiceError(UsageError, ValueError):
    """A value is not one of the choices. Enums must raise a ValueError for that."""


class OptionChoice(StrEnum):
    """The values of an option."""

    @classmethod
    def _missing_(cls, value: object) -> NoReturn:
        raise ChoiceError(f"{value!r} is not a valid {cls.__name__}", hint=f"Use one of {', '.join(cls)}.")


class WithChoices(Struct, frozen=True):
    """Options that turn strings into the members of their enums, because members are compared by identity."""

    def __post_init__(self) -> None:
        for name, default in zip(reversed(self.__struct_fields__), reversed(self.__struct_defaults__), strict=False):
            if isinstance(default, OptionChoice):
                self._convert_choice(name, type(default))

    def _convert_choice(self, name: str, choices: type[OptionChoice]) -> None:
        """Convert one option. A subclass calls this for an option whose default is None, and so names no enum."""
        if type(value := getattr(self, name)) is str:
            force_setattr(self, name, choices(value))
