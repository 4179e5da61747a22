"""Node selection for ResourceSlices, devices and allocations."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.node import Node
from kschedctl.objects.selectors import NodeTerm, SelectorError, matches_any_term, parse_node_selector


class NodeSelectionError(ValueError):
    """A node selector is invalid. The message matches kube-scheduler's."""


class NodeMatcher(Struct, frozen=True):
    """Matches one node, all nodes, or a node selector. The default matches none."""

    node_name: str = ""
    all_nodes: bool = False
    terms: tuple[NodeTerm, ...] = ()
    problem: str = ""
    """Why the selector cannot be used, or an empty string if it can."""

    def matches(self, node: Node) -> bool:
        """Return whether the node matches. Raise NodeSelectionError if that needs an invalid selector."""
        if self.node_name:
            return self.node_name == node.name
        if self.all_nodes:
            return True
        if self.problem:
            raise NodeSelectionError(self.problem)
        return matches_any_term(self.terms, node)


def new_node_matcher(node_name: str | None, all_nodes: bool | None, selector: NodeSelector | None) -> NodeMatcher:
    """Return the matcher for the three fields in which slices and devices name their nodes."""
    terms: tuple[NodeTerm, ...] = ()
    parse_error = ""
    if selector is not None:
        try:
            terms = parse_node_selector(selector)
        except SelectorError as error:
            parse_error = f"failed to parse node selector {go_string(selector)}: {error}"
    return NodeMatcher(node_name or "", all_nodes is True, terms, parse_error)


def single_node_selector(name: str) -> NodeSelector:
    """Return a selector for one node by name."""
    name_requirement = NodeSelectorRequirement(key="metadata.name", operator="In", values=(name,))
    return NodeSelector(node_selector_terms=(NodeSelectorTerm(match_fields=(name_requirement,)),))


def go_string(selector: NodeSelector) -> str:
    """Return the selector the way the generated code of the API prints it."""
    terms = "".join(
        "NodeSelectorTerm{"
        f"MatchExpressions:{_requirements_go_string(term.match_expressions)},"
        f"MatchFields:{_requirements_go_string(term.match_fields)},}},"
        for term in selector.node_selector_terms
    )
    return f"&NodeSelector{{NodeSelectorTerms:[]NodeSelectorTerm{{{terms}}},}}"


def _requirements_go_string(requirements: Iterable[NodeSelectorRequirement]) -> str:
    requirements_text = "".join(
        f"NodeSelectorRequirement{{Key:{requirement.key},Operator:{requirement.operator},"
        f"Values:[{' '.join(requirement.values)}],}},"
        for requirement in requirements
    )
    return f"[]NodeSelectorRequirement{{{requirements_text}}}"
