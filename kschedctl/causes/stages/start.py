"""The causes that keep a pod with a node from starting."""

from __future__ import annotations

from kschedctl.causes.stages.base import StageCause


class KubeletRejects(StageCause, frozen=True, kw_only=True):
    """The kubelet does not admit a pod that bypasses the scheduler."""

    usual_hint = "Unless the pods need that node's data or hardware, remove spec.nodeName to let the scheduler choose"
    field: str = "spec.nodeName"


class MultiAttach(StageCause, frozen=True, kw_only=True):
    """A ReadWriteOnce volume is attached to another node."""

    rule_kind = "PersistentVolumeClaim"
    field: str = "spec.accessModes"

    def key(self) -> str:
        """See `BlockCause.key`."""
        return self.code
