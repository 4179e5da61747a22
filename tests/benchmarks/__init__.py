"""Manual benchmarks: `python -m tests.benchmarks --help`. Results are compared as ratios, never asserted."""
