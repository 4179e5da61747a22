"""The report model of a root cause."""

from __future__ import annotations

from typing import Annotated

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, Setting, doc


class CauseFact(ReportObject, frozen=True):
    """One fact about a cause."""

    code: Annotated[str, doc("The kind of fact.")]
    text: Annotated[str, doc("The fact as a clause.")]


class RootCause(ReportObject, frozen=True, kw_only=True):
    """The setting that keeps a workload from getting its pods."""

    code: Annotated[str, doc("A stable identifier for scripts: a reason's cause code, or one such as OldRevision.")]
    summary: Annotated[str, doc("A clause that is equal for workloads with the same cause.")]
    text: Annotated[str, doc("The cause with its objects and numbers.")]
    detail: Annotated[str, doc("Facts that `text` lacks. Only reports before 0.9 have any.")] = ""
    next_step: Annotated[str, doc("How to change the setting. Not verified by simulation, and may be empty.")] = ""
    object: Annotated[NamedObject | None, doc("The object that owns the setting. Null if the workload does.")] = None
    field: Annotated[str, doc("The setting's path in that object, or else in the pod. May be empty.")] = ""
    decisive: Annotated[bool, doc("Whether other changes, such as more nodes, would only work around it.")] = False
    recurs: Annotated[bool, doc("Whether the setting would affect other pods too after a fix for these.")] = False

    settings: Annotated[list[Setting], doc("The fields that are responsible, the most likely first.")] = []
    key: Annotated[str, doc("Equal for workloads with the same cause on the same nodes. May be empty.")] = ""
    facts: Annotated[list[CauseFact], doc("The parts of `text`, the main one first.")] = []
    next_step_first: Annotated[bool, doc("Whether `nextStep` precedes verified fixes, which only postpone it.")] = (
        False
    )

    def lines(self, *, with_detail: bool = True) -> list[str]:
        """Return the facts. Leave out the detail if the report shows the reasons."""
        texts = [fact.text for fact in self.facts] or [self.text]
        return [*texts[:1], *[self.detail] * (with_detail and bool(self.detail)), *texts[1:]]

    def has_fact(self, code: str) -> bool:
        """Return whether one of its facts is of some kind."""
        return any(fact.code == code for fact in self.facts)
