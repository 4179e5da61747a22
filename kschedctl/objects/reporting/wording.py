"""The words of a cause, from the component that has its facts."""

from __future__ import annotations

from shlex import join
from typing import Annotated

from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import ReportObject, doc


class Wording(ReportObject, frozen=True):
    """A cause in the words of a diagnostic."""

    reason: Annotated[str, doc("The clause that completes a headline.")]
    evidence: Annotated[tuple[str, ...], doc("Whole sentences that support it.")] = ()
    advice: Annotated[str, doc("What to do, in words. May be empty.")] = ""
    commands: Annotated[tuple[str, ...], doc("Shell commands for `advice`.")] = ()
    names_workload: Annotated[bool, doc("Whether `reason` itself says what happens to which workload.")] = False
    asides: Annotated[tuple[str, ...], doc("The sentences of `evidence` that the default view leaves out.")] = ()
    proposals: Annotated[tuple[Proposal, ...], doc("The changes with which `advice` is tested.")] = ()
    alternative: Annotated[str, doc("The way without an outage, if `advice` has one.")] = ""


def describe_command(kind: str, namespace: str, name: str = "") -> str:
    """Return the command that describes an object, or all objects of a kind."""
    return join(
        ["kubectl", "describe", kind.lower(), *filter(None, [name]), *(["-n", namespace] if namespace else [])]
    )


def quotation(speaker: str, message: str) -> tuple[str, ...]:
    """Return the sentence that quotes a message. A redacted snapshot has no messages, and gets no sentence."""
    return (f"{speaker}: {message.rstrip('.')}.",) if message else ()
