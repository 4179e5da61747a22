"""A kubelet reports NotReady until a network plugin (CNI) is installed on its node, which a DaemonSet usually does."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.daemon_set import daemon_pod_spec, should_run_on
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node
from kschedctl.objects.well_known import NOT_READY_TAINT
from kschedctl.simulation.store import Store

NETWORK_FAULT: Final = "NetworkPluginNotReady"
"""The kubelet's Ready condition has this in its message."""


def is_network_plugin(daemon_set: DaemonSet) -> bool:
    """Recognize a CNI plugin. It runs on the host's network, and mounts a directory to install itself."""
    spec = daemon_set.spec.template.spec
    if not spec.host_network:
        return False
    names = [daemon_set.name, *(container.image for container in spec.containers)]
    return any(re.search(r"\bcni", name) for name in names) or any("cni" in volume.name for volume in spec.volumes)


def nodes_without_network_plugin(store: Store) -> set[str]:
    """Return the nodes that are NotReady because no network plugin runs there, or is about to."""
    nodes = store.all(Node)
    unready = [node for node in nodes if any(taint.key == NOT_READY_TAINT for taint in node.spec.taints)]
    if not unready:
        return set()
    plugins = list(filter(is_network_plugin, store.all(DaemonSet)))
    served = {pod.spec.node_name for plugin in plugins for pod in store.descendant_pods(workload_key(plugin))}
    specs = list(map(daemon_pod_spec, plugins))
    # Without the kubelet's message, only a cluster in which nothing works yet is evidence.
    is_new_cluster = len(unready) == len(nodes) and not any(
        plugin.status.current_number_scheduled for plugin in plugins
    )
    names = set()
    for node in unready:
        message = next((condition.message for condition in node.status.conditions if condition.type == "Ready"), "")
        lacks_network = NETWORK_FAULT in message if message else is_new_cluster
        if lacks_network and node.name not in served and not any(should_run_on(spec, node) for spec in specs):
            names.add(node.name)
    return names


def newly_networked_nodes(before: Store, after: Store) -> Iterator[tuple[DaemonSet, list[str]]]:
    """Yield each new or changed network plugin, with the nodes that have waited for one and now have its pod."""
    for plugin in after.all(DaemonSet):
        if plugin is not before.find(DaemonSet, plugin.name, plugin.namespace) and is_network_plugin(plugin):
            served = {pod.spec.node_name for pod in after.descendant_pods(workload_key(plugin))}
            if names := served & nodes_without_network_plugin(before):
                yield plugin, sorted(names)
