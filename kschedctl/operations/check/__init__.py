"""`check`: which workloads would not come back after a restart, a drain or a failure."""
