"""`explain`: where a pod would run, why a workload lacks pods, and what state a node is in."""
