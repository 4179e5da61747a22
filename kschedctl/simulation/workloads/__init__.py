"""Apply, scale and queue workloads, and create their pods."""
