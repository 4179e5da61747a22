"""Output media and how much each one shows."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from types import MappingProxyType
from typing import Final


class Medium(StrEnum):
    """An output format that people read."""

    TABLE = "table"
    WIDE = "wide"
    MARKDOWN = "markdown"
    HTML = "html"


BRIEF: Final = frozenset({Medium.TABLE, Medium.MARKDOWN})
"""Media that show only the most important parts."""


FULL: Final = frozenset({Medium.WIDE, Medium.HTML})
"""Media that show everything."""


DEFAULT: Final = frozenset({Medium.TABLE})
"""The default terminal view, which should fit one screen."""


NOT_DEFAULT: Final = frozenset(Medium) - DEFAULT


Limits = Mapping[Medium, int]
"""The maximum number of entries per medium. A medium that is not listed shows all."""


UNLIMITED: Final[Limits] = MappingProxyType({})


SHORT: Final[Limits] = MappingProxyType({Medium.TABLE: 12, Medium.MARKDOWN: 50})
