"""The interface of an admission plugin."""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum
from typing import ClassVar

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionState
from kschedctl.objects.meta import TopLevel


class AdmissionPhase(IntEnum):
    """When kube-apiserver raises a plugin's errors. It decides which of several is the first."""

    MUTATING = 1
    VALIDATION = 2
    VALIDATING = 3


class AdmissionPlugin:
    """One rule of the API server. Subclass it, and add the class to `plugins.registry.PLUGINS`.

    An instance serves one state and is replaced when an object that any plugin `reads` changes, so it may cache.
    The answer for a pod is reused for pods that differ only in name.

    Attributes:
        name: Upstream's name.
        reads: The kinds that it needs in `state.objects`. Pods, nodes and workloads come with the request.
        phase: When its errors are raised.
        is_webhook: Whether its mutations come from outside, so that the built-in plugins must see them.
        reads_name: Whether pods without a controller need their own answers, because their names matter.
    """

    name: ClassVar[str]
    reads: ClassVar[tuple[type[TopLevel], ...]] = ()
    phase: ClassVar[AdmissionPhase] = AdmissionPhase.VALIDATING
    is_webhook: ClassVar[bool] = False
    reads_name: ClassVar[bool] = False

    def __init__(self, state: AdmissionState) -> None:
        self.state = state
        self.inputs = state.inputs

    @property
    def is_enabled(self) -> bool:
        """Whether it has anything to do in this state."""
        return True

    def handles(self, request: AdmissionRequest) -> bool:
        """Return whether it takes part in a request. By default, it sees only new pods.

        A drain asks once for all evictions in a namespace, so leave their names and labels to `validate`.
        """
        return request.creates_pod

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """Return the request with its changes to the object."""
        return request

    def validate(self, request: AdmissionRequest) -> Iterable[RuleViolation]:
        """Return why it refuses the request after all mutations, or may."""
        return ()
