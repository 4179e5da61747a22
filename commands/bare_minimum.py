"""The warning for an output that has the bare minimum, and not the plan that the screen recommends."""

from __future__ import annotations

from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.plan.model import NodePlan
from kschedctl.reports.plan.safety import exposure_text

from .messages import print_stderr


def warn_of_bare_minimum(report: object, output_text: str, *, is_saved: bool = False) -> None:
    """Warn if a report is such a plan. `output_text` starts the sentence, as in `-o name prints`."""
    if isinstance(report, NodePlan | Consolidation) and (risk := _risk(report)):
        action = "Run plan again with" if is_saved else "Add"
        print_stderr(
            f"{output_text} the bare minimum, with which {risk}. {action} --survive today for the recommended plan.",
            "warning",
        )


def _risk(report: NodePlan | Consolidation) -> str:
    if safe_plan := report.safe_plan:
        minimum = safe_plan.safety.minimum
        return exposure_text(minimum) if minimum or safe_plan.nodes != report.nodes else ""
    if isinstance(report, NodePlan) or report.safety.as_today or any(report.survives.values()):
        return ""
    # Reports of earlier releases have no safe plan to compare with.
    is_exposed = not report.failures_compared or any(loss.kind == "node" for loss in report.no_longer_survives)
    return exposure_text(None) if report.nodes and is_exposed else ""
