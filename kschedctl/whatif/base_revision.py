"""Compare the manifests of a change with those of its base revision."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.replica_sets import is_same_template, with_changed_template
from kschedctl.control_plane.workloads.workload import pod_template, user_facing_key
from kschedctl.objects.apps import ReplicaSet
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.kinds import kind_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import VERSION_LABELS
from kschedctl.products.deploy_tools import ARGO_CD, DELETION, FLUX, OWNER_MARKS, OWNER_TOOLS, SYNC_OWNER_MARKS
from kschedctl.sources.operators.embedded_template import running_pods
from kschedctl.sources.parsing.provenance import ManifestDocument
from kschedctl.sources.parsing.untyped_data import mapping_at, without_marks
from kschedctl.sources.validation.removed_api_versions import REMOVED_VERSIONS
from kschedctl.whatif.resource_edits import changes_only_settings, restarted_workloads


def pruned_objects(base: ManifestSet, release: ManifestSet) -> tuple[TopLevel, ...]:
    """Return the objects that only the base has. A custom resource that loses one of its templates stays."""
    kept_keys = set(map(user_facing_key, release.objects))
    return tuple(obj for obj in base.objects if user_facing_key(obj) not in kept_keys)


def with_unchanged_resources(base: ManifestSet, release: ManifestSet, live: Sequence[TopLevel] = ()) -> ManifestSet:
    """Mark the skipped objects that the change leaves alone, and stop counting them.

    What such a resource does is unknown, but the cluster already shows it. One that names a changed object, as a
    HelmRelease names its values and its source, counts as changed. One in which only application settings change
    is not counted either: its `live` workloads restart, unless its operator replaces their pods itself.
    """
    before = _skipped_documents(base)
    after = _skipped_documents(release)
    changed_keys = {
        key for key in before.keys() | after.keys() if _content(before.get(key)) != _content(after.get(key))
    }
    changed_names = {(kind, name) for kind, *_, name in changed_keys}
    referring_keys = {key for key in after if not changed_names.isdisjoint(_references(after[key].data.get("spec")))}
    # Documents that share a line, as in a List in JSON, cannot be distinguished.
    changed_places = {after[key].place for key in after.keys() & (changed_keys | referring_keys)}
    skipped_objects = [replace(obj, is_unchanged=obj.place not in changed_places) for obj in release.skipped_objects]
    # The expectations compare the counts of unserved versions with those of the base.
    skipped_counts = Counter(
        gvk
        for obj in skipped_objects
        if (gvk := (obj.api_version, obj.kind)) in REMOVED_VERSIONS or kind_of(*gvk) or not obj.is_unchanged
    )
    declared = {(type(obj), obj.namespace, obj.name) for obj in base.objects}
    generated = [obj for obj in live if (type(obj), obj.namespace, obj.name) not in declared]
    for key in sorted((before.keys() & after.keys() & changed_keys) - referring_keys):
        data = after[key].data
        owner = WorkloadKey(key[0], str(mapping_at(data, "metadata").get("namespace") or release.namespace), key[-1])
        if changes_only_settings(_content(before[key]) or {}, _content(after[key]) or {}):
            workloads = restarted_workloads(owner, data["apiVersion"], generated)
            if workloads is not None:
                skipped_counts -= Counter([(data["apiVersion"], data["kind"])])
                release = replace(release, restarted=(*release.restarted, *workloads), edited=(*release.edited, owner))
    return replace(
        release,
        objects=tuple(_with_restarts(base, release)),
        skipped_objects=skipped_objects,
        skipped_counts=skipped_counts,
        base_objects=base.skipped_objects,
        base_documents=[base.as_written(each).data for each in base.raw_input.documents] if base.raw_input else (),
    )


def _with_restarts(base: ManifestSet, release: ManifestSet) -> Iterator[TopLevel]:
    """Mark the templates of custom resources that the change edits in a way that their running pods cannot show."""
    before = _by_key(base)
    for obj in release.objects:
        if isinstance(obj, (ReplicaSet, *ROLLOUT_KINDS)) and (running := running_pods(obj)) and running.is_current:
            old = before.get(workload_key(obj))
            if isinstance(old, WORKLOAD_TYPES) and pod_template(old) != pod_template(obj):
                obj = with_changed_template(obj)
        yield obj


def _skipped_documents(manifest_set: ManifestSet) -> dict[tuple[str, str, int, str], ManifestDocument]:
    """Index documents by kind, namespace and name, with a number that tells namesakes apart."""
    documents: dict[tuple[str, str, int, str], ManifestDocument] = {}
    counts = Counter[tuple[str, str, str]]()
    for document in manifest_set.raw_input.documents if manifest_set.raw_input else ():
        if not document.object_indexes:
            metadata = mapping_at(document.data, "metadata")
            kind = document.data["kind"]
            namespace = str(metadata.get("namespace"))
            name = str(metadata.get("name"))
            counts[kind, namespace, name] += 1
            documents[kind, namespace, counts[kind, namespace, name], name] = document
    return documents


def _content(document: ManifestDocument | None) -> Mapping[str, Any] | None:
    if document is None:
        return None
    ignored = {*VERSION_LABELS, *OWNER_MARKS}
    # What a bundle deploys may not be rendered, and then only this mark shows that it is at stake.
    ignored.update([] if document.data["kind"] in OWNER_TOOLS else [DELETION])
    return without_marks(document.data, ignored)


def _references(data: object) -> Iterator[tuple[object, str]]:
    """Yield the kinds and names that a spec may refer to. A name without a kind may be a ConfigMap's or a Secret's."""
    values = [data]
    seen_ids = set[int]()
    while values:
        if isinstance(value := values.pop(), Mapping | list) and id(value) not in seen_ids:  # YAML aliases share parts
            seen_ids.add(id(value))
            values += value.values() if isinstance(value, Mapping) else value
            if isinstance(value, Mapping) and isinstance(name := value.get("name"), str):
                yield from ((str(value.get("kind", default)), name) for default in ("ConfigMap", "Secret"))


def unchanged_keys(base: ManifestSet, release: ManifestSet) -> set[WorkloadKey]:
    """Return the objects that are the same in both revisions, as findings name them."""
    before = _by_key(base)
    after = _by_key(release)
    owner_names = {
        mapping_at(obj.data, "metadata").get("name") for obj in base.skipped_objects if obj.kind in OWNER_TOOLS
    }
    changed_keys = {
        user_facing_key(obj)
        for key, obj in (*before.items(), *after.items())
        if before.get(key) != after.get(key) and not _has_only_new_owner(before.get(key), after.get(key), owner_names)
    }
    return {*map(user_facing_key, after.values()), *skipped_keys(release, is_unchanged=True)} - changed_keys


def _has_only_new_owner(old: TopLevel | None, new: TopLevel | None, owner_names: Collection[object]) -> bool:
    """Return whether an object passes to another Kustomization or Application, and is not deleted on the way.

    One that may be deleted has a mark for that, provided that its old owner is among the manifests.
    """
    if old is None or new is None:
        return False
    marks = old.metadata.labels | old.metadata.annotations
    owners = (marks[key].partition(":")[0] for key in (*FLUX.markers, *ARGO_CD.markers) if key in marks)
    return any(owner in owner_names for owner in owners) and _with_any_owner(old) == _with_any_owner(new)


def _with_any_owner(obj: TopLevel) -> TopLevel:
    """Blank the marks rather than drop them, because another tool applies differently."""
    labels, annotations = (
        {key: "" if key in SYNC_OWNER_MARKS else value for key, value in marks.items()}
        for marks in (obj.metadata.labels, obj.metadata.annotations)
    )
    return replace(obj, metadata=replace(obj.metadata, labels=labels, annotations=annotations))


def skipped_keys(release: ManifestSet, *, is_unchanged: bool) -> set[WorkloadKey]:
    """Return the objects of kinds that are not simulated: either the unchanged ones, or the new and edited ones."""
    return {
        WorkloadKey(obj.kind, str(metadata.get("namespace") or release.namespace), str(metadata.get("name")))
        for obj in release.skipped_objects
        if obj.is_unchanged == is_unchanged and (metadata := mapping_at(obj.data, "metadata"))
    }


def keys_as_in_base(release: ManifestSet) -> set[WorkloadKey]:
    """Return the objects whose documents the base revision has too. Without a base, there are none."""
    documents = map(release.as_written, release.raw_input.documents if release.raw_input else ())
    same = (document for document in documents if release.base_document(document.data) == document.data)
    keys = {user_facing_key(release.objects[index]) for document in same for index in document.object_indexes}
    return keys | skipped_keys(release, is_unchanged=True)


def new_template_keys(base: ManifestSet, release: ManifestSet) -> set[WorkloadKey]:
    """Return the workloads whose pod template the change edits."""
    before = _by_key(base)
    return {
        user_facing_key(obj)
        for key, obj in _by_key(release).items()
        if isinstance(obj, WORKLOAD_TYPES) and isinstance(old := before.get(key), WORKLOAD_TYPES)
        if obj != old and not is_same_template(pod_template(obj), pod_template(old))
    }


def _by_key(manifest_set: ManifestSet) -> Mapping[WorkloadKey, TopLevel]:
    return {workload_key(obj): obj for obj in manifest_set.objects}


def without_workloads(manifests: ManifestSet, keys: Collection[WorkloadKey]) -> ManifestSet:
    """Leave some workloads out of a revision, so that their live pods stay."""
    return _selected(manifests, [user_facing_key(obj) not in keys for obj in manifests.objects]) if keys else manifests


def _selected(manifests: ManifestSet, is_kept: Sequence[bool]) -> ManifestSet:
    kept = [i for i, keep in enumerate(is_kept) if keep]
    new_index = [0, *accumulate(map(int, is_kept))]
    fields = (field for field in manifests.unknown_fields if is_kept[field.index])
    return replace(
        manifests,
        objects=tuple(manifests.objects[i] for i in kept),
        source_locations=tuple(manifests.source_locations[i] for i in kept),
        unknown_fields=[replace(field, index=new_index[field.index]) for field in fields],
        raw_input=manifests.raw_input and manifests.raw_input.select(kept),
    )


def change_alone(release: ManifestSet, unchanged: set[WorkloadKey]) -> ManifestSet:
    """Return the changed objects. If workloads are among them, keep the other objects that their pods may need."""
    if release.raw_input is None:
        return release
    is_changed = [user_facing_key(obj) not in unchanged for obj in release.objects]
    has_pods = [isinstance(obj, (Pod, *WORKLOAD_TYPES)) for obj in release.objects]
    changes_pods = any(map(all, zip(is_changed, has_pods, strict=True)))
    is_kept = [changed or (changes_pods and not pods) for changed, pods in zip(is_changed, has_pods, strict=True)]
    skipped = [obj for obj in release.skipped_objects if not obj.is_unchanged or obj.api_version == "v1"]
    release = replace(
        release,
        unknown_fields=[field for field in release.unknown_fields if is_changed[field.index]],
        skipped_objects=skipped,
        skipped_counts=Counter((obj.api_version, obj.kind) for obj in skipped if not obj.is_unchanged),
    )
    return _selected(release, is_kept)
