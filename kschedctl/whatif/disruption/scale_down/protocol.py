"""What each autoscaler's scale-down rules provide."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.whatif.disruption.scale_down.blockers import ScaleDownBlocker


class AutoscalerRules(Protocol):
    """One autoscaler's rules, for one state of a cluster."""

    name: AutoscalerName

    def pool_of(self, node: Node) -> str | None:
        """Return the NodePool or node group of a node, or None if the autoscaler does not manage it."""

    def node_blockers(self, node: Node) -> Iterator[ScaleDownBlocker]:
        """Yield the blockers in a managed node and in its pool."""

    def pod_blockers(self, pod: Pod) -> Iterator[ScaleDownBlocker]:
        """Yield the reasons why the autoscaler does not evict a pod."""

    def assumptions(self, node: Node) -> Iterator[str]:
        """Yield what could not be checked for a node."""
