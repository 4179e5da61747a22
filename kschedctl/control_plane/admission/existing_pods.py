"""Complete the pods and objects that are already in a cluster. New ones pass `kschedctl.control_plane.apiserver`.

An existing pod was admitted when it was created, so it is never rejected. It gets only what a handwritten one lacks:
the API defaults, its priority, the default tolerations and merged matchLabelKeys. An exported one stays as it is.
"""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.context import AdmissionContext
from kschedctl.control_plane.admission.defaults import default_namespace, default_pod_spec
from kschedctl.control_plane.admission.match_label_keys import has_label_keys, merge_label_keys
from kschedctl.control_plane.admission.pod_groups import admit_composite_pod_group, admit_pod_group
from kschedctl.control_plane.admission.priority import resolve_priority
from kschedctl.control_plane.admission.tolerations import with_default_tolerations
from kschedctl.objects.core import Namespace
from kschedctl.objects.manifest_spec import without_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup

_encode = msgspec.msgpack.Encoder().encode


class ExistingPodAdmission:
    """Completes existing pods, and lets all equal specs share one object.

    Attributes:
        context: The cluster objects and feature gates that affect admission.
    """

    def __init__(self, context: AdmissionContext) -> None:
        self.context = context
        self._existing_specs: dict[bytes, PodSpec] = {}
        self._last_admitted: tuple[PodSpec, PodSpec] | None = None
        self._interned_specs: dict[bytes, PodSpec] = {}

    def admit_existing(self, pod: Pod) -> AdmittedPod:
        """Apply the defaults that an existing pod would already have. See the module docstring."""
        spec = without_per_replica_fields(without_manifest(pod.spec))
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
        spec = self._with_defaults(without_per_replica_fields(pod.spec))
        return AdmittedPod(pod.metadata, self._intern_spec(spec), pod.status, pod.spec.node_name, pod)

    def shared_spec(self, spec: PodSpec) -> PodSpec:
        """Return what the scheduler reads of a new pod's spec."""
        return self._intern_spec(without_per_replica_fields(without_manifest(spec)))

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
        merges_spread = self.context.gates.merge_spread_selectors
        return merge_label_keys(spec, pod.metadata.labels, skip_merged=True, merges_spread=merges_spread)

    def _with_defaults(self, spec: PodSpec) -> PodSpec:
        gates = self.context.gates
        return default_pod_spec(
            spec, pod_level_resources=gates.pod_level_resources, pod_level_limits=gates.pod_level_limits
        )

    def _intern_spec(self, spec: PodSpec) -> PodSpec:
        return self._interned_specs.setdefault(_encode(spec), spec)


def _spec_cache_key(spec: PodSpec, pod: Pod) -> bytes:
    """Return a cache key made of the spec and, if it uses label keys, the pod's labels."""
    cache_key = _encode(spec)
    if has_label_keys(spec):
        return _encode((cache_key, sorted(pod.metadata.labels.items())))
    return cache_key


def without_per_replica_fields(spec: PodSpec) -> PodSpec:
    """Drop per-replica fields: node name, hostname, and irrelevant volumes such as uniquely named tokens."""
    volumes = [volume for volume in spec.volumes if volume.has_source]
    if not spec.node_name and not spec.hostname and len(volumes) == len(spec.volumes):
        return spec
    return replace(spec, node_name="", hostname="", volumes=tuple(volumes))
