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


def _mismatch(cause: Cause, requirement: str, actual: str, remark: str = "") -> LabelMismatch:
    source = "nodeSelector" if cause.code == CauseCode.NODE_SELECTOR else "Node affinity"
    subject = f"{source} requires {requirement}"
    return LabelMismatch(subject, f"{subject}; node has {actual}{remark}", actual + remark, cause)


def label_mismatches(spec: PodSpec, labels: dict[str, str], name: str) -> list[LabelMismatch]:
    """List the nodeSelector and required node affinity entries that a node does not match."""
    selector_mismatches = [
        _mismatch(Cause(CauseCode.NODE_SELECTOR, key), f"{key}={value}", _format_label(key, labels.get(key)))
        for key, value in (spec.node_selector or {}).items()
        if labels.get(key) != value
    ]
    required = spec.affinity.node_affinity.required if spec.affinity and spec.affinity.node_affinity else None
    if required is None:
        return selector_mismatches
    if not any(term.match_expressions or term.match_fields for term in required.node_selector_terms):
        return [
            *selector_mismatches,
            LabelMismatch(_NO_TERMS_MESSAGE, _NO_TERMS_MESSAGE),
        ]
    mismatches_by_term: list[list[LabelMismatch]] = []
    for term in required.node_selector_terms:
        term_mismatches = _term_mismatches(term, labels, name)
        if term_mismatches is None:
            return selector_mismatches
        mismatches_by_term.append(term_mismatches)
    return selector_mismatches + (
        mismatches_by_term[0]
        if len(mismatches_by_term) == 1
        else [_no_term_matches(required, mismatches_by_term)]
    )


def _no_term_matches(required: NodeSelector, mismatches_by_term: list[list[LabelMismatch]]) -> LabelMismatch:
    """Describe a node that matches none of several alternative terms."""
    subject = f"Node affinity requires {format_node_selector_terms(required.node_selector_terms)}"
    return LabelMismatch(subject, subject + _actual_values(mismatches_by_term))


def _actual_values(mismatches_by_term: list[list[LabelMismatch]]) -> str:
    values = dict.fromkeys(entry.actual for term in mismatches_by_term for entry in term if entry.actual)
    return f"; node has {', '.join(values)}" if values else ""


def format_node_selector_terms(terms: Sequence[NodeSelectorTerm]) -> str:
    """Format alternative terms: `pool In [a] and disk Exists, or zone In [b]`."""
    term_texts = [
        " and ".join(
            f"{entry.key} {_format_condition(entry)}"
            for entry in (*term.match_expressions, *term.match_fields)
        )
        for term in terms
    ]
    return ", or ".join(filter(None, term_texts))


def added_affinity_mismatch(required: NodeSelector, labels: dict[str, str], name: str) -> tuple[str, str]:
    """Return the subject and text for a node that fails the profile's addedAffinity."""
    subject = (
        "The scheduler profile's addedAffinity requires "
        f"{format_node_selector_terms(required.node_selector_terms)}"
    )
    mismatches_by_term = [_term_mismatches(term, labels, name) or [] for term in required.node_selector_terms]
    return subject, subject + _actual_values(mismatches_by_term)


def _term_mismatches(term: NodeSelectorTerm, labels: dict[str, str], name: str) -> list[LabelMismatch] | None:
    """List a term's unmet requirements, or return None if it matches."""
    unmet = [
        _mismatch(
            Cause(CauseCode.NODE_AFFINITY, e.key),
            f"{e.key} {_format_condition(e)}",
            _format_label(e.key, labels.get(e.key)),
            _non_integer_remark(e, labels.get(e.key)),
        )
        for e in term.match_expressions
        if not _accepts(e, labels.get(e.key))
    ]
    unmet += [
        _mismatch(Cause(CauseCode.NODE_AFFINITY, f.key), f"{f.key} {_format_condition(f)}", f"name {name}")
        for f in term.match_fields
        if not _accepts(f, name)
    ]
    if unmet:
        return unmet
    matches = bool(lenient_node_terms(NodeSelector(node_selector_terms=(term,))))
    return None if matches else [LabelMismatch(_INVALID_TERM_MESSAGE, _INVALID_TERM_MESSAGE)]


def _accepts(entry: NodeSelectorRequirement, value: str | None) -> bool:
    return Requirement(entry.key, entry.operator, entry.values).accepts(value)


def _format_condition(entry: NodeSelectorRequirement) -> str:
    condition = f"{entry.operator} [{', '.join(entry.values)}]" if entry.values else entry.operator
    if entry.operator in COMPARISON_OPERATORS and any(parse_int(value) is None for value in entry.values):
        return f"{condition} (not an integer, so it never matches)"
    return condition


def _non_integer_remark(entry: NodeSelectorRequirement, value: str | None) -> str:
    """Return a remark if Gt or Lt fails only because the node's value is not an integer."""
    if entry.operator not in COMPARISON_OPERATORS or value is None or parse_int(value) is not None:
        return ""
    return "" if any(parse_int(v) is None for v in entry.values) else " (not an integer)"


def _format_label(key: str, value: str | None) -> str:
    return f"no {key} label" if value is None else f"{key}={value}"
