"""`preempt`: which pods a pod would preempt."""
