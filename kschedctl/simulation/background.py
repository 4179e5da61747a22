"""The pending pods that a question is not about."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.ownership import Ownership
from kschedctl.objects.pod import Pod


class _Task(Protocol):
    """What is read of a `TrackedPod`, whose module lies above the session."""

    pod: Pod
    workload: WorkloadKey

    @property
    def name(self) -> str: ...

    @property
    def was_pending(self) -> bool: ...


class Background(Struct, frozen=True):
    """Such pods are scheduled like any other, but one that stays pending has no say in the answer.

    A command chooses them once. They pass from its `Cluster` to all sessions, simulations and forks.

    Attributes:
        subject: If set, the pending pods of all other workloads are background, in whichever state the cluster is.
        workloads: The workloads that are background as a whole, with the replicas that wait for their pending pods.
        beyond_help: The pods that no new node helps, as `namespace/name`. A workload with only those does not grow.
        scale_up_namespaces: If set, a background pod elsewhere gets a new node only if another pod needs one too.
        unawaited: The workloads whose background pods are treated so in those namespaces too.
        is_for_change: Whether the question is about a change, even if it leaves out no workload.
        outside_subject: The pods that `subject` leaves out in one simulation; see `among`.
        scheduled_today: The pods that get a node without that simulation's changes. They count if they then get none.
        awaited: The pods for which a plan must provide, although it ignores the other pending pods.
    """

    subject: frozenset[WorkloadKey] | None = None
    workloads: frozenset[WorkloadKey] = frozenset()
    beyond_help: frozenset[str] = frozenset()
    scale_up_namespaces: frozenset[str] | None = None
    unawaited: frozenset[WorkloadKey] = frozenset()
    is_for_change: bool = False
    outside_subject: frozenset[str] = frozenset()
    scheduled_today: frozenset[str] = frozenset()
    awaited: frozenset[str] = frozenset()

    def adding(self, workloads: Iterable[WorkloadKey]) -> Background:
        """Return a copy with further workloads."""
        return replace(self, workloads=self.workloads.union(workloads))

    def among(self, pending: Iterable[_Task], ownership: Ownership) -> Background:
        """Name the pods when a simulation starts, since its forks cannot tell them from those that it displaces."""
        if (subject := self.subject) is None:
            return self
        others = (
            pod for pod in pending if not (pod.workload in subject or ownership.belongs_to_any(pod.pod, subject))
        )
        return replace(self, outside_subject=frozenset(pod.name for pod in others))

    def includes(self, pod: _Task) -> bool:
        """Return whether the question is not about a pod, whether or not it has got a node."""
        if pod.workload in self.workloads:
            return True
        return pod.was_pending and (pod.name in self.outside_subject or pod.name in self.beyond_help)

    def starts_scale_up(self, pod: _Task) -> bool:
        """Return whether an autoscaler acts for a pod alone. If not, the answer rests on no assumption about it."""
        namespaces = self.scale_up_namespaces
        is_awaited = namespaces is None or (pod.pod.namespace in namespaces and pod.workload not in self.unawaited)
        return is_awaited or not self.includes(pod)


NO_BACKGROUND: Final = Background()
