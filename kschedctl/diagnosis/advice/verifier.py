"""Test a candidate fix by scheduling one pod in a fork of the cluster.

To test "Uncordon n6 and evict pod batch-1", the verifier patches the node, evicts batch-1, and runs admission and one
scheduling cycle for the blocked pod. It also schedules the replacement of batch-1, which could take the freed capacity
first. A fork changes the session's cluster in place, and undoes all changes when its `with` block ends.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.match_label_keys import as_submitted
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.diagnosis.advice.patch_composition import compose_patches
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps, edits_of, node_additions
from kschedctl.diagnosis.causes.steps.candidate_fix import PodDisplacement, Verification
from kschedctl.diagnosis.causes.steps.edits import (
    ControllerEffect,
    ObjectCreation,
    ObjectReplacement,
    PodEviction,
    Reference,
)
from kschedctl.errors import UnsupportedError
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import with_dry_run_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.simulation.pods.replacement import running_pod
from kschedctl.simulation.pods.tracked_pod import Deletion, PodOrigin
from kschedctl.simulation.scheduler.scheduling_cycle import run_cycle
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.single_pods.new_pods import NewPods
from kschedctl.simulation.state.api_state import ShutdownMode


class _EvictedPod(NamedTuple):
    """A pod that a test has evicted, and whether its controller replaces it."""

    deletion: Deletion
    is_recreated: bool


class FixVerifier:
    """Tests candidates for one unbound pod. `trial_count` counts the tests that the cache could not answer."""

    def __init__(self, session: Session, pod: Pod) -> None:
        self.session = session
        self.pod = pod
        self.trial_count = 0
        self._verification_cache: dict[object, Verification | None] = {}
        options = replace(session.scheduler.options, every_failure=False)
        configuration = session.scheduler.configuration
        transport = session.scheduler.transport
        self._scheduler = Scheduler(configuration, options, transport)
        self._non_preempting_scheduler = Scheduler(configuration, replace(options, preemption=False), transport)
        # An autoscaler would make any change look like a fix.
        trial_session = session.with_scheduler(self._non_preempting_scheduler).with_autoscaling(None)
        self._simulator = Simulator.attach(trial_session)

    def verify(self, steps: Sequence[CandidateStep], *, allow_preemption: bool = False) -> Verification | None:
        """Return the pod's result after the changes, or None if it is unschedulable or rejected.

        Raises:
            LookupError: A patch path does not exist.
            msgspec.ValidationError: A patch produces an invalid object.
        """
        cache_key = _cache_key(steps, allow_preemption)
        if cache_key not in self._verification_cache:
            self.trial_count += 1
            self._verification_cache[cache_key] = self._verify_uncached(steps, allow_preemption=allow_preemption)
        return self._verification_cache[cache_key]

    def is_cached(self, steps: Sequence[CandidateStep]) -> bool:
        """Return whether `verify` already knows the result for these steps without preemption, so that it is free."""
        return _cache_key(steps, False) in self._verification_cache

    def _verify_uncached(self, steps: Sequence[CandidateStep], *, allow_preemption: bool) -> Verification | None:
        """Make the edits and evictions in a new fork, and return where the pod goes, or None if it gets no node."""
        with self._simulator.fork() as fork:
            # Start at the first node, so that ties break as in a fresh `explain`, whatever searches came before.
            self.session.cluster.advance_start(-self.session.cluster.next_start)
            try:
                edited_pod = self.apply(fork, steps)
                evictions = [edit for edit in edits_of(steps) if isinstance(edit, PodEviction)]
                evicted_pods = [_EvictedPod(self._evict(fork, edit), edit.is_recreated) for edit in evictions]
                fork.sync()
                return self._verify_both_orders(fork, edited_pod, evicted_pods, allow_preemption=allow_preemption)
            except UnsupportedError:  # A candidate that cannot be simulated is not verified.
                return None

    def _verify_both_orders(
        self, fork: Simulator, pod: Pod, evicted_pods: Sequence[_EvictedPod], *, allow_preemption: bool
    ) -> Verification | None:
        """Return where the pod and the replacements of the evicted pods go, or None if the pod gets no node.

        In a real cluster, the pod races with the replacements for the freed capacity. The pod must fit if it comes
        first. If all pods fit in the other order too, the replacements get the nodes of that order.
        """
        with fork.fork() as pod_first_fork:
            verification = self._place_pod(pod, allow_preemption=allow_preemption)
            if verification is None or not evicted_pods:
                return verification
            replacement_nodes = _schedule_replacements(pod_first_fork, evicted_pods)
            nodes_with_autoscaling = replacement_nodes
            if self.session.autoscaling.enabled and not all(replacement_nodes):
                pod_first_fork.api_state.autoscaling = self.session.autoscaling
                nodes_with_autoscaling = _schedule_replacements(pod_first_fork, evicted_pods)

        with fork.fork() as pod_last_fork:
            nodes_if_replaced_first = _schedule_replacements(pod_last_fork, evicted_pods)
            fits_if_replaced_first = self._place_pod(pod, allow_preemption=False) is not None
        all_replacements_fit = all(
            node for evicted, node in zip(evicted_pods, nodes_if_replaced_first, strict=True) if evicted.is_recreated
        )
        if fits_if_replaced_first and all_replacements_fit:
            replacement_nodes = nodes_if_replaced_first

        displacements = tuple(
            PodDisplacement(
                pod=evicted.deletion.pod.full_name,
                target_node=node,
                is_recreated=evicted.is_recreated,
                new_node=None if node else new_node,
            )
            for evicted, node, new_node in zip(evicted_pods, replacement_nodes, nodes_with_autoscaling, strict=True)
        )
        return replace(verification, evicted_pods=displacements)

    def _place_pod(self, pod: Pod, *, allow_preemption: bool) -> Verification | None:
        """Assign the pod to a node. Return None if it is rejected, held or unschedulable."""
        cluster = self.session.cluster
        pod_record = self._admit(pod)
        if pod_record is None or self._adds_unknown_mutation(pod_record.pod):
            return None
        if pod_record.pod.spec.scheduler_name not in self._scheduler.frameworks:
            return None
        cycle_result = run_cycle(self._scheduler, cluster, pod_record, preempt=allow_preemption)
        if cycle_result.node is None:
            return None
        feasible_rows = [] if cycle_result.decision.feasible is None else cycle_result.decision.feasible.tolist()
        victims = () if cycle_result.preempted is None else cycle_result.preempted.victims
        victim_names = tuple(cluster.pods.records[victim].full_name for victim in victims)
        return Verification(cycle_result.node, tuple(cluster.nodes.names[row] for row in feasible_rows), victim_names)

    def _admit(self, pod: Pod) -> PodRecord | None:
        """Add the pod to the fork as a pending pod. Return None if admission rejects it or a controller holds it."""
        session = self._simulator.session  # This session's admission sees the objects that the candidate created.
        existing_record = self.session.find(pod.namespace, pod.name)
        is_unedited_pending_pod = existing_record is not None and existing_record.pod.source is pod
        submitted = as_submitted(_with_owner_uids(pod))
        if is_unedited_pending_pod:
            # The pod is not created again, so the controllers that intercept new pods do not see it.
            admitted = session.add_candidate(submitted)
            return admitted if isinstance(admitted, PodRecord) else None
        (created,) = NewPods(session).enter([submitted])
        return created if isinstance(created, PodRecord) else None

    def _adds_unknown_mutation(self, edited_pod: AdmittedPod) -> bool:
        """Return whether the edits touch something that a webhook may override, so that they cannot be verified."""
        unknown_count = sum(mutation.is_unknown for mutation in edited_pod.mutations)
        if not unknown_count:
            return False
        original_pod = self.session.admit(self.pod)
        if isinstance(original_pod, AdmissionRejection):
            return False
        return unknown_count > sum(mutation.is_unknown for mutation in original_pod.mutations)

    def compose_steps(self, steps: Sequence[CandidateStep]) -> CandidateSteps:
        """Return the steps with their patches adjusted to apply one after another, as they did in the test."""
        return compose_patches(steps, self._document_for).steps

    def _document_for(self, patch_target: Reference | None) -> Any:
        """Return a JSON-like copy of the object that a patch is for. None stands for the blocked pod."""
        return to_document(self.pod if patch_target is None else self._find_object(patch_target))

    def _find_object(self, object_reference: Reference) -> TopLevel:
        """Return an object that is known to exist. Nodes are kept in the scheduler's table, apart from the rest."""
        cluster = self.session.cluster
        if object_reference.kind == "Node":
            return cluster.nodes.objects[cluster.nodes.row_of[object_reference.name]]
        kind = next(kind for kind in KIND_BY_TYPE.values() if kind.kind == object_reference.kind)
        obj = cluster.objects.find(kind.type, object_reference.name, object_reference.namespace)
        assert obj is not None
        return obj

    def apply(self, fork: Simulator, steps: Sequence[CandidateStep]) -> Pod:
        """Make all edits except evictions in a fork, schedule any pods that they create, and return the edited pod."""
        composed_patches = compose_patches(steps, self._document_for)
        pod = self.pod
        api_state = fork.api_state
        for patch_target, document in composed_patches.documents.items():
            if patch_target is None:
                pod = with_dry_run_of(self.pod, msgspec.convert(document, Pod))
            else:
                api_state.put(msgspec.convert(document, type(self._find_object(patch_target))))
        for edit in edits_of(composed_patches.steps):
            match edit:
                case ObjectCreation(objects) | ControllerEffect(ObjectCreation(objects)):
                    for obj in objects:
                        api_state.put(obj)
                case ObjectReplacement(obj):
                    api_state.put(obj)
        for addition in node_additions(steps):
            addition.apply(api_state)
        fork.sync()
        if api_state.tracked_pods:  # The DaemonSet pods of a new node take their share before the blocked pod does.
            fork.settle()
        return pod

    def _evict(self, fork: Simulator, eviction: PodEviction) -> Deletion:
        """Evict a running pod in a fork. The returned deletion has the pod's replacement, if it gets one."""
        cluster = self.session.cluster
        assert eviction.pod is not None
        node = cluster.nodes.names[cluster.pods.node[eviction.pod]]
        pod = fork.api_state.get_or_add_pod(running_pod(cluster.pods.records[eviction.pod].pod, node))
        origin = PodOrigin.DISPLACED if eviction.is_recreated else None
        return fork.api_state.evict_pod(pod, ShutdownMode.IMMEDIATE, origin)


def _with_owner_uids(pod: Pod) -> Pod:
    """Fill in missing uids in ownerReferences. A controller would set them, but a handwritten pod may lack them."""
    owners = pod.metadata.owner_references
    if all(owner.uid for owner in owners):
        return pod
    owners = tuple(replace(owner, uid=owner.uid or owner.name) for owner in owners)
    return replace(pod, metadata=replace(pod.metadata, owner_references=owners))


def _schedule_replacements(fork: Simulator, evicted_pods: Sequence[_EvictedPod]) -> list[str | None]:
    """Run a fork until it is idle. For each evicted pod, return the node of its replacement, or None."""
    if fork.api_state.tracked_pods:
        fork.settle()
    node_by_pod_key = {tracked_pod.key: tracked_pod.node for tracked_pod in fork.tasks}
    replacements = [evicted.deletion.replacement for evicted in evicted_pods]
    return [None if replacement is None else node_by_pod_key.get(replacement.key) for replacement in replacements]


def _cache_key(steps: Sequence[CandidateStep], allow_preemption: bool) -> object:
    """Identify a test by its steps, in any order. Edits are not hashable, so their `repr` stands for them."""
    return frozenset(
        (step.kind, step.text, repr((step.edits, step.explicit_changes))) for step in steps
    ), allow_preemption
