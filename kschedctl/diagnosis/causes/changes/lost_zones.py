"""Explain a pending pod by the simulated loss of a zone.

If zone a fails, a pod whose volume is there is rejected with "volume node affinity conflict". Comparing the cluster
with the input gives the real cause: "the volume of PVC data is in zone a, which has no node left". If the pod has lost
only some of its nodes, the loss is a `Remark` on another cause, such as a shortage.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.diagnosis.causes.base import ComparisonCause, Remark
from kschedctl.diagnosis.causes.changes.as_loaded import as_loaded, current_workload, desired_replicas
from kschedctl.diagnosis.causes.facts import FailedAttempt, Origin, bound_pods_of
from kschedctl.diagnosis.causes.last_resorts import OTHER_ZONE
from kschedctl.diagnosis.causes.naming import pools_scope
from kschedctl.diagnosis.causes.steps.candidate import LastResort
from kschedctl.objects.node import is_unreachable
from kschedctl.objects.text.phrases import count_of_total, format_names, join_with_or, no_replica_text
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.own_nodes import SELECTING_CAUSES, own_nodes


class LostZone(ComparisonCause, frozen=True, kw_only=True):
    """All nodes that the pod could use were in zones that have no node left.

    `names_fault` is true if a volume or a zone selector pins the pod there, and false if its nodes merely happened to
    be there.

    Attributes:
        zones: The lost zones as a phrase, such as `zone a`.
        origin: The requirement that keeps the pod off the remaining nodes, and where it is set.
        other_zones: The zones that still have nodes.
        pools: The pools of the pod's lost nodes as a phrase, such as `in pool arm`. It may be empty.
    """

    zones: str
    origin: Origin
    other_zones: tuple[str, ...] = ()
    pools: str = ""

    def text(self) -> str:
        """See `BlockCause.text`."""
        if self.origin.bound_claim:
            return f"the volume of PVC {self.origin.bound_claim} is in {self.zones}, which has no node left"
        if self.names_fault:
            return f"{self.origin.demand or self.origin.requirement}, and that zone has no node left"
        return f"no node is left that matches {self.origin.requirement}"

    def shared_text(self) -> str:
        """See `BlockCause.shared_text`."""
        return f"its volume is in {self.zones}" if self.origin.bound_claim else ""

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        if not self.names_fault:
            yield Remark("LostZone", f"no node outside {self.zones} matches", is_aside=True)  # the headline implies it

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        if self.origin.bound_claim:
            return (
                "Run a replica with its own volume in another zone, or use regional storage. The volume cannot move, "
                "and deleting its PVC can delete the data"
            )
        if self.names_fault:
            requirement = self.origin.requirement
            return f"Replace {requirement} with a preferred node affinity, or allow more zones"
        zones = f"zone {join_with_or(self.other_zones)}" if self.other_zones else "another zone"
        model = f", like those {self.pools}" if self.pools else ""
        return f"Add a node that matches {self.origin.requirement} in {zones}{model}"

    def last_resorts(self) -> Sequence[LastResort]:
        """See `BlockCause.last_resorts`."""
        return [OTHER_ZONE] if self.names_fault and not self.origin.bound_claim else ()


class _ZoneLoss(NamedTuple):
    """Of the `total` nodes that a pod could use in the input, `lost` were in `zones`, a phrase such as `zone a`.

    `pools` is the phrase for the pools of all those nodes.
    """

    zones: str
    lost: int
    total: int
    pools: str = ""


def lost_zone(attempt: FailedAttempt) -> LostZone | None:
    """Return the cause if every node that the pod could use was in a lost zone, or else None."""
    loss = _zone_loss(attempt)
    origins = attempt.origins.by_cause
    selecting_reasons = [
        reason for reason in attempt.reasons if reason.cause.code in SELECTING_CAUSES and reason.cause in origins
    ]
    if loss.lost == 0 or loss.lost < loss.total or not selecting_reasons:
        return None
    if any(reason.cause.key == HOSTNAME for reason in selecting_reasons):
        return None  # The pod needs one particular node, so the zone is beside the point.
    volume_reasons = [reason for reason in selecting_reasons if reason.cause.code == CauseCode.VOLUME_TOPOLOGY]
    zone_reasons = [reason for reason in selecting_reasons if reason.cause.key in ZONE_KEYS]
    reason = (volume_reasons or zone_reasons or selecting_reasons)[0]
    origin = origins[reason.cause]
    return LostZone(
        code=reason.cause.code,
        owner=origin.owner,
        field=origin.field or ".".join(map(str, reason.field_path)),
        names_fault=bool(volume_reasons or zone_reasons),
        after_hint=attempt.origins.after_template_change if origin.owner is None else "",
        remarks=tuple(_remaining_replicas(attempt)),
        zones=loss.zones,
        origin=origin,
        other_zones=tuple(sorted(filter(None, as_loaded(attempt.cluster).zones - _lost_zones(attempt.cluster)))),
        pools=loss.pools,
    )


def zone_share(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a remark if some, but not all, of the pod's nodes were in a lost zone.

    Nothing is said for a DaemonSet pod, which has only one node, or if an earlier remark explains the failure.
    """
    if attempt.origins.daemon_set or attempt.remarks:
        return
    loss = _zone_loss(attempt)
    if 0 < loss.lost < loss.total:
        were = "was" if loss.lost == 1 else "were"
        text = f"{loss.lost} of the {loss.total} nodes it can use {were} in {loss.zones}, where none is left"
        yield Remark("LostZone", text)


def _lost_zones(cluster: ClusterState) -> set[str | None]:
    """Return the zones that had a reachable node in the input, and have none after the simulated changes."""
    zones = as_loaded(cluster).zones - {None}
    for row, node in enumerate(cluster.nodes.objects):
        if cluster.present.mask[row] and not is_unreachable(node):
            zones.discard(node.metadata.first_label(ZONE_KEYS))
        if not zones:  # This usually happens after a few nodes, because the node order alternates between zones.
            break
    return zones


def _zone_loss(attempt: FailedAttempt) -> _ZoneLoss:
    """Count the input's nodes that the pod could use, and how many were in lost zones. Both are 0 without a loss."""
    cluster = attempt.cluster
    lost_zones = _lost_zones(cluster)
    if not lost_zones:
        return _ZoneLoss("", lost=0, total=0)
    usable_nodes = own_nodes(attempt.decision.pod.pod, as_loaded(cluster).nodes, cluster.objects.find).nodes
    node_zones = [node.metadata.first_label(ZONE_KEYS) for node in usable_nodes]
    lost_node_zones = [zone for zone in node_zones if zone and zone in lost_zones]
    zone_names = format_names(sorted(set(lost_node_zones)))
    return _ZoneLoss(f"zone {zone_names}", len(lost_node_zones), len(usable_nodes), pools_scope(usable_nodes))


def _remaining_replicas(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a remark on how many replicas of the pod's Deployment or StatefulSet still run on reachable nodes."""
    cluster = attempt.cluster
    owner = attempt.owner_of(attempt.decision.pod)
    workload = current_workload(owner, cluster)
    if workload is None:
        return
    staying_pods = [pod for pod in bound_pods_of(owner, cluster) if not cluster.pods.terminating[pod.id]]
    node_rows = [cluster.pods.node[pod.id] for pod in staying_pods]
    running = sum(
        1 for row in node_rows if cluster.present.mask[row] and not is_unreachable(cluster.nodes.objects[row])
    )
    if running == 0:
        yield Remark("RemainingReplicas", no_replica_text(owner.kind, owner.name))
        return
    total = desired_replicas(workload)
    text = f"{owner.kind} {owner.name} keeps {count_of_total(running, total, 'replica')}"
    if owner.kind == "StatefulSet" and running <= total / 2:  # A StatefulSet often needs a quorum.
        text += ", which is not a majority"
    yield Remark("RemainingReplicas", text)
