"""The stage at which a pod or workload is blocked, and the object that blocks it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Literal

from kschedctl.reports.model import ReportObject, doc

if TYPE_CHECKING:
    from kschedctl.simulation.stages import BlockReason

StageName = Literal["evict", "apply", "create", "hold", "schedule", "start"]


class BlockedBy(ReportObject, frozen=True, kw_only=True):
    """Where pods are blocked, and by which object."""

    stage: Annotated[StageName, doc("The stage that the pods do not get past.")]
    code: Annotated[str, doc("A stable identifier for scripts, such as quota-exceeded.")]
    kind: Annotated[str | None, doc("Kind of the blocking object. Null if no single object blocks them.")] = (
        None
    )
    namespace: Annotated[str | None, doc("Its namespace. Null if it is cluster-scoped.")] = None
    name: Annotated[str | None, doc("Its name.")] = None
    message: Annotated[str, doc("The reason in words.")]


def blocked_by(reason: BlockReason | None) -> BlockedBy | None:
    """Convert an optional reason."""
    if reason is None:
        return None
    kind, namespace, name = reason.blocker or (None, None, None)
    return BlockedBy(
        stage=reason.stage.value,
        code=str(reason.code),
        kind=kind,
        namespace=namespace or None,
        name=name,
        message=reason.message,
    )
