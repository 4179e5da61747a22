"""PVCs and PVs that tie a pod to some nodes, or that it cannot use."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.causes.base import Remark, named
from kschedctl.causes.facts import FailedAttempt, Origin
from kschedctl.causes.naming import alternatives, kubectl_command, requirement_text
from kschedctl.causes.nodes.node_selection import terms_text
from kschedctl.causes.volumes.claim_trace import ClaimTrace, trace_claim
from kschedctl.causes.volumes.static_binding import (
    missing_default_texts,
    named_volume_origin,
    retain_command,
    unbound_claim_origin,
)
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.meta import NodeSelector
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import Cause
from kschedctl.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION, claim_class_name
from kschedctl.scheduler.volumes.near_misses import static_volumes
from kschedctl.whatif.changes.utilization import ZONE_KEYS

_MAX_PV_NAME_LENGTH: Final = 30


def unmatched_claim_origin(cause: Cause, _: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield why no existing PV binds a PVC."""
    claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    if claim and (origin := unbound_claim_origin(claim, objects)):
        yield origin
    volumes = static_volumes(claim_class_name(claim), objects)[:1] if claim else ()
    # One of them would match, so it is out of reach.
    for volume in (volume for volume in volumes if not volume.spec.claim_ref):
        hint = (
            f"Create a PV for PVC {cause.name} on a node that the pod can use, "
            f"unless it needs the data of {volume.name}"
        )
        location = _location(volume)
        remarks = (Remark("UnmatchedVolume", f"the nodeAffinity of the free PV {volume.name} asks for {location}"),)
        commands = (kubectl_command("describe", "pv", volume.name),)
        origin = Origin("", named(volume), "spec.nodeAffinity", hint, remarks if location else (), commands=commands)
        yield _with_new_affinity(origin, volume) if _has_only_empty_terms(volume) else origin


def with_unknown_host(origin: Origin, attempt: FailedAttempt) -> Origin:
    """Say how to correct a free PV whose nodeAffinity names only nodes that do not exist."""
    if origin.bound_claim or origin.owner is None or origin.field != "spec.nodeAffinity":
        return origin
    volume = attempt.cluster.objects.find(PersistentVolume, origin.owner.name)
    hosts = _domains(_required(volume), HOSTNAME)
    exists = any(node.metadata.labels.get(HOSTNAME) in hosts for node in attempt.cluster.nodes.objects)
    return _with_new_affinity(origin, volume) if volume and hosts and not exists else origin


def _with_new_affinity(origin: Origin, volume: PersistentVolume) -> Origin:
    """Only the user knows where the disk is, so the commands do just the safe part."""
    file = f"pv-{volume.name}.yaml"
    hint = (
        f"If a node has the disk of PV {volume.name}, retain and export the PV as below, put that node's "
        f"{HOSTNAME} in its nodeAffinity, and run kubectl replace --force -f {file}. If the disk is gone, "
        "create a new PV"
    )
    export = kubectl_command("get", "pv", volume.name, "-o", "yaml")
    return replace(origin, hint=hint, commands=(retain_command(volume.name), f"{export} > {shlex.quote(file)}"))


def _has_only_empty_terms(volume: PersistentVolume) -> bool:
    """Return whether a PV's nodeAffinity can match no node at all."""
    required = volume.spec.node_affinity.required if volume.spec.node_affinity else None
    return required is not None and not any(
        term.match_expressions or term.match_fields for term in required.node_selector_terms
    )


def unusable_claim_origin(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the state of a PVC that the scheduler does not accept."""
    if (claim := objects.find(PersistentVolumeClaim, cause.name, cause.namespace)) is None:
        yield from _missing_claim(cause)
        return
    origins = _deleted_claim(claim) if claim.metadata.deletion_timestamp else _unbound_claim(claim, objects)
    remarks = tuple(_ignored_template(claim, pod, objects))
    yield from (replace(origin, remarks=(*origin.remarks, *remarks)) for origin in origins)


def topology_origin(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the PV, selected node or StorageClass that ties a PVC to some nodes."""
    if (claim := objects.find(PersistentVolumeClaim, cause.name, cause.namespace)) is None:
        yield from _missing_claim(cause)
        return
    trace = trace_claim(claim, objects)
    storage_class = trace.storage_class
    if trace.volume:
        yield _bound_volume(claim, trace.volume, trace, pod.spec, objects)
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
    elif storage_class and not storage_class.allowed_topologies:  # the scheduler has chosen a node for another pod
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


def _missing_claim(cause: Cause) -> Iterator[Origin]:
    if cause.name:
        yield Origin(
            clause=f"it mounts PVC {cause.namespace}/{cause.name}, which was not found",
            hint=f"Create PVC {cause.name}, or correct claimName. If it exists, add it to the input",
            commands=(kubectl_command("get", "pvc", namespace=cause.namespace),),
        )


def _deleted_claim(claim: PersistentVolumeClaim) -> Iterator[Origin]:
    keep = (
        f"To keep its data, set the reclaim policy of its PV to Retain now. Once PVC {claim.name} is gone, recreate "
        "it with that PV as volumeName, and remove the PV's spec.claimRef"
    )
    yield Origin(
        clause=f"its PVC {claim.name} is being deleted",
        hint=keep if claim.spec.volume_name else f"Recreate PVC {claim.name} once it is gone",
        commands=(retain_command(claim.spec.volume_name),) if claim.spec.volume_name else (),
    )


def _unbound_claim(claim: PersistentVolumeClaim, objects: ObjectStore) -> Iterator[Origin]:
    if origin := unbound_claim_origin(claim, objects):
        yield replace(origin, owner=named(claim), is_static_binding=True)
    trace = trace_claim(claim, objects)
    volume = trace.volume
    if volume and (origin := named_volume_origin(claim, volume)):
        yield origin
    if claim.spec.volume_name and volume is None:
        yield Origin(
            clause=f"PVC {claim.name} names PV {claim.spec.volume_name}, which was not found",
            hint=f"Create PV {claim.spec.volume_name}, or recreate the PVC with the volumeName of an existing PV",
        )
    if not claim.spec.volume_name:  # otherwise, the reason says what state it is in
        yield from _unprovisioned_claim(claim, trace, objects)


def _unprovisioned_claim(claim: PersistentVolumeClaim, trace: ClaimTrace, objects: ObjectStore) -> Iterator[Origin]:
    name = f"PVC {claim.name}"
    class_name = claim_class_name(claim)
    if (storage_class := trace.storage_class) is None:
        problem = (
            f"names StorageClass {class_name}, which was not found"
            if class_name
            else "has no StorageClass and no matching PV"
        )
        hint = f"Recreate {name} with the storageClassName of an existing class, or create a PV that matches it"
        if default := missing_default_texts(claim, objects):
            problem = f"sets no storageClassName, and {default[0]}"
            hint = default[1]
        clause = f"{name} {problem}"
        yield Origin(
            "",
            named(claim),
            "spec.storageClassName",
            hint,
            clause=clause,
            recurs=default is not None,
            commands=(kubectl_command("get", "storageclass"),),
        )
    elif trace.is_immediate:
        text = f"StorageClass {class_name} has volumeBindingMode: Immediate, so the pod waits until the PVC is bound"
        origin = Origin("", named(storage_class), "volumeBindingMode", remarks=(Remark("ImmediateBinding", text),))
        if not trace.is_provisioned:
            hint = f"Create a PV that matches {name}, and recreate the class with WaitForFirstConsumer"
            yield replace(origin, clause=f"{name} is not bound, and its StorageClass creates no volumes", hint=hint)
        else:
            yield replace(
                origin,
                clause=f"{name} is not bound, because {storage_class.provisioner} has not provisioned its volume",
                hint=f"Check that {storage_class.provisioner} is running, and read the Events of the PVC",
                commands=(kubectl_command("describe", "pvc", claim.name, namespace=claim.namespace),),
            )


def _ignored_template(claim: PersistentVolumeClaim, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Remark]:
    """Say that an unbound PVC keeps its class, if its StatefulSet's template names another."""
    owner = pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet" or claim.spec.volume_name:
        return
    stateful_set = objects.find(StatefulSet, owner.name, pod.namespace)
    for template in stateful_set.spec.volume_claim_templates if stateful_set else ():
        class_name = claim_class_name(template)
        if claim.name == f"{template.name}-{pod.name}" and class_name not in ("", claim_class_name(claim)):
            yield Remark(
                "ReusedClaim",
                f"the StatefulSet reuses this existing PVC, so storageClassName: {class_name} in its "
                "volumeClaimTemplates has no effect",
            )


def _bound_volume(
    claim: PersistentVolumeClaim,
    volume: PersistentVolume,
    trace: ClaimTrace,
    spec: PodSpec,
    objects: ObjectStore,
) -> Origin:
    location = _location(volume)
    remarks = []
    immediate_class = ""
    if others := [name for name in _claims_in(location, spec, claim.namespace, objects) if name != claim.name]:
        remarks.append(Remark("OtherClaims", f"PVC {' and '.join(others)} {'are' if others[1:] else 'is'} there too"))
    if trace.is_provisioned and trace.is_immediate:
        immediate_class = claim_class_name(claim)
        text = (
            f"StorageClass {immediate_class} has volumeBindingMode: Immediate, so it places volumes without regard "
            "to their pods"
        )
        remarks.append(Remark("ImmediateBinding", text))
    hosts = _domains(_required(volume), HOSTNAME)
    zones = _domains(_required(volume), "/zone")
    scope = f"in zone {alternatives(zones)}" if zones and not hosts else f"with {location}"
    place = f"on node {alternatives(hosts)}" if hosts else scope if zones else f"tied to {location}"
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
        bound_claim=" and ".join([claim.name, *others]),
        immediate_class=immediate_class,
    )


def _required(volume: PersistentVolume | None) -> NodeSelector | None:
    return volume.spec.node_affinity.required if volume and volume.spec.node_affinity else None


def bound_volume_affinity(cause: Cause, objects: ObjectStore) -> NodeSelector | None:
    """Return the node affinity of the PV that is bound to the PVC of a reason."""
    claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    return _required(trace_claim(claim, objects).volume) if claim else None


def _domains(required: NodeSelector | None, key_suffix: str) -> list[str]:
    """Return the values that a node affinity allows for the labels with this suffix."""
    terms = required.node_selector_terms if required else ()
    expressions = (
        expression for term in terms for expression in term.match_expressions if expression.operator == "In"
    )
    return sorted(
        {value for expression in expressions if expression.key.endswith(key_suffix) for value in expression.values}
    )


def _location(volume: PersistentVolume) -> str:
    labels = ", ".join(f"zone {value}" for key, value in volume.metadata.labels.items() if key.endswith("/zone"))
    return terms_text(_required(volume)) or labels


def _claims_in(location: str, spec: PodSpec, namespace: str, objects: ObjectStore) -> Iterator[str]:
    """Yield a pod's PVCs that are bound in one place. The scheduler stops at the first, but each pins the pod."""
    sources = (volume.persistent_volume_claim for volume in spec.volumes)
    for name in dict.fromkeys(source.claim_name for source in sources if source):
        claim = objects.find(PersistentVolumeClaim, name, namespace)
        volume = trace_claim(claim, objects).volume if claim else None
        if volume and location and _location(volume) == location:
            yield name


def with_lost_location(origin: Origin, attempt: FailedAttempt) -> Origin:
    """Say how to do without the node or zone of a bound volume, if it is gone."""
    if not origin.bound_claim:
        return origin
    required = bound_volume_affinity(attempt.main.cause, attempt.cluster.objects)
    if origin.is_on_one_host:
        return _with_lost_node(origin, _domains(required, HOSTNAME)[0], attempt)
    zones = _domains(required, "/zone")
    bystanders = attempt.origins.bystanders
    nodes = [node for node in attempt.cluster.nodes.objects if node.name not in bystanders]
    # A node without a zone label may be there.
    if not zones or any(node.metadata.first_label(ZONE_KEYS) in (None, *zones) for node in nodes):
        return origin
    hint = f"If {format_names(zones)} stays down, restore PVC {origin.bound_claim} from a backup in another zone"
    if (owner := attempt.decision.pod.pod.metadata.controller) and owner.kind == "StatefulSet":
        hint += (
            f". If another replica has the data, you can instead give up this one's by deleting PVC "
            f"{origin.bound_claim} and then the pod"
        )
    none = "no node it can use" if bystanders.difference(attempt.main.nodes) else "no node"
    return replace(origin, hint=hint, alternative=hint, clause=f"{origin.demand}, which has {none}")


def _with_lost_node(origin: Origin, host: str, attempt: FailedAttempt) -> Origin:
    """Unless the cluster has rejected the pod too, the question removed the node, and its data can still be copied."""
    exists = any(node.metadata.labels.get(HOSTNAME) == host for node in attempt.cluster.nodes.objects)
    if exists:
        return origin
    if not attempt.was_rejected:
        return replace(origin, clause=f"{origin.demand}, which is gone")
    return replace(
        origin,
        clause=f"{origin.demand}, which no longer exists",
        remarks=(Remark("LostNode", "no other node can reach a local volume"),),
        hint="Restore that node if its disk still exists. Otherwise, confirm that another replica or a backup "
        f"has the data, then delete PVC {origin.bound_claim} and the pod",
    )
