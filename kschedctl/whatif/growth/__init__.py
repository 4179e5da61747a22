"""How much the workloads of each pool can grow."""
