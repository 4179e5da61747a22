"""The base class of every row of product knowledge."""

from __future__ import annotations

from msgspec import Struct


class ProductFact(Struct, frozen=True, kw_only=True):
    """A fact about one product. The code that reads it knows no product.

    Attributes:
        source: Where its maker states it: a repository with a file or function, or a documentation page.
    """

    source: str = ""
