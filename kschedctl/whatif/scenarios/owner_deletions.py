"""The deletions of a release that its simulation does not carry out, and what the garbage collector takes with them.

The simulation keeps an object whose deletion is a race, and does not have most custom resources, nor their CRDs.
"""

from __future__ import annotations

from collections import defaultdict
from functools import cached_property
from typing import Final

from msgspec import Struct, field

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.deletion import Deletion, Fate, deletion_in
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, record_of
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.loss import ChangeLoss
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.controllers.release import prune
from kschedctl.simulation.state.losses import lost_claims
from kschedctl.simulation.workloads.garbage_collector import Owner, delete_custom_resource, owners_of
from kschedctl.sources.parsing.provenance import SkippedObject
from kschedctl.sources.parsing.untyped_data import mapping_at
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, build_api_state

_CRD: Final = "CustomResourceDefinition"


class Cascade(Struct):
    """Live objects that go for one reason.

    Attributes:
        is_certain: Whether they go, or only may.
        deletion: Why, for one of them. None if no owner is known, so that they are just pruned.
        manifests: Those of simulated kinds.
        custom_owners: The custom resources, as the objects that they own refer to them.
        definitions: The name of its CRD, for each custom resource that goes with that.
        removed: Those that the release has no further use for.
    """

    is_certain: bool
    deletion: Deletion | None
    manifests: list[TopLevel] = field(default_factory=list)
    custom_owners: list[Owner] = field(default_factory=list)
    definitions: dict[WorkloadKey, str] = field(default_factory=dict)
    removed: set[WorkloadKey] = field(default_factory=set)

    @property
    def unasked_keys(self) -> set[WorkloadKey]:
        """The objects that go although the release does not remove them."""
        return {*map(user_facing_key, self.manifests), *(owner.key for owner in self.custom_owners)} - self.removed

    @property
    def recreated_workloads(self) -> list[WorkloadKey]:
        """The workloads and custom resources among those."""
        keys = {user_facing_key(obj) for obj in self.manifests if isinstance(obj, (Pod, *WORKLOAD_TYPES))}
        return sorted(keys.union(owner.key for owner in self.custom_owners) - self.removed)


def lost_with(cascade: Cascade, result: SimulationResult) -> list[ChangeLoss]:
    """Return the PVCs that a cascade takes from the cluster as it is before the release."""
    session = result.base_session
    state = build_api_state(session.objects, SimulationSpec(), runs_in_phases=False, session=session)
    prune(state, cascade.manifests)
    for owner in cascade.custom_owners:
        delete_custom_resource(state, owner)
    return list(lost_claims(state))


def find_cascades(result: SimulationResult) -> list[Cascade]:
    """Return the deletions that a release starts besides plain pruning, the certain ones first."""
    cascades = _Cascades(result).find()
    nonempty = (cascade for cascade in cascades if cascade.manifests or cascade.custom_owners)
    return sorted(nonempty, key=lambda cascade: not cascade.is_certain)


class _Cascades:
    def __init__(self, result: SimulationResult) -> None:
        self._spec = result.spec
        self._loaded = result.api_state.loaded
        self._objects = result.base_session.objects
        self._manifests = result.spec.release or ManifestSet()
        self._by_reason: dict[object, Cascade] = {}

    def find(self) -> list[Cascade]:
        for obj in self._spec.manifests:
            if deletion_in(obj.metadata.annotations) and self._release.live_object(obj):
                self._add_manifest(obj, self._release.fate(obj))
        for obj in self._spec.pruned:
            fate = self._release.fate(obj)
            if isinstance(obj, Namespace) and obj.name in self._release.namespaces_in_use:
                self._add_manifest(obj, fate)
            elif fate is Fate.RACE:
                self._add_manifest(obj, fate)
                self._cascade(obj, fate).removed.add(user_facing_key(obj))
        for skipped in self._manifests.skipped_objects:
            if deletion := deletion_in(record_of(skipped).metadata.annotations):
                self._add_skipped(skipped, deletion.fate)
        for skipped in self._removed_skipped:
            if not _is_installed_once(skipped):
                self._add_skipped(skipped, self._release.fate_if_removed(record_of(skipped)))
        return list(self._by_reason.values())

    @cached_property
    def _release(self) -> Release:
        return Release(self._spec.manifests, self._objects, self._spec.pruned)

    def _cascade(self, obj: TopLevel, fate: Fate) -> Cascade:
        deletion = deletion_in(obj.metadata.annotations)
        is_certain = fate is not Fate.RACE
        reason = is_certain, deletion and (deletion.trigger, deletion.owner, deletion.awaited_owner)
        return self._by_reason.setdefault(reason, Cascade(is_certain, deletion))

    def _add_manifest(self, obj: TopLevel, fate: Fate | None) -> None:
        if fate is not None and fate is not Fate.KEPT:
            self._cascade(obj, fate).manifests.append(obj)

    def _add_skipped(self, skipped: SkippedObject, fate: Fate) -> None:
        if fate is Fate.KEPT or "." not in skipped.api_version:
            return
        record = record_of(skipped)
        if skipped.kind == _CRD:
            owners = self._live_owners.get(self._defined_kind(record.name), [])
        else:
            owners = [owner for owner in self._live_owners.get(_kind_of(skipped), ()) if self._is_same(skipped, owner)]
        cascade = self._cascade(record, fate)
        for owner in owners:
            cascade.custom_owners.append(owner)
            if skipped.kind == _CRD:
                cascade.definitions[owner.key] = record.name
            if not self._stays(owner):
                cascade.removed.add(owner.key)

    def _defined_kind(self, name: str) -> tuple[str, str]:
        spec = mapping_at(self._manifests.base_document({"kind": _CRD, "metadata": {"name": name}}), "spec")
        return str(spec.get("group")), str(mapping_at(spec, "names").get("kind"))

    def _is_same(self, skipped: SkippedObject, owner: Owner) -> bool:
        """A resource without a namespace may be cluster-scoped, and own objects anywhere."""
        metadata = record_of(skipped).metadata
        is_in_scope = metadata.namespace in ("", owner.key.namespace)
        return is_in_scope and (*_kind_of(skipped), metadata.name) == (owner.group, owner.key.kind, owner.key.name)

    def _stays(self, owner: Owner) -> bool:
        """A resource that neither revision has may come from a removed one beside it, as operators chain them."""
        if owner.key in map(user_facing_key, self._spec.manifests):
            return True
        if any(self._is_same(skipped, owner) for skipped in self._manifests.skipped_objects):
            return True
        if any(self._is_same(skipped, owner) for skipped in self._removed_skipped):
            return False
        return owner.key.namespace not in self._namespaces_with_removals

    @cached_property
    def _namespaces_with_removals(self) -> set[str]:
        """The namespaces that the release removes, or from which it removes a custom resource."""
        names = {obj.name for obj in self._spec.pruned if isinstance(obj, Namespace)}
        names.update(obj.namespace for obj in self._spec.pruned if obj.metadata.controller)
        custom = (skipped for skipped in self._removed_skipped if "." in skipped.api_version and skipped.kind != _CRD)
        return names.union(record_of(skipped).metadata.namespace or self._manifests.namespace for skipped in custom)

    @cached_property
    def _removed_skipped(self) -> list[SkippedObject]:
        kept = set(map(_identity, self._manifests.skipped_objects if self._manifests.base_objects else ()))
        return [skipped for skipped in self._manifests.base_objects or () if _identity(skipped) not in kept]

    @cached_property
    def _live_owners(self) -> dict[tuple[str, str], list[Owner]]:
        """The custom resources that own a pod, a workload or a PVC, by group and kind."""
        objects = (obj for kind in (Pod, *WORKLOAD_TYPES, PersistentVolumeClaim) for obj in self._loaded.all(kind))
        by_kind = defaultdict(list)
        for owner in sorted({owner for obj in objects for owner in owners_of(obj) if owner.group}):
            by_kind[owner.group, owner.key.kind].append(owner)
        return by_kind


def _kind_of(skipped: SkippedObject) -> tuple[str, str]:
    return skipped.api_version.rpartition("/")[0], skipped.kind


def _identity(skipped: SkippedObject) -> tuple[str, ...]:
    metadata = mapping_at(skipped.data, "metadata")
    return (*_kind_of(skipped), str(metadata.get("namespace") or ""), str(metadata.get("name")))


def _is_installed_once(skipped: SkippedObject) -> bool:
    """Helm never deletes what is in a chart's `crds/`. An owner that renders the chart itself, like Argo CD, does."""
    folders = (skipped.place.template or "").split("/")[1:-1]
    is_in_crds = "crds" in folders and "templates" not in folders
    return is_in_crds and deletion_in(record_of(skipped).metadata.annotations) is None
