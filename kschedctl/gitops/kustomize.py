"""Build a kustomization with the edits of a deploy tool."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final

import yaml

from kschedctl.gitops.documents import Object, dump, get, load, merged, strings_in
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.programs import Programs
from kschedctl.gitops.repository_files import KUSTOMIZATION_FILES, input_files, kustomization_in
from kschedctl.products.sync_errors import SyncErrorCode

_REMOTE_PREFIXES: Final = ("http://", "https://", "oci://", "ssh://", "git@", "git::", "github.com/", "github.com:")
_SETUP_ERRORS: Final = ("external plugins disabled", "unable to find plugin", "unable to run: 'helm", "requires helm")
"""Failures that depend on how Kustomize is installed."""


def read_kustomization(directory: Path) -> Object:
    """Return the content of a directory's kustomization file, if it has one."""
    path = kustomization_in(directory)
    try:
        return dict((path and load(path.read_bytes())) or {})
    except (yaml.YAMLError, TypeError, ValueError) as error:
        message = f"the kustomization file in {directory.name} is not a YAML mapping"
        raise RenderError(message, SyncErrorCode.BUILD_FAILED, str(error)) from None


def build(programs: Programs, root: Path, directory: Path, edits: Object, *, inflates_charts: bool = True) -> str:
    """Return the output of `kustomize build`. The directory needs no kustomization file if `edits` has resources."""
    content = _edited(read_kustomization(directory), edits)
    remote_references = _remote_references(root, directory, content)
    if remote_references:
        programs.require_network(remote_references[0])
    if not (programs.find("kustomize") or programs.find("kubectl")):
        raise RenderError("kustomize is not on PATH; install it or kubectl")
    directory = programs.writable(root, directory)
    path = kustomization_in(directory) or directory / KUSTOMIZATION_FILES[0]
    original = path.read_bytes() if path.exists() else None
    command = ["kustomize", "build"] if programs.find("kustomize") else ["kubectl", "kustomize"]
    command += ["--enable-helm"] if inflates_charts else []
    try:
        path.unlink(missing_ok=True)  # it may be a link
        path.write_text(dump([content]), "utf-8")
        return programs.run(command[0], *command[1:], "--load-restrictor=LoadRestrictionsNone", directory)
    except RenderError as error:
        if remote_references or not error.detail or any(text in error.detail for text in _SETUP_ERRORS):
            raise
        raise RenderError("kustomize build fails", SyncErrorCode.BUILD_FAILED, error.detail) from None
    finally:
        if original is None:
            path.unlink()
        else:
            path.write_bytes(original)


def selected_components(directory: Path, options: Object) -> list[str]:
    """Return the components of a Flux Kustomization or an Argo CD source."""
    names = get(options, "components", [])
    return [name for name in names if not options.get("ignoreMissingComponents") or (directory / name).exists()]


def _edited(content: Object, edits: Object) -> Object:
    for field, value in edits.items():
        if not value:
            continue
        if field in ("images", "replicas"):
            entries = (*get(content, field, []), *value)
            content[field] = list({entry["name"]: entry for entry in entries}.values())
        elif isinstance(value, list) and field != "buildMetadata":
            content[field] = get(content, field, []) + value
        else:
            content[field] = merged(content.get(field), value)
    return content


def _remote_references(root: Path, directory: Path, content: Object) -> Sequence[str]:
    """Return the URLs that a build may download."""
    references = list(_references(content))
    for path in sorted(input_files(root, (directory / name for name in references))):
        if path.name in KUSTOMIZATION_FILES:
            try:
                references += _references(read_kustomization(path.parent))
            except RenderError:
                continue  # the build reports it, if it reads that file
    return [name for name in references if name.startswith(_REMOTE_PREFIXES)]


def _references(content: Object) -> Iterable[str]:
    fields = ("resources", "bases", "components", "crds", "patchesStrategicMerge", "generators", "transformers")
    entries = [get(content, field) for field in (*fields, "openapi.path")]
    entries += (get(chart, field) for chart in get(content, "helmCharts", []) for field in ("repo", "valuesFile"))
    entries += (get(patch, "path") for patch in get(content, "patches", []))
    return (text for text in strings_in(entries) if "\n" not in text)
