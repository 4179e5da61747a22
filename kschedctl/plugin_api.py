"""Public API for plugin authors: the plugin interface, its value types, and the `NodePlugin` base class.

    from kschedctl.plugin_api import ExtensionPoint, NodePlugin, PluginSpec

    class QuietHours(NodePlugin):
        spec = PluginSpec(name="QuietHours", points=frozenset({ExtensionPoint.FILTER}))

        def filter_node(self, pod, node):
            return "node(s) had quiet hours" if node.labels.get("quiet") == "yes" else None

`kschedctl.testing` checks a plugin against the contract.
"""

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import PluginArgs
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.node_plugin import Never, NodeInfo, NodePlugin
from kschedctl.control_plane.scheduler.framework.plugin import (
    PERMITTED,
    PermitResult,
    Plugin,
    PluginContext,
    PreFilterResult,
    PreScoreResult,
)
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.control_plane.scheduler.framework.status import Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity

__all__ = [
    "PASS",
    "PERMITTED",
    "Action",
    "AdmittedPod",
    "Cause",
    "ClusterEvent",
    "ClusterState",
    "Code",
    "Detail",
    "ExtensionPoint",
    "Interest",
    "Never",
    "NodeInfo",
    "NodePlugin",
    "PermitResult",
    "Plugin",
    "PluginArgs",
    "PluginContext",
    "PluginSpec",
    "PodRecord",
    "PreFilterResult",
    "PreScoreResult",
    "Reads",
    "Resource",
    "Rows",
    "Status",
    "Verdicts",
    "units",
]


def units(resource: str, quantity: str) -> int:
    """Convert a quantity to scheduler units: millicores for cpu, whole units otherwise, rounded up.

    Raises:
        ValueError: `quantity` cannot be parsed.
    """
    return to_resource_units(resource, parse_quantity(quantity))
