"""Expand ApplicationSets, as Argo CD's applicationset/ package does."""

from __future__ import annotations

import copy
import json
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any

from kschedctl.gitops.argo_cd.applications import IN_CLUSTER
from kschedctl.gitops.argo_cd.go_templates import evaluate
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import (
    Document,
    Object,
    data_of,
    get,
    in_namespace,
    load,
    map_strings,
    merged,
    strings_in,
)
from kschedctl.gitops.failures import RenderError
from kschedctl.products.sync_errors import SyncErrorCode


def render_application_set(checkout: Checkout, application_set: RenderedApplication) -> list[Document]:
    """Return the Applications of all generators."""
    spec = application_set.resource["spec"]
    type_fields = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Application"}
    applications: dict[str, Document] = {}
    for generator in spec["generators"]:
        overrides: Object = next(
            (options["template"] for options in generator.values() if get(options, "template")), {}
        )
        template = merged(spec["template"], _without_empty_values(overrides))
        parts = {"template": template, "patch": get(spec, "templatePatch", "")}
        for result in _fill(checkout, parts, _parameters(checkout, generator, spec), spec):
            application = type_fields | merged(result["template"], load(result["patch"]) or {})
            if (name := application["metadata"]["name"]) in applications:
                raise RenderError(f"it generates Application {name} twice", SyncErrorCode.TEMPLATE_FAILED)
            applications[name] = application
    return in_namespace(list(applications.values()), application_set.namespace)


def _without_empty_values(data: Any) -> Any:
    """Follow mergeGeneratorTemplate, which fills empty fields from the main template."""
    if not isinstance(data, dict):
        return data
    return {
        name: value if name == "valuesObject" else _without_empty_values(value)
        for name, value in data.items()
        if value
    }


def _fill(checkout: Checkout, template: Object, parameter_sets: list[Object], spec: Object) -> list[Object]:
    if spec.get("goTemplate"):
        is_strict = "missingkey=error" in get(spec, "goTemplateOptions", [])
        try:
            return evaluate(checkout.programs, template, parameter_sets, is_strict=is_strict)
        except RenderError as error:
            if "clusters" in strings_in(spec["generators"]):  # the real cluster Secrets may have the key
                error.sync_error = None
            raise

    def filled(values: dict[str, str], text: str) -> str:
        return re.sub(r"\{\{([^{}]*)\}\}", lambda match: values.get(match[1].strip(), match[0]), text)

    return [map_strings(template, partial(filled, _flattened(parameters))) for parameters in parameter_sets]


def _parameters(checkout: Checkout, generator: Object, spec: Object) -> list[Object]:
    (kind,) = generator.keys() - {"selector"}
    options = generator[kind] or {}
    if kind == "list":
        rows = [*get(options, "elements", []), *(load(get(options, "elementsYaml", "")) or [])]
    elif kind == "git":
        rows = list(_git_parameters(checkout, options))
    elif kind == "clusters":
        rows = list(_cluster_parameters(checkout, options))
    elif kind == "matrix":
        rows = list(_matrix_parameters(checkout, options, spec))
    elif kind == "merge":
        rows = _merge_parameters(checkout, options, spec)
    elif kind == "pullRequest":  # previews of other branches
        rows = []
    else:
        raise RenderError(f"the generator {kind} is not supported")
    if templates := options.get("values"):
        rows = [row | {"values": own} for row, own in zip(rows, _fill(checkout, templates, rows, spec), strict=True)]
    return [row for row in rows if _selects(generator.get("selector"), _flattened(row))]


def _matrix_parameters(checkout: Checkout, options: Object, spec: Object) -> Iterator[Object]:
    first, second = copy.deepcopy(options["generators"])
    rows = _parameters(checkout, first, spec)
    # These are filled in later, with the second generator's own parameters.
    values = {kind: {"values": entry.pop("values")} for kind, entry in second.items() if get(entry, "values")}
    for row, generator in zip(rows, _fill(checkout, second, rows, spec), strict=True):
        yield from (merged(other, row) for other in _parameters(checkout, merged(generator, values), spec))


def _merge_parameters(checkout: Checkout, options: Object, spec: Object) -> list[Object]:
    rows, *groups = (_parameters(checkout, generator, spec) for generator in options["generators"])
    for override in (row for group in groups for row in group):
        keys = {name: _flattened(override).get(name) for name in options["mergeKeys"]}
        rows = [merged(row, override) if keys.items() <= _flattened(row).items() else row for row in rows]
    return rows


def _git_parameters(checkout: Checkout, options: Object) -> Iterator[Object]:
    is_file = "files" in options
    entries = options.get("files") or options["directories"]
    root = checkout.git_source(
        options["repoURL"], str(options.get("revision") or ""), entries[0]["path"].split("/")[0]
    )

    def matching_paths(is_excluded: bool) -> set[Path]:
        patterns = [entry["path"].removeprefix("./") for entry in entries if bool(entry.get("exclude")) == is_excluded]
        if is_file:  # Git's patterns, in which * also matches a slash
            files = (path for path in root.rglob("*") if ".git" not in path.relative_to(root).parts)
            patterns += [pattern.replace("**/", "") for pattern in patterns]
            return {
                file
                for file in files
                if any(fnmatchcase(file.relative_to(root).as_posix(), pattern) for pattern in patterns)
            }
        return {path for pattern in patterns for path in root.glob(pattern.replace("**", "*")) if path.name[0] != "."}

    for path in sorted(path for path in matching_paths(False) - matching_paths(True) if path.is_file() == is_file):
        directory = PurePosixPath((path.parent if is_file else path).relative_to(root).as_posix())
        names = {"basename": directory.name} | ({"filename": path.name} if is_file else {})
        names |= {f"{field}Normalized": re.sub(r"[^-a-z0-9.]", "-", name.lower()) for field, name in names.items()}
        own: Object = {"path": {"path": str(directory), "segments": list(directory.parts), **names}}
        own = {options["pathParamPrefix"]: own} if options.get("pathParamPrefix") else own
        content = load(path.read_bytes()) or {} if is_file else {}
        yield from (entry | own for entry in (content if isinstance(content, list) else [content]))


def _cluster_parameters(checkout: Checkout, options: Object) -> Iterator[Object]:
    secrets = [
        obj
        for obj in checkout.objects.values()
        if get(obj, "metadata.labels", {}).get("argocd.argoproj.io/secret-type") == "cluster"
    ]
    clusters = [{"metadata": obj["metadata"], **data_of(obj)} for obj in secrets]
    if options.get("selector") and not clusters:
        raise RenderError("a cluster selector needs a path that has the clusters' Secrets, without their config")
    if not options.get("selector") and all(entry.get("server") != IN_CLUSTER for entry in clusters):
        clusters.append({"name": "in-cluster", "server": IN_CLUSTER})
    for entry in clusters:
        if _selects(options.get("selector"), get(entry, "metadata.labels", {})):
            yield {"project": ""} | entry | {"nameNormalized": re.sub(r"[^-a-z0-9.]", "-", entry["name"].lower())}


def _flattened(data: Any, prefix: str = "") -> dict[str, str]:
    """Return parameters under the names that templates without goTemplate use."""
    if not isinstance(data, dict | list):
        name = re.sub(r"\bpath\.segments\.(\d+)$", r"path[\1]", prefix[:-1])
        return {re.sub(r"\bpath\.path$", "path", name): data if isinstance(data, str) else json.dumps(data)}
    items = data.items() if isinstance(data, dict) else enumerate(data)
    return {name: text for key, value in items for name, text in _flattened(value, f"{prefix}{key}.").items()}


def _selects(selector: Object | None, labels: Object) -> bool:
    return get(selector, "matchLabels", {}).items() <= labels.items() and all(
        (labels.get(rule["key"]) in rule["values"] if rule.get("values") else rule["key"] in labels)
        == (rule["operator"] in ("In", "Exists"))
        for rule in get(selector, "matchExpressions", [])
    )
