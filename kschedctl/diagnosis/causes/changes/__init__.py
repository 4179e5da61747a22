"""Causes that lie in the simulated change itself: a lost zone, a rollout or a workload that has grown."""
