"""Cluster Autoscaler: its node groups, and one round of its scale-up."""
