"""The lookup of node agents in a scheduler's cache. The current functions take the DaemonSets themselves."""

from __future__ import annotations

from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.objects.apps import DaemonSet
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.agents import lookup
from kschedctl.simulation.agents.lookup import mentions_all as mentions_all
from kschedctl.simulation.agents.lookup import product_word as product_word


def device_plugins(cluster: ClusterState, resource: str) -> list[DaemonSet]:
    """See `lookup.device_plugins`."""
    return lookup.device_plugins(cluster.objects.all(DaemonSet).values(), resource)


def label_providers(cluster: ClusterState, label_key: str) -> list[DaemonSet]:
    """See `lookup.label_providers`."""
    return lookup.label_providers(cluster.objects.all(DaemonSet).values(), label_key)


def node_initializers(cluster: ClusterState, taint_key: str) -> list[DaemonSet]:
    """See `lookup.node_initializers`."""
    return lookup.node_initializers(cluster.objects.all(DaemonSet).values(), taint_key)


def agents_mentioning(cluster: ClusterState, main_word: str, *other_words: str) -> list[DaemonSet]:
    """See `lookup.agents_mentioning`."""
    return lookup.agents_mentioning(cluster.objects.all(DaemonSet).values(), main_word, *other_words)
