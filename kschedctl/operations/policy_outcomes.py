"""Evaluate admission policies while all fields are at hand, for a snapshot that is going to lack some."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cache, partial

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.control import AdmissionControl
from kschedctl.control_plane.apiserver.pod_requests import pod_request
from kschedctl.control_plane.apiserver.policies.bindings import BoundPolicy
from kschedctl.control_plane.apiserver.policies.documents import GENERATED_KEY, pod_key
from kschedctl.control_plane.apiserver.policies.evaluators import ValidatingPolicies
from kschedctl.control_plane.apiserver.policies.outcomes import READS_NAME, PolicyOutcome, outcome_digests
from kschedctl.control_plane.apiserver.policies.views import RequestViews
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, replica_count
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.daemon_set import GENERATION_LABEL, REVISION_LABEL, daemon_pod_spec, pin_to_node
from kschedctl.control_plane.workloads.pod_template import pod_from_template
from kschedctl.control_plane.workloads.workload import Expansion, key_of
from kschedctl.errors import KschedError
from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.simulation.nodes.node_edits import with_cordon
from kschedctl.simulation.pods.replacement import replacement_pod
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.parsing.provenance import Provenance
from kschedctl.sources.snapshots.snapshot import Snapshot
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.whatif.risks.disruption import restart_request


def with_policy_outcomes(stored: Snapshot, original: Snapshot) -> Snapshot:
    """Return a snapshot with the outcomes of the validations that it cannot decide by itself.

    Args:
        stored: What is going to be written: `original`, or its redacted form.
        original: The same objects with their names, and with their full forms or earlier outcomes.
    """
    try:
        reader = _Prober(replace(stored, full_objects=None))
        writer = _Prober(original)
    except KschedError:  # a version that cannot be simulated can still be stored
        return stored
    outcomes: dict[str, str] = {}
    for stored_object, original_object in _subjects(stored.objects, original.objects):
        for requests in zip(reader.requests(stored_object), writer.requests(original_object), strict=False):
            _add_outcomes(outcomes, reader, writer, *requests)
    outcomes = (stored.header.policy_outcomes or {}) | outcomes
    return replace(stored, header=replace(stored.header, policy_outcomes=dict(sorted(outcomes.items()))))


def _add_outcomes(
    outcomes: dict[str, str],
    reader: _Prober,
    writer: _Prober,
    stored_request: AdmissionRequest,
    request: AdmissionRequest,
) -> None:
    """Add what the writer of a snapshot knows about a request and its reader may not, by the reader's digest."""
    stored_views = cache(partial(reader.views, stored_request))
    views = cache(partial(writer.views, request))
    for stored_bound, bound in zip(reader.policies.bound, writer.policies.bound, strict=False):
        indexes = list(_validations_that_need_more(stored_bound, request))
        if not (indexes and stored_bound.may_cover(stored_views())):
            continue
        (view,) = stored_views().alternatives
        if not view.matches(stored_bound.policy.spec, stored_bound.binding.spec):
            continue
        # Without the expressions, the reader would take the answer for one running pod to hold for its siblings.
        is_about_one_pod = request.key.kind == "Pod" and not request.creates_pod
        if stored_bound.reads.is_redacted and is_about_one_pod and READS_NAME.search(bound.reads.text):
            continue
        refusals = cache(lambda bound: writer.policies.refusals(bound, views()))
        for index in indexes:
            digest = next(outcome_digests(reader.inputs, stored_bound, index, view, stored_views().request), None)
            if digest is not None and digest not in outcomes:
                outcomes[digest] = PolicyOutcome.of(refusals(bound).get(index)).value


def _validations_that_need_more(bound: BoundPolicy, request: AdmissionRequest) -> Iterator[int]:
    obj = request.object or request.old_object
    if obj is not None and "Deny" in bound.binding.spec.validation_actions:
        for index, reads in enumerate(bound.validation_reads):
            if bound.policy.spec.param_kind or reads.unstored_fields(type(obj)):
                yield index


def _subjects(stored: Sequence[TopLevel], original: Sequence[TopLevel]) -> Iterator[tuple[TopLevel, TopLevel]]:
    """Yield both forms of each workload and node, and of one pod of each template. Redaction keeps their order."""
    workloads = ([obj for obj in objects if isinstance(obj, WORKLOAD_TYPES)] for objects in (stored, original))
    for stored_workload, workload in zip(*workloads, strict=True):
        if not (isinstance(workload, ReplicaSet) and workload.spec.replicas == 0 and workload.metadata.controller):
            yield stored_workload, workload
    nodes = ([obj for obj in objects if type(obj) is Node] for objects in (stored, original))
    yield from zip(next(nodes), next(nodes), strict=True)
    seen = set()
    pods = ([obj for obj in objects if type(obj) is Pod] for objects in (stored, original))
    for stored_pod, pod in zip(*pods, strict=True):
        labels = (label for label in pod.metadata.labels.items() if not GENERATED_KEY.fullmatch(label[0]))
        key = (pod_key(pod), *labels)
        if key not in seen and not (pod.is_terminal or is_static_pod(pod)):
            seen.add(key)
            yield stored_pod, pod


class _Prober:
    """Makes the requests that simulations send about the live objects of a snapshot."""

    def __init__(self, snapshot: Snapshot) -> None:
        loaded = LoadedObjects(
            list(snapshot.objects), Counter(), Provenance(), (snapshot.header,), full_objects=snapshot.full_objects
        )
        self.inputs = Cluster.of(loaded, (), as_written=True).admission_inputs
        self._control = AdmissionControl.of(self.inputs, self.inputs.cluster.store.all)
        self.policies = ValidatingPolicies(self._control.state)

    def requests(self, obj: TopLevel) -> Iterator[AdmissionRequest]:
        """Yield the requests about a pod, node or workload."""
        if isinstance(obj, Node):
            return iter([AdmissionRequest.write(with_cordon(obj, not obj.spec.unschedulable), obj)])
        return self._of_workload(obj) if isinstance(obj, WORKLOAD_TYPES) else self._of_pod(obj)

    def views(self, request: AdmissionRequest) -> RequestViews:
        """Return what policies see of a request, after all mutations."""
        return RequestViews(self._control.state, self._control.mutate(request))

    def _of_pod(self, pod: TopLevel) -> Iterator[AdmissionRequest]:
        assert isinstance(pod, Pod)
        yield pod_request(replacement_pod(pod), self.inputs.cluster.store, self.inputs, is_replacement=True)
        yield AdmissionRequest.eviction(pod)
        yield AdmissionRequest.deletion(pod)

    def _of_workload(self, workload: Workload) -> Iterator[AdmissionRequest]:
        if not (isinstance(workload, ReplicaSet) and workload.metadata.controller):
            yield AdmissionRequest.deletion(workload)
            yield restart_request(workload) or AdmissionRequest.write(workload, workload)
        elif deployment := self.inputs.cluster.store.find(
            Deployment, workload.metadata.controller.name, workload.namespace
        ):
            yield AdmissionRequest.replica_set_scaling(workload, replica_count(workload) or 0, deployment)
        if isinstance(workload, Deployment | StatefulSet):
            yield AdmissionRequest.write(workload, workload, subresource="scale")
        if isinstance(workload, DaemonSet):
            spec = pin_to_node(daemon_pod_spec(workload), "node")
            labels = dict.fromkeys((REVISION_LABEL, GENERATION_LABEL), "1")
            pod = pod_from_template(
                workload.spec.template, workload, f"{workload.name}-x7k2p", labels=labels, spec=spec
            )
            expansion = Expansion((pod,))
        else:
            expansion = template_pod(workload, ())
        key = key_of(workload)
        for obj in expansion.others:
            yield AdmissionRequest.write(obj, sender=key.kind, owners=(key,), controller=workload)
        for pod in expansion.pods[:1]:
            yield pod_request(pod, ObjectStore([workload, *expansion.others]), self.inputs, is_replacement=False)
