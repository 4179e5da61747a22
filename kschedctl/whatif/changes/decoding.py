"""Decode and check what a change writes, as `-f` does for a manifest."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from io import BytesIO
from typing import TYPE_CHECKING, Any

from kschedctl.control_plane.admission.validation.value_types import misspelled_fields
from kschedctl.control_plane.admission.validation.workloads import workload_problems
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.errors import InputError, InputErrors, UsageError
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.strategic_merge import is_directive
from kschedctl.sources.load import LoadedObjects, load
from kschedctl.sources.operators.embedded_template import embedded_template_path
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.validation.unknown_fields import unknown_fields

if TYPE_CHECKING:
    from kschedctl.sources.operators.custom_workloads import PodTemplates


class InvalidWriteError(UsageError):
    """A change writes an object that no API server accepts, and that cannot be simulated."""


def decode_manifest(manifest: Mapping[str, Any], failure: str, templates: PodTemplates | None = None) -> LoadedObjects:
    """Read a manifest.

    Raises:
        UsageError: It is malformed. The message starts with `failure`.
    """
    try:
        return load(["-"], check_fields=True, pod_templates=templates, stdin=BytesIO(json.dumps(manifest).encode()))
    except (InputError, InputErrors) as error:
        problem = error.problems[0] if isinstance(error, InputErrors) else error
        field = problem.place.field if problem.place else None
        raise UsageError(": ".join(filter(None, [failure, field, problem.message])), hint=problem.hint) from error


def check_field_names(
    kind: type[TopLevel] | None, old: Mapping[str, Any], new: Mapping[str, Any], failure: str
) -> None:
    """Check that a document or a patch adds no unknown field to `old`.

    Raises:
        InvalidWriteError: It does.
    """
    for path, hint in _unknown_fields(kind, new):
        old_names = (_names(old_path) for old_path, _ in _unknown_fields(kind, old))
        if _names(path) not in old_names:
            advice = "only a strategic merge patch has directives" if is_directive(str(path[-1])) else hint
            raise unknown_field_error(failure, path_text(path), advice)


def unknown_field_error(failure: str, field: str, hint: str | None) -> InvalidWriteError:
    """Return the error for a field that the API does not define."""
    return InvalidWriteError(f"{failure}: {field}: unknown field; {hint or 'correct or remove it'}")


def _unknown_fields(kind: type[TopLevel] | None, data: Mapping[str, Any]) -> Iterator[tuple[FieldPath, str | None]]:
    yield from unknown_fields(data, kind) if kind else ()
    yield from ((path, f'did you mean "{name}"?') for path, name in misspelled_fields(data))


def _names(path: FieldPath) -> FieldPath:
    """Drop list indexes, which a patch may shift."""
    return tuple(name for name in path if isinstance(name, str))


def check_workload(old: TopLevel | None, new: TopLevel, failure: str) -> None:
    """Check the counts, selector and strategy that a change gives a workload. A handwritten `old` may lack some.

    Raises:
        InvalidWriteError: No controller could run it.
    """
    if isinstance(new, WORKLOAD_TYPES) and embedded_template_path(new) is None:
        for problem in workload_problems(new):
            if not (isinstance(old, WORKLOAD_TYPES) and problem in workload_problems(old)):
                raise InvalidWriteError(f"{failure}: the API server would reject it: {problem}", hint=problem.hint)
