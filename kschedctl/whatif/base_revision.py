"""Compare the manifests of a change with those of its base revision."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.objects.kinds import kind_of, may_create_pods
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.template_digest import ROLLOUT_KINDS
from kschedctl.sources.provenance import ManifestDocument
from kschedctl.sources.removed_api_versions import REMOVED_VERSIONS
from kschedctl.sources.untyped_data import mapping_at, value_at
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.workloads.replica_sets import CHANGED_DIGEST
from kschedctl.workloads.workload import user_facing_key

_VERSION_LABELS: Final = ("helm.sh/chart", "chart", "app.kubernetes.io/version")
"""Labels that a new version of a chart changes on all its objects."""
_SETTING: Final = re.compile(
    r"/(conf|config|configuration|image|command|tls|listeners|logging|description|schedule|host|script/source)/"
    r"|(annotations|args|env|vars|version|settings|parameters|probe|loglevel|url|hostname|timeout|retention|ttl)/"
    r"|(conf|config|image)/."  # only the value: adding a field such as exporterImage may add a component
)
"""Fields that configure an application."""
_PLACEMENT: Final = re.compile("selector|affinity|toleration|labels|resources|storage|volume|placement|topology")
_AMOUNT: Final = re.compile(
    r"replica|count|size|scal|instance|shard|worker|parallel|concurren|node|zone|cpu|gpu|memory|disk|persist|priority"
    r"|class|queue|hostport|hostnet|inject|sidecar|enable|disable|pause|suspend|(?<!tls/)mode|profile|preset"
    r"|\d[mgt]i\b|(er|or|ent)s\W+(value/)?\d+\b|<bool>"
)
_NO_APPLICATION: Final = re.compile("(?i)helm|chart|release|upgrade|machine|node|x-k8s|policy|(job|run|/workflow)$")
"""Groups and kinds whose settings can install anything, replace nodes, change other pods or start another run."""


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
    before, after = _skipped_documents(base), _skipped_documents(release)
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
    for key in sorted((before.keys() & after.keys() & changed_keys) - referring_keys):
        gvk = after[key].data["apiVersion"], after[key].data["kind"]
        is_application = may_create_pods(*gvk) and not _NO_APPLICATION.search("/".join(gvk))
        if is_application and sorted(_pod_fields(_content(before[key]))) == sorted(_pod_fields(_content(after[key]))):
            restarts = list(_restarts(WorkloadKey(key[0], key[1], key[-1]), live))
            if None not in restarts:
                skipped_counts -= Counter([gvk])
                release = replace(release, restarted=(*release.restarted, *filter(None, restarts)))
    return replace(
        release, skipped_objects=skipped_objects, skipped_counts=skipped_counts, base_objects=base.skipped_objects
    )


def _pod_fields(data: object, path: str = "/") -> Iterator[tuple[str, str]]:
    """Yield the paths and values of a custom resource, except for settings that name no amount, place or switch."""
    children = list(data.items()) if isinstance(data, Mapping) else []
    if isinstance(data, list) and any(isinstance(each, Mapping) for each in data):
        children = [(f"[{value_at(each, ('name',)) or index}]", each) for index, each in enumerate(data)]
    value = "" if children or data == {} else f"<bool>{data}" if isinstance(data, bool) else str(data)
    is_image_or_url = re.fullmatch(r"[\w.-]+[:/][^\s=]+", value)
    is_opaque = is_image_or_url or path.endswith(("/description/", "/script/source/"))
    setting = _SETTING.search(path + value[:1])
    has_sections = re.search(r"(?m)^[\[<}]", value)  # otherwise, each unindented line of a file starts an entry
    for entry in [value] if has_sections else re.split(r"\n(?=\w)", re.sub(r"(?m)^ *#.*\n", "", value)):
        text = path if is_opaque else path + entry.lower()
        if not setting or _PLACEMENT.search(text) or _AMOUNT.search(text, setting.start()):
            yield path, entry.strip()
    if not _SETTING.search(path):
        yield path, ""
    for name, child in children:
        yield from _pod_fields(child, f"{path}{name}/".lower())


def _restarts(owner: WorkloadKey, live: Sequence[TopLevel]) -> Iterator[TopLevel | None]:
    """Yield each workload of an owner as a restart leaves it, or None if the operator replaces the pods itself."""
    name = owner.kind, owner.name
    owned = [obj for obj in live for each in obj.metadata.owner_references if (each.kind, each.name) == name]
    for obj in [obj for obj in owned if obj.namespace == owner.namespace] or owned:  # it may be cluster-scoped
        if isinstance(obj, ROLLOUT_KINDS):
            strategy = getattr(obj.spec, "update_strategy", None)
            spec = replace(obj.spec, template=replace(obj.spec.template, kschedctl_digest=CHANGED_DIGEST))
            yield None if strategy and strategy.type == "OnDelete" else replace(obj, spec=spec)
        elif isinstance(obj, Pod) and not obj.is_terminal:
            yield None


def _skipped_documents(manifest_set: ManifestSet) -> dict[tuple[str, str, int, str], ManifestDocument]:
    """Index documents by kind, namespace and name, with a number that tells namesakes apart."""
    documents: dict[tuple[str, str, int, str], ManifestDocument] = {}
    counts = Counter[tuple[str, str, str]]()
    for document in manifest_set.raw_input.documents if manifest_set.raw_input else ():
        if not document.object_indexes:
            metadata = mapping_at(document.data, "metadata")
            kind, namespace, name = document.data["kind"], str(metadata.get("namespace")), str(metadata.get("name"))
            counts[kind, namespace, name] += 1
            documents[kind, namespace, counts[kind, namespace, name], name] = document
    return documents


def _content(document: ManifestDocument | None) -> Mapping[str, Any] | None:
    if document is None:
        return None
    metadata = mapping_at(document.data, "metadata")
    labels = {key: value for key, value in mapping_at(metadata, "labels").items() if key not in _VERSION_LABELS}
    return {**document.data, "metadata": {**metadata, "labels": labels}}


def _references(data: object) -> Iterator[tuple[object, str]]:
    """Yield the kinds and names that a spec may refer to. A name without a kind may be a ConfigMap's or a Secret's."""
    values, seen_ids = [data], set[int]()
    while values:
        if isinstance(value := values.pop(), Mapping | list) and id(value) not in seen_ids:  # YAML aliases share parts
            seen_ids.add(id(value))
            values += value.values() if isinstance(value, Mapping) else value
            if isinstance(value, Mapping) and isinstance(name := value.get("name"), str):
                yield from ((str(value.get("kind", default)), name) for default in ("ConfigMap", "Secret"))


def unchanged_keys(base: ManifestSet, release: ManifestSet) -> set[WorkloadKey]:
    """Return the objects that are the same in both revisions, as findings name them."""
    before, after = _by_key(base), _by_key(release)
    changed_keys = {
        user_facing_key(obj) for key, obj in (*before.items(), *after.items()) if before.get(key) != after.get(key)
    }
    skipped_keys = {
        WorkloadKey(obj.kind, str(metadata.get("namespace") or release.namespace), str(metadata.get("name")))
        for obj in release.skipped_objects
        if obj.is_unchanged and (metadata := mapping_at(obj.data, "metadata"))
    }
    return {*map(user_facing_key, after.values()), *skipped_keys} - changed_keys


def _by_key(manifest_set: ManifestSet) -> Mapping[WorkloadKey, TopLevel]:
    return {workload_key(obj): obj for obj in manifest_set.objects}


def change_alone(release: ManifestSet, unchanged: set[WorkloadKey]) -> ManifestSet:
    """Return the changed objects. If workloads are among them, keep the other objects that their pods may need."""
    if release.raw_input is None:
        return release
    is_changed = [user_facing_key(obj) not in unchanged for obj in release.objects]
    has_pods = [isinstance(obj, (Pod, *WORKLOAD_TYPES)) for obj in release.objects]
    changes_pods = any(map(all, zip(is_changed, has_pods, strict=True)))
    is_kept = [changed or (changes_pods and not pods) for changed, pods in zip(is_changed, has_pods, strict=True)]
    kept, new_index = [i for i, keep in enumerate(is_kept) if keep], [0, *accumulate(map(int, is_kept))]
    skipped = [obj for obj in release.skipped_objects if not obj.is_unchanged or obj.api_version == "v1"]
    return replace(
        release,
        objects=tuple(release.objects[i] for i in kept),
        source_locations=tuple(release.source_locations[i] for i in kept),
        unknown_fields=[replace(f, index=new_index[f.index]) for f in release.unknown_fields if is_changed[f.index]],
        skipped_objects=skipped,
        skipped_counts=Counter((obj.api_version, obj.kind) for obj in skipped if not obj.is_unchanged),
        raw_input=release.raw_input.select(kept),
    )
