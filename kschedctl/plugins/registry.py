"""The registry of the built-in plugins. Add yours with `IN_TREE.with_plugins(MyPlugin)`."""

from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE

__all__ = ["IN_TREE"]
