"""The admission chain, which turns a manifest into the pod that the scheduler would see.

An existing pod was admitted when it was created, so it is never rejected. It goes through only the steps that
complete a hand-written manifest and leave a pod from a real cluster unchanged.

    Step                 Existing pod                     New pod (candidate)
    API defaults         yes                              yes
    LimitRange           no, already applied              yes
    priority             if unset; unknown class gives 0  rejected if unknown or conflicting
    default tolerations  yes                              yes
    RuntimeClass         no, already applied              yes; rejected if unknown or conflicting
    matchLabelKeys       if not yet merged                yes
    validation           no                               yes

The input reader guarantees that every quantity can be parsed.
"""

from __future__ import annotations

import json
from typing import Final

import msgspec
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.context import AdmissionContext
from kschedctl.admission.defaults import default_namespace, default_pod_spec
from kschedctl.admission.limit_range import apply_limit_ranges, limit_range_problems, with_default_limit_origin
from kschedctl.admission.match_label_keys import has_label_keys, merge_label_keys
from kschedctl.admission.pod_groups import admit_composite_pod_group, admit_pod_group
from kschedctl.admission.priority import priority_problems, resolve_priority
from kschedctl.admission.rejection import AdmissionRejection, FieldProblem
from kschedctl.admission.runtime_class import apply_runtime_class
from kschedctl.admission.tolerations import with_default_tolerations
from kschedctl.admission.validation.document import manifest_metadata, metadata_document, name_document, pod_document
from kschedctl.admission.validation.metadata import (
    spec_relevant_annotations,
    validate_object_name,
    validate_shared_metadata,
)
from kschedctl.admission.validation.pod_spec import validate_pod
from kschedctl.objects.core import Namespace
from kschedctl.objects.manifest_spec import ManifestPodSpec, without_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.name_validation import dns_subdomain_problems
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup
from kschedctl.objects.selectors import split_node_pin

_MAX_METADATA_CACHE_SIZE: Final = 10_000
"""The size limit of the metadata validation cache. Every StatefulSet replica has distinct labels."""

_encode = msgspec.msgpack.Encoder().encode
_encode_json = msgspec.json.Encoder(enc_hook=str).encode


class AdmissionChain:
    """Admits pods, caching the result for equal specs.

    Attributes:
        context: The cluster objects and feature gates that affect admission.
    """

    def __init__(self, context: AdmissionContext) -> None:
        self.context = context
        self._existing_specs: dict[bytes, PodSpec] = {}
        self._last_admitted: tuple[PodSpec, PodSpec] | None = None
        self._candidate_specs: dict[bytes, PodSpec | tuple[FieldProblem, ...]] = {}
        self._metadata_cache: dict[tuple[bytes, str], tuple[FieldProblem, ...]] = {}
        self._interned_specs: dict[bytes, PodSpec] = {}

    def admit_existing(self, pod: Pod) -> AdmittedPod:
        """Apply the defaults that an existing pod would already have. See the module docstring."""
        spec = _without_per_replica_fields(without_manifest(pod.spec))
        # Replicas follow each other and share their parts, so comparing is cheaper than encoding.
        if self._last_admitted is not None and self._last_admitted[0] == spec:
            return AdmittedPod(pod.metadata, self._last_admitted[1], pod.status, pod.spec.node_name, pod)
        admitted_spec = self._existing_specs.get(_encode(spec))  # the whole key, unless the spec uses label keys
        if admitted_spec is not None:
            self._last_admitted = spec, admitted_spec
        else:
            cache_key = _spec_cache_key(spec, pod)
            admitted_spec = self._existing_specs.get(cache_key)
            if admitted_spec is None:
                admitted_spec = self._intern_spec(self._admit_existing_spec(spec, pod))
                self._existing_specs[cache_key] = admitted_spec
        return AdmittedPod(pod.metadata, admitted_spec, pod.status, pod.spec.node_name, pod)

    def admit_update(self, pod: Pod) -> AdmittedPod:
        """Admit an update to an existing pod, which gets only the API defaults."""
        spec = self._with_defaults(_without_per_replica_fields(pod.spec))
        return AdmittedPod(pod.metadata, self._intern_spec(spec), pod.status, pod.spec.node_name, pod)

    def admit_candidate(self, pod: Pod) -> AdmittedPod | AdmissionRejection:
        """Admit a new pod, or return every reason why the API server would reject it."""
        admitted_spec = self._candidate_spec(pod)
        problems = self._metadata_problems(pod)
        if isinstance(admitted_spec, tuple):
            return AdmissionRejection((*problems, *admitted_spec))
        if problems:
            return AdmissionRejection(problems)
        return AdmittedPod(pod.metadata, admitted_spec, pod.status, pod.spec.node_name, pod)

    def _candidate_spec(self, pod: Pod) -> PodSpec | tuple[FieldProblem, ...]:
        cache_key = self._candidate_key(pod)
        admitted_spec = self._candidate_specs.get(cache_key)
        if admitted_spec is None:
            admitted_spec = self._pinned_spec(pod) or self._admit_candidate_spec(pod)
            self._candidate_specs[cache_key] = admitted_spec
        return admitted_spec

    def _pinned_spec(self, pod: Pod) -> PodSpec | None:
        """Admit the valid pods of a DaemonSet only once. They differ only in the node that they are pinned to."""
        pin = split_node_pin(affinity := pod.spec.affinity)
        if affinity is None or pin is None or dns_subdomain_problems(pin[0]):
            return None
        spec = self._candidate_spec(replace(pod, spec=replace(pod.spec, affinity=pin[1])))
        if isinstance(spec, tuple) or spec.affinity is None:
            return None
        return self._intern_spec(replace(spec, affinity=replace(spec.affinity, node_affinity=affinity.node_affinity)))

    def _metadata_problems(self, pod: Pod) -> tuple[FieldProblem, ...]:
        """Validate a pod's metadata. Everything but the name is cached across equivalent pods."""
        is_valid_name = not pod.metadata.generate_name and not dns_subdomain_problems(pod.metadata.name)
        name_problems = () if is_valid_name else tuple(validate_object_name(name_document(pod.metadata)))
        shared_metadata = replace(pod.metadata, name="", generate_name="", uid="", creation_timestamp=None)
        manifest_fields = manifest_metadata(pod.spec)
        cache_key = (_encode(shared_metadata), _document_key(manifest_fields) if manifest_fields else "")
        shared_problems = self._metadata_cache.get(cache_key)
        if shared_problems is None:
            if len(self._metadata_cache) >= _MAX_METADATA_CACHE_SIZE:
                self._metadata_cache.clear()
            problems = validate_shared_metadata(metadata_document(pod.metadata, pod.spec), self.context.gates)
            shared_problems = self._metadata_cache[cache_key] = tuple(problems)
        return name_problems + shared_problems

    def admit_object(self, obj: TopLevel) -> TopLevel:
        """Apply admission to an existing object other than a node or pod."""
        match obj:
            case Namespace():
                return default_namespace(obj)
            case PodGroup():
                return admit_pod_group(obj, self.context)
            case CompositePodGroup():
                return admit_composite_pod_group(obj, self.context)
            case _:
                return obj

    def _admit_existing_spec(self, spec: PodSpec, pod: Pod) -> PodSpec:
        spec = self._with_defaults(spec)
        spec = resolve_priority(spec, self.context)
        spec = replace(spec, tolerations=with_default_tolerations(spec.tolerations))
        return self._with_merged_label_keys(spec, pod, skip_merged=True)

    def _admit_candidate_spec(self, pod: Pod) -> PodSpec | tuple[FieldProblem, ...]:
        spec = self._with_defaults(pod.spec)
        if not self.context.gates.bind_mount_options:
            spec = _without_mounts(spec)
        limit_ranges = self.context.limit_ranges.get(pod.namespace, ())
        spec = apply_limit_ranges(spec, limit_ranges)
        problems = priority_problems(spec, self.context)
        spec = resolve_priority(spec, self.context)
        spec = replace(spec, tolerations=with_default_tolerations(spec.tolerations))
        with_runtime_class = apply_runtime_class(spec, self.context)
        if isinstance(with_runtime_class, FieldProblem):
            problems.append(with_runtime_class)
        else:
            spec = with_runtime_class
        spec = self._with_merged_label_keys(spec, pod, skip_merged=False)
        problems += validate_pod(pod_document(pod.metadata, spec, self.context.gates), spec, self.context.gates)
        if not problems:
            problems += limit_range_problems(spec, limit_ranges)
        if problems:
            return tuple(with_default_limit_origin(problem, pod.spec, limit_ranges) for problem in problems)
        return self._intern_spec(_without_per_replica_fields(without_manifest(spec)))

    def _with_defaults(self, spec: PodSpec) -> PodSpec:
        gates = self.context.gates
        return default_pod_spec(
            spec, pod_level_resources=gates.pod_level_resources, pod_level_limits=gates.pod_level_limits
        )

    def _with_merged_label_keys(self, spec: PodSpec, pod: Pod, *, skip_merged: bool) -> PodSpec:
        merges_spread = self.context.gates.merge_spread_selectors
        return merge_label_keys(spec, pod.metadata.labels, skip_merged=skip_merged, merges_spread=merges_spread)

    def _intern_spec(self, spec: PodSpec) -> PodSpec:
        return self._interned_specs.setdefault(_encode(spec), spec)

    def _candidate_key(self, pod: Pod) -> bytes:
        """Return the cache key for admitting a new pod's spec."""
        spec = pod.spec
        has_ephemeral_volume = any(volume.ephemeral is not None for volume in spec.volumes)
        pod_name_key = pod.metadata.name if has_ephemeral_volume else ""
        annotations = sorted(spec_relevant_annotations(pod.metadata.annotations).items())
        document_key = _document_key(spec.written.get("spec")) if isinstance(spec, ManifestPodSpec) else ""
        spec_key = _spec_cache_key(without_manifest(spec), pod)
        return _encode((spec_key, pod.namespace, pod_name_key, annotations, document_key))


def _document_key(raw_document: object) -> str:
    """Serialize a document for use as a cache key."""
    try:
        return _encode_json(raw_document).decode()
    except (TypeError, ValueError, OverflowError):
        # The standard library accepts numbers that are too large for msgspec.
        return json.dumps(raw_document, default=str)


def _spec_cache_key(spec: PodSpec, pod: Pod) -> bytes:
    """Return a cache key made of the spec and, if it uses label keys, the pod's labels."""
    cache_key = _encode(spec)
    if has_label_keys(spec):
        return _encode((cache_key, sorted(pod.metadata.labels.items())))
    return cache_key


def _without_mounts(spec: PodSpec) -> PodSpec:
    """Drop the volume mounts, of which only `bindMountOptions` is ever read."""
    if not any(container.volume_mounts for container in (*spec.containers, *spec.init_containers)):
        return spec
    return spec.map_containers(lambda container: replace(container, volume_mounts=()))


def _without_per_replica_fields(spec: PodSpec) -> PodSpec:
    """Drop per-replica fields: node name, hostname, and irrelevant volumes such as uniquely named tokens."""
    volumes = [volume for volume in spec.volumes if volume.has_source]
    if not spec.node_name and not spec.hostname and len(volumes) == len(spec.volumes):
        return spec
    return replace(spec, node_name="", hostname="", volumes=tuple(volumes))
