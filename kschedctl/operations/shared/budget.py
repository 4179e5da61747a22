"""Give a command's search for fixes its budget, and report if that has cut the search."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.diagnosis.advice.search_budget import SearchBudget
from kschedctl.diagnosis.findings.checks.searches import SEARCH_CUT
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import caveat_of


def budget_for(cluster: Cluster) -> SearchBudget:
    """Return a new budget for a question about a cluster."""
    if cluster.options.suggest:
        return SearchBudget.for_long_search()
    return SearchBudget.for_cluster(len(cluster.session.loaded_pods))


def gate_budget_for(cluster: Cluster) -> SearchBudget:
    """Like `budget_for`, with a limit that also holds for the first fix."""
    if cluster.options.suggest:
        return SearchBudget.for_long_search()
    return SearchBudget.for_gate(len(cluster.session.loaded_pods))


def cut_notes(budget: SearchBudget) -> list[Caveat]:
    """Return the note on a search that was cut, if it was."""
    if not budget.was_cut:
        return []
    text = "the search for fixes was cut short"
    if budget.trial_factor > 1:  # The user has passed --suggest, and no option searches longer.
        return [replace(caveat_of(SEARCH_CUT.finding(text)), next_step="")]
    # A screen shows the next step of a note only with -o wide.
    return [caveat_of(SEARCH_CUT.finding(f"{text}; --suggest searches on"))]
