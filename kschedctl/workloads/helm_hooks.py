"""The earlier path of the release's helpers."""

from kschedctl.workloads.release import ignored_hooks, is_hook

__all__ = ["ignored_hooks", "is_hook"]
