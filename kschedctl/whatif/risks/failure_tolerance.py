"""The failures of nodes or zones that a cluster must survive, and which pods count after one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.pods.tracked_pod import TrackedPod, pod_count
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.beyond_help import is_pinned_to_lost
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit, pending_first
from kschedctl.whatif.risks.effects import DisruptionKind


class FatalFailure(Struct, frozen=True):
    """The failure of some nodes or zones in one order of events. It is fatal if it has `pending` pods.

    Attributes:
        failed: The names of the failed nodes or zones.
        pending: The pods that end up without a node, including those that are preempted.
        skip_reason: Why the failure could not be simulated, if it could not.
        autoscaler_assumptions: What autoscalers assumed, which a worker process must pass back.
        nodes: The failed nodes.
        shortages: What the `pending` pods lack, by name, for those that a spare node would help.
        pinned: The names of those that are pinned to what has failed.
        unattached: The pods that get a node, but whose volume stays attached to another.
        new_nodes: The autoscaler of each node that is added.
    """

    failed: tuple[str, ...]
    pending: tuple[TrackedPod, ...] = ()
    skip_reason: str = ""
    autoscaler_assumptions: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    shortages: Mapping[str, Sequence[Cause]] = field(default_factory=dict)
    pinned: frozenset[str] = frozenset()
    unattached: tuple[TrackedPod, ...] = ()
    new_nodes: tuple[str, ...] = ()

    @classmethod
    def of_node(cls, name: str) -> FatalFailure:
        """Return the failure of one node, before it is tried."""
        return cls((name,), nodes=(name,))

    @property
    def zones(self) -> tuple[str, ...]:
        """The failed zones, if it is a zone failure."""
        return () if self.failed == self.nodes else self.failed

    @property
    def title(self) -> str:
        """The failure in words."""
        return f"the loss of {' and '.join(self.failed)}"

    @property
    def workloads(self) -> list[WorkloadKey]:
        """The workloads that lack running pods, by name."""
        return sorted({pod.workload for pod in (*self.pending, *self.unattached)})

    def pins(self, pod: TrackedPod, store: ApiState) -> bool:
        """Return whether a pod is pinned to what has failed."""
        return is_pinned_to_lost(pod, self.nodes, store, self.zones)

    def with_pending(self, pods: Sequence[TrackedPod], store: ApiState) -> FatalFailure:
        """Return it with the unscheduled pods of a trial. Another order may bind their volumes elsewhere."""
        pinned = frozenset(pod.name for pod in pods if self.pins(pod, store))
        return replace(self, pending=pending_first(pods), pinned=pinned)

    def disruption(self, fail_mode: FailMode) -> Disruption:
        """Return the disruption, to try it."""
        return Disruption(
            DisruptionKind.ZONE_LOSS if self.zones else DisruptionKind.NODE_LOSS, self.failed, fail_mode=fail_mode
        )


class FailureTolerance(Struct, frozen=True):
    """How many nodes or zones may fail at once, and how.

    Attributes:
        nodes: The number of nodes.
        zones: The number of zones.
        mode: What happens to the nodes that fail.
        is_mode_assumed: Whether the user left the mode open.
        accepted: How many pods a workload may lose in one kind of failure, because it already does so today.
        except_pinned: Whether pods that are pinned to what is lost may stay pending.
        elsewhere: The workloads of other pools, whose pods do not count when nodes are lost.
        short_of_zones: The workloads of pools that have no zone to spare, whose pods do not count when one is lost.
        unreached: Nodes or zones whose loss is not tried, because a change cannot alter what it does.
    """

    nodes: int = 0
    zones: int = 0
    mode: FailMode = FailMode.GONE
    is_mode_assumed: bool = False
    accepted: Mapping[tuple[FailureUnit, WorkloadKey], int] = {}
    except_pinned: bool = False
    elsewhere: frozenset[WorkloadKey] = frozenset()
    short_of_zones: frozenset[WorkloadKey] = frozenset()
    unreached: frozenset[str] = frozenset()

    @property
    def is_required(self) -> bool:
        """Whether any failure must be simulated."""
        return bool(self.nodes or self.zones)

    @property
    def counts(self) -> list[tuple[FailureUnit, int]]:
        """The kinds of failure that it asks about, the zones first."""
        counts = (FailureUnit.ZONES, self.zones), (FailureUnit.NODES, self.nodes)
        return [(unit, count) for unit, count in counts if count]

    def ignored_in(self, unit: FailureUnit) -> frozenset[WorkloadKey]:
        """Return the workloads whose pods do not count in one kind of failure."""
        return self.elsewhere if unit is FailureUnit.NODES else self.short_of_zones

    def counted(self, failure: FatalFailure) -> FatalFailure:
        """Return a failure with only the pods that count. A placeholder never does, since it is meant to give way."""
        unit = FailureUnit.ZONES if failure.zones else FailureUnit.NODES

        def counts(pod: TrackedPod) -> bool:
            return not (
                (pod.record and is_placeholder(pod.record.pod.spec))
                or pod.workload in self.ignored_in(unit)
                or (self.except_pinned and pod.name in failure.pinned)
            )

        pods = list(filter(counts, failure.pending))
        lost = {key: pod_count(own) for key, own in group_pairs((pod.workload, pod) for pod in pods).items()}
        pending = tuple(pod for pod in pods if lost[pod.workload] > self.accepted.get((unit, pod.workload), -1))
        return replace(failure, pending=pending, unattached=tuple(filter(counts, failure.unattached)))

    def is_exceeded_by(self, failure: FatalFailure) -> bool:
        """Return whether a failure leaves pods without a node that count."""
        return bool(self.counted(failure).pending)
