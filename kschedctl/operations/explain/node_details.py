"""Details for individual nodes in `explain`: why a pod does not go there, and how two nodes compare."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.diagnosis.advice.best_effort import fix_errors
from kschedctl.errors import UsageError
from kschedctl.objects.nodes.node_selection import did_you_mean, match_node_name
from kschedctl.objects.text.phrases import format_names
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.explain.node_details import NodeStory, build_node_details

if TYPE_CHECKING:
    from kschedctl.diagnosis.advice.fix import Fix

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
    evaluation_request: PodEvaluationRequest,
    decision: Decision,
    node_selection: NodeDetailSelection,
    fix_costs: Mapping[str, float],
) -> list[NodeStory]:
    """Return the details of each requested node. The cluster must not have changed since the decision.

    Raises:
        UsageError: A node was not found, or a glob matches too many.
    """
    matching_node_names = list(dict.fromkeys(_matching_nodes(node_selection, decision)))
    node_pairs: list[tuple[str, str | None]] = []
    if node_selection.versus:
        first_node, second_node = (_full_name(name, decision) for name in node_selection.versus)
        node_pairs += [(first_node, second_node), (second_node, first_node)]
    node_pairs += [(name, decision.selected_node) for name in matching_node_names]
    from kschedctl.reports.fixes.attach import with_fixes  # most reports have no node details

    all_details = []
    for name, compared in node_pairs:
        details = build_node_details(decision, name, compared)
        with fix_errors():
            fixes = _fixes_for_node(evaluation_request, decision, name, fix_costs)
            details = with_fixes(details, fixes)
        all_details.append(details)
    return all_details


def _matching_nodes(node_selection: NodeDetailSelection, decision: Decision) -> Iterator[str]:
    row_by_name = decision.cluster.nodes.row_of
    for pattern in node_selection.patterns:
        names = [node_name for node_name in sorted(row_by_name) if fnmatchcase(node_name, pattern)]
        names = names or [_full_name(pattern, decision)]
        if len(names) > _MAX_NODES:
            raise UsageError(f"{pattern} matches {len(names)} nodes; at most {_MAX_NODES} can be shown in detail")
        yield from names


def _full_name(name: str, decision: Decision) -> str:
    row_by_name = decision.cluster.nodes.row_of
    if (node_name := match_node_name(row_by_name, name)) is None:
        hint = did_you_mean(name, list(row_by_name)) or f"Nodes: {format_names(sorted(row_by_name), 3)}."
        raise UsageError(f"node {name!r} not found", hint=hint)
    return node_name


def _fixes_for_node(
    request: PodEvaluationRequest, decision: Decision, node_name: str, fix_costs: Mapping[str, float]
) -> list[Fix]:
    """Suggest how to make a node feasible, or the top choice if it already is feasible."""
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE) or decision.group:
        return []
    if node_name == decision.selected_node or decision.pod.pod.source is None or decision.extender_result is not None:
        return []
    from kschedctl.diagnosis.advice.pod_trial import trial_for_node, trial_for_preference
    from kschedctl.operations.shared.fixes.pod_questions import candidates_for, fixes_for_one_cycle

    session = request.cluster.session
    row = decision.cluster.nodes.row_of[node_name]
    feasible_rows = [] if decision.feasible is None else decision.feasible.tolist()
    if row in feasible_rows:
        trial = trial_for_preference(session, request.pod, row, _higher_ranked_rows(decision, row))
    else:
        trial = trial_for_node(session, request.pod, decision, row, costs=fix_costs)
    candidates = replace(candidates_for(request), costs=fix_costs)
    return fixes_for_one_cycle(replace(candidates.pod_to_fix(session, request.pod), pod_trial=trial), candidates)


def _higher_ranked_rows(decision: Decision, row: int) -> list[int]:
    """Return the nodes that rank above a node, or an empty list if there are too many."""
    if decision.scores is None:
        return [decision.selected] if decision.selected is not None else []
    scores = dict(zip(decision.scores.feasible.tolist(), decision.scores.totals.tolist(), strict=True))
    higher_rows = [other for other, score in scores.items() if score > scores[row] or other == decision.selected]
    return higher_rows if len(higher_rows) <= _MAX_HIGHER_RANKED else []
