"""The protocol between a simulation and its controllers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod
from kschedctl.simulation.stages import BlockReason
from kschedctl.simulation.store import Store

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState


class Controller:
    """Reads and writes API objects, as a Kubernetes controller does. Override any of the methods.

    Each simulation and each fork gets new instances of the classes in `registry.CONTROLLERS`.
    """

    def reconcile(self, api_state: ApiState) -> None:
        """React to changed objects. This is called before each run of the scheduler, so it must be idempotent.

        `api_state.session` may still be None.
        """

    def on_idle(self, api_state: ApiState) -> bool:
        """Act on the result of scheduling, once no pod is terminating or can be scheduled.

        Returns:
            Whether it changed anything. If any controller did, the scheduler runs again.
        """
        return False

    def admit_pod(self, pod: Pod, api_state: ApiState) -> Pod | BlockReason:
        """Change, refuse or hold a new pod, after built-in admission and before quota.

        A refused or held pod is passed again whenever the simulation is idle or a pod is deleted. To release it,
        return it then. A replacement pod already has the changes made to its predecessor, so this must be
        idempotent. Pods that have not been let through are in `api_state.requested`.

        Returns:
            The pod or a changed copy, a reason with `Stage.CREATE` to refuse it, or one with `Stage.HOLD` to keep it
            from the scheduler. Reports put the name of the blocker before the reason's text.
        """
        return pod

    @classmethod
    def is_needed(cls, objects: Store | ObjectStore) -> bool:
        """Return False if `admit_pod` applies to no pod among these objects, which saves asking for each."""
        return True

    @classmethod
    def selects(cls, metadata: ObjectMeta) -> bool:
        """Return whether `admit_pod` applies to a pod or pod template, as a webhook's selectors do.

        It may depend on the namespace, labels and annotations. Other pods keep the bulk shortcuts.
        """
        return True

    @classmethod
    def selects_in(cls, metadata: ObjectMeta, objects: Store | ObjectStore) -> bool:
        """Like `selects`, for a controller whose choice depends on other objects, such as the pod's owners."""
        return cls.selects(metadata)

    def begin_trial(self, max_copies: int) -> None:
        """Learn that the next pods are evaluated outside a simulation, and that writes are discarded.

        With 0, each pod stands for its workload. Otherwise, up to `max_copies` sets of additional pods are counted.
        """
