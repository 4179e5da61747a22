"""Output media and how much each one shows."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from types import MappingProxyType
from typing import Final


class OutputMedium(StrEnum):
    """An output format that people read."""

    TABLE = "table"
    WIDE = "wide"
    MARKDOWN = "markdown"
    HTML = "html"


BRIEF_MEDIA: Final = frozenset({OutputMedium.TABLE, OutputMedium.MARKDOWN})
"""Media that show only the most important parts."""


FULL_MEDIA: Final = frozenset({OutputMedium.WIDE, OutputMedium.HTML})
"""Media that show everything."""


DEFAULT_MEDIA: Final = frozenset({OutputMedium.TABLE})
"""The default terminal view, which should fit one screen."""


NON_DEFAULT_MEDIA: Final = frozenset(OutputMedium) - DEFAULT_MEDIA


RowLimits = Mapping[OutputMedium, int]
"""The maximum number of entries per medium. A medium that is not listed shows all."""


UNLIMITED: Final[RowLimits] = MappingProxyType({})


SHORT_ROW_LIMITS: Final[RowLimits] = MappingProxyType({OutputMedium.TABLE: 12, OutputMedium.MARKDOWN: 50})
