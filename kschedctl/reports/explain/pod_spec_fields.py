"""Map the cause of a rejection to the pod field that is responsible for it.

Plugins cannot do this themselves: their results are shared by pods whose specs are laid out differently.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.diagnosis.causes.steps.suspect import REQUIRED
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import parse_quantities
from kschedctl.sources.parsing.line_map import FieldPath

_FIXED_FIELDS: Final[Mapping[str, FieldPath]] = MappingProxyType(
    {
        CauseCode.CORDONED: ("tolerations",),
        CauseCode.UNTOLERATED_TAINT: ("tolerations",),
        CauseCode.NODE_NAME: ("nodeName",),
        CauseCode.NODE_AFFINITY: ("affinity", "nodeAffinity"),
        CauseCode.POD_AFFINITY: ("affinity", "podAffinity"),
        CauseCode.POD_ANTI_AFFINITY: ("affinity", "podAntiAffinity"),
        CauseCode.VOLUME_IN_USE: ("volumes",),
        CauseCode.VOLUME_TOPOLOGY: ("volumes",),
        CauseCode.VOLUME_ATTACH_LIMIT: ("volumes",),
        CauseCode.CSI_DRIVER_MISSING: ("volumes",),
        CauseCode.DEVICES: ("resourceClaims",),
    }
)


def with_field_paths(reasons: Iterable[ReasonGroup], pod: AdmittedPod) -> list[ReasonGroup]:
    """Return the reasons with their field paths in the pod as it was written, before admission."""
    reason_path_pairs = ((reason, responsible_spec_field(reason.cause, pod.source or pod)) for reason in reasons)
    return [replace(reason, field_path=["spec", *path]) if path else reason for reason, path in reason_path_pairs]


def responsible_spec_field(cause: Cause, pod: Pod | AdmittedPod) -> FieldPath:
    """Return the path below `spec`, or an empty path if no field of the pod is responsible."""
    return next(_matching_fields(cause, pod), _FIXED_FIELDS.get(cause.code, ()))


def _matching_fields(cause: Cause, pod: Pod | AdmittedPod) -> Iterator[FieldPath]:
    spec = pod.spec
    match cause.code:
        case CauseCode.INSUFFICIENT_RESOURCE:
            yield _largest_request_path(spec, cause.key)
        case CauseCode.NODE_SELECTOR:
            yield ("nodeSelector", cause.key)
        case CauseCode.SPREAD_SKEW | CauseCode.SPREAD_MIN_DOMAINS | CauseCode.SPREAD_LABEL:
            for index, constraint in enumerate(spec.topology_spread_constraints):
                if (constraint.topology_key, constraint.when_unsatisfiable) == (cause.key, DO_NOT_SCHEDULE):
                    yield ("topologySpreadConstraints", index)
        case CauseCode.POD_AFFINITY | CauseCode.POD_ANTI_AFFINITY if spec.affinity:
            is_anti = cause.code == CauseCode.POD_ANTI_AFFINITY
            rules = spec.affinity.pod_anti_affinity if is_anti else spec.affinity.pod_affinity
            terms = enumerate(rules.required if rules else ())
            yield from (
                (*_FIXED_FIELDS[cause.code], REQUIRED, i) for i, term in terms if term.topology_key == cause.key
            )
        case CauseCode.HOST_PORT:
            yield from _host_port_paths(spec, cause.key)
        case _ if cause.kind == "PersistentVolumeClaim":
            volume_names = {claim_use.volume for claim_use in claim_uses(pod) if claim_use.key.name == cause.name}
            yield from (("volumes", i) for i, volume in enumerate(spec.volumes) if volume.name in volume_names)


def _largest_request_path(spec: PodSpec, resource: str) -> FieldPath:
    """Find the largest request for a resource. A limit stands in for a missing request."""
    if spec.resources is not None and resource in spec.resources.requests:
        return ("resources", "requests", resource)
    amount_by_path = {}
    for list_name, position, container in spec.indexed_containers():
        requests = container.resources.requests
        limits = container.resources.limits
        field_name, raw_quantities = ("requests", requests) if resource in requests else ("limits", limits)
        if resource in raw_quantities:
            path = (list_name, position, "resources", field_name, resource)
            amount_by_path[path] = parse_quantities(raw_quantities)[resource]
    return max(amount_by_path, key=amount_by_path.__getitem__) if amount_by_path else ()


def _host_port_paths(spec: PodSpec, port_and_protocol: str) -> Iterator[FieldPath]:
    for list_name, position, container in spec.indexed_containers():
        for index, port in enumerate(container.ports):
            host_port = port.host_port or (port.container_port if spec.host_network else 0)
            if f"{host_port}/{port.protocol or 'TCP'}" == port_and_protocol:
                yield (list_name, position, "ports", index, "hostPort" if port.host_port else "containerPort")
