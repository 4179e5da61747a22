"""Details for individual nodes in `explain`: why a pod does not go there, and how two nodes compare."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Final

from msgspec import Struct

from kschedctl.advice.best_effort import best_effort
from kschedctl.errors import UsageError
from kschedctl.objects.phrases import format_names
from kschedctl.operations.pod_selection import PodEvaluationRequest
from kschedctl.reports.explain.node_details import NodeStory, build_node_details
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.scheduler.cycle.decision import Decision, Outcome

_MAX_NODES: Final = 20
_MAX_HIGHER_RANKED: Final = 3


class NodeDetailSelection(Struct, frozen=True):
    """The nodes to report in detail.

    Attributes:
        patterns: Node names or globs. Each match is compared with the selected node.
        versus: Two nodes to compare with each other, or empty.
    """

    patterns: Sequence[str] = ()
    versus: tuple[str, str] | tuple[()] = ()


def selected_node_details(
    request: PodEvaluationRequest,
    decision: Decision,
    selection: NodeDetailSelection,
    fix_costs: Mapping[str, float],
) -> list[NodeStory]:
    """Return the details of each requested node. The cluster must not have changed since the decision.

    Raises:
        UsageError: A node was not found, or a glob matches too many.
    """
    names = list(dict.fromkeys(_matching_nodes(selection, decision)))
    if selection.versus:
        first, second = selection.versus
        pairs: list[tuple[str, str | None]] = [(first, second), (second, first)]
    else:
        pairs = []
    pairs += [(name, decision.selected_node) for name in names]
    return [
        build_node_details(
            decision, name, compared_node, _fixes_for_node(request, decision, name, compared_node, fix_costs)
        )
        for name, compared_node in pairs
    ]


def _matching_nodes(selection: NodeDetailSelection, decision: Decision) -> Iterator[str]:
    row_by_name = decision.cluster.nodes.row_of
    for name in selection.versus:
        if name not in row_by_name:
            raise _node_not_found_error(name, row_by_name)
    for pattern in selection.patterns:
        matching = [name for name in sorted(row_by_name) if fnmatchcase(name, pattern)]
        if not matching:
            raise _node_not_found_error(pattern, row_by_name)
        if len(matching) > _MAX_NODES:
            raise UsageError(
                f"{pattern} matches {len(matching)} nodes; at most {_MAX_NODES} can be shown in detail"
            )
        yield from matching


def _node_not_found_error(name: str, row_by_name: Mapping[str, int]) -> UsageError:
    from difflib import get_close_matches

    close_matches = get_close_matches(name, row_by_name, 3)
    hint = (
        f"Did you mean {' or '.join(close_matches)}?"
        if close_matches
        else f"Nodes: {format_names(sorted(row_by_name), 3)}."
    )
    return UsageError(f"node {name!r} not found", hint=hint)


@best_effort
def _fixes_for_node(
    request: PodEvaluationRequest,
    decision: Decision,
    name: str,
    compared_node: str | None,
    fix_costs: Mapping[str, float],
) -> list[SuggestionReport]:
    """Suggest how to make a node feasible, or the top choice if it already is feasible."""
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE) or decision.group:
        return []
    if (
        name == decision.selected_node
        or decision.pod.pod.source is None
        or decision.extender_result is not None
    ):
        return []
    from kschedctl.advice.search import preferences_for_node, suggestions_for_node
    from kschedctl.operations.patch_target import patch_target_for_request
    from kschedctl.reports.suggest.build import suggestion_reports

    session, row = request.cluster.session, decision.cluster.nodes.row_of[name]
    feasible = [] if decision.feasible is None else decision.feasible.tolist()
    if row in feasible:
        fixes = preferences_for_node(session, request.pod, row, _higher_ranked_rows(decision, row))
    else:
        fixes = suggestions_for_node(session, request.pod, decision, row, costs=fix_costs)
    return suggestion_reports(fixes, patch_target_for_request(request)) if fixes else []


def _higher_ranked_rows(decision: Decision, row: int) -> list[int]:
    """Return the nodes that rank above a node, or an empty list if there are too many."""
    if decision.scores is None:
        return [decision.selected] if decision.selected is not None else []
    rows, totals = decision.scores.feasible.tolist(), decision.scores.totals.tolist()
    own_total = totals[rows.index(row)]
    higher_rows = [
        r for r, total in zip(rows, totals, strict=True) if total > own_total or r == decision.selected
    ]
    return higher_rows if len(higher_rows) <= _MAX_HIGHER_RANKED else []
