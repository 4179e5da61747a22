"""Kueue: holds the pods of queued jobs until their Workloads are admitted."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads.queued_jobs import CONFIGURATION_KINDS, has_custom_owner, queued_job
from kschedctl.objects.apps import Job
from kschedctl.objects.kueue import ClusterQueue, LocalQueue, ResourceFlavor
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.stages import BlockReason
from kschedctl.simulation.store import Store

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.simulation.workloads.queue_admission import QueueAdmission

QUEUE_KINDS = (ClusterQueue, LocalQueue, ResourceFlavor)
"""Admission is simulated only if the input has objects of each."""


class KueueController(Controller):
    """Starts Kueue's admission when a pod or a changed queue first needs it.

    Attributes:
        admission: Its state, or None if it has not started.
    """

    def __init__(self) -> None:
        self.admission: QueueAdmission | None = None
        self._max_copies: int | None = None

    @classmethod
    def is_needed(cls, objects: Store | ObjectStore) -> bool:
        """Return whether the input has the objects that admission needs."""
        return all(objects.has_any(kind) for kind in QUEUE_KINDS)

    @classmethod
    def selects_in(cls, metadata: ObjectMeta, objects: Store | ObjectStore) -> bool:
        """See `Controller.selects_in`."""
        return cls.is_needed(objects) and (
            queued_job(metadata, objects.find) is not None or has_custom_owner(metadata, objects.find)
        )

    def begin_trial(self, max_copies: int) -> None:
        """See `Controller.begin_trial`."""
        self._max_copies = max_copies

    def admit_pod(self, pod: Pod, api_state: ApiState) -> Pod | BlockReason:
        """Hold the pod, or add the node selector and tolerations of its flavors."""
        return self.start(api_state).admit_pod(pod)

    def on_idle(self, api_state: ApiState) -> bool:
        """Evict the pods of preempted Workloads, and admit others to the quota that deleted jobs have freed."""
        if self.admission is None and self.is_needed(api_state) and _may_change_admissions(api_state):
            self.start(api_state)
        return self.admission is not None and self.admission.on_idle()

    def start(self, api_state: ApiState) -> QueueAdmission:
        """Return the state of admission, which is built on first use."""
        if self.admission is None:
            from kschedctl.simulation.workloads.queue_admission import QueueAdmission  # most clusters have no Kueue

            self.admission = QueueAdmission(api_state, self._max_copies)
        return self.admission


def _may_change_admissions(api_state: ApiState) -> bool:
    """Return whether a changed queue or Job could stop or admit a Workload, although no new pod is in a queue."""
    kinds: tuple[type[TopLevel], ...] = (*CONFIGURATION_KINDS, Job)
    return any(api_state.all(kind) != api_state.loaded.all(kind) for kind in kinds)


def admission_of(controllers: Iterable[Controller]) -> QueueAdmission | None:
    """Return the state of Kueue's admission in a simulation, if it has started."""
    return next((controller.admission for controller in controllers if isinstance(controller, KueueController)), None)
