"""Per-node allocatable and requests, before and after a simulation."""
