"""Parsing and matching of label selectors and node selectors, with apimachinery's error messages."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.constraints import Affinity, PreferredSchedulingTerm
from kschedctl.objects.field_errors import invalid_value, unsupported_value
from kschedctl.objects.go.semantics import parse_int, quote
from kschedctl.objects.meta import LabelSelector, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.name_validation import label_key_problems, label_value_problems
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec

NODE_NAME_FIELD: Final = "metadata.name"

_LABEL_OPERATORS = ("In", "NotIn", "Exists", "DoesNotExist")
COMPARISON_OPERATORS = ("Gt", "Lt")
"""The operators of node selectors that compare integers."""
_NODE_OPERATORS = (*_LABEL_OPERATORS, *COMPARISON_OPERATORS)
_FIELD_OPERATORS = ("In", "NotIn")


class SelectorError(ValueError):
    """A selector cannot be parsed. The message matches apimachinery's.

    Attributes:
        problems: The individual messages, which a caller may combine with those of other selectors.
    """

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__(aggregate_errors(problems))
        self.problems = tuple(problems)


def aggregate_errors(problems: Iterable[str]) -> str:
    """Join error messages like apimachinery's `Aggregate`: deduplicated, in brackets if there are several."""
    unique_problems = list(dict.fromkeys(problems))
    return unique_problems[0] if len(unique_problems) == 1 else f"[{', '.join(unique_problems)}]"


class Requirement(Struct, frozen=True):
    """One condition on the value of one key. An equality is `In` with one value."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def accepts(self, value: str | None) -> bool:
        """Return whether a value, or the absence of the key (None), meets the condition."""
        match self.operator:
            case "In":
                return value is not None and value in self.values
            case "NotIn":
                return value is None or value not in self.values
            case "Exists":
                return value is not None
            case "DoesNotExist":
                return value is None
        label_number = None if value is None else parse_int(value)
        bound_number = parse_int(self.values[0]) if self.values else None
        if label_number is None or bound_number is None:
            return False
        return label_number > bound_number if self.operator == "Gt" else label_number < bound_number


class Selector(Struct, frozen=True, cache_hash=True):
    """ANDed label requirements. An empty selector matches everything, unless `matches_nothing` is set."""

    requirements: tuple[Requirement, ...] = ()
    matches_nothing: bool = False

    @property
    def matches_everything(self) -> bool:
        """Whether this is the empty selector `{}`, which matches everything."""
        return not self.matches_nothing and not self.requirements

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Return whether an object with these labels is selected."""
        for requirement in self.requirements:
            if not requirement.accepts(labels.get(requirement.key)):
                return False
        return not self.matches_nothing


NOTHING: Final = Selector(matches_nothing=True)
EVERYTHING: Final = Selector()


class NodeTerm(Struct, frozen=True):
    """A term of a node selector: all its requirements on labels and on the node's name must hold."""

    expressions: tuple[Requirement, ...] = ()
    fields: tuple[Requirement, ...] = ()

    def matches(self, labels: Mapping[str, str], name: str) -> bool:
        """Return whether a node with these labels and this name is selected. A field we do not know reads as ""."""
        if not all(requirement.accepts(labels.get(requirement.key)) for requirement in self.expressions):
            return False
        return not name or all(
            requirement.accepts(name if requirement.key == NODE_NAME_FIELD else "") for requirement in self.fields
        )


def parse_label_selector(selector: LabelSelector | None) -> Selector:
    """Parse a metav1.LabelSelector. None selects nothing, and an empty selector selects everything.

    Raises:
        SelectorError: An operator, key or value is invalid. As upstream, only the first is reported.
    """
    if selector is None:
        return NOTHING
    requirements = []
    for key, value in sorted(selector.match_labels.items()):
        requirements.append(_equality_requirement(key, value))
    for expression in selector.match_expressions:
        if expression.operator not in _LABEL_OPERATORS:
            raise SelectorError([f"{quote(expression.operator)} is not a valid label selector operator"])
        requirements.append(_validated(Requirement(expression.key, expression.operator, expression.values)))
    return Selector(tuple(requirements))


def lenient_selector(selector: LabelSelector | None) -> Selector:
    """Parse a label selector. An invalid one matches nothing."""
    try:
        return parse_label_selector(selector)
    except SelectorError:
        return NOTHING


def parse_node_selector_term(term: NodeSelectorTerm, field_path: str = "") -> NodeTerm:
    """Parse a node selector term. `field_path` is the field path to use in errors.

    Raises:
        SelectorError: Lists every invalid requirement.
    """
    problems: list[str] = []
    expressions = _parse_expressions(term.match_expressions, _child_path(field_path, "matchExpressions"), problems)
    fields = _parse_fields(term.match_fields, _child_path(field_path, "matchFields"), problems)
    if problems:
        raise SelectorError(problems)
    return NodeTerm(expressions, fields)


def parse_node_selector(selector: NodeSelector, field_path: str = "") -> tuple[NodeTerm, ...]:
    """Parse a node selector, dropping empty terms because they match nothing.

    Raises:
        SelectorError: Lists every invalid requirement in every term.
    """
    terms: list[NodeTerm] = []
    problems: list[str] = []
    terms_path = _child_path(field_path, "nodeSelectorTerms")
    for i, term in enumerate(selector.node_selector_terms):
        _parse_into(terms, problems, term, f"{terms_path}[{i}]")
    if problems:
        raise SelectorError(problems)
    return tuple(terms)


def lenient_node_terms(selector: NodeSelector) -> tuple[NodeTerm, ...]:
    """Return the terms that can match at all: those that parse and are not empty."""
    terms: list[NodeTerm] = []
    for term in selector.node_selector_terms:
        _parse_into(terms, [], term, "")
    return tuple(terms)


def required_node_affinity(spec: PodSpec) -> NodeSelector | None:
    """Return a pod's required node affinity, if it has one."""
    return spec.affinity.node_affinity.required if spec.affinity and spec.affinity.node_affinity else None


def companion_selectors(spec: PodSpec) -> list[LabelSelector | None]:
    """Return the selectors of the rules through which another pod can make a node feasible for this one."""
    terms = spec.affinity.pod_affinity.required if spec.affinity and spec.affinity.pod_affinity else ()
    rules = (rule for rule in spec.topology_spread_constraints if rule.when_unsatisfiable != "ScheduleAnyway")
    return [*(term.label_selector for term in terms), *(rule.label_selector for rule in rules)]


def parse_preferred_terms(
    preferred_terms: Sequence[PreferredSchedulingTerm], field_path: str = ""
) -> tuple[tuple[int, NodeTerm], ...]:
    """Parse preferred terms into `(weight, term)` pairs, skipping empty and zero-weight terms.

    Raises:
        SelectorError: Lists every invalid requirement in the remaining terms.
    """
    weighted_terms: list[tuple[int, NodeTerm]] = []
    problems: list[str] = []
    for i, preference in enumerate(preferred_terms):
        terms: list[NodeTerm] = []
        if preference.weight:
            _parse_into(terms, problems, preference.preference, f"{field_path}[{i}]")
        weighted_terms += [(preference.weight, term) for term in terms]
    if problems:
        raise SelectorError(problems)
    return tuple(weighted_terms)


def _child_path(field_path: str, child_name: str) -> str:
    return f"{field_path}.{child_name}" if field_path else child_name


def _invalid_error(field_path: str, value: object, error_detail: str) -> str:
    return f"{field_path}: {invalid_value(value, error_detail)}"


def _unsupported_error(field_path: str, value: str, supported_values: Sequence[str]) -> str:
    return f"{field_path}: {unsupported_value(value, supported_values)}"


def _parse_into(terms: list[NodeTerm], problems: list[str], term: NodeSelectorTerm, field_path: str) -> None:
    """Append the parsed term, or its problems; an empty term is dropped."""
    if not term.match_expressions and not term.match_fields:
        return
    try:
        terms.append(parse_node_selector_term(term, field_path))
    except SelectorError as error:
        problems += error.problems


def _parse_expressions(
    expressions: Sequence[NodeSelectorRequirement], field_path: str, problems: list[str]
) -> tuple[Requirement, ...]:
    parsed_requirements = []
    for i, expression in enumerate(expressions):
        item_path = f"{field_path}[{i}]"
        if expression.operator not in _NODE_OPERATORS:
            operator_path = _child_path(item_path, "operator")
            problems.append(_unsupported_error(operator_path, expression.operator, _NODE_OPERATORS))
            continue
        requirement = Requirement(expression.key, expression.operator, expression.values)
        problems += _requirement_problems(requirement, item_path)
        parsed_requirements.append(requirement)
    return tuple(parsed_requirements)


def _parse_fields(
    fields: Sequence[NodeSelectorRequirement], field_path: str, problems: list[str]
) -> tuple[Requirement, ...]:
    parsed_requirements = []
    for i, field in enumerate(fields):
        item_path = f"{field_path}[{i}]"
        if field.operator not in _FIELD_OPERATORS:
            problems.append(_unsupported_error(_child_path(item_path, "operator"), field.operator, _FIELD_OPERATORS))
        elif len(field.values) != 1:
            problems.append(_invalid_error(_child_path(item_path, "values"), field.values, "must have one element"))
        parsed_requirements.append(Requirement(field.key, field.operator, field.values))
    return tuple(parsed_requirements)


def _requirement_problems(requirement: Requirement, field_path: str) -> list[str]:
    """Return the errors, with field paths, for a requirement whose operator is valid."""
    values = requirement.values
    operator = requirement.operator
    problems = []
    if key_problems := label_key_problems(requirement.key):
        problems.append(_invalid_error(_child_path(field_path, "key"), requirement.key, "; ".join(key_problems)))
    values_path = _child_path(field_path, "values")
    if operator in ("In", "NotIn") and not values:
        problems.append(_invalid_error(values_path, values, "for 'in', 'notin' operators, values set can't be empty"))
    elif operator in ("Exists", "DoesNotExist") and values:
        problems.append(_invalid_error(values_path, values, "values set must be empty for exists and does not exist"))
    elif operator in COMPARISON_OPERATORS:
        problems += _integer_problems(values, values_path)
    for i, value in enumerate(values):
        if value_problems := label_value_problems(value):
            item_path = f"{values_path}[{i}][{requirement.key}]"
            problems.append(_invalid_error(item_path, value, "; ".join(value_problems)))
    return problems


def _integer_problems(values: Sequence[str], field_path: str) -> list[str]:
    problems = []
    if len(values) != 1:
        error_detail = "for 'Gt', 'Lt' operators, exactly one value is required"
        problems.append(_invalid_error(field_path, tuple(values), error_detail))
    for i, value in enumerate(values):
        if parse_int(value) is None:
            error_detail = "for 'Gt', 'Lt' operators, the value must be an integer"
            problems.append(_invalid_error(f"{field_path}[{i}]", value, error_detail))
    return problems


@lru_cache(maxsize=2**14)
def _equality_requirement(key: str, value: str) -> Requirement:
    return _validated(Requirement(key, "In", (value,)))


def _validated(requirement: Requirement) -> Requirement:
    if problems := _requirement_problems(requirement, ""):
        raise SelectorError(problems)
    return requirement


def split_node_pin(affinity: Affinity | None) -> tuple[str, Affinity] | None:
    """Split an affinity that requires one node by name, as a DaemonSet pod's does, into that name and the rest."""
    if affinity is None or affinity.node_affinity is None or affinity.node_affinity.required is None:
        return None
    match affinity.node_affinity.required.node_selector_terms:
        case [NodeSelectorTerm(match_expressions=[], match_fields=[field])] if (
            field.key == NODE_NAME_FIELD and field.operator == "In" and len(field.values) == 1
        ):
            node_affinity = replace(affinity.node_affinity, required_during_scheduling_ignored_during_execution=None)
            return field.values[0], replace(affinity, node_affinity=node_affinity)
    return None


def matches_any_term(terms: Iterable[NodeTerm], node: Node) -> bool:
    """Return whether a node's labels and name match at least one of the terms."""
    return any(term.matches(node.metadata.labels, node.name) for term in terms)


def matches_required_node_affinity(spec: PodSpec, node: Node) -> bool:
    """Return whether a node matches a pod's node selector and required node affinity; bad terms match nothing."""
    labels = node.metadata.labels
    if any(labels.get(label_key) != label_value for label_key, label_value in (spec.node_selector or {}).items()):
        return False
    required = required_node_affinity(spec)
    return required is None or matches_any_term(lenient_node_terms(required), node)
