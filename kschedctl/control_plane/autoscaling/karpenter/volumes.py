"""What a pod's PVCs require of a node, and which PVCs make Karpenter ignore the pod."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeAlias

from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.control_plane.autoscaling.karpenter.requirements import (
    RequirementTerms,
    build_terms,
    conflicting_key,
    intersect,
)
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey, claim_uses, is_fully_bound
from kschedctl.control_plane.scheduler.volumes.csi_migration import PLUGIN_BY_PROVISIONER
from kschedctl.objects.meta import NodeSelectorRequirement
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import HOSTNAME

DriverClaims: TypeAlias = frozenset[tuple[str, ClaimKey]]
"""PVCs, each with its CSI driver."""
_VolumeSource: TypeAlias = PersistentVolume | StorageClass | None


def volume_problem(pod: Pod, api: ApiReader) -> str:
    """Describe the first PVC that no new node can help, or return ""."""
    for claim_key, claim, volume_source in _claims_with_sources(pod, api):
        if claim is None:
            return f"PVC {claim_key.name} not found"
        if claim.metadata.deletion_timestamp is not None or claim.status.phase == "Lost":
            return f"PVC {claim_key.name} is lost or being deleted"
        if volume_source is None:
            return f"the {'PV' if claim.spec.volume_name else 'StorageClass'} of PVC {claim_key.name} was not found"
        if isinstance(volume_source, StorageClass):
            if volume_source.volume_binding_mode != "WaitForFirstConsumer":
                return f"PVC {claim_key.name} is unbound and has volumeBindingMode Immediate"
        elif volume_source.metadata.deletion_timestamp is not None or not is_fully_bound(claim):
            return f"the PV of PVC {claim_key.name} is not bound yet or is being deleted"
    return ""


def volume_alternatives(pod: Pod, api: ApiReader) -> list[RequirementTerms]:
    """Return the sets of node requirements under which all of a pod's volumes are reachable."""
    combined_terms: list[RequirementTerms] = [()]
    for _, claim, volume_source in _claims_with_sources(pod, api):
        if volume_source is None and (claim is None or claim.spec.volume_name or claim.spec.storage_class_name):
            return [()]  # upstream gives up on all of the pod's volumes
        if alternatives := _topology_alternatives(volume_source):
            pairs = [(dict(earlier), terms) for earlier in combined_terms for terms in alternatives]
            compatible = [pair for pair in pairs if conflicting_key(*pair, lambda _: True) is None]
            combined_terms = list(dict.fromkeys(tuple(intersect(*pair).items()) for pair in compatible or pairs))
    return combined_terms


def driver_claims(pod: Pod, api: ApiReader) -> DriverClaims:
    """Return the PVCs that count toward attachment limits."""
    return frozenset(
        (driver, claim_key)
        for claim_key, _, volume_source in _claims_with_sources(pod, api)
        if (driver := _csi_driver(volume_source))
    )


def _claims_with_sources(
    pod: Pod, api: ApiReader
) -> Iterator[tuple[ClaimKey, PersistentVolumeClaim | None, _VolumeSource]]:
    """Yield each PVC with its PV or, if it is unbound, its StorageClass."""
    for claim_use in claim_uses(pod):
        claim = api.find(PersistentVolumeClaim, claim_use.key.name, claim_use.key.namespace)
        if claim is None:
            yield claim_use.key, None, None
        elif claim.spec.volume_name:
            yield claim_use.key, claim, api.find(PersistentVolume, claim.spec.volume_name)
        else:
            yield claim_use.key, claim, api.find(StorageClass, claim.spec.storage_class_name or "")


def _topology_alternatives(source: _VolumeSource) -> list[RequirementTerms]:
    if isinstance(source, StorageClass):
        alternatives = (
            [NodeSelectorRequirement(label.key, "In", label.values) for label in term.match_label_expressions]
            for term in source.allowed_topologies
        )
        return [build_terms(None, expressions) for expressions in alternatives if expressions]
    if source is None or source.spec.node_affinity is None or source.spec.node_affinity.required is None:
        return []
    # Karpenter assumes that a local volume can be recreated on another node.
    is_local = source.spec.local is not None or source.spec.host_path is not None
    return [
        build_terms(
            None,
            (expression for expression in term.match_expressions if not (is_local and expression.key == HOSTNAME)),
        )
        for term in source.spec.node_affinity.required.node_selector_terms
        if term.match_expressions
    ]


def _csi_driver(volume_source: _VolumeSource) -> str:
    if isinstance(volume_source, StorageClass):
        plugin = PLUGIN_BY_PROVISIONER.get(volume_source.provisioner)
        return plugin.driver if plugin else volume_source.provisioner
    if volume_source and volume_source.spec.csi:
        return volume_source.spec.csi.driver
    return "ebs.csi.aws.com" if volume_source and volume_source.spec.aws_elastic_block_store else ""
