"""Known kube-scheduler bugs that affect decisions. kschedctl reproduces them and reports doing so."""

from __future__ import annotations

from msgspec import Struct


class UpstreamBug(Struct, frozen=True):
    """A bug in some kube-scheduler versions.

    Attributes:
        issue: The upstream reference, such as `kubernetes/kubernetes#139016`.
        description: A one-sentence description without a final period.
        fixed_in: The first release with the fix.
    """

    issue: str
    description: str
    fixed_in: str
