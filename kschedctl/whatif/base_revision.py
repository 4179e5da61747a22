"""Read the manifests of a change's base revision, and compare them with its own."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, BinaryIO

from kschedctl.errors import InputError, Place
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.content import RECURSIVE_SUFFIX, STDIN, Input, RenderedManifests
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


def _is_empty(path: str) -> bool:
    if os.path.isdir(directory := path.removesuffix(RECURSIVE_SUFFIX)):
        return not any(name[0] != "." for _, _, file_names in os.walk(directory) for name in file_names)
    if path == STDIN or (_is_on_disk(path) and not os.path.isfile(path)):  # a pipe can be read only once
        return False
    lines = bytes(Input.from_path(path, None).read()).splitlines()
    return all(line.strip() in (b"", b"---") or line.startswith(b"#") for line in lines)
