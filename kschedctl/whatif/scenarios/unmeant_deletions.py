"""Find what a change deletes although its author cannot have meant that, since the base revision has not made it."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import Final, NamedTuple

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.reporting.loss import LossKind
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.state.losses import lost_claims
from kschedctl.whatif.scenarios.authorship import Authorship, Origin
from kschedctl.whatif.scenarios.erased_claims import ErasedClaim, erased_by_release
from kschedctl.whatif.scenarios.owner_deletions import Cascade, find_cascades
from kschedctl.whatif.simulate import SimulationResult

_PASSING_KINDS: Final = ("Pod", "Job", "CronJob", "Node")
"""The workloads whose pods end by themselves, or that someone has started by hand. A Node owns static pods."""


class UndeclaredClaim(NamedTuple):
    """An erased PVC that the base revision has not made, or may not have."""

    erased: ErasedClaim
    origin: Origin
    goes_with_namespace: bool

    @property
    def is_certain(self) -> bool:
        """Whether the input proves both the loss and that it is not the author's."""
        return self.erased.loss.kind is LossKind.DATA and self.origin is Origin.ELSEWHERE


class Bystander(NamedTuple):
    """A running workload that goes with its `holder`, which is a Namespace or a CRD.

    Attributes:
        workload: The workload, or a custom resource.
        holder: What takes it along.
        origin: Where it comes from.
        cascade: What deletes the holder, unless that is simply pruned.
    """

    workload: WorkloadKey
    holder: WorkloadKey
    origin: Origin
    cascade: Cascade | None = None

    @property
    def is_certain(self) -> bool:
        """Whether the input proves both the loss and that it is not the author's."""
        return self.origin is Origin.ELSEWHERE and (self.cascade is None or self.cascade.is_certain)


class UnmeantDeletions:
    """What is deleted `after` a change and not `before` it, including the deletions that it only starts."""

    def __init__(self, before: SimulationResult, after: SimulationResult, base: ManifestSet) -> None:
        self._before = before
        self._after = after
        self._cascades = after.cached(find_cascades)
        self._base = base
        self._loaded = after.api_state.loaded

    @cached_property
    def _authorship(self) -> Authorship:
        return Authorship(self._base, self._after.spec.release or ManifestSet(), self._loaded)

    def claims(self) -> Iterator[UndeclaredClaim]:
        """Yield the erased PVCs, apart from those that are reported because their data is still needed."""
        erased = [each for each in self._after.cached(erased_by_release) if not each.evidence]
        if not erased:
            return
        lost_anyway = {loss.name for loss in lost_claims(self._before.api_state, self._before.leaving_pods)}
        deleted_namespaces = self._deleted_namespaces()
        for each in erased:
            namespace, _, name = each.loss.name.partition("/")
            claim = self._loaded.find(PersistentVolumeClaim, name, namespace)
            if claim is None or each.loss.name in lost_anyway:  # Only a StatefulSet's own PVC can be missing.
                continue
            if (origin := self._authorship.of(claim)) is not Origin.BASE:
                yield UndeclaredClaim(each, origin, namespace in deleted_namespaces)

    def bystanders(self) -> Iterator[Bystander]:
        """Yield the workloads that go with a Namespace, and the custom resources that go with a CRD."""
        for namespace, cascade in self._deleted_namespaces().items():
            pods = (pod for pod in self._before.api_state.pods_in(namespace) if pod.spec.node_name)
            running = {
                self._loaded.workload_of(pod): pod for pod in pods if not (pod.is_terminating or pod.is_terminal)
            }
            for key, pod in sorted(running.items()):
                if key.kind not in _PASSING_KINDS and (origin := self._authorship.of(pod)) is not Origin.BASE:
                    yield Bystander(key, WorkloadKey("Namespace", "", namespace), origin, cascade)
        for cascade in self._cascades:
            for owner in cascade.custom_owners:
                # One that is known to stay has a finding of its own.
                is_unreported = owner.key in cascade.definitions and owner.key in cascade.removed
                if is_unreported and not self._authorship.declares(owner):
                    definition = WorkloadKey("CRD", "", cascade.definitions[owner.key])
                    yield Bystander(owner.key, definition, Origin.OPERATOR, cascade)

    def _deleted_namespaces(self) -> dict[str, Cascade | None]:
        gone = self._after.api_state.deleted_objects.keys() - self._before.api_state.deleted_objects.keys()
        deleted: dict[str, Cascade | None] = {key.name: None for key in sorted(gone) if key.kind == "Namespace"}
        for cascade in self._cascades:
            for namespace in (obj for obj in cascade.manifests if isinstance(obj, Namespace)):
                deleted.setdefault(namespace.name, cascade)
        return deleted
