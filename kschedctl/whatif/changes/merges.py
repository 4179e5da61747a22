"""Merge the manifests of a release into their live objects, so that all later steps see what would be stored."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import NAMESPACE_NAME_LABEL
from kschedctl.control_plane.admission.validation.value_types import validate_value_types
from kschedctl.control_plane.apiserver.apply_method import ApplyMethod, ApplyMethods
from kschedctl.control_plane.apiserver.invalid_merges import unusable_values
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, with_marks_of
from kschedctl.control_plane.workloads.merge.documents import Doubt, Merge, merge_documents
from kschedctl.control_plane.workloads.merge.entry_order import stored_order
from kschedctl.control_plane.workloads.merge.history import ApplyHistory, PreviousManifest, Strategy, apply_history
from kschedctl.control_plane.workloads.merge.repeated_keys import without_swallowed_repeats
from kschedctl.control_plane.workloads.merge.unfinished_rollouts import earlier_replica_set
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.replica_sets import CHANGED_DIGEST, with_changed_template
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.apps import Deployment, Job, ReplicaSet
from kschedctl.objects.core import Namespace
from kschedctl.objects.digests.field_digests import APPLIED_VALUES, SERVER_SIDE
from kschedctl.objects.digests.template_digest import CONTAINER_LISTS, RESTARTED, ROLLOUT_KINDS, compute_digest
from kschedctl.objects.manifest_spec import ManifestPodSpec, pod_spec_of, with_dry_run_of, with_pod_spec
from kschedctl.objects.meta import FieldOwnership, TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import Operation
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.products.appliers import Applier
from kschedctl.products.deploy_tools import DEPLOY_TOOLS, RELEASE_LABEL
from kschedctl.sources.applied.applied_fields import mergeable_fields, unapplied_fields
from kschedctl.sources.applied.unread_fields import named_entries
from kschedctl.sources.parsing.untyped_data import mapping_at
from kschedctl.whatif.changes.decoding import decode_manifest
from kschedctl.whatif.changes.known_fields import known_document

_NEVER_MERGED: Final = (Pod, Node, PersistentVolume, PersistentVolumeClaim)
"""A Node's manifest describes a whole machine. The others hardly can change, and have their own rules for that."""
_TOOL_LABELS: Final = frozenset(
    {
        NAMESPACE_NAME_LABEL,
        RELEASE_LABEL,
        *(label for tool in DEPLOY_TOOLS for label in tool.added_metadata.get("labels", ())),
    }
)
"""A tool or the API server adds them to every Namespace, so their absence from a file removes nothing."""


def with_merges(
    release: ManifestSet, live_objects: Sequence[TopLevel], previous: ManifestSet | None, *, is_stored: bool = False
) -> ManifestSet:
    """Return a release with the merged objects, for those manifests whose deploy tool the input shows.

    Args:
        release: The manifests as written.
        live_objects: The cluster's objects, with the ReplicaSets of the Deployments among them.
        previous: The revision that Helm upgrades, if it is known.
        is_stored: Whether that is Helm's own record, and not a base revision.
    """
    steps = Release(release.objects, live_objects)
    methods = ApplyMethods(release, steps)
    documents = release.documents_by_id()
    previous_documents = _documents_by_key(previous) if previous else {}
    replica_sets = [obj for obj in live_objects if isinstance(obj, ReplicaSet)]
    merges: dict[WorkloadKey, Merge] = {}
    edits: dict[WorkloadKey, Merge] = {}
    patched: dict[WorkloadKey, tuple[TopLevel, Mapping[str, Any]]] = {}
    for manifest in steps.resources:
        live = steps.live_object(manifest)
        written = documents.get(id(manifest))
        if live is None or written is None or type(live) is not type(manifest) or steps.recreates(manifest):
            continue
        key = key_of(manifest)
        earlier = None
        if key in previous_documents:
            earlier = PreviousManifest(previous_documents[key], is_stored, is_of_chart=release.helm is not None)
        possible_methods = methods.possible_methods(manifest)
        stored = without_swallowed_repeats(written, live)
        if stored is not written and _is_patched(live, possible_methods):
            [decoded] = decode_manifest(stored, f"cannot apply {key.in_words}").objects
            patched[key] = replace(decoded, metadata=manifest.metadata), stored
        if merge := _merge_of(*patched.get(key, (manifest, written)), live, possible_methods, earlier, replica_sets):
            (edits if _is_edit(manifest, live) else merges)[key] = merge
    return with_results(_with_objects(replace(release, edits=edits), patched), merges)


def _is_patched(live: TopLevel, methods: Sequence[ApplyMethod]) -> bool:
    """Return whether the input shows a client-side apply. A Pod has digests instead of an ownership."""
    digests = live.metadata.kschedctl_digests or {}
    is_shown = live.metadata.kschedctl_ownership or (APPLIED_VALUES in digests and SERVER_SIDE not in digests)
    return bool(is_shown) and all(method.is_server_side is False and not method.replaces for method in methods)


def applied_alone(
    manifest: TopLevel, written: Mapping[str, Any], live: TopLevel, deployments: Sequence[Deployment]
) -> tuple[TopLevel, Mapping[str, Any]]:
    """Return the merged object and its document, for a manifest that belongs to no release."""
    method = ApplyMethods(ManifestSet(live_controllers=deployments), Release([manifest], [live])).of_object(manifest)
    merge = None if _is_edit(manifest, live) else _merge_of(manifest, written, live, [method])
    return (manifest, written) if merge is None else (merged_object(merge), merge.merged)


def _is_edit(manifest: TopLevel, live: TopLevel) -> bool:
    """Return whether a manifest was exported from the cluster, so that it omits only what its author has removed."""
    return bool(live.metadata.uid) and manifest.metadata.uid == live.metadata.uid


def _documents_by_key(manifests: ManifestSet) -> dict[WorkloadKey, Mapping[str, Any]]:
    documents = manifests.documents_by_id()
    by_key = {key_of(obj): documents[id(obj)] for obj in manifests.objects if id(obj) in documents}
    return by_key | {key: merge.written for key, merge in manifests.merges.items()}


def _merge_of(
    manifest: TopLevel,
    written: Mapping[str, Any],
    live: TopLevel,
    methods: Sequence[ApplyMethod],
    previous: PreviousManifest | None = None,
    replica_sets: Sequence[ReplicaSet] = (),
) -> Merge | None:
    """Return what the first of some methods makes of a live object, or None if the input does not show that."""
    ownership = live.metadata.kschedctl_ownership
    is_upgrade = previous is not None and (previous.is_stored or previous.is_of_chart)
    if isinstance(live, _NEVER_MERGED) or not (ownership or is_upgrade):
        return None
    document = known_document(live, {})
    if document["apiVersion"] != written["apiVersion"] or any(validate_value_types(written)):
        return None
    fields = _live_fields(live, document)
    history, *others = (_history_of(method, live, fields, written["apiVersion"], previous) for method in methods)
    if history is None:
        return None
    if isinstance(live, Deployment):
        history = _with_failed_upgrade(history, fields, earlier_replica_set(live, replica_sets))
    # The copy separates YAML aliases, and gives every key the type that it has on the way to the API server.
    merge = merge_documents(manifest, json.loads(json.dumps(written)), fields, history)
    return replace(merge, other_tools=tuple(filter(None, others)))


def _history_of(
    method: ApplyMethod,
    live: TopLevel,
    fields: Mapping[str, Any],
    api_version: str,
    previous: PreviousManifest | None,
) -> ApplyHistory | None:
    ownership = live.metadata.kschedctl_ownership
    history = apply_history(
        method.applier,
        ownership,
        fields,
        api_version,
        previous,
        is_server_side=bool(method.is_server_side),
        adopted_managers=method.adopted_managers,
        early_managers=method.early_managers,
    )
    if history is None:
        return None
    if method.replaces or history.strategy is Strategy.REPLACE:
        is_restarted = isinstance(live, ROLLOUT_KINDS) and RESTARTED in live.spec.template.metadata.annotations
        return ApplyHistory(method.applier, Strategy.REPLACE, loses_restart_time=is_restarted)
    summary = ownership.for_tool(method.applier.manager) if ownership else None
    if summary is None or summary.kept_template is None or not isinstance(live, ROLLOUT_KINDS):
        return history
    if (summary.manager, summary.server_side) != (method.applier.manager, method.is_server_side):
        return history  # the summary is for an apply like the last one
    adopts_as_usual = set(method.adopted_managers).issuperset(method.applier.adopted_managers)
    # The summary assumes that the fields of further managers stay, and so start no rollout.
    further_managers = tuple(set(method.adopted_managers).difference(method.applier.adopted_managers))
    managers = (*(summary.foreign or ()), *(source.manager for source in summary.variables.values()))
    adopts_more = any(name.startswith(further_managers) or name in method.early_managers for name in managers)
    return replace(
        history,
        kept_template=replace(summary.kept_template, own_digest="") if adopts_more else summary.kept_template,
        template_digest=live.spec.template.kschedctl_digest,
        loses_restart_time=summary.kept_template.loses_restart_time and adopts_as_usual,
    )


def _with_failed_upgrade(history: ApplyHistory, live: Mapping[str, Any], earlier: ReplicaSet | None) -> ApplyHistory:
    """Add the fields that a Deployment has gained since its last finished rollout, if Helm may not know of them."""
    is_patched_by_helm = history.tool.stores_manifest and history.strategy is Strategy.THREE_WAY
    if earlier is None or history.is_exact or not is_patched_by_helm:
        return history
    templates = {"spec": {"template": mapping_at(live, "spec", "template")}}
    return replace(history, maybe_unapplied=frozenset(unapplied_fields(templates, known_document(earlier, {}))))


def _live_fields(live: TopLevel, document: Mapping[str, Any]) -> dict[str, Any]:
    fields = mergeable_fields(type(live), json.loads(json.dumps(document), object_hook=_with_some_profile))
    if isinstance(live, Job):  # It cannot change, and has the labels that the API server generates.
        fields.get("spec", {}).pop("template", None)
    return fields


def _with_some_profile(fields: dict[str, Any]) -> dict[str, Any]:
    """Complete a seccomp or AppArmor profile. The input keeps only its type, which alone is invalid."""
    return fields | {"localhostProfile": "unknown"} if fields == {"type": "Localhost"} else fields


def merged_object(merge: Merge) -> TopLevel:
    """Decode the result of a merge. One that cannot be simulated is refused by admission, so the manifest stands in.

    Raises:
        UsageError: It is malformed.
    """
    manifest = merge.manifest
    if merge.merged is not merge.written and not any(unusable_values(type(manifest), merge.merged)):
        [decoded] = decode_manifest(merge.merged, f"cannot apply {key_of(manifest).in_words}").objects
        # Loading has given the manifest its namespace and our own annotations.
        annotations = decoded.metadata.annotations | manifest.metadata.annotations
        metadata = replace(manifest.metadata, labels=decoded.metadata.labels, annotations=annotations)
        manifest = with_dry_run_of(manifest, replace(decoded, metadata=metadata))
    if isinstance(manifest, Namespace):
        return _whole_namespace(manifest, merge)
    return _with_stored_template(manifest, merge)


def _with_stored_template(obj: TopLevel, merge: Merge) -> TopLevel:
    """Record how the stored template differs from the merged one: in its order, and in the unread fields that stay."""
    spec = pod_spec_of(obj)
    if not isinstance(spec, ManifestPodSpec):
        return obj
    order = stored_order(merge)
    if not (order or merge.history.kept_template or merge.history.loses_restart_time):
        return obj
    pod_spec = mapping_at(spec.written, "spec")
    if any(len(pod_spec.get(name) or ()) != len(indexes) for name, indexes in order.items()):
        return obj  # the manifest stands in for an invalid merge
    lists = {name: [pod_spec[name][index] for index in indexes] for name, indexes in order.items()}
    digest = _digest_with_kept_fields({**spec.written, "spec": {**pod_spec, **lists}}, merge.history)
    digests = (compute_digest(spec.written), digest)
    return with_pod_spec(obj, replace(spec, digest_after_apply=digests, kschedctl_order=order))


def _digest_with_kept_fields(template: Mapping[str, Any], history: ApplyHistory) -> str:
    """Return the live digest if a template lacks only the variables and annotations that stay, and else its own."""
    if history.loses_restart_time and RESTARTED not in mapping_at(template, "metadata", "annotations"):
        return CHANGED_DIGEST
    digest = compute_digest(template)
    if history.kept_template is None or history.kept_template.own_digest != digest or _clears_kept_fields(template):
        return digest
    if history.previous and compute_digest(mapping_at(history.previous, "spec", "template")) != digest:
        return digest  # Helm removes what its previous manifest has, whoever owns it
    return digest if history.template_digest in ("", CHANGED_DIGEST) else history.template_digest


def _clears_kept_fields(template: Mapping[str, Any]) -> bool:
    """With a null, a patch removes a whole map or list."""
    lists = (mapping_at(template, "spec").get(name) for name in CONTAINER_LISTS)
    containers = (container for entries in lists for container in named_entries(entries))
    has_null_annotations = mapping_at(template, "metadata").get("annotations", {}) is None
    return has_null_annotations or any(container.get("env", []) is None for container in containers)


def _whole_namespace(namespace: Namespace, merge: Merge) -> Namespace:
    """Give it an ownership, as a live one has, which tells `applied_namespace` that it omits nothing."""
    live_labels = mapping_at(merge.live, "metadata", "labels")
    labels = {key: value for key, value in live_labels.items() if key in _TOOL_LABELS} | namespace.metadata.labels
    ownership = FieldOwnership(manager=merge.history.tool.manager)
    return replace(namespace, metadata=replace(namespace.metadata, labels=labels, kschedctl_ownership=ownership))


def with_new_manifest(
    release: ManifestSet, manifest: TopLevel, written: Mapping[str, Any], live_patch: Sequence[Operation]
) -> ManifestSet:
    """Merge an object again, after a patch of its manifest and one of the live object.

    Raises:
        LookupError: A path of `live_patch` does not exist.
    """
    key = key_of(manifest)
    if edit := release.edits.get(key):
        edit = merge_documents(manifest, written, edit.live, edit.history)
        return replace(release, edits={**release.edits, key: edit})
    merge = release.merges[key]
    new_merge = merge_documents(manifest, written, merge.patched_live(live_patch), merge.history)
    return with_results(release, {key: replace(new_merge, other_tools=merge.other_tools)})


def with_results(release: ManifestSet, merges: Mapping[WorkloadKey, Merge]) -> ManifestSet:
    """Return a release whose objects and documents are the results of some merges."""
    results = {key: (merged_object(merge), merge.merged) for key, merge in merges.items()}
    return _with_objects(replace(release, merges={**release.merges, **merges}), results)


def without_merges(release: ManifestSet, keys: Iterable[WorkloadKey]) -> ManifestSet:
    """Return a release that creates some of its objects, because the live ones are deleted first."""
    undone = {key: release.merges[key] for key in keys if key in release.merges}
    merges = {key: merge for key, merge in release.merges.items() if key not in undone}
    current = {key_of(obj): obj for obj in release.objects}
    results = {
        key: (with_marks_of(current[key], merge.manifest), merge.written)
        for key, merge in undone.items()
        if key in current
    }
    return _with_objects(replace(release, merges=merges), results)


def with_other_outcomes(release: ManifestSet, keys: Iterable[WorkloadKey]) -> ManifestSet:
    """Return a release in which some objects have the less likely outcome: of a doubtful merge, or of an edit."""
    current = {key_of(obj): obj for obj in release.objects}
    merges = {}
    for key in keys:
        merge = release.merges.get(key) or release.edits[key]
        manifest = with_marks_of(current[key], merge.manifest)
        is_reversed = key in release.merges
        merges[key] = merge_documents(manifest, merge.written, merge.live, merge.history, reverses_doubts=is_reversed)
    edits = {key: edit for key, edit in release.edits.items() if key not in merges}
    release = with_results(replace(release, edits=edits), merges)
    return replace(release, objects=tuple(_as_own_rollout(obj, merges.get(key_of(obj))) for obj in release.objects))


def _as_own_rollout(obj: TopLevel, merge: Merge | None) -> TopLevel:
    """Count a stuck rollout against a release that fails to revert it. Otherwise it would be an existing problem."""
    if merge and isinstance(obj, Deployment) and any(field.doubt is Doubt.FAILED_UPGRADE for field in merge.doubtful):
        return with_changed_template(obj)
    return obj


def with_other_tool(release: ManifestSet, keys: Iterable[WorkloadKey], tool: Applier) -> ManifestSet:
    """Return a release in which one of their `other_tools` applies some objects."""
    current = {key_of(obj): obj for obj in release.objects}
    merges = {}
    for key in keys:
        merge = release.merges[key]
        history = next(history for history in merge.other_tools if history.tool == tool)
        merges[key] = merge_documents(with_marks_of(current[key], merge.manifest), merge.written, merge.live, history)
    return with_results(release, merges)


def _with_objects(
    release: ManifestSet, results: Mapping[WorkloadKey, tuple[TopLevel, Mapping[str, Any]]]
) -> ManifestSet:
    """Replace some objects and their documents. Of several manifests of one object, the last one counts."""
    if not results or release.raw_input is None:
        return release
    indexes = {key_of(obj): index for index, obj in enumerate(release.objects)}
    by_index = {indexes[key]: result for key, result in results.items() if key in indexes}
    objects = tuple(by_index[index][0] if index in by_index else obj for index, obj in enumerate(release.objects))
    documents = []
    for document in release.raw_input.documents:
        result = by_index.get(document.object_indexes[0]) if document.object_indexes else None
        documents.append(document if result is None else replace(document, data=result[1]))
    return replace(release, objects=objects, raw_input=replace(release.raw_input, documents=tuple(documents)))
