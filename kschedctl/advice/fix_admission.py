"""Ask admission about the writes of a fix. It needs no simulation, so even a fix without a trial is asked."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property
from typing import TYPE_CHECKING

from kschedctl.admission.rejection import RuleViolation
from kschedctl.apiserver.request import AdmissionResponse, Admitted, Refused, Undecided
from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE, object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import AddNode, Change, Delete
from kschedctl.whatif.changes.decoding import InvalidWriteError
from kschedctl.whatif.changes.object_changes import JsonPatch, cluster_changes, reference_key, with_patches
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.writes import write_request
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.release import Release
from kschedctl.workloads.workload import WORKLOAD_TYPES, key_of

if TYPE_CHECKING:
    from kschedctl.sources.custom_workloads import PodTemplates


class FixAdmission:
    """Makes changes in a scratch copy of a cluster, without the pods and nodes that they do not name.

    Args:
        session: The cluster.
        release: The question's manifests.
        state: The objects after the question's manifests and changes, if it was simulated.
        pod_templates: The pod template locations in custom resources.
    """

    def __init__(
        self,
        session: Session,
        release: ManifestSet,
        state: ApiState | None = None,
        pod_templates: PodTemplates | None = None,
    ) -> None:
        self._session = session
        self._release = release
        self._state = state
        self._pod_templates = pod_templates
        self._inputs = (state and state.admission_inputs) or session.admission_inputs.with_release(release)
        self._answers: dict[str, type[AdmissionResponse]] = {}

    def answer(self, changes: Sequence[Change], targets: Iterable[TopLevel]) -> type[AdmissionResponse]:
        """Return the worst answer to some changes. `targets` are the live objects that they name."""
        changes = [change for change in changes if not isinstance(change, AddNode | ReplacePool)]
        if not changes:
            return Admitted
        if (key := repr(changes)) not in self._answers:
            world = ApiState([*targets, *self._objects_for(changes)])
            world.admission_inputs = self._inputs
            world.configure(self._session)
            try:
                violations = [*self._cluster_violations(world, changes), *self._manifest_violations(world, changes)]
                certain = [problem.is_certain for problem in violations if problem.rule not in self._inputs.accepted]
            except InvalidWriteError:
                certain = [True]
            self._answers[key] = Refused if any(certain) else Undecided if certain else Admitted
        return self._answers[key]

    def _objects_for(self, changes: Sequence[Change]) -> list[TopLevel]:
        """Leave out the workloads of other namespaces, which are most objects."""
        references = (change.reference for change in changes if isinstance(change, JsonPatch | Delete))
        namespaces = [reference_key(reference).namespace for reference in references]
        if len(namespaces) < len(changes) or not all(namespaces):
            return self._objects
        groups = self._objects_by_namespace
        return [obj for namespace in dict.fromkeys([None, *namespaces]) for obj in groups.get(namespace, ())]

    @cached_property
    def _objects_by_namespace(self) -> dict[str | None, list[TopLevel]]:
        return group_pairs((obj.namespace if isinstance(obj, WORKLOAD_TYPES) else None, obj) for obj in self._objects)

    @cached_property
    def _objects(self) -> list[TopLevel]:
        store = self._state or Store([*self._inputs.cluster.store, *self._release.objects])
        return [
            obj for kind in KIND_BY_TYPE if kind not in (Pod, Node) and store.has_any(kind) for obj in store.all(kind)
        ]

    def _cluster_violations(self, world: ApiState, changes: Sequence[Change]) -> list[RuleViolation]:
        for change in cluster_changes(self._release.objects, changes):
            with _skip_if_inapplicable():
                change.apply(world)
        return [violation for response in world.objections for violation in response.request.violations]

    def _manifest_violations(self, world: ApiState, changes: Sequence[Change]) -> Iterator[RuleViolation]:
        """Leave out the refusals that a manifest has without the fix. The question reports those."""
        patched = self._release
        with _skip_if_inapplicable():
            patched = with_patches(patched, changes, self._pod_templates)
        deleted = {reference_key(change.reference) for change in changes if isinstance(change, Delete)}
        deleted.update(map(key_of, self._state.recreated if self._state else ()))

        def violations(release: ManifestSet, obj: TopLevel) -> Sequence[RuleViolation]:
            if type(obj) is Pod or (document := release.documents_by_id().get(id(obj))) is None:
                return ()  # a trial admits the pods
            live = None if key_of(obj) in deleted else self._inputs.cluster.store.all(type(obj)).get(object_key(obj))
            may_recreate = live is not None and Release(release.objects, self._objects).may_recreate(obj)
            request = write_request(world, obj, live, document=document, may_recreate=may_recreate)
            return world.submit(request).request.violations

        for old, new in zip(self._release.objects, patched.objects, strict=True):
            if new is not old and (after := violations(patched, new)):
                known = set(map(_identity, violations(self._release, old)))
                yield from (
                    violation for violation in after if not violation.is_certain or _identity(violation) not in known
                )


def _identity(violation: RuleViolation) -> object:
    return violation.rule, violation.culprit, violation.path, violation.message


@contextmanager
def _skip_if_inapplicable() -> Iterator[None]:
    """Skip a change of something that only a trial has, such as a new node. That trial submits it."""
    try:
        yield
    except InvalidWriteError:
        raise
    except UsageError:
        pass
