"""Passes new pods to the controllers that may change, refuse or hold them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.errors import EndlessError
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.simulation.state.api_state import ApiState

_MAX_ROUNDS = 10_000


class PodHook(Protocol):
    """The methods of `Controller` that decide about new pods."""

    @classmethod
    def selects_in(cls, metadata: ObjectMeta, objects: ApiState) -> bool:
        """Return whether `admit_pod` applies."""

    def admit_pod(self, pod: Pod, api_state: ApiState) -> Pod | BlockReason:
        """Return the pod to create, or why it is refused or held."""

    def reconcile(self, api_state: ApiState) -> None:
        """React to changed objects."""

    def on_idle(self, api_state: ApiState) -> bool:
        """Return whether the controller changed anything."""


class PodHooks:
    """The hooks of one simulation, in the order in which they act."""

    def __init__(self, api_state: ApiState, hooks: Iterable[PodHook] = ()) -> None:
        self._api_state = api_state
        self._hooks = list(hooks)

    def add(self, hook: PodHook) -> None:
        """Add a hook that applies to this simulation only."""
        self._hooks.append(hook)

    def selects(self, pod: AdmittedPod) -> bool:
        """Return whether any hook applies to a pod."""
        return any(hook.selects_in(pod.metadata, self._api_state) for hook in self._hooks)

    def admit(self, pod: AdmittedPod) -> AdmittedPod | BlockReason:
        """Return the pod with the hooks' changes, or the first refusal or hold. Its text names the blocker."""
        session = self._api_state.session
        assert session is not None
        original_pod = current_pod = to_api_pod(pod)
        for hook in self._hooks:
            if not hook.selects_in(current_pod.metadata, self._api_state):
                continue
            hook_result = hook.admit_pod(current_pod, self._api_state)
            if isinstance(hook_result, BlockReason):
                return _with_blocker_in_text(hook_result, hook_result.blocker or type(hook).__name__)
            current_pod = hook_result
        if current_pod is original_pod:
            return pod
        return replace(
            session.admission.admit_existing(current_pod),
            source=pod.source,
            mutations=pod.mutations,
            violations=pod.violations,
        )

    def run_until_idle(self) -> None:
        """Let the hooks' controllers act without the scheduler, so that they can release the pods that they hold.

        Raises:
            EndlessError: They do not converge.
        """
        for _ in range(_MAX_ROUNDS):
            for hook in self._hooks:
                hook.reconcile(self._api_state)
            if not sum(hook.on_idle(self._api_state) for hook in self._hooks):
                return
        raise EndlessError(f"the controllers are still changing the cluster after {_MAX_ROUNDS} rounds")


def _with_blocker_in_text(reason: BlockReason, blocker: object) -> BlockReason:
    if reason.stage is Stage.HOLD:
        return replace(reason, text=f"held by {blocker}: {reason.text}")
    return replace(reason, text=f"admission by {blocker}, which rejects it ({reason.text})")
