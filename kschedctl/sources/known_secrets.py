"""What one command has learned to be secret, so that a value that one output masks is masked in the others too."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Protocol, TypeVar

T = TypeVar("T")


class HiddenValues(Protocol):
    """The values of a chart."""

    def masked(self, report: T) -> T:
        """Return a copy without them."""


class KnownSecrets:
    """The secrets of one command, or of one call of the MCP server.

    Attributes:
        charts: The values that the user has passed to Helm.
        masks: What to show for each spelling of a value that a message has quoted.
        names: The names of objects. They stay visible even if they are rejected in another field.
    """

    def __init__(self) -> None:
        self.charts: list[HiddenValues] = []
        self.masks: dict[str, str] = {}
        self.names: set[str] = set()


_CURRENT = ContextVar[KnownSecrets | None]("known_secrets", default=None)


@contextmanager
def remembering_secrets() -> Iterator[None]:
    """Collect the secrets of one command. Whoever starts this masks all that the command prints."""
    token = _CURRENT.set(KnownSecrets())
    try:
        yield
    finally:
        _CURRENT.reset(token)


def known_secrets() -> KnownSecrets | None:
    """Return the secrets of the running command. None if a program calls the library."""
    return _CURRENT.get()


def hide_values(values: HiddenValues) -> None:
    """Keep a chart's values out of all that the running command prints from now on."""
    if (known := known_secrets()) and values not in known.charts:
        known.charts.append(values)
