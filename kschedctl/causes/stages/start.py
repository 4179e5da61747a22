"""The causes that keep a pod with a node from starting."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import add_op, remove_op
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.objects.wording import Wording, describe_command, quotation
from kschedctl.products.kubelet_rejections import KUBELET_REJECTIONS


class KubeletRejects(StageCause, frozen=True, kw_only=True):
    """The kubelet does not admit a pod that bypasses the scheduler."""

    # Removing the field is a candidate, so it is advised only if its test passes.
    usual_hint = "Change the pod so that it fits that node, or make room for it there"
    field: str = "spec.nodeName"

    def own_words(self) -> Wording:
        """See `StageCause.own_words`."""
        status, _, details = self.reason.text.partition(": ")
        node = self.reason.blocker.name if self.reason.blocker else self.pod.spec.node_name if self.pod else ""
        if status == "NodeNotFound":
            return Wording(
                f"spec.nodeName ties it to node {node}, which does not exist", advice="Correct or remove spec.nodeName"
            )
        problem = "rejects it"
        if status.startswith("OutOf"):
            problem = f"has too little free {status.removeprefix('OutOf').replace('pods', 'pod capacity')}"
        rejection = f"The kubelet rejects the pod with {status}"
        evidence = quotation(rejection, details) or (f"{rejection}.",)
        if self.reason.blocker is None:  # a recorded rejection can also follow the scheduler's choice
            if meaning := KUBELET_REJECTIONS.get(status):
                return Wording(meaning.cause, (*evidence, self._retries), meaning.next_step)
            advice = (
                "Remove spec.nodeName if the template sets it, since it bypasses the scheduler. Otherwise, read the "
                "kubelet's log on the node of the failed pods"
            )
            return Wording(
                f"its pods fail on a node that {problem.replace(' it', ' them')}",
                (*evidence, self._retries),
                advice,
                (describe_command(*self.workload),),
            )
        return Wording(
            f"spec.nodeName bypasses the scheduler and ties it to {node}, which {problem}", (*evidence, self._retries)
        )

    @property
    def _retries(self) -> str:
        match self.workload.kind:
            case "Pod":
                return "No controller recreates it."
            case "Job" | "CronJob":
                return "The Job retries until it reaches its backoffLimit."
            case kind:
                return f"The {kind} keeps creating pods that fail the same way."


class SchedulerBypassed(StageCause, frozen=True, kw_only=True):
    """A PVC waits for the scheduler to select a node, but its pod sets `nodeName`."""

    is_typed_by_code = True

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        for node in filter(None, (setting.value for setting in self.reason.settings)):
            patch = PodPatch((remove_op("spec", "nodeName"), add_op(node, "spec", "nodeSelector", HOSTNAME)))
            text = f"Replace nodeName with the nodeSelector {HOSTNAME}={node}"
            yield CandidateStep(
                FixKind.SETTING, text, (patch,), consequence="taints and cordons then apply to the pods"
            )


class MultiAttach(StageCause, frozen=True, kw_only=True):
    """A ReadWriteOnce volume is attached to another node."""

    rule_kind = "PersistentVolumeClaim"
    field: str = "spec.accessModes"

    def key(self) -> str:
        """See `BlockCause.key`."""
        return self.code
