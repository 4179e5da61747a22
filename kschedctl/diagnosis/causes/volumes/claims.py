"""Explain which nodes a pod's volumes tie it to.

For "volume node affinity conflict", the explanation may be "PV disk-1 of PVC data is in zone a, which has no node".

An `Origin` names the object and field behind a rejection, with phrases and a hint for the report. The `*_origin`
functions yield origins, the best explanation first. The `with_*` functions refine an origin by looking at the
cluster's nodes, and return it unchanged if they do not apply.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.control_plane.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION, claim_class_name
from kschedctl.control_plane.scheduler.volumes.csi_migration import InTreePlugin, in_tree_plugin
from kschedctl.control_plane.scheduler.volumes.csi_nodes import CsiNodeColumns
from kschedctl.control_plane.scheduler.volumes.near_misses import static_volumes, unfit_fields
from kschedctl.diagnosis.causes.base import Remark, named
from kschedctl.diagnosis.causes.facts import FailedAttempt, Origin
from kschedctl.diagnosis.causes.naming import alternatives, kubectl_command, requirement_text
from kschedctl.diagnosis.causes.nodes.node_selection import terms_text
from kschedctl.diagnosis.causes.volumes.binding_mode import was_created_with_pod
from kschedctl.diagnosis.causes.volumes.claim_trace import ClaimTrace, trace_claim
from kschedctl.diagnosis.causes.volumes.static_binding import (
    retain_command,
    unbound_claim_origin,
)
from kschedctl.diagnosis.causes.volumes.unusable_claims import missing_claim_origin
from kschedctl.objects.meta import NodeSelector
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.storage import CsiNode, PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.whatif.changes.utilization import ZONE_KEYS

_MAX_PV_NAME_LENGTH: Final = 30


def unmatched_claim_origin(cause: Cause, _: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield why no existing PV binds a PVC: either no PV matches, or a free PV is on nodes that the pod cannot use."""
    claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    if claim is None:
        return
    if origin := unbound_claim_origin(claim, objects):
        yield origin
    for volume in static_volumes(claim_class_name(claim), objects):
        if volume.spec.claim_ref is None and not any(unfit_fields(volume, claim)):
            yield _unreachable_volume_origin(volume, cause.name)
            return


def _unreachable_volume_origin(volume: PersistentVolume, claim_name: str) -> Origin:
    """Return the origin that blames the nodeAffinity of a free PV for leaving a PVC unbound."""
    location = _location_text(volume)
    remark = Remark("UnmatchedVolume", f"the nodeAffinity of the free PV {volume.name} asks for {location}")
    origin = Origin(
        owner=named(volume),
        field="spec.nodeAffinity",
        hint=f"Create a PV for PVC {claim_name} on a node that the pod can use, "
        f"unless it needs the data of {volume.name}",
        remarks=(remark,) if location else (),
        commands=(kubectl_command("describe", "pv", volume.name),),
    )
    return _with_affinity_repair_hint(origin, volume) if _has_only_empty_terms(volume) else origin


def with_unknown_host(origin: Origin, attempt: FailedAttempt) -> Origin:
    """Add repair advice to an origin that blames a free PV whose nodeAffinity names only nonexistent nodes."""
    if origin.bound_claim or origin.owner is None or origin.field != "spec.nodeAffinity":
        return origin
    volume = attempt.cluster.objects.find(PersistentVolume, origin.owner.name)
    hosts = _allowed_label_values(_required_affinity(volume), HOSTNAME)
    any_host_exists = any(node.metadata.labels.get(HOSTNAME) in hosts for node in attempt.cluster.nodes.objects)
    return _with_affinity_repair_hint(origin, volume) if volume and hosts and not any_host_exists else origin


def _with_affinity_repair_hint(origin: Origin, volume: PersistentVolume) -> Origin:
    """Return the origin with advice to recreate a PV with another nodeAffinity.

    Only the user knows which node has the disk, so the commands stop after retaining and exporting the PV.
    """
    file = f"pv-{volume.name}.yaml"
    hint = (
        f"If a node has the disk of PV {volume.name}, retain and export the PV as below, put that node's "
        f"{HOSTNAME} in its nodeAffinity, and recreate the PV from {file}. If the disk is gone, "
        "create a new PV"
    )
    export = kubectl_command("get", "pv", volume.name, "-o", "yaml")
    return replace(origin, hint=hint, commands=(retain_command(volume.name), f"{export} > {shlex.quote(file)}"))


def _has_only_empty_terms(volume: PersistentVolume) -> bool:
    """Return whether a PV's nodeAffinity can match no node at all."""
    required = _required_affinity(volume)
    return required is not None and not any(
        term.match_expressions or term.match_fields for term in required.node_selector_terms
    )


def topology_origin(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the PV, selected node or StorageClass that ties a PVC to some nodes."""
    if (claim := objects.find(PersistentVolumeClaim, cause.name, cause.namespace)) is None:
        yield from missing_claim_origin(cause, objects)
        return
    trace = trace_claim(claim, objects)
    storage_class = trace.storage_class
    if trace.volume:
        yield _bound_volume_origin(claim, trace.volume, trace, pod.spec, objects)
    elif node := trace.selected_node:
        yield Origin(
            f"the selected node {node} of PVC {claim.name}",
            named(claim),
            "metadata.annotations",
            f"If {node} is gone, remove the annotation {SELECTED_NODE_ANNOTATION} from PVC {claim.name}",
            path=pointer("metadata", "annotations", SELECTED_NODE_ANNOTATION),
            is_removable=True,
            demand=f"the selected-node annotation of PVC {claim.name} names {node}",
        )
    elif storage_class and not storage_class.allowed_topologies:
        # No object restricts the PVC, so the scheduler must have chosen its node while placing another pod.
        yield Origin(
            f"the node of PVC {claim.name}",
            hint=f"Give each workload its own PVC, or put PVC {claim.name} on storage that all their nodes can reach",
            is_on_one_host=True,
            demand=f"another pod ties the shared PVC {claim.name} to its own node",
        )
    elif storage_class:
        hint = f"Use a StorageClass whose allowedTopologies include the pod's nodes for PVC {claim.name}"
        requirement = f"allowedTopologies of StorageClass {storage_class.name}"
        allowed = " or ".join(
            " and ".join(requirement_text(rule.key, "In", rule.values) for rule in term.match_label_expressions)
            for term in storage_class.allowed_topologies
        )
        demand = f"the {requirement} ask for {allowed}"
        yield Origin(requirement, named(storage_class), "allowedTopologies", hint, demand=demand)


def _bound_volume_origin(
    claim: PersistentVolumeClaim,
    volume: PersistentVolume,
    trace: ClaimTrace,
    spec: PodSpec,
    objects: ObjectStore,
) -> Origin:
    """Return the origin that says where a bound PV is, such as "PV disk-1 of PVC data is in zone a".

    Remarks name the pod's other PVCs in that place, and an Immediate StorageClass if that chose the place.
    """
    location = _location_text(volume)
    remarks = []
    immediate_class = ""
    other_claims = [name for name in _claims_bound_at(location, spec, claim.namespace, objects) if name != claim.name]
    if other_claims:
        verb = "are" if len(other_claims) > 1 else "is"
        remarks.append(Remark("OtherClaims", f"PVC {' and '.join(other_claims)} {verb} there too"))
    if trace.is_provisioned and trace.is_immediate:
        immediate_class = claim_class_name(claim)
        text = (
            f"StorageClass {immediate_class} has volumeBindingMode: Immediate, so it places volumes without regard "
            "to their pods"
        )
        remarks.append(Remark("ImmediateBinding", text))
    hosts = _allowed_label_values(_required_affinity(volume), HOSTNAME)
    zones = _allowed_label_values(_required_affinity(volume), "/zone")
    # `place` completes "the PV is ...", and `scope` completes "the nodes ...".
    scope = f"with {location}"
    if hosts:
        place = f"on node {alternatives(hosts)}"
    elif zones:
        place = f"in zone {alternatives(zones)}"
        scope = place
    else:
        place = f"tied to {location}"
    # The name of a provisioned PV is a long UID that tells the reader nothing.
    subject = "the volume" if len(volume.name) > _MAX_PV_NAME_LENGTH else f"PV {volume.name}"
    return Origin(
        f"{subject} of PVC {claim.name} {place}",
        named(volume),
        "spec.nodeAffinity",
        remarks=tuple(remarks),
        is_on_one_host=len(hosts) == 1,
        demand=f"{subject} of PVC {claim.name} is {place}",
        scope=scope,
        bound_claim=" and ".join([claim.name, *other_claims]),
        immediate_class=immediate_class,
    )


def _required_affinity(volume: PersistentVolume | None) -> NodeSelector | None:
    return volume.spec.node_affinity.required if volume and volume.spec.node_affinity else None


def bound_volume_affinity(cause: Cause, objects: ObjectStore) -> NodeSelector | None:
    """Return the required node affinity of the PV behind the PVC that a rejection names, or None if there is none."""
    claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    return _required_affinity(trace_claim(claim, objects).volume) if claim else None


def _allowed_label_values(required: NodeSelector | None, key_suffix: str) -> list[str]:
    """Return the values that an affinity lists for label keys with a suffix. "/zone" covers CSI drivers' keys too."""
    terms = required.node_selector_terms if required else ()
    values = set[str]()
    for term in terms:
        for expression in term.match_expressions:
            if expression.operator == "In" and expression.key.endswith(key_suffix):
                values.update(expression.values)
    return sorted(values)


def _location_text(volume: PersistentVolume) -> str:
    """Describe where a PV is, by its nodeAffinity or else its zone labels. Return "" if the PV has neither."""
    zone_labels = ", ".join(f"zone {value}" for key, value in volume.metadata.labels.items() if key.endswith("/zone"))
    return terms_text(_required_affinity(volume)) or zone_labels


def _claims_bound_at(location: str, spec: PodSpec, namespace: str, objects: ObjectStore) -> Iterator[str]:
    """Yield the names of the pod's PVCs whose PVs are at `location`, which is a result of `_location_text`.

    The scheduler reports only the first such PVC, but each of them ties the pod to that place.
    """
    for name in dict.fromkeys(spec.claim_names):
        claim = objects.find(PersistentVolumeClaim, name, namespace)
        volume = trace_claim(claim, objects).volume if claim else None
        if volume and location and _location_text(volume) == location:
            yield name


def with_unreachable_volume(origin: Origin, attempt: FailedAttempt) -> Origin:
    """Say why no node reaches a bound PV: the nodes lack its driver, its node is gone, or its zone has no node."""
    if not origin.bound_claim:
        return origin
    rejected = [attempt.node(name) for name in attempt.nodes]
    if plugin := plugin_without_driver(attempt.main.cause, attempt.cluster.objects, rejected):
        return _with_missing_driver(origin, plugin, attempt)
    required = bound_volume_affinity(attempt.main.cause, attempt.cluster.objects)
    if origin.is_on_one_host:
        return _with_lost_node(origin, _allowed_label_values(required, HOSTNAME)[0], attempt)
    zones = _allowed_label_values(required, "/zone")
    bystanders = attempt.origins.bystanders  # These nodes are reserved for other pods.
    nodes = [node for node in attempt.cluster.nodes.objects if node.name not in bystanders]
    # A node without a zone label may be in the volume's zone.
    if not zones or any(node.metadata.first_label(ZONE_KEYS) in (None, *zones) for node in nodes):
        return origin
    hint = f"If {format_names(zones)} stays down, restore PVC {origin.bound_claim} from a backup in another zone"
    owner = attempt.decision.pod.pod.metadata.controller
    if owner and owner.kind == "StatefulSet":
        hint += (
            f". If another replica has the data, you can instead give up this one's by deleting PVC "
            f"{origin.bound_claim} and then the pod"
        )
    no_node_text = "no node it can use" if bystanders.difference(attempt.main.nodes) else "no node"
    return replace(origin, hint=hint, alternative=hint, clause=f"{origin.demand}, which has {no_node_text}")


def plugin_without_driver(cause: Cause, objects: ObjectStore, nodes: Sequence[Node]) -> InTreePlugin | None:
    """Return the in-tree plugin of a rejected volume, if all `nodes` migrate it to a CSI driver that they lack."""
    claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    volume = trace_claim(claim, objects).volume if claim else None
    plugin = in_tree_plugin(volume.spec) if volume else None
    if plugin is None or not plugin.topology_key or any(plugin.topology_key in node.metadata.labels for node in nodes):
        return None
    csi_node_by_name = {csi_node.name: csi_node for csi_node in objects.all(CsiNode).values()}
    csi_nodes = CsiNodeColumns([node.name for node in nodes], csi_node_by_name)
    lacks_driver = csi_nodes.migrated_nodes(plugin).all() and not csi_nodes.nodes_with_driver(plugin.driver).any()
    return plugin if lacks_driver else None


def _with_missing_driver(origin: Origin, plugin: InTreePlugin, attempt: FailedAttempt) -> Origin:
    """Blame the missing CSI driver of an in-tree PV, whose zone the scheduler looks up in that driver's node label."""
    text = f"CSI migration makes its in-tree PV ask for that driver's node label {plugin.topology_key}"
    return replace(
        origin,
        clause=f"PVC {attempt.main.cause.name} needs CSI driver {plugin.driver}, which its nodes have not registered",
        remarks=(Remark("MigratedVolume", text),),
        hint=f"Install CSI driver {plugin.driver}, and check again once its pods run on the nodes",
        commands=(kubectl_command("get", "csinodes"),),
    )


def _with_lost_node(origin: Origin, host: str, attempt: FailedAttempt) -> Origin:
    """Add to the origin of a local PV that its node is gone. Return the origin unchanged if the node exists.

    Advice to give up the data is added only if the real scheduler has rejected the pod too. Otherwise, only the
    simulation removed the node, and the user can still copy the data.
    """
    host_exists = any(node.metadata.labels.get(HOSTNAME) == host for node in attempt.cluster.nodes.objects)
    if host_exists:
        return origin
    if not attempt.was_rejected:
        return replace(origin, clause=f"{origin.demand}, which is gone")
    if was_created_with_pod(attempt.main.cause.name, attempt):
        return replace(
            origin,
            clause=f"{origin.demand}, which does not exist",
            remarks=(Remark("LostNode", "the PV is as new as the pod, so it may name the wrong node"),),
            hint=f"Replace {host} in the PV's nodeAffinity with the node that has the disk. The nodes are "
            f"{format_names(attempt.narrowing.all_nodes)}. That field is immutable, so delete "
            f"the PV and PVC {origin.bound_claim}, and create both again",
        )
    return replace(
        origin,
        clause=f"{origin.demand}, which no longer exists",
        remarks=(Remark("LostNode", "no other node can reach a local volume"),),
        hint="Restore that node if its disk still exists. Otherwise, confirm that another replica or a backup "
        f"has the data, then delete PVC {origin.bound_claim} and the pod",
    )
