"""Remove the values that a mutating policy injects, which can be as secret as a pod's environment."""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from kschedctl.cel.operators import tokenize
from kschedctl.objects.admission_policies import SCHEDULING_FIELDS, MutatingPolicySpec, MutationExpression

_OMITTED_FIELDS: Final = re.compile(r"\b(annotations|args|command|data|env|envFrom|httpHeaders|stringData)\b")


def without_injected_values(spec: MutatingPolicySpec) -> MutatingPolicySpec:
    """Keep only which scheduling fields the mutations and variables name, since they are never run."""
    injected = {literal for expression in spec.patch_expressions for literal in _string_literals(expression)}
    mutations = tuple(
        replace(
            mutation,
            apply_configuration=_reduce_patch(mutation.apply_configuration),
            json_patch=_reduce_patch(mutation.json_patch),
        )
        for mutation in spec.mutations
    )
    variables = tuple(replace(variable, expression=_field_list(variable.expression)) for variable in spec.variables)
    # A condition may test whether the value is already set. An empty one counts as a possible match.
    conditions = tuple(
        replace(condition, expression="") if _repeats_value(condition.expression, injected) else condition
        for condition in spec.match_conditions
    )
    return replace(spec, mutations=mutations, variables=variables, match_conditions=conditions)


def _reduce_patch(patch: MutationExpression | None) -> MutationExpression | None:
    return patch and MutationExpression(_field_list(patch.expression))


def _field_list(expression: str) -> str:
    """Return a text such as `[affinity, resources]`. An empty expression is redacted, and stays so."""
    return expression and f"[{', '.join(sorted({match[0] for match in SCHEDULING_FIELDS.finditer(expression)}))}]"


def _repeats_value(expression: str, injected: set[str]) -> bool:
    return bool(_OMITTED_FIELDS.search(expression) and injected & _string_literals(expression))


def _string_literals(expression: str) -> set[str]:
    literals = {text.lstrip("rRbB").strip("'\"") for kind, text in tokenize(expression) if kind == "string"}
    return literals - {"", "true", "false"}
