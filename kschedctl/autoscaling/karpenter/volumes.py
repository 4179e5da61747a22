"""What a pod's PVCs require of a node, and which PVCs make Karpenter ignore the pod."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeAlias

from kschedctl.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.autoscaling.karpenter.requirements import (
    RequirementTerms,
    build_terms,
    conflicting_key,
    intersect,
)
from kschedctl.objects.meta import NodeSelectorRequirement
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.volumes.claims import ClaimKey, claim_uses, is_fully_bound
from kschedctl.scheduler.volumes.csi_migration import PLUGIN_BY_PROVISIONER

DriverClaims: TypeAlias = frozenset[tuple[str, ClaimKey]]
"""PVCs, each with its CSI driver."""
_VolumeSource: TypeAlias = PersistentVolume | StorageClass | None


def volume_problem(pod: Pod, api: ApiReader) -> str:
    """Describe the first PVC that no new node can help, or return ""."""
    for key, claim, source in _claims_with_sources(pod, api):
        if claim is None:
            return f"PVC {key.name} not found"
        if claim.metadata.deletion_timestamp is not None or claim.status.phase == "Lost":
            return f"PVC {key.name} is lost or being deleted"
        if source is None:
            return f"the {'PV' if claim.spec.volume_name else 'StorageClass'} of PVC {key.name} was not found"
        if isinstance(source, StorageClass):
            if source.volume_binding_mode != "WaitForFirstConsumer":
                return f"PVC {key.name} is unbound and has volumeBindingMode Immediate"
        elif source.metadata.deletion_timestamp is not None or not is_fully_bound(claim):
            return f"the PV of PVC {key.name} is not bound yet or is being deleted"
    return ""


def volume_alternatives(pod: Pod, api: ApiReader) -> list[RequirementTerms]:
    """Return the sets of node requirements under which all of a pod's volumes are reachable."""
    combined: list[RequirementTerms] = [()]
    for _, claim, source in _claims_with_sources(pod, api):
        if source is None and (claim is None or claim.spec.volume_name or claim.spec.storage_class_name):
            return [()]  # upstream gives up on all of the pod's volumes
        if alternatives := _topology_alternatives(source):
            pairs = [(dict(earlier), terms) for earlier in combined for terms in alternatives]
            compatible = [pair for pair in pairs if conflicting_key(*pair, lambda _: True) is None]
            combined = list(dict.fromkeys(tuple(intersect(*pair).items()) for pair in compatible or pairs))
    return combined


def driver_claims(pod: Pod, api: ApiReader) -> DriverClaims:
    """Return the PVCs that count toward attachment limits."""
    return frozenset(
        (driver, key) for key, _, source in _claims_with_sources(pod, api) if (driver := _csi_driver(source))
    )


def _claims_with_sources(
    pod: Pod, api: ApiReader
) -> Iterator[tuple[ClaimKey, PersistentVolumeClaim | None, _VolumeSource]]:
    """Yield each PVC with its PV or, if it is unbound, its StorageClass."""
    for use in claim_uses(pod):
        claim = api.find(PersistentVolumeClaim, use.key.name, use.key.namespace)
        if claim is None:
            yield use.key, None, None
        elif claim.spec.volume_name:
            yield use.key, claim, api.find(PersistentVolume, claim.spec.volume_name)
        else:
            yield use.key, claim, api.find(StorageClass, claim.spec.storage_class_name or "")


def _topology_alternatives(source: _VolumeSource) -> list[RequirementTerms]:
    if isinstance(source, StorageClass):
        return [
            build_terms(
                None, (NodeSelectorRequirement(e.key, "In", e.values) for e in term.match_label_expressions)
            )
            for term in source.allowed_topologies
            if term.match_label_expressions
        ]
    if source is None or source.spec.node_affinity is None or source.spec.node_affinity.required is None:
        return []
    # Karpenter assumes that a local volume can be recreated on another node.
    is_local = source.spec.local is not None or source.spec.host_path is not None
    return [
        build_terms(None, (e for e in term.match_expressions if not (is_local and e.key == HOSTNAME)))
        for term in source.spec.node_affinity.required.node_selector_terms
        if term.match_expressions
    ]


def _csi_driver(source: _VolumeSource) -> str:
    if isinstance(source, StorageClass):
        plugin = PLUGIN_BY_PROVISIONER.get(source.provisioner)
        return plugin.driver if plugin else source.provisioner
    if source and source.spec.csi:
        return source.spec.csi.driver
    return "ebs.csi.aws.com" if source and source.spec.aws_elastic_block_store else ""
