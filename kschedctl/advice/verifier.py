"""Verify a fix for one pod by scheduling it in a fork of the cluster."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.fix import PodDisplacement, Verification
from kschedctl.advice.patch_composition import compose_patches
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.edits import ControllerEffect, ObjectCreation, ObjectReplacement, PodEviction, Reference
from kschedctl.errors import UnsupportedError
from kschedctl.objects.json_patch import to_document
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import with_dry_run_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.schedule_one import Scheduler
from kschedctl.simulation.api_state import ShutdownMode
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.replacement import running_pod
from kschedctl.simulation.scheduling_cycle import run_cycle
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.tracked_pod import Deletion, PodOrigin


class FixVerifier:
    """Tries changes for an unbound pod in forks of the cluster, and counts the `trial_count`."""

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
        self._simulator = Simulator.attach(self.session_view(allow_preemption=False))

    def session_view(self, *, allow_preemption: bool) -> Session:
        """Return the session with a scheduler that skips the work only reports need."""
        # An autoscaler would make any change look like a fix.
        scheduler = self._scheduler if allow_preemption else self._non_preempting_scheduler
        return self.session.with_scheduler(scheduler).with_autoscaling(None)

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
        """Return whether the result without preemption is cached."""
        return _cache_key(steps, False) in self._verification_cache

    def _verify_uncached(self, steps: Sequence[CandidateStep], *, allow_preemption: bool) -> Verification | None:
        with self._simulator.fork() as forked_simulator:
            # Break ties as a fresh `explain` would, whatever searches came before.
            self.session.cluster.advance_start(-self.session.cluster.next_start)
            try:
                pod = self.apply(forked_simulator, steps)
                evicted_pairs = [
                    (edit, self.evict(forked_simulator, edit))
                    for step in steps
                    for edit in step.edits
                    if isinstance(edit, PodEviction)
                ]
                forked_simulator.sync()
                return self._verify_both_orders(
                    forked_simulator, pod, evicted_pairs, allow_preemption=allow_preemption
                )
            except UnsupportedError:  # what cannot be evaluated is not verified
                return None

    def _verify_both_orders(
        self,
        forked_simulator: Simulator,
        pod: Pod,
        evicted_pairs: Sequence[tuple[PodEviction, Deletion]],
        *,
        allow_preemption: bool,
    ) -> Verification | None:
        """Schedule the pod before the replacements of evicted pods, and also after them, because they race."""
        with forked_simulator.fork() as pod_first_fork:
            verification = self._place_pod(pod, allow_preemption=allow_preemption)
            if verification is None or not evicted_pairs:
                return verification
            target_nodes = targets_with_scale_up = _replacement_nodes(pod_first_fork, evicted_pairs)
            if self.session.autoscaling.enabled and not all(target_nodes):
                pod_first_fork.api_state.autoscaling = self.session.autoscaling
                targets_with_scale_up = _replacement_nodes(pod_first_fork, evicted_pairs)
        with forked_simulator.fork() as pod_last_fork:
            earlier_targets = _replacement_nodes(pod_last_fork, evicted_pairs)
            fits_last = self._place_pod(pod, allow_preemption=False) is not None
        if fits_last and all(
            node for (eviction, _), node in zip(evicted_pairs, earlier_targets, strict=True) if eviction.is_recreated
        ):
            target_nodes = earlier_targets
        evicted_pods = tuple(
            PodDisplacement(
                deletion.pod.full_name,
                deletion.pod.spec.node_name,
                target_node,
                fits_last,
                eviction.is_recreated,
                None if target_node else new_node,
            )
            for (eviction, deletion), target_node, new_node in zip(
                evicted_pairs, target_nodes, targets_with_scale_up, strict=True
            )
        )
        return replace(verification, evicted_pods=evicted_pods)

    def _place_pod(self, pod: Pod, *, allow_preemption: bool) -> Verification | None:
        """Assign the pod to a node. Return None if it is rejected, held or unschedulable."""
        session = self._simulator.session  # its admission knows what a fix created
        cluster = self.session.cluster
        (pod_record,) = (
            [session.add_candidate(pod)] if self._is_pending(pod) else NewPods(session).enter([_as_created(pod)])
        )
        if not isinstance(pod_record, PodRecord) or self._adds_unknown_mutation(pod_record.pod):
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

    def _is_pending(self, pod: Pod) -> bool:
        """Return whether this is a pending pod of the input, unchanged. It exists, so no hook sees it again."""
        pod_record = self.session.find(pod.namespace, pod.name)
        return pod_record is not None and pod_record.pod.source is pod

    def _adds_unknown_mutation(self, edited_pod: AdmittedPod) -> bool:
        """Return whether a fix edits something that a webhook may override, so that it cannot be verified."""
        unknown_mutation_count = sum(mutation_note.is_unknown for mutation_note in edited_pod.mutations)
        if not unknown_mutation_count or isinstance(original_pod := self.session.admit(self.pod), AdmissionRejection):
            return False
        return unknown_mutation_count > sum(mutation_note.is_unknown for mutation_note in original_pod.mutations)

    def compose_steps(self, steps: Sequence[CandidateStep]) -> CandidateSteps:
        """Adjust the changes' patches so that they apply in sequence."""
        return compose_patches(steps, self._document_for).changes

    def _document_for(self, patch_target: Reference | None) -> Any:
        return to_document(self.pod if patch_target is None else self._find_object(patch_target))

    def _find_object(self, object_reference: Reference) -> TopLevel:
        cluster = self.session.cluster
        if object_reference.kind == "Node":
            return cluster.nodes.objects[cluster.nodes.row_of[object_reference.name]]
        kind = next(kind for kind in KIND_BY_TYPE.values() if kind.kind == object_reference.kind)
        obj = cluster.objects.find(kind.type, object_reference.name, object_reference.namespace)
        assert obj is not None
        return obj

    def apply(self, forked_simulator: Simulator, steps: Sequence[CandidateStep]) -> Pod:
        """Apply all edits other than evictions, settle the fork, and return the edited candidate."""
        composed_patches = compose_patches(steps, self._document_for)
        pod = self.pod
        api_state = forked_simulator.api_state
        for patch_target, document in composed_patches.documents.items():
            if patch_target is None:
                pod = with_dry_run_of(self.pod, msgspec.convert(document, Pod))
            else:
                api_state.put(msgspec.convert(document, type(self._find_object(patch_target))))
        for edit in (edit for step in composed_patches.changes for edit in step.edits):
            match edit:
                case ObjectCreation(objects) | ControllerEffect(ObjectCreation(objects)):
                    for obj in objects:
                        if isinstance(obj, Pod) and not obj.spec.node_name:
                            api_state.create_pod(obj, PodOrigin.DAEMON, is_admitted=obj.spec.priority is not None)
                        else:
                            api_state.put(obj)
                case ObjectReplacement(obj):
                    api_state.put(obj)
        forked_simulator.sync()
        if api_state.tracked_pods:
            forked_simulator.settle()
        return pod

    def evict(
        self, forked_simulator: Simulator, eviction: PodEviction, shutdown: ShutdownMode = ShutdownMode.IMMEDIATE
    ) -> Deletion:
        """Evict a pod in a fork."""
        cluster = self.session.cluster
        assert eviction.pod is not None
        node = cluster.nodes.names[cluster.pods.node[eviction.pod]]
        pod = forked_simulator.api_state.get_or_add_pod(running_pod(cluster.pods.records[eviction.pod].pod, node))
        return forked_simulator.api_state.evict_pod(
            pod, shutdown, PodOrigin.DISPLACED if eviction.is_recreated else None
        )


def _as_created(pod: Pod) -> Pod:
    """A handwritten pod may lack the uid of its owner, which a controller would set."""
    owners = pod.metadata.owner_references
    if all(owner.uid for owner in owners):
        return pod
    owners = tuple(replace(owner, uid=owner.uid or owner.name) for owner in owners)
    return replace(pod, metadata=replace(pod.metadata, owner_references=owners))


def _replacement_nodes(
    forked_simulator: Simulator, evicted_pairs: Sequence[tuple[PodEviction, Deletion]]
) -> list[str | None]:
    """Settle a fork, and return the node of each evicted pod's replacement."""
    if forked_simulator.api_state.tracked_pods:
        forked_simulator.settle()
    node_by_pod_key = {tracked_pod.key: tracked_pod.node for tracked_pod in forked_simulator.tasks}
    return [
        None if deletion.replacement is None else node_by_pod_key.get(deletion.replacement.key)
        for _, deletion in evicted_pairs
    ]


def _cache_key(steps: Sequence[CandidateStep], allow_preemption: bool) -> object:
    return frozenset((step.kind, step.text) for step in steps), allow_preemption
