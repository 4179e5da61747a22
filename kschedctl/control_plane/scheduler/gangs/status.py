"""The status of a pod group. Unlike a pod's status, later steps append to its message."""

from __future__ import annotations

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.framework.status import Code

GROUP_UNSCHEDULABLE_MESSAGE = "pod group is unschedulable"


class GroupStatus(Struct, eq=False):
    """A mutable status, compared by identity. Groups that share one all see the reasons appended to it.

    Attributes:
        code: The status code.
        reasons: Messages, to which later steps append.
        error: A message that precedes the reasons. If set, `cause` returns only this.
    """

    code: Code = Code.SUCCESS
    reasons: list[str] = field(default_factory=list)
    error: str = ""

    @property
    def message(self) -> str:
        """The error and reasons, joined as kube-scheduler joins them."""
        return ", ".join([self.error, *self.reasons] if self.error else self.reasons)

    @property
    def cause(self) -> str:
        """`error` if it is set, and otherwise the full message."""
        return self.error or self.message

    @property
    def succeeded(self) -> bool:
        """Whether the group was placed."""
        return self.code is Code.SUCCESS

    def copy(self) -> GroupStatus:
        """Return a copy that later appends do not affect."""
        return GroupStatus(self.code, list(self.reasons), self.error)


def unschedulable_status(*reasons: str, error: str = "") -> GroupStatus:
    """Return an Unschedulable status, which preemption may resolve."""
    return GroupStatus(Code.UNSCHEDULABLE, list(reasons), error)


def error_status(text: str) -> GroupStatus:
    """Return an Error status."""
    return GroupStatus(Code.ERROR, [], text)
