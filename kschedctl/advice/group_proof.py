"""Verify a fix for a pod group by rerunning the group's scheduling cycle."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from kschedctl.admission.invalid import Invalid
from kschedctl.advice.json_patch import document_of
from kschedctl.advice.proof import Proof, Prover
from kschedctl.cluster.pods import PodRecord
from kschedctl.gangs.decision import GroupOutcome
from kschedctl.objects.pod import Pod
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.explain import judging, take_out

_PLACED: Final = (GroupOutcome.SCHEDULED.value, GroupOutcome.WAITING.value)


class GroupProver(Prover):
    """Applies changes to one pod and its equivalents, and requires that the group is scheduled.

    Args:
        session: The cluster.
        pod: The unbound pod to change.
        members: All pending pods of the group, in order of arrival.
        subject: The pod that must be scheduled.
        replaced: The existing pods that `members` replace.
    """

    def __init__(
        self,
        session: Session,
        pod: Pod,
        members: Sequence[Pod],
        subject: Pod,
        replaced: Sequence[PodRecord] = (),
    ) -> None:
        super().__init__(session, pod)
        self._original_spec = document_of(pod)["spec"]
        self._members = [(member, document_of(member)) for member in members]
        self._subject = subject
        self._replaced = replaced
        # Preemption stays enabled: in 1.36, a group waits for the victims of its failed pods even if it is
        # large enough without those pods.
        self._view = session.with_scheduler(self._scheduler)

    @property
    def alike(self) -> list[Pod]:
        """The pods that a change applies to."""
        return [member for member, document in self._members if document["spec"] == self._original_spec]

    def _place(self, pod: Pod, *, preempting: bool) -> Proof | None:
        for record in self._replaced:
            take_out(self.session, record)
        cluster, members = self.session.cluster, self._members_like(pod)
        subject = next(member for member in members if member.full_name == self._subject.full_name)
        with judging(self._view, subject, members) as decision:
            answer = None if isinstance(decision, Invalid) else decision.group
        if answer is None or answer.outcome not in _PLACED or not (node := answer.node_of(subject.full_name)):
            return None
        nodes = {member.pod: member.node for member in answer.members if member.node is not None}
        for entered in NewPods(self.session).enter(
            [member for member in members if member.full_name in nodes]
        ):
            if isinstance(entered, PodRecord):
                cluster.assume(entered.id, cluster.nodes.row_of[nodes[entered.full_name]])
        return Proof(node, tuple(dict.fromkeys(nodes.values())), answer.victims, remaining=0)

    def _members_like(self, pod: Pod) -> list[Pod]:
        """Return the group's pods, with the edited spec applied to the equivalent ones."""
        spec = document_of(pod)["spec"]
        if spec == self._original_spec:
            return [member for member, _ in self._members]
        return [
            msgspec.convert({**document, "spec": spec}, Pod)
            if document["spec"] == self._original_spec
            else member
            for member, document in self._members
        ]
