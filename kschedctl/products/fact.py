"""The base class of every row of product knowledge."""

from __future__ import annotations

from msgspec import Struct


class ProductFact(Struct, frozen=True, kw_only=True):
    """A fact about one product. The code that reads it knows no product.

    Attributes:
        source: Where its maker states it: `OWNER/REPOSITORY VERSION: PATH`, with a tag or commit, or a URL.
    """

    source: str = ""
