"""Validate a patched live object. It was valid, so what the input omits of it is no error."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.admission.feature_gates import AdmissionGates
from kschedctl.admission.refused_fields import field_tokens
from kschedctl.admission.rejection import FieldProblem, RuleViolation
from kschedctl.admission.validation.manifests import manifest_problems
from kschedctl.apiserver.partial_document import PartialDocument, is_omitted
from kschedctl.objects.field_errors import NOT_FOUND, REQUIRED_VALUE
from kschedctl.objects.json_patch import pointer, value_at
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.typed_decoding import decode

_INDEX: Final = re.compile(r"\[\d+\]")


def patch_violations(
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


def _identity(problem: FieldProblem) -> str:
    return _INDEX.sub("", str(problem))  # a patch may move the entries of a list


def _depends_on_omitted(problem: FieldProblem, kind: type[TopLevel], partial: PartialDocument) -> bool:
    path = tuple(field_tokens(problem.path))
    if problem.message.startswith(NOT_FOUND) and "volumeMounts" in path:
        return not partial.is_whole((*path[:-5], "volumes"))
    if partial.is_whole(path) or not is_omitted(kind, path):
        return False
    if any(written[:-1] == path and not _has(partial.new, written) for written in partial.whole_paths):
        return False  # the patch removes a part of it
    return problem.message.startswith(REQUIRED_VALUE) or (_has(partial.new, path[:-1]) and not _has(partial.new, path))


def _has(document: Mapping[str, Any], path: tuple[str | int, ...]) -> bool:
    return value_at(document, pointer(*path)) is not None
