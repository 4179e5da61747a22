"""Runs Cluster Autoscaler on a simulated cluster."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from kschedctl.autoscaling.cluster_autoscaler.changed_members import with_current_templates
from kschedctl.autoscaling.cluster_autoscaler.cluster_snapshot import ClusterSnapshot
from kschedctl.autoscaling.cluster_autoscaler.discovery import discover
from kschedctl.autoscaling.cluster_autoscaler.node_groups import ClusterAutoscaler
from kschedctl.autoscaling.cluster_autoscaler.scale_up import run_scale_up
from kschedctl.autoscaling.results import NewNode, ScaleUp
from kschedctl.objects.node import Node
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.framework.configuration import load_configuration
from kschedctl.scheduler.framework.runtime import Framework
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.node_boot import MAX_NEW_NODES, BootOrder, boot_order
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.nodes import copy_annotated_daemon_pods, launch_nodes
from kschedctl.simulation.tracked_pod import TrackedPod


def scale_up(api_state: ApiState, pending_pods: Sequence[TrackedPod]) -> ScaleUp:
    """Run one round for unschedulable pods, without changing the world."""
    pods = [tracked_pod.record for tracked_pod in pending_pods if tracked_pod.record is not None]
    rank = partial(api_state.order.rank, len(api_state.scale_up.nodes))  # each round draws again
    autoscaler = discover_autoscaler(api_state)
    snapshot = trial_cluster(api_state)
    max_booting_nodes = 0 if boot_order(api_state) is BootOrder.INSTANT else MAX_NEW_NODES
    return run_scale_up(autoscaler, api_state.autoscaling, snapshot, pods, rank, max_booting_nodes=max_booting_nodes)


def discover_autoscaler(api_state: ApiState) -> ClusterAutoscaler:
    """Return the flags and node groups of a world's autoscaler."""
    assert api_state.session is not None
    autoscaler = discover(api_state.autoscaling, api_state.session.scheduler.configuration.version)
    return with_current_templates(autoscaler, partial(api_state.find, Node), api_state.autoscaling.removed_nodes)


def trial_cluster(api_state: ApiState) -> ClusterSnapshot:
    """Return the autoscaler's view of a world. It filters every pod with the default scheduler profile."""
    assert api_state.session is not None
    configuration = api_state.session.scheduler.configuration
    version = configuration.version
    gates = configuration.gates
    registry = configuration.registry
    (profile,) = load_configuration(None, version, gates, registry).profiles
    framework = Framework(profile, registry, version, gates)
    return ClusterSnapshot(
        api_state.session.cluster, framework, partial(_launch_trial_nodes, api_state), api_state.template_daemon_pods
    )


def _launch_trial_nodes(
    api_state: ApiState, node_templates: Sequence[NewNode], with_daemons: bool
) -> tuple[list[str], list[PodRecord]]:
    assert api_state.session is not None
    forked_state = api_state.forked()
    launched_nodes = launch_nodes(forked_state, node_templates, with_daemons=with_daemons)
    informer = Informer(forked_state, api_state.session)
    for new_node in launched_nodes:
        copy_annotated_daemon_pods(forked_state, new_node, of_replica_controllers=True)
    informer.sync()
    daemon_pods = [
        tracked_pod.record for tracked_pod in informer.pod_creation.schedulable if tracked_pod.record is not None
    ]
    return [new_node.node.name for new_node in launched_nodes], daemon_pods
