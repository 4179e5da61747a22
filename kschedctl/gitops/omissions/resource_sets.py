"""Doubt a change to the files that a ResourceSet of the Flux Operator may deploy. Only its inputs are filled in."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from typing import Final

from kschedctl.gitops.documents import Object, get, key_of, objects_in, parse, split_documents
from kschedctl.gitops.omissions.ignored_manifests import is_manifest
from kschedctl.gitops.omissions.omission import Omission, resource_subject
from kschedctl.gitops.omissions.revisions import Revisions
from kschedctl.gitops.repository_files import KUSTOMIZATION_FILES, input_files

_RESOURCE_SET: Final = ("fluxcd.controlplane.io", "ResourceSet")
_PATH_IN_TEXT: Final = re.compile(r"""(?m)^ *+(?:path: ++["']?(?!/["']? *$)|chart: ++["']?(?=\./))([^\n"'#]+)""")
_KIND_IN_TEXT: Final = re.compile(r"""\bkind: +["']?(Kustomization|HelmRelease)\b""")
_SIBLING_IN_TEXT: Final = re.compile(r"""(?<![\w./])\.\./(?:<<[^<>\n]*>>|[^\s"',\]])+""")
_INPUT: Final = re.compile(r"<<-? *inputs\.([\w.]+) *(?:\| *(?:s?quote|default [^|<>]*+) *)?-?>>")
_VARIABLE: Final = re.compile(r"<<|\$\{")


def unread_by_resource_sets(revisions: Revisions) -> Iterator[Omission]:
    """Yield each ResourceSet with a path that leads to a changed file that nothing reads."""
    documents = (document for _, application in revisions.selected() for document in application.documents)
    omissions = {}
    for resource_set in (obj for obj in objects_in(documents) if key_of(obj)[:2] == _RESOURCE_SET):
        prefixes = {prefix for path in _paths(resource_set) for prefix in _fixed_prefixes(path, resource_set)}
        if names := revisions.unread_changes(_reached_files(revisions, prefixes)):
            subject = resource_subject(resource_set)
            reason = f"ResourceSet {subject.name} may deploy the changed file {names[0]}, and is not rendered"
            omissions[subject] = Omission(subject, reason)
    yield from omissions.values()


def _paths(resource_set: Object) -> Iterator[str]:
    for holder in (get(resource_set, "spec"), *_list_at(resource_set, "spec.steps")):
        for resource in _list_at(holder, "resources"):
            yield from _directories_of(resource)
        for text in split_documents(str(get(holder, "resourcesTemplate", ""))):
            for path in map(str.strip, _PATH_IN_TEXT.findall(text) if _KIND_IN_TEXT.search(text) else ()):
                yield path
                yield from (f"{path}/{component}" for component in _SIBLING_IN_TEXT.findall(text))


def _directories_of(resource: object) -> Iterator[str]:
    """Yield the directories of a repository that a Kustomization or a HelmRelease reads."""
    kind = get(resource, "kind")
    if kind == "Kustomization" and isinstance(path := get(resource, "spec.path"), str):
        yield path
        yield from (f"{path}/{component}" for component in _list_at(resource, "spec.components"))
    elif kind == "HelmRelease" and isinstance(path := get(resource, "spec.chart.spec.chart"), str) and "/" in path:
        yield path
        files = map(str, _list_at(resource, "spec.chart.spec.valuesFiles"))
        yield from filter(None, map(os.path.dirname, files))


def _list_at(data: object, path: str) -> list[object]:
    return value if isinstance(value := get(data, path), list) else []


def _fixed_prefixes(path: str, resource_set: Object) -> Iterator[str]:
    """Yield how the names below a path start, for each listed input. A provider may add any other."""
    inputs = [] if get(resource_set, "spec.inputsFrom") else _list_at(resource_set, "spec.inputs")
    for each in [_filled_in(path, entry) for entry in inputs] or [path]:
        prefix, *rest = _VARIABLE.split(each, maxsplit=1)
        directory, _, start = prefix.rpartition("/") if rest else (prefix, "", "")
        directory = os.path.normpath(directory.lstrip("/"))
        yield start if directory == "." else f"{directory}/{start}"


def _filled_in(path: str, inputs: object) -> str:
    def value_of(match: re.Match[str]) -> str:
        value = get(inputs, match[1])
        return value if value and isinstance(value, str) else match[0]

    return _INPUT.sub(value_of, path)


def _reached_files(revisions: Revisions, prefixes: set[str]) -> set[str]:
    """Return the files below some prefixes, and those that the Flux resources among them deploy in turn."""
    names = set[str]()
    seen = set[str]()
    while prefixes:
        seen |= prefixes
        new_names = {name for prefix in prefixes for name in _files(revisions, prefix)} - names
        names |= new_names
        paths = (path for obj in _flux_resources(revisions, new_names) for path in _directories_of(obj))
        prefixes = {prefix for path in paths for prefix in _fixed_prefixes(path, {})} - seen - {""}
    return names


def _flux_resources(revisions: Revisions, names: set[str]) -> Iterator[Object]:
    paths = (revisions.head_tree.root / name for name in names if name.endswith((".yaml", ".yml")))
    texts = (path.read_text("utf-8", "replace") for path in paths if path.is_file() and not path.is_symlink())
    return objects_in(document for text in texts if ".toolkit.fluxcd.io" in text for document in parse(text))


def _files(revisions: Revisions, prefix: str) -> Iterator[str]:
    """Yield the files below a prefix, and what their kustomizations name. Of the whole repository, only manifests."""
    for tree in (revisions.head_tree, revisions.base_tree):
        paths = [tree.root / name for name in tree.names if name.startswith(prefix)]
        paths = paths if prefix else list(filter(is_manifest, paths))
        named = input_files(tree.root, (path for path in paths if path.name in KUSTOMIZATION_FILES), ())
        yield from (path.relative_to(tree.root).as_posix() for path in {*paths, *named} if path.suffix != ".md")
