"""The causes that keep a pod with a node from starting."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.objects.json_patch import add_op, remove_op
from kschedctl.objects.well_known import HOSTNAME


class KubeletRejects(StageCause, frozen=True, kw_only=True):
    """The kubelet does not admit a pod that bypasses the scheduler."""

    usual_hint = "Find out whether the pods need that node's data or hardware, since spec.nodeName ties them to it"
    field: str = "spec.nodeName"


class SchedulerBypassed(StageCause, frozen=True, kw_only=True):
    """A PVC waits for the scheduler to select a node, but its pod sets `nodeName`."""

    @property
    def precise_code(self) -> str:
        """The id of the finding, which reports have always given as the type."""
        return self.code

    def candidates(self) -> Iterator[ChangeStep]:
        """See `BlockCause.candidates`."""
        for node in filter(None, (setting.value for setting in self.reason.settings)):
            patch = PodPatch((remove_op("spec", "nodeName"), add_op(node, "spec", "nodeSelector", HOSTNAME)))
            text = f"Replace nodeName with the nodeSelector {HOSTNAME}={node}"
            yield ChangeStep(FixKind.SETTING, text, (patch,), consequence="taints and cordons then apply to the pods")


class MultiAttach(StageCause, frozen=True, kw_only=True):
    """A ReadWriteOnce volume is attached to another node."""

    rule_kind = "PersistentVolumeClaim"
    field: str = "spec.accessModes"

    def key(self) -> str:
        """See `BlockCause.key`."""
        return self.code
