"""Runs Cluster Autoscaler on a simulated cluster."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from kschedctl.autoscaling.cluster_autoscaler.discovery import discover
from kschedctl.autoscaling.cluster_autoscaler.groups import ClusterAutoscaler
from kschedctl.autoscaling.cluster_autoscaler.scale_up import run_round
from kschedctl.autoscaling.cluster_autoscaler.trial import TrialCluster
from kschedctl.autoscaling.results import NewNode, ScaleUp
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.configuration import load_configuration
from kschedctl.framework.runtime import Framework
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.nodes import launch_nodes
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World


def scale_up(world: World, pending: Sequence[Task]) -> ScaleUp:
    """Run one round for unschedulable pods, without changing the world."""
    pods = [task.record for task in pending if task.record is not None]
    return run_round(autoscaler_of(world), world.autoscaling, trial_cluster(world), pods)


def autoscaler_of(world: World) -> ClusterAutoscaler:
    """Return the flags and node groups of a world's autoscaler."""
    assert world.session is not None
    return discover(world.autoscaling, world.session.scheduler.configuration.version)


def trial_cluster(world: World) -> TrialCluster:
    """Return the autoscaler's view of a world. It filters every pod with the default scheduler profile."""
    assert world.session is not None
    configured = world.session.scheduler.configuration
    version, gates, registry = configured.version, configured.gates, configured.registry
    (profile,) = load_configuration(None, version, gates, registry).profiles
    framework = Framework(profile, registry, version, gates)
    return TrialCluster(world.session.cluster, framework, partial(_launch, world))


def _launch(
    world: World, templates: Sequence[NewNode], with_daemons: bool
) -> tuple[list[str], list[PodRecord]]:
    assert world.session is not None
    fork = world.forked()
    launched, informer = launch_nodes(fork, templates), Informer(fork, world.session)
    if not with_daemons:
        fork.watch.created.clear()
    informer.sync()
    daemon_pods = [task.record for task in informer.creation.schedulable if task.record is not None]
    return [new.node.name for new in launched], daemon_pods
