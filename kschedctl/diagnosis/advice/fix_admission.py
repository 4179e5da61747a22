"""Check whether the API server would accept the changes of a fix.

"Scale web to 5 replicas" is useless advice if a ValidatingAdmissionPolicy allows at most 4. So each change goes
through admission in a scratch copy of the cluster. A change to one of the user's manifests (the release) is checked by
submitting the patched manifest. No pod is scheduled, so this is cheap enough for every fix.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property
from typing import TYPE_CHECKING

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.request import AdmissionResponse, Admitted, Refused, Undecided
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.workload import WORKLOAD_TYPES, key_of
from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE, object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import AddNode, Change, Delete
from kschedctl.whatif.changes.decoding import InvalidWriteError
from kschedctl.whatif.changes.object_changes import JsonPatch, cluster_changes, reference_key, with_patches
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.writes import write_request

if TYPE_CHECKING:
    from kschedctl.sources.operators.custom_workloads import PodTemplates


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
        self.session = session
        self._release = release
        self._state = state
        self.pod_templates = pod_templates
        self._inputs = (state and state.admission_inputs) or session.admission_inputs.with_release(release)
        self._answers: dict[str, type[AdmissionResponse]] = {}

    def answer(self, changes: Sequence[Change], targets: Iterable[TopLevel]) -> type[AdmissionResponse]:
        """Return `Refused` if admission refuses a change, `Undecided` if it may, and otherwise `Admitted`.

        `targets` are the live objects that the changes name. Adding or replacing nodes is not checked.
        """
        writes = [change for change in changes if not isinstance(change, AddNode | ReplacePool)]
        if not writes:
            return Admitted
        cache_key = repr(writes)
        if cache_key not in self._answers:
            self._answers[cache_key] = self._submit(writes, targets)
        return self._answers[cache_key]

    def _submit(self, changes: Sequence[Change], targets: Iterable[TopLevel]) -> type[AdmissionResponse]:
        """Make the changes in a new scratch copy, and return the worst answer. Rules the user accepts do not count."""
        scratch_state = ApiState([*targets, *self._objects_for(changes)])
        scratch_state.admission_inputs = self._inputs
        scratch_state.configure(self.session)
        try:
            violations = self._cluster_violations(scratch_state, changes)
            violations += self._manifest_violations(scratch_state, changes)
        except InvalidWriteError:
            return Refused
        violations = [violation for violation in violations if violation.rule not in self._inputs.accepted]
        if any(violation.is_certain for violation in violations):
            return Refused
        return Undecided if violations else Admitted

    def _objects_for(self, changes: Sequence[Change]) -> list[TopLevel]:
        """Return the objects to put in the scratch copy.

        Most objects are workloads. If all changes patch or delete namespaced objects, the workloads of other
        namespaces are left out to save time.
        """
        namespaces = []
        for change in changes:
            if not isinstance(change, JsonPatch | Delete) or not reference_key(change.reference).namespace:
                return self._objects
            namespaces.append(reference_key(change.reference).namespace)
        objects = list(self._non_workloads)
        for namespace in dict.fromkeys(namespaces):
            objects += self._workloads_by_namespace.get(namespace, ())
        return objects

    @cached_property
    def _workloads_by_namespace(self) -> dict[str, list[TopLevel]]:
        return group_pairs((obj.namespace, obj) for obj in self._objects if isinstance(obj, WORKLOAD_TYPES))

    @cached_property
    def _non_workloads(self) -> list[TopLevel]:
        return [obj for obj in self._objects if not isinstance(obj, WORKLOAD_TYPES)]

    @cached_property
    def _objects(self) -> list[TopLevel]:
        """All objects of the cluster and the release, except for pods and nodes, of which there are too many."""
        store = self._state or Store([*self._inputs.cluster.store, *self._release.objects])
        kinds = [kind for kind in KIND_BY_TYPE if kind not in (Pod, Node) and store.has_any(kind)]
        return [obj for kind in kinds for obj in store.all(kind)]

    def _cluster_violations(self, scratch_state: ApiState, changes: Sequence[Change]) -> list[RuleViolation]:
        """Apply the changes that are for live objects and not for manifests, and return the rules that they break."""
        for change in cluster_changes(self._release.objects, changes):
            with _skip_if_inapplicable():
                change.apply(scratch_state)
        return [violation for response in scratch_state.objections for violation in response.request.violations]

    def _manifest_violations(self, scratch_state: ApiState, changes: Sequence[Change]) -> Iterator[RuleViolation]:
        """Yield the rules that the manifests break, or may break, once the changes have patched them.

        A certain violation that a manifest also has without the fix is left out, since the command already reports it.
        """
        patched_release = self._release
        with _skip_if_inapplicable():
            patched_release = with_patches(self._release, changes, self.pod_templates)
        deleted_keys = {reference_key(change.reference) for change in changes if isinstance(change, Delete)}
        if self._state:
            deleted_keys.update(key_of(obj) for obj in self._state.recreated)

        live_pods = {key_of(pod): pod for pod in scratch_state.loaded.all(Pod)}

        def submit_manifest(release: ManifestSet, obj: TopLevel) -> Sequence[RuleViolation]:
            """Submit an object as an update, or as a creation if no live object stays. Return its violations."""
            document = release.documents_by_id().get(id(obj))
            if document is None:
                return ()
            live_object = None
            if key_of(obj) not in deleted_keys:
                live_object = self._inputs.cluster.store.all(type(obj)).get(object_key(obj))
                if type(obj) is Pod:  # That store has no pods.
                    live_object = live_pods.get(key_of(obj))
            if type(obj) is Pod and live_object is None:
                return ()  # New pods go through admission when the fix is simulated.
            may_recreate = live_object is not None and Release(release.objects, self._objects).may_recreate(obj)
            request = write_request(scratch_state, obj, live_object, document=document, may_recreate=may_recreate)
            return scratch_state.submit(request).request.violations

        for original, patched in zip(self._release.objects, patched_release.objects, strict=True):
            if patched is original:
                continue
            violations = submit_manifest(patched_release, patched)
            if not violations:
                continue
            keys_without_fix = {_violation_key(violation) for violation in submit_manifest(self._release, original)}
            for violation in violations:
                if not violation.is_certain or _violation_key(violation) not in keys_without_fix:
                    yield violation


def _violation_key(violation: RuleViolation) -> object:
    """Return a key by which a violation is recognized before and after a patch."""
    return violation.rule, violation.culprit, violation.path, violation.message


@contextmanager
def _skip_if_inapplicable() -> Iterator[None]:
    """Ignore a change whose target the scratch copy lacks, but let the error for an invalid write through.

    The target may exist only in the full simulation of the fix, as a new node does. That simulation checks the change.
    """
    try:
        yield
    except InvalidWriteError:
        raise
    except UsageError:
        pass
