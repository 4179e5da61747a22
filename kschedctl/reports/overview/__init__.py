"""The report of `capacity` without a workload."""
