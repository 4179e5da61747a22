"""PVC binding for a pod, evaluated on all nodes at once (upstream `FindPodVolumes`)."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.assumed_bindings import AssumedBindings, BindingPlan, ClaimReference
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import (
    SELECTED_NODE_ANNOTATION,
    claim_class_name,
    claim_key,
    claim_uid,
    requested_storage,
)
from kschedctl.control_plane.scheduler.volumes.csi_migration import (
    TranslationError,
    in_tree_plugin,
    translated_affinity,
)
from kschedctl.control_plane.scheduler.volumes.csi_nodes import CsiNodeColumns
from kschedctl.control_plane.scheduler.volumes.pod_volumes import PodVolumes
from kschedctl.control_plane.scheduler.volumes.provisioning import Provisioning, ProvisionOptions
from kschedctl.control_plane.scheduler.volumes.static_matching import NO_VOLUME, VolumePool
from kschedctl.control_plane.scheduler.volumes.topology import NodeLabelColumns, NodeTopology, affinity_terms
from kschedctl.objects.go.sort import go_sort
from kschedctl.objects.selectors import Selector, SelectorError, parse_label_selector
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim


class ConflictReason(Enum):
    """The reason a PVC cannot be used on a node."""

    VOLUME_MISSING = auto()
    VOLUME_UNREACHABLE = auto()
    SELECTED_ELSEWHERE = auto()
    NOT_PROVISIONED = auto()
    OUTSIDE_TOPOLOGY = auto()
    NOT_ENOUGH_SPACE = auto()


class ClaimConflict(Struct, frozen=True):
    """An obstacle to one PVC, and the nodes that it applies to as a bool (N,) mask."""

    reason: ConflictReason
    claim: PersistentVolumeClaim
    mask: Mask


class StaticBinding(Struct, frozen=True):
    """A claim and the existing volume it would get.

    Attributes:
        claim: The claim.
        pool: The volumes of its class.
        volume_by_node: int64 (N,), position in the pool per node, `NO_VOLUME` for none.
    """

    claim: PersistentVolumeClaim
    pool: VolumePool
    volume_by_node: Ints


class DynamicProvision(Struct, frozen=True):
    """A PVC and the nodes on which it would be dynamically provisioned.

    Attributes:
        claim: The claim.
        options: What its class offers.
        mask: bool (N,), nodes on which it gets no existing volume.
    """

    claim: PersistentVolumeClaim
    options: ProvisionOptions
    mask: Mask


class BindingResult(Struct, frozen=True):
    """The result of binding a pod's PVCs on each of N nodes.

    Attributes:
        conflicts: The obstacles, in the order found.
        errors: `(mask, message)` for nodes with an error, which overrides all other results there.
        static_bindings: The existing PVs that would be bound. Not applicable to nodes with findings.
        provisions: The volumes that would be provisioned.
    """

    conflicts: tuple[ClaimConflict, ...]
    errors: tuple[tuple[Mask, str], ...]
    static_bindings: tuple[StaticBinding, ...]
    provisions: tuple[DynamicProvision, ...]

    def nodes_with_conflict(self, node_count: int, *reasons: ConflictReason) -> Mask:
        """Return the nodes with one of the obstacles, bool (N,)."""
        node_mask = np.zeros(node_count, bool)
        for conflict in self.conflicts:
            if conflict.reason in reasons:
                node_mask |= conflict.mask
        return node_mask

    def binding_plan(self, row: int, node: str) -> BindingPlan:
        """Return the bindings for placing the pod on a node, which must have no findings."""
        static_bindings = tuple(
            (
                binding.pool.volumes[binding.volume_by_node[row]].name,
                ClaimReference(claim_key(binding.claim), claim_uid(binding.claim)),
            )
            for binding in self.static_bindings
            if binding.volume_by_node[row] != NO_VOLUME
        )
        claims_to_provision = tuple(claim_key(provision.claim) for provision in self.provisions if provision.mask[row])
        return BindingPlan(node, static_bindings, claims_to_provision)


class VolumeBinder:
    """Finds volumes for successive pods, using one storage catalog and node table.

    Attributes:
        catalog: The storage objects.
        topology: Evaluates topology terms against the nodes.
        csi_nodes: CSINode data as columns.
        assumed: The bindings assumed for earlier pods.
    """

    def __init__(
        self, catalog: StorageCatalog, nodes: NodeLabelColumns, csi_nodes: CsiNodeColumns, assumed: AssumedBindings
    ) -> None:
        self.catalog = catalog
        self.topology = NodeTopology(nodes)
        self.csi_nodes = csi_nodes
        self.assumed = assumed
        self._row_by_name = nodes.row_of
        self._pools_by_class: dict[str, VolumePool] = {}
        self._provisioning: dict[str, Provisioning] = {}

    def find_pod_volumes(self, volumes: PodVolumes, *, attributes_classes: bool = True) -> BindingResult:
        """Evaluate a pod's PVCs on every node. `attributes_classes` is the VolumeAttributesClass gate."""
        conflicts, node_errors = self._check_bound_claims(volumes.bound)
        binding_search = _DelayedBindingSearch(self, volumes.delayed, attributes_classes)
        binding_search.run()
        return BindingResult(
            (*conflicts, *binding_search.conflicts),
            (*node_errors, *binding_search.errors),
            tuple(binding_search.static_bindings),
            tuple(binding_search.provisions),
        )

    def selected_node(self, claim: PersistentVolumeClaim) -> str | None:
        """Return the node that was chosen for a claim to be provisioned, or None if none was."""
        assumed_node = self.assumed.node_by_claim.get(claim_key(claim))
        return assumed_node or claim.metadata.annotations.get(SELECTED_NODE_ANNOTATION)

    def volume_pool(self, class_name: str) -> VolumePool:
        """Return the volumes of a class."""
        pool = self._pools_by_class.get(class_name)
        if pool is None:
            volumes = self.catalog.volumes_by_class.get(class_name, ())
            pool = self._pools_by_class[class_name] = VolumePool(volumes, self.topology, self.assumed)
        return pool

    def provisioning(self, class_name: str) -> Provisioning:
        """Return the provisioning rules of a StorageClass."""
        provisioning = self._provisioning.get(class_name)
        if provisioning is None:
            storage_class = self.catalog.classes[class_name]
            provisioning = Provisioning(storage_class, self.catalog, self.topology)
            self._provisioning[class_name] = provisioning
        return provisioning

    def node_mask(self, name: str) -> Mask:
        """Return the node of this name, bool (N,)."""
        node_mask = np.zeros(self.topology.count, bool)
        row = self._row_by_name.get(name)
        if row is not None:
            node_mask[row] = True
        return node_mask

    def _check_bound_claims(
        self, claims: Sequence[PersistentVolumeClaim]
    ) -> tuple[list[ClaimConflict], list[tuple[Mask, str]]]:
        """Return whether the volumes of bound claims are reachable. An error counts only as a first problem."""
        conflicts: list[ClaimConflict] = []
        node_errors: list[tuple[Mask, str]] = []
        feasible_mask = np.ones(self.topology.count, bool)
        for claim in claims:
            volume = self.catalog.volumes.get(claim.spec.volume_name)
            if volume is None:
                conflicts.append(ClaimConflict(ConflictReason.VOLUME_MISSING, claim, feasible_mask))
                break
            reachable_mask, translation_failure = self._reachable_nodes(volume)
            if translation_failure is not None:
                node_errors.append((feasible_mask & translation_failure[0], translation_failure[1]))
                feasible_mask = feasible_mask & ~translation_failure[0]
            # Upstream gives one reason however many volumes a node cannot reach, so reports may name them all.
            conflicts.append(ClaimConflict(ConflictReason.VOLUME_UNREACHABLE, claim, ~reachable_mask))
            feasible_mask = feasible_mask & reachable_mask
        return conflicts, node_errors

    def _reachable_nodes(self, volume: PersistentVolume) -> tuple[Mask, tuple[Mask, str] | None]:
        """Return the nodes that can reach a bound PV, bool (N,), and any nodes with a translation error.

        Nodes on which the volume's in-tree plugin is migrated look at the translated volume.
        """
        affinity = volume.spec.node_affinity
        reachable_mask = self.topology.mask(affinity_terms(affinity.required if affinity else None))
        plugin = in_tree_plugin(volume.spec)
        if plugin is None or not plugin.migrated:
            return reachable_mask, None
        migrated_mask = self.csi_nodes.migrated_nodes(plugin)
        if not migrated_mask.any():
            return reachable_mask, None
        try:
            translated_terms = affinity_terms(translated_affinity(plugin, volume))
        except TranslationError as error:
            return reachable_mask, (migrated_mask, f"could not translate pv: {error}")
        return np.where(migrated_mask, self.topology.mask(translated_terms), reachable_mask), None


class _DelayedBindingSearch:
    """One search for a pod's WaitForFirstConsumer PVCs."""

    def __init__(
        self, binder: VolumeBinder, claims: Sequence[PersistentVolumeClaim], attributes_classes: bool
    ) -> None:
        self.conflicts: list[ClaimConflict] = []
        self.errors: list[tuple[Mask, str]] = []
        self.static_bindings: list[StaticBinding] = []
        self.provisions: list[DynamicProvision] = []
        self._binder = binder
        self._attributes_classes = attributes_classes
        self._feasible_mask = np.ones(binder.topology.count, bool)
        claims_with_node = [(claim, binder.selected_node(claim)) for claim in claims]
        self._claims_with_node = [(claim, node) for claim, node in claims_with_node if node is not None]
        self._claims_without_node = [claim for claim, node in claims_with_node if node is None]
        # Upstream matches the smallest PVC first, and its unstable sort breaks ties.
        go_sort(self._claims_without_node, lambda left, right: requested_storage(left) < requested_storage(right))

    def run(self) -> None:
        """Honor already selected nodes, then match existing PVs, then check provisioning."""
        for claim, node in self._claims_with_node:
            is_selected_node = self._binder.node_mask(node)
            rejected_mask = self._feasible_mask & ~is_selected_node
            self.conflicts.append(ClaimConflict(ConflictReason.SELECTED_ELSEWHERE, claim, rejected_mask))
            self._feasible_mask = self._feasible_mask & is_selected_node
        if not self._feasible_mask.any():
            return
        to_provision = [(claim, self._feasible_mask) for claim, _ in self._claims_with_node]
        for claim in self._claims_without_node:
            try:
                volume_by_node = self._find_matching_volumes(claim)
            except _UnmatchableError as error:
                self.errors.append((self._feasible_mask, str(error)))
                return
            to_provision.append((claim, volume_by_node == NO_VOLUME))
        for claim, node_mask in to_provision:
            self._check_volume_provisions(claim, node_mask)

    def _find_matching_volumes(self, claim: PersistentVolumeClaim) -> Ints:
        selector = _claim_selector(claim)
        if claim.spec.volume_attributes_class_name and not self._attributes_classes:
            raise _UnmatchableError(
                f"unsupported volumeAttributesClassName is set on claim {claim_key(claim)} when the feature-gate "
                "VolumeAttributesClass is disabled"
            )
        pool = self._binder.volume_pool(claim_class_name(claim))
        already_matched = [binding.volume_by_node for binding in self.static_bindings if binding.pool is pool]
        volume_by_node = pool.find_matching_volume(claim, selector, already_matched)
        self.static_bindings.append(StaticBinding(claim, pool, volume_by_node))
        return volume_by_node

    def _check_volume_provisions(self, claim: PersistentVolumeClaim, node_mask: Mask) -> None:
        """Check provisioning on `node_mask`. Each node reports only the first PVC that fails."""
        provision_options = self._binder.provisioning(claim_class_name(claim)).options_for(claim)
        self.provisions.append(DynamicProvision(claim, provision_options, node_mask))
        for reason, passing_mask in (
            (ConflictReason.NOT_PROVISIONED, np.full(len(node_mask), provision_options.has_provisioner)),
            (ConflictReason.OUTSIDE_TOPOLOGY, provision_options.allowed_nodes),
            (ConflictReason.NOT_ENOUGH_SPACE, provision_options.has_enough_capacity),
        ):
            rejected_mask = self._feasible_mask & node_mask & ~passing_mask
            if rejected_mask.any():
                self.conflicts.append(ClaimConflict(reason, claim, rejected_mask))
                self._feasible_mask = self._feasible_mask & ~rejected_mask


class _UnmatchableError(ValueError):
    """A PVC cannot be matched against PVs. The message matches upstream's."""


def _claim_selector(claim: PersistentVolumeClaim) -> Selector | None:
    if claim.spec.selector is None:
        return None
    try:
        return parse_label_selector(claim.spec.selector)
    except SelectorError as error:
        message = f"error creating internal label selector for claim: {claim_key(claim)}: {error}"
        raise _UnmatchableError(message) from error
