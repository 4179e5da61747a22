"""Verify a fix for a pod group by rerunning the group's scheduling cycle."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.fix import Verification
from kschedctl.advice.verifier import FixVerifier
from kschedctl.objects.json_patch import to_document
from kschedctl.objects.manifest_spec import with_dry_run_of
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.gangs.decision import GroupOutcome
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod, remove_existing_pod

_SCHEDULED_OUTCOMES: Final = (GroupOutcome.SCHEDULED.value, GroupOutcome.WAITING.value)


class GroupVerifier(FixVerifier):
    """Applies changes to one pod and its equivalents, and requires that the group is scheduled.

    Args:
        session: The cluster.
        pod: The unbound pod to change.
        members: All pending pods of the group, in order of arrival.
        required_pod: The pod that must be scheduled.
        replaced_records: The existing pods that `members` replace.
    """

    def __init__(
        self,
        session: Session,
        pod: Pod,
        members: Sequence[Pod],
        required_pod: Pod,
        replaced_records: Sequence[PodRecord] = (),
    ) -> None:
        super().__init__(session, pod)
        self._original_spec = to_document(pod)["spec"]
        self._members = [(member, to_document(member)) for member in members]
        self._required_pod = required_pod
        self._replaced_records = replaced_records
        # Preemption stays enabled: in 1.36, a group waits for the victims of its failed pods even if it is
        # large enough without those pods.
        self._session_view = session.with_scheduler(self._scheduler)

    @property
    def equivalent_pods(self) -> list[Pod]:
        """The pods that a change applies to."""
        return [member for member, member_document in self._members if member_document["spec"] == self._original_spec]

    def _place_pod(self, pod: Pod, *, allow_preemption: bool) -> Verification | None:
        for pod_record in self._replaced_records:
            remove_existing_pod(self.session, pod_record)
        cluster = self.session.cluster
        members = self._members_with_spec(pod)
        required_pod = next(member for member in members if member.full_name == self._required_pod.full_name)
        with evaluate_pod(self._session_view, required_pod, members) as decision:
            group_result = None if isinstance(decision, AdmissionRejection) else decision.group
        if (
            group_result is None
            or group_result.outcome not in _SCHEDULED_OUTCOMES
            or not (node := group_result.member_node(required_pod.full_name))
        ):
            return None
        node_by_member = {member.pod: member.node for member in group_result.members if member.node is not None}
        for member_record in NewPods(self.session).enter(
            [member for member in members if member.full_name in node_by_member]
        ):
            if isinstance(member_record, PodRecord):
                cluster.assume(member_record.id, cluster.nodes.row_of[node_by_member[member_record.full_name]])
        return Verification(
            node, tuple(dict.fromkeys(node_by_member.values())), group_result.victims, unscheduled_replicas=0
        )

    def _members_with_spec(self, pod: Pod) -> list[Pod]:
        """Return the group's pods, with the edited spec applied to the equivalent ones."""
        spec = to_document(pod)["spec"]
        if spec == self._original_spec:
            return [member for member, _ in self._members]
        return [
            with_dry_run_of(member, msgspec.convert({**member_document, "spec": spec}, Pod))
            if member_document["spec"] == self._original_spec
            else member
            for member, member_document in self._members
        ]
