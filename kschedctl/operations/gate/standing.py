"""Sum up the results of a scenario that has no report yet, to compare them with others."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.operations.shared.standing import Standing
from kschedctl.reports.model import Caveat, failure
from kschedctl.whatif.scenarios.check_results import ExpectationResult


def standing_of(outcomes: Sequence[ExpectationResult], caveats: Sequence[Caveat] = ()) -> Standing:
    """Return the standing of some checked expectations, and of the caveats that count."""
    failures = (
        failure(outcome.rule, each.effect or each.message, workloads=[str(each.workload)] if each.workload else [])
        for outcome in outcomes
        for each in outcome.findings
    )
    return Standing.of([*failures, *caveats])
