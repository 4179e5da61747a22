"""Find the fields that keep a pod's volumes from being used on a node.

The scheduler says only "didn't find available persistent volumes to bind". This module follows each PVC to its PV, or
to its StorageClass and the capacity that the CSI driver publishes. The result is a `Mismatch`, such as: the PVC
`needs` 100Gi, and the closest PV `has` 10Gi. No mismatches mean that the compared things fit.

Among alternatives, `closest` returns the mismatches of the one that is nearest to fitting, or None if there are no
alternatives. `out_of_reach` marks mismatches that no edit resolves, because the disk is somewhere else.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.volumes.claims import (
    SELECTED_NODE_ANNOTATION,
    ClaimUse,
    claim_class_name,
    claim_uses,
    is_fully_bound,
    requested_storage,
    volume_class_name,
)
from kschedctl.control_plane.scheduler.volumes.near_misses import static_volumes, unfit_fields
from kschedctl.control_plane.scheduler.volumes.provisioning import volume_limit
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.diagnosis.causes.volumes.claim_trace import trace_claim
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.mismatch import (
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
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.storage import (
    CsiDriver,
    CsiNode,
    CsiStorageCapacity,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
)

_MAX_CANDIDATES: Final = 200
_VOLUME_FIELDS: Final = {"resources.requests.storage": ("capacity", "storage")}
"""The field of a PV that a PVC's is compared with, if their names differ."""


def compare_claims(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield why the PVC that `reason` names cannot be used on a node. If it names none, check all PVCs of the pod."""
    objects = facts.session.cluster.objects
    name = reason.cause.name if reason.cause.kind == "PersistentVolumeClaim" else ""
    for use in (use for use in claim_uses(facts.pod.pod) if name in ("", use.key.name)):
        reference = _claim_reference(facts, use)
        if (claim := objects.find(PersistentVolumeClaim, use.key.name, use.key.namespace)) is None:
            yield Mismatch(reference, missing_object(PersistentVolumeClaim, use.key.name, use.key.namespace))
        elif claim.metadata.deletion_timestamp:
            yield Mismatch(reference, field_of(claim, "metadata", "deletionTimestamp"))
        elif reason.cause.code == CauseCode.VOLUME_IN_USE:
            has = field_of(claim, "spec", "accessModes")
            yield Mismatch(reference, has, distance=Distance.TRANSIENT, via=(REPLICAS,))
        else:
            mismatches = _ClaimComparison(claim, _spec_field(facts, use, claim), objects).compare(node)
            yield from (replace(mismatch, via=(*mismatch.via, reference)) for mismatch in mismatches)


def _claim_template(facts: PodFacts, use: ClaimUse) -> Setting | None:
    """Return the StatefulSet's volumeClaimTemplates entry that a PVC of the pod comes from, or None."""
    owner = facts.pod.pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet":
        return None
    stateful_set = facts.session.cluster.objects.find(StatefulSet, owner.name, use.key.namespace)
    names = [template.name for template in stateful_set.spec.volume_claim_templates] if stateful_set else []
    return field_of(POD_SPEC, "volumeClaimTemplates", names.index(use.volume)) if use.volume in names else None


def _claim_reference(facts: PodFacts, use: ClaimUse) -> Setting:
    """Return the field that gives the pod a PVC: a claim template, a claimName, or else the whole list of volumes."""
    if template := _claim_template(facts, use):
        return template
    names = [volume.name for volume in facts.written_spec.volumes]
    if use.volume not in names:
        return field_of(POD_SPEC, "volumes")
    source = ("ephemeral", "volumeClaimTemplate") if use.ephemeral else ("persistentVolumeClaim", "claimName")
    return field_of(POD_SPEC, "volumes", names.index(use.volume), *source)


def _spec_field(facts: PodFacts, use: ClaimUse, claim: PersistentVolumeClaim) -> Setting:
    """Return where a user would edit a PVC's spec: in the PVC, or in its template if the PVC is only simulated."""
    is_simulated = facts.loaded.find(PersistentVolumeClaim, claim.name, claim.namespace) is None
    has_template = use.ephemeral or _claim_template(facts, use) is not None
    return field_of(_claim_reference(facts, use) if is_simulated and has_template else claim, "spec")


class _ClaimComparison:
    """Compares one PVC with the storage that could serve it. The PVC's fields are reported below `spec_field`."""

    def __init__(self, claim: PersistentVolumeClaim, spec_field: Setting, objects: ObjectStore) -> None:
        self._claim = claim
        self._spec_field = spec_field
        self._objects = objects
        self._class_name = claim_class_name(claim)
        self._class_field = field_of(spec_field, "storageClassName")

    def compare(self, node: Node) -> list[Mismatch]:
        """Return why the PVC gives a pod no volume on a node.

        What is compared depends on how far binding has come: the PV that the PVC names, the node that was selected for
        it, the StorageClass that would provision it, or else the existing PVs.
        """
        claim = self._claim
        trace = trace_claim(claim, self._objects)
        if claim.spec.volume_name:
            if (volume := trace.volume) is None:
                has = missing_object(PersistentVolume, claim.spec.volume_name)
                return [Mismatch(field_of(self._spec_field, "volumeName"), has)]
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
        """Return why a PVC that nothing provisions finds no existing PV.

        The closest PV is reported if it may be meant for the PVC. Otherwise, the StorageClass is at fault, because it
        has no provisioner or does not exist.
        """
        volumes_of_class = static_volumes(self._class_name, self._objects)
        unbound = (volume for volume in self._objects.all(PersistentVolume).values() if volume.spec.claim_ref is None)
        candidates = [*volumes_of_class[:_MAX_CANDIDATES], *islice(unbound, _MAX_CANDIDATES)]
        mismatches = self._compare_closest_volume(candidates, node)
        if storage_class is not None:
            # A PV of another class may be meant if the class is its only mismatch.
            if mismatches is not None and (volumes_of_class or len(mismatches) <= 1):
                return mismatches
            return [Mismatch(self._class_field, field_of(storage_class, "provisioner"))]
        if mismatches and (volumes_of_class or total_distance(mismatches) <= Distance.NEAR):
            return mismatches
        missing_class = missing_object(StorageClass, self._class_name) if self._class_name else None
        return [Mismatch(self._class_field, missing_class)]

    def _compare_closest_volume(self, volumes: Sequence[PersistentVolume], node: Node) -> list[Mismatch] | None:
        """Return the mismatches of the PV that is nearest to serving the PVC on a node, or None without any PV.

        Only PVs that could bind to the PVC are compared with the node, because the others fail on every node.
        """
        binding_mismatches = [list(self._compare_volume(volume)) for volume in volumes]
        bindable = [volume for volume, mismatches in zip(volumes, binding_mismatches, strict=True) if not mismatches]
        if bindable:
            return closest(_compare_location(volume, node) for volume in bindable)
        return closest(binding_mismatches)

    def _compare_volume(self, volume: PersistentVolume) -> Iterator[Mismatch]:
        """Yield why a PV cannot bind to the PVC on any node: its class, labels, size, modes, deletion or claimRef."""
        claim = self._claim
        if (class_name := volume_class_name(volume)) != self._class_name:
            has = field_of(volume, "spec", "storageClassName")
            distance = name_distance(class_name, self._class_name)
            yield Mismatch(self._class_field, has, distance=distance, required=self._class_name)
        for _, field in unfit_fields(volume, claim):
            if field == "selector":
                yield from Labels.of(volume).compare_selector(claim.spec.selector, field_of(self._spec_field, field))
            elif field:
                has = field_of(volume, "spec", *_VOLUME_FIELDS.get(field, (field,)))
                yield Mismatch(field_of(self._spec_field, *field.split(".")), has)
            else:
                yield Mismatch(None, field_of(volume, "metadata", "deletionTimestamp"))
        if (claim_ref := volume.spec.claim_ref) is not None:
            if (claim_ref.namespace, claim_ref.name) != (claim.namespace, claim.name):
                yield Mismatch(None, field_of(volume, "spec", "claimRef"), distance=Distance.UNRELATED)
            elif claim_ref.uid not in ("", claim.metadata.uid):  # The PV belonged to an earlier PVC of this name.
                yield Mismatch(None, field_of(volume, "spec", "claimRef", "uid"))

    def _compare_capacity(self, storage_class: StorageClass, node: Node) -> list[Mismatch]:
        """Return why no CSIStorageCapacity offers enough space on a node, if the class's driver tracks capacity."""
        driver = self._objects.find(CsiDriver, storage_class.provisioner)
        if driver is None or not driver.spec.storage_capacity:
            return []
        largest_first = sorted(self._relevant_capacities(node), key=lambda capacity: -(volume_limit(capacity) or 0))
        mismatches = closest(self._compare_published(capacity, node) for capacity in largest_first[:_MAX_CANDIDATES])
        if mismatches is None:  # The driver promises to publish its capacity, but has published none for this class.
            return [Mismatch(field_of(driver, "spec", "storageCapacity"), self._class_field)]
        return mismatches

    def _relevant_capacities(self, node: Node) -> list[CsiStorageCapacity]:
        """Return the CSIStorageCapacities for the PVC's class on a node, or else all that may be meant for them."""
        published = self._objects.all(CsiStorageCapacity).values()
        of_class = [capacity for capacity in published if capacity.storage_class_name == self._class_name]
        on_node = [
            capacity
            for capacity in of_class
            if capacity.node_topology and capacity.node_topology.match_labels.items() <= node.metadata.labels.items()
        ]
        if on_node:
            return on_node
        # A class name that does not exist may be a misspelling of the PVC's class.
        of_unknown_class = [
            capacity for capacity in published if self._objects.find(StorageClass, capacity.storage_class_name) is None
        ]
        return of_class + of_unknown_class

    def _compare_published(self, capacity: CsiStorageCapacity, node: Node) -> Iterator[Mismatch]:
        """Yield why one CSIStorageCapacity does not serve the PVC on a node: its class, topology or size."""
        if capacity.storage_class_name != self._class_name:
            distance = name_distance(capacity.storage_class_name, self._class_name)
            yield Mismatch(self._class_field, field_of(capacity, "storageClassName"), distance=distance)
        topology = Labels.of(node).compare_selector(capacity.node_topology, field_of(capacity, "nodeTopology"))
        yield from out_of_reach(topology)
        if (size := volume_limit(capacity) or 0) < requested_storage(self._claim).value():
            has = field_of(capacity, "capacity" if capacity.maximum_volume_size is None else "maximumVolumeSize")
            yield Mismatch(field_of(self._spec_field, "resources", "requests", "storage"), has, amount=size)


def _compare_location(volume: PersistentVolume, node: Node) -> Iterator[Mismatch]:
    """Yield why a node cannot reach a PV: the PV's node affinity, or its legacy zone and region labels.

    Such a label can list several zones, separated by `__`.
    """
    labels = Labels.of(node)
    if volume.spec.node_affinity and (required := volume.spec.node_affinity.required):
        yield from out_of_reach(labels.compare_terms(required, field_of(volume, "spec", "nodeAffinity", "required")))
    for key, value in volume.metadata.labels.items():
        if key.endswith(("kubernetes.io/zone", "kubernetes.io/region")) and key in node.metadata.labels:
            requirement = Requirement(key, "In", tuple(value.split("__")))
            yield from out_of_reach(labels.compare(requirement, field_of(volume, "metadata", "labels", key)))


def compare_allowed_topologies(storage_class: StorageClass, node: Node) -> list[Mismatch]:
    """Return how a node fails the closest term of a StorageClass's allowedTopologies. Empty if it is allowed."""
    mismatches_per_term = []
    for term_index, term in enumerate(storage_class.allowed_topologies):
        mismatches: list[Mismatch] = []
        for rule_index, rule in enumerate(term.match_label_expressions):
            rule_field = field_of(storage_class, "allowedTopologies", term_index, "matchLabelExpressions", rule_index)
            mismatches += Labels.of(node).compare(Requirement(rule.key, "In", rule.values), rule_field)
        mismatches_per_term.append(mismatches)
    return list(out_of_reach(closest(mismatches_per_term) or ()))


def compare_csi_node(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield one mismatch between the pod's first PVC and the node's CSINode.

    The mismatch points to the attach limit of the driver that `reason` names, or to the list of drivers if the node
    lacks that driver.
    """
    needs = next((_claim_reference(facts, use) for use in claim_uses(facts.pod.pod)), field_of(POD_SPEC, "volumes"))
    csi_node = facts.session.cluster.objects.find(CsiNode, node.name)
    drivers = [driver.name for driver in csi_node.spec.drivers] if csi_node else []
    has = field_of(missing_object(CsiNode, node.name), "spec", "drivers")
    if reason.cause.key in drivers:
        has = replace(has, path=has.path + pointer(drivers.index(reason.cause.key), "allocatable", "count"))
    yield Mismatch(needs, has, reason.cause.key, Distance.TRANSIENT)
