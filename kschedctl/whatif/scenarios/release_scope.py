"""Which unchanged objects are deployed together with a change, so that their failures can stop it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, names_of
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.workload import pod_template, user_facing_key
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.kinds import object_key
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import ObjectNames, required_references
from kschedctl.products.deploy_tools import ASSUMED_UPGRADE, CHART_LABEL, FLUX, HELM, RELEASE_LABEL
from kschedctl.sources.parsing.untyped_data import mapping_at


class ReleaseScope:
    """The releases that a change touches. Objects that name no release belong to any in their namespace.

    Attributes:
        is_helm: Whether Helm deploys the change. It fails a release as a whole.
        hooks: The hooks that run with the change.
        upgrade_hooks: Those that run differently if an earlier install has failed.
        awaited: The workloads that `helm --wait` waits for.
        pruned: The manifests of the live objects that Helm deletes, if the base is its last successful revision.
        leftovers: The live workloads of those Helm releases that neither revision has.
        dropped: Helm's ConfigMaps and ServiceAccounts that their pods need, but that neither revision has.
    """

    def __init__(
        self, manifests: ManifestSet, pruned: Sequence[TopLevel], changed: set[WorkloadKey], live: Sequence[TopLevel]
    ) -> None:
        release = Release(manifests.objects, live, pruned)
        self._places = {
            user_facing_key(obj): _place(obj, release.live_object(obj) or obj) for obj in (*manifests.objects, *pruned)
        }
        self._changed_places = {place for key, place in self._places.items() if key in changed}
        self._changed_places.update(_changed_skipped_places(manifests))
        hooks = [obj for step in release.steps for obj in step.objects if release.is_hook(obj)]
        has_helm_hooks = release.tool is HELM and release.managers != [FLUX] and bool(hooks or release.skipped_hooks)
        self.is_helm = bool(self._changed_places) and (HELM in release.managers or has_helm_hooks)
        self.hooks = set(filter(self.includes, map(user_facing_key, hooks)))
        self.upgrade_hooks = set(filter(self.includes, map(user_facing_key, release.upgrade_hooks)))
        is_waiting = self.is_helm and release.tool is HELM
        workloads = (obj for obj in release.resources if is_waiting and isinstance(obj, ROLLOUT_KINDS))
        from_charts = (obj for obj in workloads if _is_from_chart(release.live_object(obj) or obj))
        self.awaited = set(filter(self.includes, map(user_facing_key, from_charts)))
        self.pruned = [obj for step in release.steps for obj in step.pruned if is_waiting and release.live_object(obj)]
        self.leftovers: list[TopLevel] = [
            obj
            for obj in (live if is_waiting else ())
            if isinstance(obj, ROLLOUT_KINDS) and HELM.markers[0] in obj.metadata.annotations
            if user_facing_key(obj) not in self._places and _place(obj, obj) in self._changed_places
        ]
        applied = (obj for step in release.steps for obj in step.objects if self.includes(user_facing_key(obj)))
        self.dropped = sorted(set(_dropped_references(applied, manifests, live))) if is_waiting else []

    def includes(self, key: WorkloadKey) -> bool:
        """Return whether an object may be in the same release as a changed one."""
        namespace, names = self._places.get(key, (key.namespace, frozenset()))
        return any(
            not names.isdisjoint(other_names) if names and other_names else True
            for other_namespace, other_names in self._changed_places
            if namespace == other_namespace or not (namespace and other_namespace)
        )


def as_upgrade(manifests: ManifestSet) -> ManifestSet:
    """Make Helm run the hooks of an upgrade, as it does after a failed install."""
    objects = (
        replace(obj, metadata=replace(obj.metadata, annotations={**obj.metadata.annotations, ASSUMED_UPGRADE: ""}))
        for obj in manifests.objects
    )
    return replace(manifests, objects=tuple(objects))


def _dropped_references(
    applied: Iterable[TopLevel], manifests: ManifestSet, live: Iterable[TopLevel]
) -> Iterable[WorkloadKey]:
    managed_by_helm = {obj.namespace: obj.managed_by_helm for obj in live if isinstance(obj, ObjectNames)}
    declared = {
        object_names.names[0]
        for object_names in names_of([*manifests.skipped_objects, *(manifests.base_objects or ())])
    }
    for obj in (obj for obj in applied if isinstance(obj, (Pod, *WORKLOAD_TYPES))):
        spec = (obj if isinstance(obj, Pod) else pod_template(obj)).spec
        for reference in required_references(spec.written) if isinstance(spec, ManifestPodSpec) else ():
            if reference not in declared and managed_by_helm.get(obj.namespace, {}).get(reference):
                kind, _, name = reference.partition("/")
                yield WorkloadKey(kind, obj.namespace, name)


def _place(manifest: TopLevel, live: TopLevel) -> tuple[str, frozenset[str]]:
    """Return an object's namespace, and the names that its release goes by."""
    names = live.metadata.annotations.get(HELM.markers[0]), manifest.metadata.labels.get(RELEASE_LABEL)
    return object_key(manifest)[0], frozenset(filter(None, names))


def _changed_skipped_places(manifests: ManifestSet) -> Iterable[tuple[str, frozenset[str]]]:
    """Like `_place`, for the changed and removed objects that are not simulated, such as ConfigMaps."""
    kept = {(obj.kind, str(mapping_at(obj.data, "metadata").get("name"))) for obj in manifests.skipped_objects}
    for is_base, objects in ((False, manifests.skipped_objects), (True, manifests.base_objects or ())):
        for obj in objects:
            metadata = mapping_at(obj.data, "metadata")
            is_unchanged = (obj.kind, str(metadata.get("name"))) in kept if is_base else obj.is_unchanged
            if not is_unchanged:
                name = mapping_at(metadata, "labels").get(RELEASE_LABEL)
                yield str(metadata.get("namespace") or manifests.namespace), frozenset([str(name)] if name else [])


def _is_from_chart(obj: TopLevel) -> bool:
    return HELM.markers[0] in obj.metadata.annotations or CHART_LABEL in obj.metadata.labels.items()
