"""Evaluation of admission policies. It is imported only if a cluster has some."""
