"""Show a fix as a next step."""

from __future__ import annotations

from kschedctl.objects.phrases import as_sentence
from kschedctl.reports.diagnostic.model import Action, NextStep
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.suggest.fixes import FixReport, proof_text


def step_of_fix(fix: FixReport, cluster: ClusterSummary | None) -> NextStep:
    """Return the instructions of a fix with the commands and edits that were tested."""
    actions = [Action(step.text, [as_sentence(step.consequence)], step.commands) for step in fix.steps]
    return NextStep(actions or [Action(fix.text)], "tested" if fix.proof == "passes" else proof_text(fix))
