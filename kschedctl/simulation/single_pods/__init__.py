"""Evaluate one pod, or its group, outside a simulation."""
