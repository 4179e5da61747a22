"""Test a candidate fix for a pod group (a gang), whose pods are scheduled together or not at all.

A smaller request that lets one of eight workers fit is no fix if the group needs all eight. So the edit of one pod is
copied to every member with the same spec, and the scheduling cycle runs for the whole group.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from kschedctl.control_plane.admission.match_label_keys import as_submitted
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.gangs.decision import GroupOutcome
from kschedctl.diagnosis.advice.verifier import FixVerifier
from kschedctl.diagnosis.causes.steps.candidate_fix import Verification
from kschedctl.objects.manifest_spec import with_dry_run_of
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session
from kschedctl.simulation.single_pods.new_pods import NewPods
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
        """The members with the same spec as the pod to change. An edit of that pod applies to them all."""
        return [member for member, member_document in self._members if member_document["spec"] == self._original_spec]

    def _place_pod(self, pod: Pod, *, allow_preemption: bool) -> Verification | None:
        """Schedule the group with the spec of the edited `pod`, and return the nodes that the members get.

        Return None unless the group is scheduled and the required pod is among those that get a node.
        """
        for pod_record in self._replaced_records:
            remove_existing_pod(self.session, pod_record)
        members = self._members_with_spec_of(pod)
        required_pod = next(member for member in members if member.full_name == self._required_pod.full_name)
        with evaluate_pod(self._session_view, required_pod, members) as decision:
            group = None if isinstance(decision, AdmissionRejection) else decision.group
        if group is None or group.outcome not in _SCHEDULED_OUTCOMES:
            return None
        node = group.member_node(required_pod.full_name)
        if not node:
            return None
        node_by_member = {member.pod: member.node for member in group.members if member.node is not None}
        self._occupy_nodes(members, node_by_member)
        distinct_nodes = tuple(dict.fromkeys(node_by_member.values()))
        return Verification(node, distinct_nodes, group.victims, unscheduled_replicas=0)

    def _occupy_nodes(self, members: Sequence[Pod], node_by_member: dict[str, str]) -> None:
        """Put the scheduled members on their nodes, so that replacements of evicted pods cannot use that capacity."""
        cluster = self.session.cluster
        scheduled_members = [member for member in members if member.full_name in node_by_member]
        for record in NewPods(self.session).enter(list(map(as_submitted, scheduled_members))):
            if isinstance(record, PodRecord):
                cluster.assume(record.id, cluster.nodes.row_of[node_by_member[record.full_name]])

    def _members_with_spec_of(self, edited_pod: Pod) -> list[Pod]:
        """Return all members. Those that had the same spec as the pod before its edit get the edited spec."""
        edited_spec = to_document(edited_pod)["spec"]
        is_edited = edited_spec != self._original_spec
        members = []
        for member, document in self._members:
            if is_edited and document["spec"] == self._original_spec:
                edited_member = msgspec.convert({**document, "spec": edited_spec}, Pod)
                members.append(with_dry_run_of(member, edited_member))
            else:
                members.append(member)
        return members
