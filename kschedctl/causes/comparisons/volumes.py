"""Follow a pod's PVC to its PV, or to its StorageClass and the capacity that the driver publishes."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.facts import PodFacts
from kschedctl.causes.reasons import ReasonGroup
from kschedctl.causes.volumes.claim_trace import trace_claim
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.mismatch import (
    POD_SPEC,
    REPLICAS,
    Distance,
    Labels,
    Mismatch,
    closest,
    field_of,
    missing_object,
    name_distance,
    out_of_reach,
    total_distance,
)
from kschedctl.objects.node import Node
from kschedctl.objects.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.storage import (
    CsiDriver,
    CsiNode,
    CsiStorageCapacity,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
)
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.volumes.claims import (
    SELECTED_NODE_ANNOTATION,
    ClaimUse,
    claim_class_name,
    claim_uses,
    is_fully_bound,
    requested_storage,
    volume_class_name,
)
from kschedctl.scheduler.volumes.near_misses import static_volumes, unfit_fields
from kschedctl.scheduler.volumes.provisioning import volume_limit

_MAX_CANDIDATES: Final = 200
_VOLUME_FIELDS: Final = {"resources.requests.storage": ("capacity", "storage")}
"""The field of a PV that a PVC's is compared with, if their names differ."""


def claims(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Compare the PVC that a reason names, or else all PVCs of the pod."""
    objects = facts.session.cluster.objects
    name = reason.cause.name if reason.cause.kind == "PersistentVolumeClaim" else ""
    for use in (use for use in claim_uses(facts.pod.pod) if name in ("", use.key.name)):
        reference = _reference(facts, use)
        if (claim := objects.find(PersistentVolumeClaim, use.key.name, use.key.namespace)) is None:
            yield Mismatch(reference, missing_object(PersistentVolumeClaim, use.key.name, use.key.namespace))
        elif claim.metadata.deletion_timestamp:
            yield Mismatch(reference, field_of(claim, "metadata", "deletionTimestamp"))
        elif reason.cause.code == CauseCode.VOLUME_IN_USE:
            has = field_of(claim, "spec", "accessModes")
            yield Mismatch(reference, has, distance=Distance.TRANSIENT, via=(REPLICAS,))
        else:
            mismatches = _Claim(claim, _spec_field(facts, use, claim), objects).compare(node)
            yield from (replace(mismatch, via=(*mismatch.via, reference)) for mismatch in mismatches)


def _claim_template(facts: PodFacts, use: ClaimUse) -> Setting | None:
    owner = facts.pod.pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet":
        return None
    stateful_set = facts.session.cluster.objects.find(StatefulSet, owner.name, use.key.namespace)
    names = [template.name for template in stateful_set.spec.volume_claim_templates] if stateful_set else []
    return field_of(POD_SPEC, "volumeClaimTemplates", names.index(use.volume)) if use.volume in names else None


def _reference(facts: PodFacts, use: ClaimUse) -> Setting:
    """Return the field that gives the pod a PVC."""
    if template := _claim_template(facts, use):
        return template
    names = [volume.name for volume in facts.written_spec.volumes]
    if use.volume not in names:
        return field_of(POD_SPEC, "volumes")
    source = ("ephemeral", "volumeClaimTemplate") if use.ephemeral else ("persistentVolumeClaim", "claimName")
    return field_of(POD_SPEC, "volumes", names.index(use.volume), *source)


def _spec_field(facts: PodFacts, use: ClaimUse, claim: PersistentVolumeClaim) -> Setting:
    """Return a PVC's spec, or its template's if only the simulation has created it."""
    is_simulated = facts.loaded.find(PersistentVolumeClaim, claim.name, claim.namespace) is None
    has_template = use.ephemeral or _claim_template(facts, use) is not None
    return field_of(_reference(facts, use) if is_simulated and has_template else claim, "spec")


class _Claim:
    def __init__(self, claim: PersistentVolumeClaim, spec_field: Setting, objects: ObjectStore) -> None:
        self._claim = claim
        self._spec = spec_field
        self._objects = objects
        self._class_name = claim_class_name(claim)
        self._class_field = field_of(spec_field, "storageClassName")

    def compare(self, node: Node) -> list[Mismatch]:
        claim = self._claim
        trace = trace_claim(claim, self._objects)
        if claim.spec.volume_name:
            if (volume := trace.volume) is None:
                has = missing_object(PersistentVolume, claim.spec.volume_name)
                return [Mismatch(field_of(self._spec, "volumeName"), has)]
            unfit = [] if is_fully_bound(claim) else list(self._compare_volume(volume))
            return unfit or list(_compare_location(volume, node))
        if trace.selected_node not in ("", node.name):
            needs = field_of(claim, "metadata", "annotations", SELECTED_NODE_ANNOTATION)
            return [Mismatch(needs, field_of(node, "metadata", "name"), distance=Distance.ABSENT)]
        storage_class = trace.storage_class
        if storage_class is not None and trace.is_provisioned:
            if trace.is_immediate:  # the pod waits for the provisioner
                return [Mismatch(self._class_field, field_of(storage_class, "volumeBindingMode"))]
            return [*compare_allowed_topologies(storage_class, node), *self._compare_capacity(storage_class, node)]
        return self._compare_static_volumes(storage_class, node)

    def _compare_static_volumes(self, storage_class: StorageClass | None, node: Node) -> list[Mismatch]:
        own_class = static_volumes(self._class_name, self._objects)
        unbound = (pv for pv in self._objects.all(PersistentVolume).values() if pv.spec.claim_ref is None)
        volumes = [*own_class[:_MAX_CANDIDATES], *islice(unbound, _MAX_CANDIDATES)]
        unfit = [list(self._compare_volume(volume)) for volume in volumes]
        # A PV that differs in itself does so on every node, so its place does not count.
        fitting = (volume for volume, mismatches in zip(volumes, unfit, strict=True) if not mismatches)
        best = closest(_compare_location(volume, node) for volume in fitting)
        best = closest(unfit) if best is None else best
        if storage_class is not None:
            is_meant = best is not None and (own_class or not best[1:])
            return best or [] if is_meant else [Mismatch(self._class_field, field_of(storage_class, "provisioner"))]
        if best and (own_class or total_distance(best) <= Distance.NEAR):
            return best
        has = missing_object(StorageClass, self._class_name) if self._class_name else None
        return [Mismatch(self._class_field, has)]

    def _compare_volume(self, volume: PersistentVolume) -> Iterator[Mismatch]:
        claim = self._claim
        if (class_name := volume_class_name(volume)) != self._class_name:
            has = field_of(volume, "spec", "storageClassName")
            distance = name_distance(class_name, self._class_name)
            yield Mismatch(self._class_field, has, distance=distance, required=self._class_name)
        for _, field in unfit_fields(volume, claim):
            if field == "selector":
                yield from Labels.of(volume).compare_selector(claim.spec.selector, field_of(self._spec, field))
            elif field:
                has = field_of(volume, "spec", *_VOLUME_FIELDS.get(field, (field,)))
                yield Mismatch(field_of(self._spec, *field.split(".")), has)
            else:
                yield Mismatch(None, field_of(volume, "metadata", "deletionTimestamp"))
        if (holder := volume.spec.claim_ref) is not None:
            if (holder.namespace, holder.name) != (claim.namespace, claim.name):
                yield Mismatch(None, field_of(volume, "spec", "claimRef"), distance=Distance.UNRELATED)
            elif holder.uid not in ("", claim.metadata.uid):
                yield Mismatch(None, field_of(volume, "spec", "claimRef", "uid"))

    def _compare_capacity(self, storage_class: StorageClass, node: Node) -> list[Mismatch]:
        driver = self._objects.find(CsiDriver, storage_class.provisioner)
        if driver is None or not driver.spec.storage_capacity:
            return []
        published = self._objects.all(CsiStorageCapacity).values()
        own = [capacity for capacity in published if capacity.storage_class_name == self._class_name]
        # One whose class does not exist may be meant for this one.
        stray = (
            capacity for capacity in published if self._objects.find(StorageClass, capacity.storage_class_name) is None
        )
        labels = node.metadata.labels.items()
        local = [
            capacity
            for capacity in own
            if capacity.node_topology and capacity.node_topology.match_labels.items() <= labels
        ]
        by_size = sorted(local or [*own, *stray], key=lambda capacity: -(volume_limit(capacity) or 0))
        best = closest(self._compare_published(capacity, node) for capacity in by_size[:_MAX_CANDIDATES])
        return [Mismatch(field_of(driver, "spec", "storageCapacity"), self._class_field)] if best is None else best

    def _compare_published(self, capacity: CsiStorageCapacity, node: Node) -> Iterator[Mismatch]:
        if capacity.storage_class_name != self._class_name:
            distance = name_distance(capacity.storage_class_name, self._class_name)
            yield Mismatch(self._class_field, field_of(capacity, "storageClassName"), distance=distance)
        topology = Labels.of(node).compare_selector(capacity.node_topology, field_of(capacity, "nodeTopology"))
        yield from out_of_reach(topology)
        if (size := volume_limit(capacity) or 0) < requested_storage(self._claim).value():
            has = field_of(capacity, "capacity" if capacity.maximum_volume_size is None else "maximumVolumeSize")
            yield Mismatch(field_of(self._spec, "resources", "requests", "storage"), has, amount=size)


def _compare_location(volume: PersistentVolume, node: Node) -> Iterator[Mismatch]:
    labels = Labels.of(node)
    if volume.spec.node_affinity and (required := volume.spec.node_affinity.required):
        yield from out_of_reach(labels.compare_terms(required, field_of(volume, "spec", "nodeAffinity", "required")))
    for key, value in volume.metadata.labels.items():
        if key.endswith(("kubernetes.io/zone", "kubernetes.io/region")) and key in node.metadata.labels:
            requirement = Requirement(key, "In", tuple(value.split("__")))
            yield from out_of_reach(labels.compare(requirement, field_of(volume, "metadata", "labels", key)))


def compare_allowed_topologies(storage_class: StorageClass, node: Node) -> list[Mismatch]:
    """Compare a node with the closest term of a StorageClass."""
    terms = (
        [
            mismatch
            for position, rule in enumerate(term.match_label_expressions)
            for mismatch in Labels.of(node).compare(
                Requirement(rule.key, "In", rule.values),
                field_of(storage_class, "allowedTopologies", index, "matchLabelExpressions", position),
            )
        ]
        for index, term in enumerate(storage_class.allowed_topologies)
    )
    return list(out_of_reach(closest(terms) or ()))


def csi_node_driver(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Compare the pod's volumes with the node's drivers, or with the attach limit of the one that they need."""
    needs = next((_reference(facts, use) for use in claim_uses(facts.pod.pod)), field_of(POD_SPEC, "volumes"))
    csi_node = facts.session.cluster.objects.find(CsiNode, node.name)
    drivers = [driver.name for driver in csi_node.spec.drivers] if csi_node else []
    has = field_of(missing_object(CsiNode, node.name), "spec", "drivers")
    if reason.cause.key in drivers:
        has = replace(has, path=has.path + pointer(drivers.index(reason.cause.key), "allocatable", "count"))
    yield Mismatch(needs, has, reason.cause.key, Distance.TRANSIENT)
