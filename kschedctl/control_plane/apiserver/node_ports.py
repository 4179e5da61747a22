"""Find the node ports that a Service asks for, although another one has them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.validation.object_types import SERVICE_TYPE, type_of
from kschedctl.control_plane.admission.validation.services import node_ports
from kschedctl.control_plane.apiserver.earlier_versions import Document
from kschedctl.control_plane.apiserver.guessed_values import with_placeholders
from kschedctl.control_plane.apiserver.state import AdmissionInputs
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.products.deploy_tools import HOOK_ANNOTATIONS


def allocation_violations(key: WorkloadKey, document: Document, inputs: AdmissionInputs) -> Iterator[RuleViolation]:
    """Yield the ports that are taken. The deploy tool may first prune a live Service of the same namespace."""
    for port in _allocated_ports(document):
        holder, is_live = inputs.cached(_holders).get(port.number, (key, False))
        if holder != key:
            yield RuleViolation.of(
                port.invalid("provided port is already allocated"),
                rule="apply-rejected",
                is_certain=not is_live or holder.namespace != key.namespace,
                origin=f"Service {holder.namespace}/{holder.name} has that port",
                next_step=f"Choose another nodePort than {port.number}, or leave it out",
            )


def _allocated_ports(document: Document) -> Iterator[Field]:
    manifest = Field("", document)
    return node_ports(manifest) if manifest.at("spec.type").text in ("LoadBalancer", "NodePort") else iter(())


def _holders(inputs: AdmissionInputs) -> dict[int, tuple[WorkloadKey, bool]]:
    """Return the Service that has each port, and whether it is one that neither revision has."""
    release = inputs.release

    def by_key(documents: Iterable[Document]) -> dict[WorkloadKey, Document]:
        pairs = ((Field("", document)["metadata"], document) for document in documents)
        return {
            WorkloadKey("Service", metadata["namespace"].text or release.namespace, metadata["name"].text): document
            for metadata, document in pairs
            if type_of({"apiVersion": "v1", "kind": "Service", **document}) == SERVICE_TYPE
            and HOOK_ANNOTATIONS.isdisjoint(metadata["annotations"].mapping)
        }

    written = by_key(document.data for document in (release.raw_input.documents if release.raw_input else ()))
    known = written.keys() | by_key(release.base_documents).keys()
    others = {
        key: each for key, each in by_key(inputs.cluster.exported.of_kind("", "Service")).items() if key not in known
    }
    holders: dict[int, tuple[WorkloadKey, bool]] = {}
    for key, document in (others | written).items():
        for port in _allocated_ports(with_placeholders(document)):
            holders.setdefault(port.number, (key, key in others))
    return holders
