"""DefaultBinder: writes the binding upstream, and is a no-op in a simulation."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads


class DefaultBinder(Plugin[None, None]):
    """A placeholder that lets profiles validate."""

    spec = PluginSpec(name="DefaultBinder", points=frozenset({ExtensionPoint.BIND}), reads=Reads.NODES)
