"""API server processing of a pod before it reaches the scheduler: defaulting, admission and validation."""
