"""Validate a patched live object. It was valid, so what the input omits of it is no error."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.refused_fields import field_tokens
from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.validation.manifests import manifest_problems
from kschedctl.control_plane.apiserver.partial_document import PartialDocument, is_omitted
from kschedctl.control_plane.apiserver.variable_clashes import changed_sources, clash
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.apps import CronJob
from kschedctl.objects.field_errors import NOT_FOUND, REQUIRED_VALUE
from kschedctl.objects.manifest_spec import ManifestPodSpec, PatchedPodSpec, pod_spec_of, with_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import pointer, value_at
from kschedctl.sources.applied.variable_sources import LITERAL
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.typed_decoding import decode
from kschedctl.sources.parsing.untyped_data import mapping_at, overlay

_INDEX: Final = re.compile(r"\[\d+\]")
_JOB_SPEC: Final = ("spec", "jobTemplate", "spec")
_HANDLER_OWNERS: Final = ("livenessProbe", "readinessProbe", "startupProbe", "postStart", "preStop")
_HANDLERS: Final = ("exec", "grpc", "httpGet", "sleep", "tcpSocket")


def patch_violations(
    obj: TopLevel, partial: PartialDocument, live: TopLevel | None, exported: Mapping[str, Any], gates: AdmissionGates
) -> Iterator[RuleViolation]:
    """Yield the errors that a patch causes, or else one that it may cause. Only an export has the whole object."""
    partial = _with_job_settings(partial, exported)
    errors = list(_new_errors(obj, partial, live, gates)) or list(_variable_clashes(partial, live))
    yield from errors or _possible_clashes(partial, live)
    if not (errors or exported or partial.is_whole(_JOB_SPEC)) and _drops_indexes(obj, live):
        yield RuleViolation(
            path_text(_JOB_SPEC),
            "successPolicy and maxFailedIndexes may not exceed the completions, and the input does not show them",
            rule="apply-rejected",
            is_certain=False,
            next_step="Pass the object's manifest with -f",
        )


def _drops_indexes(obj: TopLevel, live: TopLevel | None) -> bool:
    """Return whether a patch takes indexes from the Jobs of a CronJob that is in the cluster."""
    if not (isinstance(obj, CronJob) and isinstance(live, CronJob)) or live.metadata.is_handwritten:
        return False
    old, new = (each.spec.job_template.spec for each in (live, obj))
    has_fewer = new.completion_mode != "Indexed" or (new.completions or 0) < (old.completions or 0)
    return old.completion_mode == "Indexed" and has_fewer


def _with_job_settings(partial: PartialDocument, exported: Mapping[str, Any]) -> PartialDocument:
    """Add the Job settings of an exported CronJob, such as `successPolicy`, that the patch leaves alone."""
    settings = {
        name: value
        for name, value in mapping_at(exported, *_JOB_SPEC).items()
        if is_omitted(CronJob, path := (*_JOB_SPEC, name))
        and not any(written[: len(path)] == path[: len(written)] for written in partial.whole_paths)
    }
    if not settings:
        return partial
    added = {"spec": {"jobTemplate": {"spec": settings}}}
    return replace(partial, old=overlay(added, partial.old), new=overlay(added, partial.new))


def _variable_clashes(partial: PartialDocument, live: TopLevel | None) -> Iterator[RuleViolation]:
    """Yield the variables that keep their live source. After an earlier write, that source may be gone."""
    if live is None or isinstance(pod_spec_of(live), ManifestPodSpec | PatchedPodSpec):
        return
    for variable, source in changed_sources(partial.new, live):
        parent = variable.path if LITERAL in (variable.source, source.field) else (*variable.path, "valueFrom")
        if _keeps_omitted_fields(partial, parent):
            field = "valueFrom" if variable.source == LITERAL else source.field
            origin = f"the live variable has a {source.field}, and a patch keeps the fields that it does not name"
            yield clash(variable, source, origin, f"Add {field}: null to the patch")


def _new_errors(
    obj: TopLevel, partial: PartialDocument, live: TopLevel | None, gates: AdmissionGates
) -> Iterator[RuleViolation]:
    """Yield the errors that the known fields have only after the patch."""

    def problems(typed: TopLevel, document: Mapping[str, Any]) -> list[FieldProblem]:
        return manifest_problems(with_manifest(typed, document), document, live, gates)

    if not (new_problems := problems(obj, partial.new)):
        return
    earlier = Counter(map(_identity, problems(decode(partial.old, type(obj)), partial.old)))
    # A template can be whole without being written, and a handwritten one need not be valid.
    written = replace(
        partial, whole_paths=tuple(path for path in partial.whole_paths if path and path[-1] != "template")
    )
    for problem in new_problems:
        if earlier[_identity(problem)] and not written.is_whole(tuple(field_tokens(problem.path))):
            earlier[_identity(problem)] -= 1
        elif _depends_on_omitted(problem, type(obj), partial):
            yield RuleViolation(
                problem.path,
                f"{problem.message}, unless the live object has what is missing, which the input does not show",
                rule="apply-rejected",
                is_certain=False,
                next_step="Pass the object's manifest with -f, or add the missing field to the patch",
            )
        else:
            yield RuleViolation.of(problem, rule="apply-rejected")


def _possible_clashes(partial: PartialDocument, live: TopLevel | None) -> Iterator[RuleViolation]:
    """Yield the first write to a pod template that is invalid next to a field which the input omits."""
    if not isinstance(live, WORKLOAD_TYPES):
        return
    spec_path = (*template_path(type(live).__name__), "spec")
    has_references = bool(pod_template(live).kschedctl_references)
    for path in partial.whole_paths:
        if path[: len(spec_path)] != spec_path or partial.is_whole(spec_path):
            continue
        if path[len(spec_path)] == "volumes":
            error = _volume_clash(partial, spec_path, path, has_references=has_references)
        else:
            error = _container_clash(partial, path)
        if error:
            yield RuleViolation(
                path_text(token for token in path if token != -1),
                f"{error}, which the input does not show",
                rule="apply-rejected",
                is_certain=False,
                next_step="Pass the object's manifest with -f, or let the patch remove what it replaces",
            )
            return


def _volume_clash(partial: PartialDocument, spec_path: FieldPath, path: FieldPath, *, has_references: bool) -> str:
    """Describe the possible error of a write to `volumes`. A patch that edits the mounts too is taken to be whole."""
    if partial.is_whole((*spec_path, "containers")) or any("volumeMounts" in other for other in partial.whole_paths):
        return ""
    entry = path[: len(spec_path) + 2]
    if entry[-1] == -1:
        return "a volume may not be deleted if a container mounts it"
    name = value_at(partial.new, pointer(*entry, "name")) if isinstance(entry[-1], int) else None
    old_volumes = Field("", value_at(partial.old, pointer(*spec_path, "volumes"))).items
    is_known = any(volume["name"].text == name for volume in old_volumes)
    # The input omits the volumes of ConfigMaps and Secrets, and keeps only the names of those objects.
    if name and has_references and not is_known and _keeps_omitted_fields(partial, entry):
        return f"may not specify more than 1 volume type, if volume {name} already has another"
    return ""


def _container_clash(partial: PartialDocument, path: FieldPath) -> str:
    """Describe the possible error of a write to a field that excludes its siblings."""
    for depth in range(1, len(path)):
        if _has(partial.old, path[: depth + 1]) or not _keeps_omitted_fields(partial, path[:depth]):
            continue
        if path[depth - 1] in _HANDLER_OWNERS and path[depth] in _HANDLERS:
            return f"may not specify more than 1 handler type, if the live {path[depth - 1]} has another"
        if path[depth] == "valueFrom":
            return "may not be specified if the live variable has a value or another source"
    return ""


def _keeps_omitted_fields(partial: PartialDocument, parent: FieldPath) -> bool:
    """Return whether a patch merges into an object, and removes none of its fields."""
    return not (partial.is_whole(parent) or _removes_field_of(partial, parent))


def _removes_field_of(partial: PartialDocument, parent: FieldPath) -> bool:
    return any(path[:-1] == parent and not _has(partial.new, path) for path in partial.whole_paths)


def _identity(problem: FieldProblem) -> str:
    return _INDEX.sub("", str(problem))  # a patch may move the entries of a list


def _depends_on_omitted(problem: FieldProblem, kind: type[TopLevel], partial: PartialDocument) -> bool:
    path = tuple(field_tokens(problem.path))
    if problem.message.startswith(NOT_FOUND) and "volumeMounts" in path:
        return not partial.is_whole((*path[:-5], "volumes"))
    if partial.is_whole(path) or not is_omitted(kind, path):
        return False
    if _removes_field_of(partial, path):
        return False
    return problem.message.startswith(REQUIRED_VALUE) or (_has(partial.new, path[:-1]) and not _has(partial.new, path))


def _has(document: Mapping[str, Any], path: tuple[str | int, ...]) -> bool:
    return value_at(document, pointer(*path)) is not None
