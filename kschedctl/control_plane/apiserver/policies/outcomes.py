"""The outcomes that a snapshot stores for the validations that its own fields cannot decide.

An outcome is filed under a digest of the policy, its binding, the workload, and the stored fields that the validation
reads. So it reveals nothing that the snapshot lacks, and it is not found once one of those changes.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from enum import StrEnum
from hashlib import sha256
from typing import Any, Final

from msgspec import to_builtins

from kschedctl.control_plane.admission.policies import NO_PARAMETERS, PolicyRefusal, PolicyRequest
from kschedctl.control_plane.admission.policy_reads import PolicyReads
from kschedctl.control_plane.apiserver.policies.bindings import BoundPolicy
from kschedctl.control_plane.apiserver.policies.documents import GENERATED_KEY, origins
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionInputs
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.workload import pod_template

READS_NAME: Final = re.compile(r"(?<!namespaceObject\.)(?<!/)(metadata|request)\W+name\b")
_OWN_FIELDS: Final = (
    "creationTimestamp",
    "generation",
    "hostname",
    "matchFields",
    "nodeName",
    "resourceVersion",
    "uid",
)
_WORKLOAD_TYPES: Final[dict[str, Any]] = {kind.__name__: kind for kind in WORKLOAD_TYPES}


class PolicyOutcome(StrEnum):
    """What a validation made of a request."""

    ALLOWED = "Allowed"
    DENIED = "Denied"
    NO_PARAMETERS = "NoParameters"
    UNKNOWN = "Unknown"

    @classmethod
    def of(cls, refusal: PolicyRefusal | None) -> PolicyOutcome:
        """Reduce a result to its outcome. A message can quote any field."""
        if refusal is None:
            return cls.ALLOWED
        if not refusal.is_certain:
            return cls.UNKNOWN
        return cls.NO_PARAMETERS if refusal == NO_PARAMETERS else cls.DENIED


def read_fields(reads: PolicyReads, view: PolicyRequest, request: AdmissionRequest) -> str:
    """Return what a validation reads of a request, in a form that is the same for all pods of a template."""
    document = dict(view.document)
    if request.sender or request.key.kind == "Pod":
        names_pod = not request.creates_pod and READS_NAME.search(reads.text)
        generated = ("generateName", "ownerReferences", "" if names_pod else "name")
        document["metadata"] = {key: value for key, value in document["metadata"].items() if key not in generated}
        if "replicas" not in reads.names:
            document["spec"] = {key: value for key, value in document.get("spec", {}).items() if key != "replicas"}
    namespace = (
        to_builtins(view.namespace.metadata)
        if view.namespace and (reads.is_redacted or "namespaceObject" in reads.names)
        else None
    )
    old = view.old if "oldObject" in reads.names else None
    text = json.dumps([_shared(reads.part_of([document, old]), reads), namespace], sort_keys=True, default=str)
    return text.replace(f'-{view.target.name}"', '"') if request.sender else text  # the PVCs of a StatefulSet's pod


def _shared(value: Any, reads: PolicyReads) -> Any:
    if isinstance(value, list):
        return [_shared(item, reads) for item in value]
    if not isinstance(value, Mapping):
        return value
    fields = {
        str(key): _shared(item, reads)
        for key, item in value.items()
        if not (key in _OWN_FIELDS or GENERATED_KEY.fullmatch(str(key))) or key in reads.text
    }
    return {key: item for key, item in fields.items() if item or key not in ("annotations", "labels")}


def outcome_digests(
    inputs: AdmissionInputs, bound: BoundPolicy, index: int, view: PolicyRequest, request: AdmissionRequest
) -> Iterator[str]:
    """Yield the digests under which a validation's outcome may be filed, that of the nearest owner first."""
    reads = bound.validation_reads[index]
    obj = request.object or request.old_object
    reads_unstored = obj is None or bool(not request.subresource and reads.unstored_fields(type(obj)))
    if reads_unstored and view.stored_type is None:
        return  # a manifest has other fields than those that were evaluated
    fields = read_fields(reads, view, request)
    target = (view.target.operation, view.target.resource, view.target.subresource)
    for kind, namespace, name in origins(request):
        workload = (
            inputs.original.objects.find(_WORKLOAD_TYPES[kind], name, namespace) if kind in _WORKLOAD_TYPES else None
        )
        if workload is None and kind in ("ReplicaSet", "Job") and (kind, namespace, name) != request.workload:
            continue  # the simulation has created it
        template_digest = pod_template(workload).kschedctl_digest if workload and reads_unstored else ""
        parts = (bound.effect, index, target, kind, namespace, name, template_digest, fields)
        yield sha256(json.dumps(parts).encode()).hexdigest()[:16]
