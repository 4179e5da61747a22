"""The snapshot format, and what an input says about its own age and completeness."""
