"""The words of a cause, from the component that has its facts."""

from __future__ import annotations

from typing import Annotated

from kschedctl.objects.report_object import ReportObject, doc


class Wording(ReportObject, frozen=True):
    """A cause in the words of a diagnostic."""

    reason: Annotated[str, doc("The clause that completes a headline.")]
    evidence: Annotated[tuple[str, ...], doc("Whole sentences that support it.")] = ()
    advice: Annotated[str, doc("What to do, if that cannot be simulated. May be empty.")] = ""
    commands: Annotated[tuple[str, ...], doc("Shell commands for `advice`.")] = ()
    names_workload: Annotated[bool, doc("Whether `reason` itself says what happens to which workload.")] = False
