"""Format prices. The currency is whatever the input uses."""

from __future__ import annotations

from collections.abc import Iterable


def format_price(amount: float) -> str:
    """Format a price: `1.34`, `0.0416`."""
    amount = round(amount, 6)
    return f"{amount:.2f}" if amount >= 0.1 or amount == round(amount, 2) else f"{amount:.4f}".removesuffix("0")


def price_decimals(amounts: Iterable[float]) -> int:
    """Return the number of decimals with which a column of prices lines up."""
    return max((len(format_price(amount).partition(".")[2]) for amount in amounts), default=2)
