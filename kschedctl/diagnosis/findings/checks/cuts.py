"""Report the work that a size limit has left out."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.cuts import Cut

NOT_FULLY_CHECKED = register(
    "not-fully-checked",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A size limit left out simulations that could fail. The next step names the option that runs them.",
    "not everything was simulated",
    "Run this again with the option that lifts the limit",
    can_change="yes",
    excuse=Excuse.CUT_SEARCH,
)


def cut_findings(cuts: Iterable[Cut]) -> Iterator[Finding]:
    """Yield an unknown for each cut."""
    for cut in cuts:
        yield NOT_FULLY_CHECKED.finding(
            cut.text, cut.workloads, next_step=f"Run this again with {cut.option}, which takes longer"
        )
