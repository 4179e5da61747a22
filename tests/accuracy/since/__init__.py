"""Measure how often `--since` names the faulty setting first."""
