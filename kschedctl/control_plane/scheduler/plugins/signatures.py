"""Pod signature fragments for OpportunisticBatching.

A fragment is a name and a value. Plugins that read the same pod fields return the same fragment.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.objects.go.semantics import wrap_int64
from kschedctl.objects.meta import NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests, to_resource_units

SignatureFragments = Mapping[str, object]


def tolerations_signature(spec: PodSpec) -> SignatureFragments:
    """Return the tolerations in order of key and value."""
    return {"Tolerations": sorted(spec.tolerations, key=lambda toleration: (toleration.key, toleration.value))}


def volumes_signature(pod: PodRecord) -> SignatureFragments:
    """Return the volumes without their names; those that hold configuration or secrets are left out."""
    volumes = pod.pod.source.spec.volumes if pod.pod.source is not None else pod.pod.spec.volumes
    volume_sources = [replace(volume, name="") for volume in volumes if not volume.is_configuration]
    return {"Volumes": sorted(volume_sources, key=repr)}


def requests_signature(spec: PodSpec) -> SignatureFragments:
    """Return the nonzero requests in scheduler units."""
    amounts = {name: wrap_int64(to_resource_units(name, amount)) for name, amount in pod_requests(spec).items()}
    return {"Resources": {name: amount for name, amount in sorted(amounts.items()) if amount}}


def node_affinity_signature(spec: PodSpec) -> SignatureFragments:
    """Return the node selector and affinity terms in an order-independent form."""
    affinity = spec.affinity.node_affinity if spec.affinity else None
    signature_fragments: dict[str, object] = {"NodeSelector": dict(sorted((spec.node_selector or {}).items()))}
    if affinity is not None:
        required_terms = affinity.required.node_selector_terms if affinity.required is not None else ()
        preferred_terms = [(term.weight, _term_signature(term.preference)) for term in affinity.preferred]
        signature_fragments["NodeAffinity"] = (sorted(map(_term_signature, required_terms)), sorted(preferred_terms))
    return signature_fragments


def _term_signature(term: NodeSelectorTerm) -> tuple[list[str], list[str]]:
    return _requirements_signature(term.match_expressions), _requirements_signature(term.match_fields)


def _requirements_signature(requirements: tuple[NodeSelectorRequirement, ...]) -> list[str]:
    return sorted(
        repr((requirement.key, requirement.operator, sorted(requirement.values))) for requirement in requirements
    )
