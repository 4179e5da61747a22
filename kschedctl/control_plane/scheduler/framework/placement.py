"""Placements: candidate node sets for a whole pod group."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.framework.status import Status

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.objects.pod import PodResourceClaim


class Placement(Struct, frozen=True, eq=False):
    """Nodes that a group may use together.

    Attributes:
        name: The value of the topology label that its nodes share, or an empty string if there is no such label.
        rows: int64 (n,), the nodes in snapshot order.
    """

    name: str
    rows: Ints


class PodGroupInfo(Struct, frozen=True):
    """The view of a pod group that plugins receive.

    Attributes:
        key: Namespace and name.
        topology_key: The label whose values name the placements, None for no constraint.
        scheduled_pods: Members that are on a node before the cycle, in order of arrival.
        is_composite: Whether it has child groups instead of members.
        claims: The claims that its members share.
    """

    key: tuple[str, str]
    topology_key: str | None
    scheduled_pods: Sequence[PodRecord]
    is_composite: bool = False
    claims: Sequence[PodResourceClaim] = ()


class GroupPostFilterResult(Struct, frozen=True):
    """The result of a PodGroupPostFilter plugin.

    Attributes:
        status: The plugin's status.
        apply: Applies the plugin's changes through the cluster's journal.
    """

    status: Status
    apply: Callable[[], None]


class PlacementTrial(Struct, frozen=True):
    """The result of trying a group on one placement, as input to PlacementScore.

    Attributes:
        placement: The nodes.
        scheduled_count: The number of members that were on a node before the cycle.
        placed_pods: The members that were assigned a node in this placement.
    """

    placement: Placement
    scheduled_count: int
    placed_pods: Sequence[PodRecord]
