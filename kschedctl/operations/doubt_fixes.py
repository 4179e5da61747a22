"""Test the change that would turn an uncertain pass into a certain one.

For example, a release fits with a memory request of `512m`, which was probably meant to be `512Mi`. The command runs
again with `512Mi`, and that edit is a fix only if the release still fits and the doubt is gone.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from kschedctl.advice.best_effort import best_effort, candidate_errors
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.diagnostic.findings import ranked_doubts
from kschedctl.reports.model import Caveat
from kschedctl.whatif.changes.changes import Change

if TYPE_CHECKING:
    from kschedctl.advice.fix import Fix


def fixable_doubt(report: DiagnosedReport) -> Caveat | None:
    """Return the doubt in the headline of an uncertain pass, if it has proposals."""
    if report.verdict != "unknown" or report.simulated_answer() != "yes":
        return None
    return next((doubt for doubt in ranked_doubts(report.all_caveats())[:1] if doubt.proposals), None)


@best_effort
def fixes_for_doubt(
    doubt: Caveat, prepared: PreparedSimulation, ask_with: Callable[[Sequence[Change]], DiagnosedReport]
) -> list[Fix]:
    """Return a list with the first proposal that removes a doubt, if any does. `ask_with` runs the command again."""
    from kschedctl.advice.answers import CommandAnswer, answered  # few passes need these
    from kschedctl.advice.definitions import Definitions
    from kschedctl.advice.fix_admission import FixAdmission
    from kschedctl.advice.proposed_fixes import step_of_proposal
    from kschedctl.findings.checks.orders import ORDER_DEPENDENT

    cluster = prepared.cluster
    if not cluster.options.fixes or cluster.session.scheduler.transport is not None:
        return []  # Extenders would get new calls.
    admission = FixAdmission(cluster.session, prepared.release, pod_templates=cluster.pod_templates)
    definitions = Definitions(prepared.release, cluster.records.store, admission=admission)
    for proposal in doubt.proposals:
        step = step_of_proposal(proposal, definitions)
        if step is None or definitions.refuses(step.changes):
            continue
        with candidate_errors():
            report = ask_with([definitions.as_sent(change) for change in step.changes])
            doubts = ranked_doubts(report.all_caveats())
            is_left = any((other.code, other.objects) == (doubt.code, doubt.objects) for other in doubts)
            if report.verdict != "no" and report.simulated_answer() == "yes" and not is_left:
                depends_on_order = any(other.code == ORDER_DEPENDENT.id for other in doubts)
                answer = CommandAnswer(passes=True, depends_on_order=depends_on_order)
                return [answered((step,), (), definitions, answer, "question")]
    return []
