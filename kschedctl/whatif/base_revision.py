"""Read the manifests of a change's base revision, and compare them with its own."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, BinaryIO

from msgspec.structs import replace

from kschedctl.errors import InputError, Place
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.content import RECURSIVE_SUFFIX, STDIN, Input, RenderedManifests
from kschedctl.sources.provenance import ManifestDocument
from kschedctl.whatif.manifests import ManifestSet, load_manifests
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.workload import user_facing_key

if TYPE_CHECKING:
    from kschedctl.sources.custom_workloads import PodTemplates


def check_base_exists(paths: Iterable[str]) -> None:
    """Reject a mistyped path, which would hide what the change deletes.

    Raises:
        InputError: A path does not exist.
    """
    for path in paths:
        if _is_on_disk(path) and not os.path.exists(path.removesuffix(RECURSIVE_SUFFIX)):
            hint = "If the base revision has no manifests, pass an empty file or directory."
            raise InputError("base revision not found", place=Place(file=path), hint=hint)


def load_base(
    paths: Sequence[str], namespace: str | None, pod_templates: PodTemplates | None, stdin: BinaryIO | None
) -> ManifestSet:
    """Like `load_manifests`, but accept empty input: the change may add the first manifest."""
    paths = [path for path in paths if not _is_empty(path)]
    return load_manifests(paths, namespace=namespace, pod_templates=pod_templates, stdin=stdin)


def pruned_objects(base: ManifestSet, release: ManifestSet) -> tuple[TopLevel, ...]:
    """Return the objects that only the base has. A custom resource that loses one of its templates stays."""
    kept_keys = set(map(user_facing_key, release.objects))
    return tuple(obj for obj in base.objects if user_facing_key(obj) not in kept_keys)


def without_unchanged_resources(base: ManifestSet, release: ManifestSet) -> ManifestSet:
    """Return the release without the skipped custom resources that the change leaves alone.

    What such a resource does is unknown, but the cluster already shows it. One that names a changed object, as a
    HelmRelease names its values and its source, counts as changed. So does each Secret, whose data is not kept.
    """
    before, after = _skipped_documents(base), _skipped_documents(release)
    changed_keys = {
        key
        for key in before.keys() | after.keys()
        if key[0] == "Secret" or key not in before or key not in after or before[key].data != after[key].data
    }
    changed_names = {name for *_, name in changed_keys}
    unchanged = Counter(
        (document.data["apiVersion"], document.data["kind"], document.place)
        for key, document in after.items()
        if key not in changed_keys
        and not is_upstream_group(document.data["apiVersion"])
        and changed_names.isdisjoint(_names_in(document.data.get("spec")))
    )
    skipped_objects = [
        obj for obj in release.skipped_objects if (obj.api_version, obj.kind, obj.place) not in unchanged
    ]
    skipped_counts = Counter((obj.api_version, obj.kind) for obj in skipped_objects)
    return replace(release, skipped_objects=skipped_objects, skipped_counts=skipped_counts)


def _skipped_documents(manifest_set: ManifestSet) -> dict[tuple[str, str, int, str], ManifestDocument]:
    """Index documents by kind, namespace and name, with a number that tells namesakes apart."""
    documents: dict[tuple[str, str, int, str], ManifestDocument] = {}
    counts = Counter[tuple[str, str, str]]()
    for document in manifest_set.raw_input.documents if manifest_set.raw_input else ():
        if not document.object_indexes:
            metadata = metadata if isinstance(metadata := document.data.get("metadata"), Mapping) else {}
            kind, namespace, name = document.data["kind"], str(metadata.get("namespace")), str(metadata.get("name"))
            counts[kind, namespace, name] += 1
            documents[kind, namespace, counts[kind, namespace, name], name] = document
    return documents


def _names_in(data: object) -> Iterator[str]:
    values, seen_ids = [data], set[int]()
    while values:
        if isinstance(value := values.pop(), Mapping | list) and id(value) not in seen_ids:  # YAML aliases share parts
            seen_ids.add(id(value))
            values += value.values() if isinstance(value, Mapping) else value
            if isinstance(value, Mapping) and isinstance(name := value.get("name"), str):
                yield name


def unchanged_keys(base: ManifestSet, release: ManifestSet) -> set[WorkloadKey]:
    """Return the objects that are the same in both revisions, as findings name them."""
    before, after = _by_key(base), _by_key(release)
    changed_keys = {
        user_facing_key(obj) for key, obj in (*before.items(), *after.items()) if before.get(key) != after.get(key)
    }
    return set(map(user_facing_key, after.values())) - changed_keys


def _by_key(manifest_set: ManifestSet) -> Mapping[WorkloadKey, TopLevel]:
    return {workload_key(obj): obj for obj in manifest_set.objects}


def _is_on_disk(path: str) -> bool:
    return path != STDIN and not isinstance(path, RenderedManifests)


def is_empty_directory(path: str) -> bool:
    """Return whether a path is a directory with nothing but hidden files, such as `.gitkeep`."""
    directory = path.removesuffix(RECURSIVE_SUFFIX)
    return os.path.isdir(directory) and all(name[0] == "." for *_, names in os.walk(directory) for name in names)


def _is_empty(path: str) -> bool:
    if is_empty_directory(path):
        return True
    if path == STDIN or (_is_on_disk(path) and not os.path.isfile(path)):  # a pipe can be read only once
        return False
    lines = bytes(Input.from_path(path, None).read()).decode(errors="replace").splitlines()
    return all(line.strip() in ("", "---") or line.startswith("#") for line in lines)
