"""Find what blocks each workload after a simulation has failed."""
