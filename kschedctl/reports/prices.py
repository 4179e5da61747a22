"""Format prices. The currency is whatever the input uses."""

from __future__ import annotations


def format_price(amount: float) -> str:
    """Format a price: `1.34`, `0.0416`."""
    return f"{amount:.2f}" if amount >= 0.1 or not amount else f"{amount:.4f}"
