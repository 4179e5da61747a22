"""Find the CEL expressions of a manifest that the API server cannot compile.

An error is never certain, because our CEL library is not that of the API server.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from kschedctl.cel.operators import tokenize
from kschedctl.cel.policy_scope import syntax_error
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.admission_registration import POLICY_TYPE, WEBHOOK_TYPES
from kschedctl.control_plane.admission.validation.devices import CLAIM_TYPES, CLASS_TYPE, device_selectors
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.object_types import type_of
from kschedctl.control_plane.apiserver.earlier_versions import Document
from kschedctl.errors import UnsupportedError

_EXPRESSIONS: Final = {
    POLICY_TYPE: (
        *(f"spec.{name}[].expression" for name in ("matchConditions", "variables", "validations")),
        *("spec.validations[].messageExpression", "spec.auditAnnotations[].valueExpression"),
    ),
    **dict.fromkeys(WEBHOOK_TYPES, ("webhooks[].matchConditions[].expression",)),
}


def expression_problems(document: Document) -> Problems:
    """Yield the errors of a policy, a webhook's conditions or device selectors. They do not show the expression."""
    manifest = Field("", document)
    for field, error in (*_policy_errors(manifest), *_selector_errors(manifest)):
        if error and "${" not in field.text:
            yield FieldProblem(field.path, f"Invalid value: compilation failed: {error}", "Correct the expression")


def _policy_errors(manifest: Field) -> Iterator[tuple[Field, str]]:
    declared = {name.text for name in manifest.each("spec.variables[].name")}
    for path in _EXPRESSIONS.get(type_of(manifest.value), ()):
        for field in filter(lambda each: each.text, manifest.each(path)):
            words = ["", *(text for kind, text in tokenize(field.text) if kind not in ("space", "comment"))]
            reads = (words[index : index + 4] for index in range(len(words) - 3))
            names = (name for before, *start, name in reads if start == ["variables", "."] and before != ".")
            undeclared = next((name for name in names if name.isidentifier() and name not in declared), None)
            yield field, f"undefined variable '{undeclared}'" if undeclared else syntax_error(field.text)


def _selector_errors(manifest: Field) -> Iterator[tuple[Field, str]]:
    if type_of(manifest.value) not in (CLASS_TYPE, *CLAIM_TYPES):
        return
    from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors  # few releases have devices

    selectors = DeviceSelectors(lists=True)
    for field in (selector.at("cel.expression") for selector in device_selectors(manifest)):
        with suppress(UnsupportedError):
            if problem := selectors.compile_problem(field.text):
                yield field, problem.message.removeprefix("compilation failed: ").partition("\n")[0]
