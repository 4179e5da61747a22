"""Explain nodeSelector and required node affinity mismatches."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from kschedctl.objects.go_semantics import parse_int
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import COMPARISON_OPERATORS, Requirement, lenient_node_terms
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode

_NO_TERMS_MESSAGE = "Required node affinity has no terms, so it matches no node"
_INVALID_TERM_MESSAGE = "Node affinity term is empty or invalid, so it matches no node"


class LabelMismatch(Struct, frozen=True):
    """A requirement that a node does not meet.

    Attributes:
        subject: The requirement, worded the same for every node.
        text: The requirement together with this node's value.
        actual: This node's value alone.
        cause: The same as data.
    """

    subject: str
    text: str
    actual: str = ""
    cause: Cause = Cause(CauseCode.NODE_AFFINITY)


def _mismatch(cause: Cause, requirement: str, actual_label_text: str, value_remark: str = "") -> LabelMismatch:
    constraint_source = "nodeSelector" if cause.code == CauseCode.NODE_SELECTOR else "Node affinity"
    mismatch_subject = f"{constraint_source} requires {requirement}"
    return LabelMismatch(
        mismatch_subject,
        f"{mismatch_subject}; node has {actual_label_text}{value_remark}",
        actual_label_text + value_remark,
        cause,
    )


def label_mismatches(spec: PodSpec, labels: dict[str, str], node_name: str) -> list[LabelMismatch]:
    """List the nodeSelector and required node affinity entries that a node does not match."""
    selector_mismatches = [
        _mismatch(
            Cause(CauseCode.NODE_SELECTOR, label_key),
            f"{label_key}={label_value}",
            _format_label(label_key, labels.get(label_key)),
        )
        for label_key, label_value in (spec.node_selector or {}).items()
        if labels.get(label_key) != label_value
    ]
    required_selector = spec.affinity.node_affinity.required if spec.affinity and spec.affinity.node_affinity else None
    if required_selector is None:
        return selector_mismatches
    if not any(term.match_expressions or term.match_fields for term in required_selector.node_selector_terms):
        return [*selector_mismatches, LabelMismatch(_NO_TERMS_MESSAGE, _NO_TERMS_MESSAGE)]
    mismatches_by_term: list[list[LabelMismatch]] = []
    for term in required_selector.node_selector_terms:
        term_mismatches = _term_mismatches(term, labels, node_name)
        if term_mismatches is None:
            return selector_mismatches
        mismatches_by_term.append(term_mismatches)
    return selector_mismatches + (
        mismatches_by_term[0]
        if len(mismatches_by_term) == 1
        else [_no_term_matches(required_selector, mismatches_by_term)]
    )


def _no_term_matches(required_selector: NodeSelector, mismatches_by_term: list[list[LabelMismatch]]) -> LabelMismatch:
    """Describe a node that matches none of several alternative terms."""
    mismatch_subject = f"Node affinity requires {format_node_selector_terms(required_selector.node_selector_terms)}"
    return LabelMismatch(mismatch_subject, mismatch_subject + _actual_values(mismatches_by_term))


def _actual_values(mismatches_by_term: list[list[LabelMismatch]]) -> str:
    actual_label_texts = dict.fromkeys(
        mismatch.actual for term_mismatches in mismatches_by_term for mismatch in term_mismatches if mismatch.actual
    )
    return f"; node has {', '.join(actual_label_texts)}" if actual_label_texts else ""


def format_node_selector_terms(terms: Sequence[NodeSelectorTerm]) -> str:
    """Format alternative terms: `pool In [a] and disk Exists, or zone In [b]`."""
    term_texts = [
        " and ".join(
            f"{requirement.key} {_format_condition(requirement)}"
            for requirement in (*term.match_expressions, *term.match_fields)
        )
        for term in terms
    ]
    return ", or ".join(filter(None, term_texts))


def added_affinity_mismatch(
    required_selector: NodeSelector, labels: dict[str, str], node_name: str
) -> tuple[str, str]:
    """Return the subject and text for a node that fails the profile's addedAffinity."""
    mismatch_subject = (
        "The scheduler profile's addedAffinity requires "
        f"{format_node_selector_terms(required_selector.node_selector_terms)}"
    )
    mismatches_by_term = [
        _term_mismatches(term, labels, node_name) or [] for term in required_selector.node_selector_terms
    ]
    return mismatch_subject, mismatch_subject + _actual_values(mismatches_by_term)


def _term_mismatches(term: NodeSelectorTerm, labels: dict[str, str], node_name: str) -> list[LabelMismatch] | None:
    """List a term's unmet requirements, or return None if it matches."""
    unmet_requirements = [
        _mismatch(
            Cause(CauseCode.NODE_AFFINITY, expression.key),
            f"{expression.key} {_format_condition(expression)}",
            _format_label(expression.key, labels.get(expression.key)),
            _non_integer_remark(expression, labels.get(expression.key)),
        )
        for expression in term.match_expressions
        if not _accepts(expression, labels.get(expression.key))
    ]
    unmet_requirements += [
        _mismatch(
            Cause(CauseCode.NODE_AFFINITY, field_requirement.key),
            f"{field_requirement.key} {_format_condition(field_requirement)}",
            f"name {node_name}",
        )
        for field_requirement in term.match_fields
        if not _accepts(field_requirement, node_name)
    ]
    if unmet_requirements:
        return unmet_requirements
    is_valid_term = bool(lenient_node_terms(NodeSelector(node_selector_terms=(term,))))
    return None if is_valid_term else [LabelMismatch(_INVALID_TERM_MESSAGE, _INVALID_TERM_MESSAGE)]


def _accepts(requirement: NodeSelectorRequirement, label_value: str | None) -> bool:
    return Requirement(requirement.key, requirement.operator, requirement.values).accepts(label_value)


def _format_condition(requirement: NodeSelectorRequirement) -> str:
    condition = (
        f"{requirement.operator} [{', '.join(requirement.values)}]" if requirement.values else requirement.operator
    )
    if requirement.operator in COMPARISON_OPERATORS and any(
        parse_int(label_value) is None for label_value in requirement.values
    ):
        return f"{condition} (not an integer, so it never matches)"
    return condition


def _non_integer_remark(requirement: NodeSelectorRequirement, label_value: str | None) -> str:
    """Return a remark if Gt or Lt fails only because the node's value is not an integer."""
    if requirement.operator not in COMPARISON_OPERATORS or label_value is None or parse_int(label_value) is not None:
        return ""
    return "" if any(parse_int(operand_text) is None for operand_text in requirement.values) else " (not an integer)"


def _format_label(label_key: str, label_value: str | None) -> str:
    return f"no {label_key} label" if label_value is None else f"{label_key}={label_value}"
