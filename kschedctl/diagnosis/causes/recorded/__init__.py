"""Causes as kube-scheduler recorded them, for an input that lacks what a simulation needs."""
