"""Rollout cases that run both in process and against real controllers."""

WITH_UNREACHABLE_NODE = {
    "rolling": ("Deployment", {"replicas": 2}, False),
    "recreate": ("Deployment", {"replicas": 2, "strategy": {"type": "Recreate"}}, True),
    "stateful-set": ("StatefulSet", {"replicas": 2}, True),
    "daemon-set": ("DaemonSet", {}, True),
    "two-unavailable": ("DaemonSet", {"updateStrategy": {"rollingUpdate": {"maxUnavailable": 2}}}, False),
}
"""A kind, its fields, and whether its rollout gets stuck if one of its two pods is on an unreachable node."""
