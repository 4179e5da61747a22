"""The comparison with kube-scheduler, and its inputs: `python -m tests.benchmarks.kube_scheduler --help`."""
