"""Validate a merged object. A valid manifest and a valid live object can have an invalid merge."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import FieldEdit, FieldProblem, RuleViolation
from kschedctl.control_plane.admission.validation.manifests import manifest_problems
from kschedctl.control_plane.admission.validation.workloads import workload_problems
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.merge.documents import KeptField, Merge
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import apply_patch, remove_op
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode
from kschedctl.sources.validation.auxiliary_objects import decode_auxiliary


def merge_violations(
    obj: TopLevel, merge: Merge, live: TopLevel | None, gates: AdmissionGates, request: str = "the apply"
) -> Iterator[RuleViolation]:
    """Yield the errors in the result of a merge, each with the kept field that causes it, if one does."""

    def problems_of(version: TopLevel, document: Mapping[str, Any]) -> list[FieldProblem]:
        problems = list(unusable_values(type(version), document))
        problems += workload_problems(version) if isinstance(version, WORKLOAD_TYPES) else ()
        return problems or manifest_problems(version, document, live, gates)

    def problems_without(field: KeptField) -> list[FieldProblem]:
        document = apply_patch(merge.merged, [remove_op(*field.path)])
        return problems_of(with_manifest(decode(document, type(obj)), document), document)

    for problem in problems_of(obj, merge.merged):
        field = next((field for field in merge.kept if problem not in problems_without(field)), None)
        if field is None:
            yield RuleViolation.of(problem, rule="apply-rejected")
            continue
        source = f"{field.setter} has set" if field.is_setting else "the API server has filled in"
        instruction = f"Remove {field.name} from the live object"
        yield RuleViolation.of(
            problem,
            rule="apply-rejected",
            origin=f"{request} keeps {field.name}, which {source}",
            hint=None,
            next_step=f"{instruction}, or give it a valid value in the manifest",
            edits=(FieldEdit(instruction, path_text(field.path)),),
        )


def unusable_values(kind: type[TopLevel], document: Mapping[str, Any]) -> Iterator[FieldProblem]:
    """Yield the errors that no object of the input may have, such as an HPA's minimum above its maximum."""
    if not KIND_BY_TYPE[kind].auxiliary:
        return
    try:
        decode_auxiliary(document, KIND_BY_TYPE[kind])
    except SchemaMismatchError as error:
        yield from (FieldProblem(path_text(mismatch.path), mismatch.message) for mismatch in error.mismatches)
