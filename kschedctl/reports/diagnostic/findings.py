"""Word the findings of the checks, and order the doubts among them."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from itertools import chain

from msgspec.structs import replace

from kschedctl.diagnosis.findings.finding import Prominence
from kschedctl.diagnosis.findings.registry import all_checks, further_options_of
from kschedctl.reports.grouping import taking_turns
from kschedctl.reports.layout.advice import Advice, advice_if_any
from kschedctl.reports.layout.diagnostic import Statement
from kschedctl.reports.model import BlockedCause, Caveat, SimulatedAnswer


def finding_statement(caveat: Caveat) -> Statement:
    """Word a finding, with its advice."""
    source = caveat.source
    location = f"{source.file}:{source.line}" if source and source.file and source.line else ""
    if location and source and source.template:
        location += f", from {source.template}"
    if advice := advice_of(caveat):
        advice = replace(advice, further_options=further_options_of(caveat.code))
    return Statement(
        caveat.reason or caveat.message,
        caveat.evidence,
        advice,
        location,
        asks_for_edit=caveat.asks_for_edit,
    )


def advice_of(source: BlockedCause | Caveat) -> Advice | None:
    """Return the advice in words of a cause or a finding, if it has any."""
    if (advice := advice_if_any(source.next_step, source.commands)) is None:
        return None
    if source.next_step_tested:
        return replace(advice, trial_result="passes")
    return replace(advice, failed_test=source.failed_test, has_changes=bool(source.proposals))


def ranked_doubts(
    caveats: Iterable[Caveat], answer: SimulatedAnswer = "yes", *, lacks_resources: bool = False
) -> list[Caveat]:
    """Return the unknowns. Those that leave no answer come first, and then those about particular objects."""
    unknowns = dict.fromkeys(
        caveat for caveat in caveats if caveat.could_reverse(answer, lacks_resources=lacks_resources)
    )
    doubts = taking_turns(unknowns, lambda caveat: caveat.code)
    return sorted(doubts, key=_rank)


def _rank(doubt: Caveat) -> tuple[bool, ...]:
    return not doubt.voids_pass, not doubt.is_unevaluated, not doubt.objects, doubt.prominence is Prominence.GENERAL


def is_background(note: Caveat) -> bool:
    """Return whether a note can be left to `-o wide`."""
    return note.prominence in (Prominence.BACKGROUND, Prominence.WITH_RESULT) and not note.may_change_answer


def allow_flags(caveats: Iterable[Caveat]) -> str:
    """Return the options that accept these caveats."""
    return " ".join(f"--allow-caveat {shlex.quote(value)}" for value in _allow_values(caveats))


def allow_entries(caveats: Iterable[Caveat]) -> str:
    """Return the line of a scenario that accepts these caveats."""
    entries = (f"{{id: {value.replace('=', ', for: ', 1)}, reason: WHY}}" for value in _allow_values(caveats))
    return f"allowCaveats: [{', '.join(entries)}]"


def _allow_values(caveats: Iterable[Caveat]) -> Iterable[str]:
    values = (caveat.allow_values or [caveat.narrower_id or caveat.code] for caveat in caveats)
    return dict.fromkeys(chain.from_iterable(values))


def is_mistake(caveat: Caveat) -> bool:
    """Return whether a caveat should be corrected and not accepted."""
    check = all_checks().get(caveat.code)
    return check is not None and check.is_mistake
