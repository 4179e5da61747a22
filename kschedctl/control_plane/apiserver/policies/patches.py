"""What patches wrote to the fields of a live object that its type lacks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from kschedctl.control_plane.admission.policy_reads import PolicyReads
from kschedctl.control_plane.apiserver.partial_document import is_omitted
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.objects.digests.template_digest import CONTAINER_LISTS
from kschedctl.objects.manifest_spec import PatchedPodSpec, pod_spec_of
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.parsing.line_map import FieldPath

_PARTLY_TYPED: Final = ("metadata", "spec", "template", *CONTAINER_LISTS)


class PatchedField(NamedTuple):
    """A field that a patch has set or removed.

    Attributes:
        prefix: Where the object has `patched`.
        patched: The known fields after that patch.
        path: The field in `patched`.
        names: The names on the way to the outermost omitted field that it affects.
    """

    prefix: FieldPath
    patched: Any
    path: FieldPath
    names: Sequence[str]

    def is_read_by(self, reads: PolicyReads) -> bool:
        """Return whether some expressions may depend on it."""
        return reads.is_redacted or reads.computes_fields or reads.names.issuperset(self.names)


def patched_fields(request: AdmissionRequest) -> list[PatchedField]:
    """Return the omitted fields of a request's object that patches wrote, in order."""
    obj = request.submitted
    if obj is None or request.subresource:
        return []
    spec = pod_spec_of(obj)
    prefix = () if request.key.kind == "Pod" else template_path(request.key.kind)
    edits = spec.edits if isinstance(spec, PatchedPodSpec) else ()
    fields = [field for patched, paths in edits for field in _omitted(obj, prefix, patched, paths)]
    if request.partial is not None:
        paths = [
            path for path in request.partial.whole_paths if not (spec and prefix and path[: len(prefix)] == prefix)
        ]
        fields += _omitted(obj, (), request.partial.new, paths)
    return fields


def _omitted(obj: TopLevel, prefix: FieldPath, patched: Any, paths: Sequence[FieldPath]) -> Iterator[PatchedField]:
    for path in paths:
        names = tuple(name for name in (*prefix, *path) if isinstance(name, str))
        starts = (names[:length] for length in range(1, len(names) + 1))
        omitted = next((start for start in starts if start[-1] == "volumes" or is_omitted(type(obj), start)), None)
        if omitted or ((not names or names[-1] in _PARTLY_TYPED) and -1 not in path):
            yield PatchedField(prefix, patched, path, omitted or names)


def with_patches(source: Any, fields: Sequence[PatchedField]) -> tuple[Any, set[str]]:
    """Return the source of an object with some patched fields, and the names of those that cannot be applied."""
    unknown: set[str] = set()
    for field in fields:
        patched = field.patched
        for name in reversed(field.prefix):
            patched = {name: patched}
        try:
            source = _copied(patched, source, (*field.prefix, *field.path))
        except (AttributeError, LookupError, TypeError):
            unknown.update(field.names[-1:])
    return source, unknown


def _copied(patched: Any, source: Any, path: FieldPath) -> Any:
    """Copy one field. List entries go by name, because the patched document may lack some."""
    if not path:
        return patched
    step = path[0]
    if isinstance(step, str):
        value = _copied((patched or {}).get(step), (source or {}).get(step), path[1:])
        return {name: item for name, item in {**(source or {}), step: value}.items() if item is not None}
    if step < 0:
        raise LookupError("the removed entry is not known")
    entries = list(source or ())
    index = next((i for i, entry in enumerate(entries) if entry["name"] == patched[step]["name"]), len(entries))
    entry = entries[index] if index < len(entries) else {"name": patched[step]["name"]}
    return [*entries[:index], _copied(patched[step], entry, path[1:]), *entries[index + 1 :]]
