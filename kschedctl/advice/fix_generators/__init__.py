"""Generators of candidate fixes, one module per cause."""
