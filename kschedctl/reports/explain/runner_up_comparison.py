"""Compare the selected node with the runner-up, plugin by plugin."""

from __future__ import annotations

from kschedctl.reports.explain.model import Comparison, ScoreGap
from kschedctl.reports.explain.rejection_reasons import natural_key
from kschedctl.scheduling.decision import Decision


def compare_with_runner_up(decision: Decision) -> Comparison | None:
    """Compare the selected node with the best node that scores lower, if there is one."""
    score_phase, selected, framework = decision.scores, decision.selected, decision.framework
    if (
        score_phase is None
        or framework is None
        or selected is None
        or len(score_phase.feasible) < 2
        or decision.unknown_nodes  # plugins never saw the nodes that an extender introduced
    ):
        return None
    names = decision.cluster.nodes.names
    rows, totals = score_phase.feasible.tolist(), score_phase.totals.tolist()
    best = rows.index(selected)
    lower_positions = [
        position for position in range(len(rows)) if position != best and totals[position] < totals[best]
    ]
    if not lower_positions:
        return None
    next_best = min(
        lower_positions, key=lambda position: (-totals[position], natural_key(names[rows[position]]))
    )
    gaps = []
    for column in score_phase.columns:
        score_gap = int(column.weighted[best] - column.weighted[next_best])
        if score_gap:
            reason = ""  # extenders do not explain their scores
            if framework.has_plugin(column.plugin):
                plugin = framework.plugin(column.plugin)
                reason = plugin.score_gap(
                    decision.pod, decision.cluster, score_phase.feasible, selected, rows[next_best]
                )
            gaps.append(ScoreGap(plugin=column.plugin, points=score_gap, why=reason))
    gaps.sort(key=lambda gap: -gap.points)
    return Comparison(selected=names[selected], runner_up=names[rows[next_best]], gaps=gaps)
