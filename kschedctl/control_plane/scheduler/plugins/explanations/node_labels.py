"""Explain nodeSelector and required node affinity mismatches."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import COMPARISON_OPERATORS, Requirement, lenient_node_terms, required_node_affinity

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


def _mismatch(cause: Cause, requirement: str, actual: str) -> LabelMismatch:
    source = "nodeSelector" if cause.code == CauseCode.NODE_SELECTOR else "Node affinity"
    subject = f"{source} requires {requirement}"
    return LabelMismatch(subject, f"{subject}; node has {actual}", actual, cause)


def label_mismatches(spec: PodSpec, labels: dict[str, str], node_name: str) -> list[LabelMismatch]:
    """List the nodeSelector and required node affinity entries that a node does not match."""
    selector_mismatches = [
        _mismatch(Cause(CauseCode.NODE_SELECTOR, key), f"{key}={value}", _format_label(key, labels.get(key)))
        for key, value in (spec.node_selector or {}).items()
        if labels.get(key) != value
    ]
    required_selector = required_node_affinity(spec)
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
    if len(mismatches_by_term) == 1:
        return selector_mismatches + mismatches_by_term[0]
    subject = f"Node affinity requires {format_node_selector_terms(required_selector.node_selector_terms)}"
    return [*selector_mismatches, LabelMismatch(subject, subject + _actual_values(mismatches_by_term))]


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
    terms = required_selector.node_selector_terms
    subject = f"The scheduler profile's addedAffinity requires {format_node_selector_terms(terms)}"
    mismatches_by_term = [_term_mismatches(term, labels, node_name) or [] for term in terms]
    return subject, subject + _actual_values(mismatches_by_term)


def _term_mismatches(term: NodeSelectorTerm, labels: dict[str, str], node_name: str) -> list[LabelMismatch] | None:
    """List a term's unmet requirements, or return None if it matches."""
    unmet_requirements = []
    for expression in term.match_expressions:
        value = labels.get(expression.key)
        if not _accepts(expression, value):
            actual = _format_label(expression.key, value) + _non_integer_remark(expression, value)
            unmet_requirements.append(_affinity_mismatch(expression, actual))
    unmet_requirements += [
        _affinity_mismatch(field, f"name {node_name}") for field in term.match_fields if not _accepts(field, node_name)
    ]
    if unmet_requirements:
        return unmet_requirements
    is_valid_term = bool(lenient_node_terms(NodeSelector(node_selector_terms=(term,))))
    return None if is_valid_term else [LabelMismatch(_INVALID_TERM_MESSAGE, _INVALID_TERM_MESSAGE)]


def _affinity_mismatch(requirement: NodeSelectorRequirement, actual: str) -> LabelMismatch:
    cause = Cause(CauseCode.NODE_AFFINITY, requirement.key)
    return _mismatch(cause, f"{requirement.key} {_format_condition(requirement)}", actual)


def _accepts(requirement: NodeSelectorRequirement, label_value: str | None) -> bool:
    return Requirement(requirement.key, requirement.operator, requirement.values).accepts(label_value)


def _format_condition(requirement: NodeSelectorRequirement) -> str:
    operator = requirement.operator
    values = requirement.values
    condition = f"{operator} [{', '.join(values)}]" if values else operator
    if operator in COMPARISON_OPERATORS and any(parse_int(value) is None for value in values):
        return f"{condition} (not an integer, so it never matches)"
    return condition


def _non_integer_remark(requirement: NodeSelectorRequirement, label_value: str | None) -> str:
    """Return a remark if Gt or Lt fails only because the node's value is not an integer."""
    if requirement.operator not in COMPARISON_OPERATORS or label_value is None or parse_int(label_value) is not None:
        return ""
    return "" if any(parse_int(operand_text) is None for operand_text in requirement.values) else " (not an integer)"


def _format_label(label_key: str, label_value: str | None) -> str:
    return f"no {label_key} label" if label_value is None else f"{label_key}={label_value}"
