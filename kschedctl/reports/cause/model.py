"""The report model of a root cause."""

from __future__ import annotations

from typing import Annotated, Any

from kschedctl.objects.json_patch import pointer
from kschedctl.reports.model import BlockedCause, NamedObject, ReportObject, Setting, doc


class RootCause(ReportObject, frozen=True, kw_only=True):
    """The setting that keeps a workload from getting its pods."""

    code: Annotated[str, doc("A stable identifier for scripts: a reason's cause code, or one such as OldRevision.")]
    summary: Annotated[str, doc("A clause that is equal for workloads with the same cause.")]
    text: Annotated[str, doc("The cause with its objects and numbers.")]
    detail: Annotated[str, doc("The main reason, if it has facts that `text` lacks.")] = ""
    next_step: Annotated[str, doc("How to change the setting. Not verified by simulation, and may be empty.")] = ""
    object: Annotated[NamedObject | None, doc("The object that owns the setting. Null if the workload does.")] = None
    field: Annotated[str, doc("The setting's path in that object, or else in the pod. May be empty.")] = ""
    decisive: Annotated[bool, doc("Whether other changes, such as more nodes, would only work around it.")] = False
    recurs: Annotated[bool, doc("Whether the setting would affect other pods too after a fix for these.")] = False

    settings: Annotated[list[Setting], doc("The fields that are responsible, the most likely first.")] = []
    key: Annotated[str, doc("Equal for workloads with the same cause on the same nodes. May be empty.")] = ""
    patch: Annotated[list[dict[str, Any]], doc("`nextStep` as a JSON Patch for `object`, if it is one.")] = []

    def as_blocked_cause(self) -> BlockedCause:
        """Return it for the `blocked` of a report."""
        owned = (
            [Setting(object=self.object, path=pointer(*self.field.split(".")) * bool(self.field))]
            if self.object
            else []
        )
        return BlockedCause(code=self.code, text=self.full_text, settings=self.settings or owned)

    @property
    def precedes_capacity(self) -> bool:
        """Whether its own step comes before more capacity, which postpones a deadlock or pays for a mere default."""
        is_default_request = self.code == "InsufficientResource" and self.object and self.object.kind == "LimitRange"
        return self.code == "Deadlock" or bool(is_default_request)

    @property
    def full_text(self) -> str:
        """The cause for a report that may not show the reasons."""
        return f"{self.text} ({self.detail})" if self.detail else self.text
