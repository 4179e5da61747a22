"""Everyday questions on the cluster of a company: `python -m tests.benchmarks.company --help`."""
