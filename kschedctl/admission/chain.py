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

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.context import AdmissionContext
from kschedctl.admission.defaults import default_namespace, default_pod_spec
from kschedctl.admission.groups import admit_composite_pod_group, admit_pod_group
from kschedctl.admission.invalid import FieldProblem, Invalid
from kschedctl.admission.limit_range import apply_limit_ranges, limit_range_problems
from kschedctl.admission.match_label_keys import has_label_keys, merge_label_keys
from kschedctl.admission.priority import priority_problems, resolve_priority
from kschedctl.admission.runtime_class import apply_runtime_class
from kschedctl.admission.tolerations import with_default_tolerations
from kschedctl.admission.validation.document import (
    pod_document,
    pod_metadata,
    pod_name,
    written_metadata,
)
from kschedctl.admission.validation.metadata import (
    annotations_with_meaning,
    validate_own_name,
    validate_shared_metadata,
)
from kschedctl.admission.validation.pod_spec import validate_pod
from kschedctl.objects.core import Namespace
from kschedctl.objects.groups import CompositePodGroup, PodGroup
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.names import dns_subdomain_problems
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.written import WrittenPodSpec, as_read

_MOST_METADATA: Final = 10_000
"""The size limit of the metadata validation cache. Every StatefulSet replica has distinct labels."""

_encode = msgspec.msgpack.Encoder().encode
_encode_json = msgspec.json.Encoder(enc_hook=str).encode


class Admission:
    """Admits pods, caching the result for equal specs.

    Attributes:
        context: The cluster objects and feature gates that affect admission.
    """

    def __init__(self, context: AdmissionContext) -> None:
        self.context = context
        self._existing: dict[bytes, PodSpec] = {}
        self._last: tuple[PodSpec, PodSpec] | None = None
        self._candidates: dict[bytes, PodSpec | tuple[FieldProblem, ...]] = {}
        self._metadata: dict[tuple[bytes, str], tuple[FieldProblem, ...]] = {}
        self._interned: dict[bytes, PodSpec] = {}

    def admit_existing(self, pod: Pod) -> AdmittedPod:
        """Apply the defaults that an existing pod would already have. See the module docstring."""
        spec = _without_what_differs_in_replicas(as_read(pod.spec))
        # Replicas follow each other and share their parts, so comparing is cheaper than encoding.
        if self._last is not None and self._last[0] == spec:
            return AdmittedPod(pod.metadata, self._last[1], pod.status, pod.spec.node_name, pod)
        admitted = self._existing.get(_encode(spec))  # the whole key, unless the spec uses label keys
        if admitted is not None:
            self._last = spec, admitted
        else:
            key = _class_key(spec, pod)
            admitted = self._existing.get(key)
            if admitted is None:
                admitted = self._existing[key] = self._intern(self._admit_existing_spec(spec, pod))
        return AdmittedPod(pod.metadata, admitted, pod.status, pod.spec.node_name, pod)

    def admit_update(self, pod: Pod) -> AdmittedPod:
        """Admit an update to an existing pod, which gets only the API defaults."""
        spec = self._with_defaults(_without_what_differs_in_replicas(pod.spec))
        return AdmittedPod(pod.metadata, self._intern(spec), pod.status, pod.spec.node_name, pod)

    def admit_candidate(self, pod: Pod) -> AdmittedPod | Invalid:
        """Admit a new pod, or return every reason why the API server would reject it."""
        key = self._candidate_key(pod)
        admitted = self._candidates.get(key)
        if admitted is None:
            admitted = self._candidates[key] = self._admit_candidate_spec(pod)
        problems = self._metadata_problems(pod)
        if isinstance(admitted, tuple):
            return Invalid((*problems, *admitted))
        if problems:
            return Invalid(problems)
        return AdmittedPod(pod.metadata, admitted, pod.status, pod.spec.node_name, pod)

    def _metadata_problems(self, pod: Pod) -> tuple[FieldProblem, ...]:
        """Validate a pod's metadata. Everything but the name is cached across equivalent pods."""
        is_valid_name = not pod.metadata.generate_name and not dns_subdomain_problems(pod.metadata.name)
        named = () if is_valid_name else tuple(validate_own_name(pod_name(pod.metadata)))
        shared = replace(pod.metadata, name="", generate_name="", uid="", creation_timestamp=None)
        written = written_metadata(pod.spec)
        key = (_encode(shared), _document_key(written) if written else "")
        rest = self._metadata.get(key)
        if rest is None:
            if len(self._metadata) >= _MOST_METADATA:
                self._metadata.clear()
            field = pod_metadata(pod.metadata, pod.spec)
            rest = self._metadata[key] = tuple(validate_shared_metadata(field, self.context.gates))
        return named + rest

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
        return self._with_merged_keys(spec, pod, once=True)

    def _admit_candidate_spec(self, pod: Pod) -> PodSpec | tuple[FieldProblem, ...]:
        spec = self._with_defaults(pod.spec)
        if not self.context.gates.bind_mount_options:
            spec = _without_mounts(spec)
        ranges = self.context.limit_ranges.get(pod.namespace, ())
        spec = apply_limit_ranges(spec, ranges)
        problems = priority_problems(spec, self.context)
        spec = resolve_priority(spec, self.context)
        spec = replace(spec, tolerations=with_default_tolerations(spec.tolerations))
        ran = apply_runtime_class(spec, self.context)
        if isinstance(ran, FieldProblem):
            problems.append(ran)
        else:
            spec = ran
        spec = self._with_merged_keys(spec, pod, once=False)
        problems += validate_pod(
            pod_document(pod.metadata, spec, self.context.gates), spec, self.context.gates
        )
        if not problems:
            problems += limit_range_problems(spec, ranges)
        if problems:
            return tuple(problems)
        return self._intern(_without_what_differs_in_replicas(as_read(spec)))

    def _with_defaults(self, spec: PodSpec) -> PodSpec:
        gates = self.context.gates
        return default_pod_spec(
            spec, pod_level_resources=gates.pod_level_resources, pod_level_limits=gates.pod_level_limits
        )

    def _with_merged_keys(self, spec: PodSpec, pod: Pod, *, once: bool) -> PodSpec:
        spread = self.context.gates.merge_spread_selectors
        return merge_label_keys(spec, pod.metadata.labels, once=once, spread=spread)

    def _intern(self, spec: PodSpec) -> PodSpec:
        return self._interned.setdefault(_encode(spec), spec)

    def _candidate_key(self, pod: Pod) -> bytes:
        """Return the cache key for admitting a new pod's spec."""
        spec = pod.spec
        ephemeral = any(volume.ephemeral is not None for volume in spec.volumes)
        named = pod.metadata.name if ephemeral else ""
        annotations = sorted(annotations_with_meaning(pod.metadata.annotations).items())
        document = ""
        if isinstance(spec, WrittenPodSpec):
            document = _document_key(spec.written.get("spec"))
        return _encode((_class_key(as_read(spec), pod), pod.namespace, named, annotations, document))


def _document_key(data: object) -> str:
    """Serialize a document for use as a cache key."""
    try:
        return _encode_json(data).decode()
    except (
        TypeError,
        ValueError,
        OverflowError,
    ):  # the standard library accepts numbers that are too large for msgspec
        return json.dumps(data, default=str)


def _class_key(spec: PodSpec, pod: Pod) -> bytes:
    """Return a cache key made of the spec and, if it uses label keys, the pod's labels."""
    key = _encode(spec)
    if has_label_keys(spec):
        return _encode((key, sorted(pod.metadata.labels.items())))
    return key


def _without_mounts(spec: PodSpec) -> PodSpec:
    """Drop the volume mounts, of which only `bindMountOptions` is ever read."""
    if not any(c.volume_mounts for c in (*spec.containers, *spec.init_containers)):
        return spec
    return replace(
        spec,
        containers=tuple(replace(c, volume_mounts=()) for c in spec.containers),
        init_containers=tuple(replace(c, volume_mounts=()) for c in spec.init_containers),
    )


def _without_what_differs_in_replicas(spec: PodSpec) -> PodSpec:
    """Drop per-replica fields: node name, hostname, and irrelevant volumes such as uniquely named tokens."""
    volumes = [volume for volume in spec.volumes if volume.has_source]
    if not spec.node_name and not spec.hostname and len(volumes) == len(spec.volumes):
        return spec
    return replace(spec, node_name="", hostname="", volumes=tuple(volumes))
