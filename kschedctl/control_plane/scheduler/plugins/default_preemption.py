"""DefaultPreemption. The algorithm is in the `preemption` package, which the scheduling cycle calls."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import DefaultPreemptionArgs
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads


class DefaultPreemption(Plugin[None, None]):
    """A placeholder that gives preemption its position and arguments in a profile."""

    spec = PluginSpec(
        name="DefaultPreemption",
        points=frozenset(
            {
                ExtensionPoint.PRE_ENQUEUE,
                ExtensionPoint.POST_FILTER,
                ExtensionPoint.RESERVE,
                ExtensionPoint.POD_GROUP_POST_FILTER,
            }
        ),
        args=DefaultPreemptionArgs,
        reads=Reads.NODES,
        judges_deferred_pods=True,
    )
