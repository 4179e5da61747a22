"""`sweep`: run a grid of scenarios."""
