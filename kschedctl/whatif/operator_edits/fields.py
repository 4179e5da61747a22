"""Object to every changed field of a running resource that is not of a known kind."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.errors import InputError
from kschedctl.objects.references import stored_form
from kschedctl.products.operator_behavior import COMMON_EDITS, STORAGE_FIELDS
from kschedctl.sources.operators.custom_workloads import PodTemplateRule, TemplateSource
from kschedctl.sources.operators.embedded_template import BadValueError, EmbeddedTemplate
from kschedctl.sources.operators.rows import KindRows
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.untyped_data import scalars_in, value_at
from kschedctl.whatif.operator_edits.edit import ResourceEdit

_PRINTABLE: Final = re.compile(r"\d{1,6}(\.\d+)*([A-Za-z]{1,2})?|True|False")
"""Other values may be credentials."""
_PROBE: Final = 0.123
"""A value that no manifest has, and that has the wrong type for most fields."""
_CONTAINER_SETTING: Final = re.compile(r"(.*/(?:containers|initContainers)/[^/]+/)(?:args|command|imagePullPolicy)/")
"""Derived pods leave these out, so they count as read if their container is."""


def check_fields(edit: ResourceEdit, templates: Sequence[EmbeddedTemplate], sources: Sequence[TemplateSource]) -> None:
    """Check the differences from the base revision or the live resource."""
    behavior = edit.behavior
    vendor = ".".join(edit.document["apiVersion"].partition("/")[0].split(".")[-2:])
    harmless = "|".join([behavior.settings, *(() if behavior.kinds else _described_fields(sources))])
    # All of a verbatim template is simulated, and so is all of a new group of pods.
    simulated = [template.path for template in templates if not (template.is_synthesized or behavior.is_job)]
    new_groups = [
        template.path[:3]
        for template in templates
        if template.running and not template.running.names and not behavior.is_job
        if len(template.path) > 2 and isinstance(template.path[2], int)
    ]
    for field, leaf in edit.changed_fields.items():
        if re.search(behavior.editable, field) or leaf.path[:3] in new_groups:
            continue
        if leaf.path[0] == "metadata":
            is_known = vendor not in field
        elif re.search(STORAGE_FIELDS, field):  # sizes are compared with the PVCs
            is_known = behavior.expands_claims and leaf.path[-1] in ("size", "storage") and field in edit.fields
            is_known = is_known and _is_read(edit, field, sources)
        elif behavior.is_job:
            is_known = False
        elif any(leaf.path[: len(path)] == path for path in simulated):
            is_known = True
        elif re.search(harmless, field):
            is_known = not _is_doubtful_setting(edit, field)
        else:
            is_known = bool(re.search(COMMON_EDITS, field)) and _is_read(edit, field, sources)
        if not is_known:
            edit.object_to(leaf.path, f"The field {path_text(leaf.path)} {_change(edit, field)}.")
    is_compared = bool(edit.base or edit.live)
    is_current = all(template.running.is_current if template.running else is_compared for template in templates)
    if edit.changed_fields or not is_current:
        for path, evidence in edit.pauses.items():
            edit.object_to(path, evidence)


def _is_doubtful_setting(edit: ResourceEdit, field: str) -> bool:
    """Judge only the new lines, because a value can be a whole configuration file."""
    old_lines, new_lines = (
        set(str(fields[field].value).lower().splitlines()) if field in fields else set()
        for fields in (edit.earlier_fields, edit.fields)
    )
    return any(re.search(edit.behavior.doubtful_settings, field + line) for line in new_lines - old_lines or [""])


def _is_read(edit: ResourceEdit, field: str, sources: Sequence[TemplateSource]) -> bool:
    """Return whether the derived pods depend on a field, by deriving them with another value in it."""
    if field not in edit.fields or re.search(edit.behavior.read_by_others, field):
        return True  # the removal of a field that nothing reads is harmless too
    container = _CONTAINER_SETTING.match(field)
    leaf = edit.fields.get(f"{container[1]}name/" if container else field, edit.fields[field])
    document = dict(edit.document)
    if leaf.path[-1] == "version":  # an image beside it would hide that it is read
        document = _with_value(document, (*leaf.path[:-1], "image"), None)
    try:
        return _derived(_with_value(document, leaf.path, _PROBE), edit, sources) != _derived(document, edit, sources)
    except (BadValueError, InputError):
        return True


def _with_value(data: Any, path: FieldPath, value: object) -> Any:
    """Copy only along the path, so that a YAML alias elsewhere keeps its value."""
    key, *rest = path
    changed = copy(data)
    changed[key] = _with_value(data[key], tuple(rest), value) if rest else value
    return changed


def _derived(
    document: Mapping[str, Any], edit: ResourceEdit, sources: Sequence[TemplateSource]
) -> list[EmbeddedTemplate]:
    templates: list[EmbeddedTemplate] = []
    for source in sources:
        if isinstance(source, KindRows):
            templates += source.pod_templates(document, edit.related)
        else:
            templates += source.pod_templates(document)
    return [replace(template, unmodeled=(), row_gaps=()) for template in templates]


def check_new_secrets(edit: ResourceEdit, templates: Sequence[EmbeddedTemplate]) -> None:
    """Object to a Secret that the edit adds, unless something shows that it exists. No input lists Secrets."""
    workloads = filter(None, map(edit.running.workload_of, templates))
    shows_mounts = any(pod_template(workload).kschedctl_references for workload in workloads)
    earlier_values = [leaf.value for leaf in edit.earlier_fields.values()]
    for field, (path, name, parent) in edit.fields.items():
        if not (name and re.search(edit.behavior.secrets, field)) or value_at(parent, ("optional",)):
            continue
        if edit.base or edit.live:
            is_new = name not in earlier_values
        else:
            is_new = shows_mounts and bool(re.search(edit.behavior.mounted_secrets, field))
        if is_new and stored_form(f"Secret/{name}") not in edit.known_secrets:
            edit.object_to(
                path,
                f"The field {path_text(path)} names a Secret that no workload uses and the release lacks.",
                next_step="Check that this Secret exists, or add it to the release",
            )


def _described_fields(sources: Sequence[TemplateSource]) -> Iterator[str]:
    """Yield a pattern for each field that the user's rows read or ignore."""
    for source in sources:
        if isinstance(source, PodTemplateRule):
            yield from (re.escape(f"/{path[-1]}/") + "$" for path in source.replicas if path)
        for path, value in scalars_in(source.definition) if isinstance(source, KindRows) else ():
            if path[-1] not in ("at", "each", "when", "placement") and str(value).startswith(("/", "$/")):
                yield re.escape(f"{value.removeprefix('$')}/")


def _change(edit: ResourceEdit, field: str) -> str:
    if field not in edit.fields or field not in edit.earlier_fields:
        return "is added" if field in edit.fields else "is removed"
    old, new = (str(fields[field].value) for fields in (edit.earlier_fields, edit.fields))
    is_printable = all(map(_PRINTABLE.fullmatch, (old, new))) and not re.search("(?i)pass|secret|token|key", field)
    return f"changes from {old} to {new}" if is_printable else "changes"
