"""Counts, amounts and names as people read them."""
