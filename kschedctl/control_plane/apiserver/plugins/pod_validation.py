"""What the API server itself does with a new pod: the API defaults before the plugins, and validation after them."""

from __future__ import annotations

import json
from collections.abc import Hashable, Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.limit_range import requests_above_limits, with_default_limit_origin
from kschedctl.control_plane.admission.match_label_keys import merge_label_keys
from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.validation.document import (
    manifest_metadata,
    metadata_document,
    name_document,
    pod_document,
)
from kschedctl.control_plane.admission.validation.metadata import (
    spec_relevant_annotations,
    validate_object_name,
    validate_shared_metadata,
)
from kschedctl.control_plane.admission.validation.pod_spec import validate_pod
from kschedctl.control_plane.apiserver.plugin import AdmissionPhase, AdmissionPlugin
from kschedctl.control_plane.apiserver.plugins.limit_ranger import limit_range_violation
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionState, KnownCluster
from kschedctl.objects.core import LimitRange
from kschedctl.objects.manifest_spec import ManifestPodSpec, without_manifest
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.name_validation import dns_subdomain_problems
from kschedctl.objects.pod import Pod, PodSpec

_MAX_CACHE_SIZE: Final = 10_000
"""Every StatefulSet replica has distinct labels."""

_encode = msgspec.msgpack.Encoder().encode
_encode_json = msgspec.json.Encoder(enc_hook=str).encode


class PodDefaults(AdmissionPlugin):
    """Applies the API defaults, and drops the fields whose feature gate is off."""

    name = "PodDefaults"

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        gates = self.inputs.gates
        spec = default_pod_spec(
            request.pod.spec, pod_level_resources=gates.pod_level_resources, pod_level_limits=gates.pod_level_limits
        )
        # Of a mount, only `bindMountOptions` is ever read.
        drops_mounts = not gates.bind_mount_options and request.predecessor is None
        if drops_mounts and any(container.volume_mounts for container in spec.all_containers):
            spec = spec.map_containers(lambda container: replace(container, volume_mounts=()))
        return request.with_spec(spec)


class PodValidation(AdmissionPlugin):
    """Follows the pod strategy's PrepareForCreate and Validate."""

    name = "PodValidation"
    phase = AdmissionPhase.VALIDATION

    def __init__(self, state: AdmissionState) -> None:
        super().__init__(state)
        self._problems = self.inputs.cluster.cached(_problems_by_gates).setdefault(self.inputs.gates, {})

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        pod = request.pod
        is_merged = request.predecessor is not None
        merges_spread = self.inputs.gates.merge_spread_selectors
        return request.with_spec(
            merge_label_keys(pod.spec, pod.metadata.labels, skip_merged=is_merged, merges_spread=merges_spread)
        )

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        pod = request.pod
        limit_ranges = self.state.context.limit_ranges.get(pod.namespace, ())
        if request.predecessor is not None:  # it was valid, and the input lacks fields that validation demands
            problems = list(requests_above_limits(pod.spec, limit_ranges)) if limit_ranges else []
        else:
            problems = [*name_problems(pod.metadata), *self._other_problems(pod)]
            problems = [_with_origin(problem, request, limit_ranges) for problem in problems]
        for problem in problems:
            if problem.limit_range:
                yield limit_range_violation(problem, pod.namespace)
            else:
                yield RuleViolation.of(problem, rule="", is_invalid=True)

    def _other_problems(self, pod: Pod) -> Iterator[FieldProblem]:
        """Validation is slow, so simulations of one cluster share its results."""
        gates = self.inputs.gates
        if len(self._problems) >= _MAX_CACHE_SIZE:
            self._problems.clear()
        if (key := metadata_key(pod)) not in self._problems:
            self._problems[key] = list(validate_shared_metadata(metadata_document(pod.metadata, pod.spec), gates))
        yield from self._problems[key]
        annotations = sorted(spec_relevant_annotations(pod.metadata.annotations).items())
        if (key := (spec_key(pod.spec, pod.name), *annotations)) not in self._problems:
            self._problems[key] = list(validate_pod(pod_document(pod.metadata, pod.spec, gates), pod.spec, gates))
        yield from self._problems[key]


def _problems_by_gates(_: KnownCluster) -> dict[AdmissionGates, dict[Hashable, list[FieldProblem]]]:
    return {}


def _with_origin(problem: FieldProblem, request: AdmissionRequest, limit_ranges: Sequence[LimitRange]) -> FieldProblem:
    """Name the LimitRange whose default limit is below a request. An injected container has no written limits."""
    assert isinstance(request.submitted, Pod)
    written = {container.name: container.resources.limits for container in request.submitted.spec.all_containers}
    spec = request.pod.spec.map_containers(
        lambda container: replace(
            container, resources=replace(container.resources, limits=written.get(container.name, {}))
        )
    )
    return with_default_limit_origin(problem, spec, limit_ranges)


def name_problems(metadata: ObjectMeta) -> list[FieldProblem]:
    """Validate a pod's name."""
    is_valid = not metadata.generate_name and not dns_subdomain_problems(metadata.name)
    return [] if is_valid else list(validate_object_name(name_document(metadata)))


def metadata_key(pod: Pod) -> Hashable:
    """Return what pods share if their metadata differs only in name."""
    metadata = replace(pod.metadata, name="", generate_name="", uid="")
    return _encode(metadata), type(pod.spec) is PodSpec or _document_key(manifest_metadata(pod.spec))


def spec_key(spec: PodSpec, pod_name: str) -> Hashable:
    """Return what equal specs share. The PVC of an ephemeral volume is named after the pod."""
    name = pod_name if any(volume.ephemeral is not None for volume in spec.volumes) else ""
    if type(spec) is PodSpec:
        return _encode(spec), name
    document = spec.written.get("spec") if isinstance(spec, ManifestPodSpec) else None
    return _encode(without_manifest(spec)), name, _document_key(document)


def _document_key(raw_document: object) -> str:
    """Serialize a document for use as a cache key."""
    try:
        return _encode_json(raw_document).decode()
    except (TypeError, ValueError, OverflowError):
        # The standard library accepts numbers that are too large for msgspec.
        return json.dumps(raw_document, default=str)
