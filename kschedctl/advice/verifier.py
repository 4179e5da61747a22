"""Verify a fix for one pod by scheduling it in a fork of the cluster."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.fix_step import (
    ControllerEffect,
    FixStep,
    FixSteps,
    ObjectCreation,
    ObjectReplacement,
    PodEviction,
    Reference,
)
from kschedctl.advice.json_patch import to_document
from kschedctl.advice.patch_composition import compose_patches
from kschedctl.errors import UnsupportedError
from kschedctl.objects.kinds import KIND_BY_TYPE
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


class PodDisplacement(Struct, frozen=True):
    """A pod that a fix evicts.

    Attributes:
        pod: Its `namespace/name`.
        source: Its node.
        target_node: Its replacement's node, if any.
        fits_if_replaced_first: Whether the fix also works if the replacement is scheduled first.
        is_recreated: Whether its controller replaces it.
        new_node: The node that an autoscaler adds for the replacement, if there is no `target_node` and new nodes
            count.
    """

    pod: str
    source: str
    target_node: str | None
    fits_if_replaced_first: bool
    is_recreated: bool
    new_node: str | None = None


class Verification(Struct, frozen=True):
    """The simulated result of a fix.

    Attributes:
        node: The pod's node.
        nodes: All feasible nodes, in search order.
        victims: The preempted pods.
        evicted_pods: The evicted pods.
        unscheduled_replicas: How many replicas stay unscheduled, or None if only one pod was verified.
        waits_for: What blocks the creation of the first remaining replica.
        restarts: How many running pods the fix's rollout replaces.
        stale_pods: The pending pods that their controller does not replace after a template change.
    """

    node: str
    nodes: tuple[str, ...]
    victims: tuple[str, ...] = ()
    evicted_pods: tuple[PodDisplacement, ...] = ()
    unscheduled_replicas: int | None = None
    waits_for: str = ""
    restarts: int = 0
    stale_pods: tuple[str, ...] = ()


class FixVerifier:
    """Tries changes for an unbound pod in forks of the cluster, and counts the `trial_count`."""

    def __init__(self, session: Session, pod: Pod) -> None:
        self.session = session
        self.pod = pod
        self.trial_count = 0
        self._cache: dict[object, Verification | None] = {}
        options = replace(session.scheduler.options, every_failure=False)
        configuration, transport = session.scheduler.configuration, session.scheduler.transport
        self._scheduler = Scheduler(configuration, options, transport)
        self._without_preemption = Scheduler(configuration, replace(options, preemption=False), transport)
        self._simulator = Simulator.attach(self.session_view(allow_preemption=False))

    def session_view(self, *, allow_preemption: bool) -> Session:
        """Return the session with a scheduler that skips the work only reports need."""
        # An autoscaler would make any change look like a fix.
        scheduler = self._scheduler if allow_preemption else self._without_preemption
        return self.session.with_scheduler(scheduler).with_autoscaling(None)

    def verify(self, steps: Sequence[FixStep], *, allow_preemption: bool = False) -> Verification | None:
        """Return the pod's result after the changes, or None if it is unschedulable or rejected.

        Raises:
            LookupError: A patch path does not exist.
            msgspec.ValidationError: A patch produces an invalid object.
        """
        key = _cache_key(steps, allow_preemption)
        if key not in self._cache:
            self.trial_count += 1
            self._cache[key] = self._verify_uncached(steps, allow_preemption=allow_preemption)
        return self._cache[key]

    def is_cached(self, steps: Sequence[FixStep]) -> bool:
        """Return whether the result without preemption is cached."""
        return _cache_key(steps, False) in self._cache

    def _verify_uncached(self, steps: Sequence[FixStep], *, allow_preemption: bool) -> Verification | None:
        with self._simulator.fork() as fork:
            # Break ties as a fresh `explain` would, whatever searches came before.
            self.session.cluster.advance_start(-self.session.cluster.next_start)
            try:
                pod = self.apply(fork, steps)
                evicted = [
                    (e, self.evict(fork, e)) for c in steps for e in c.edits if isinstance(e, PodEviction)
                ]
                fork.sync()
                return self._verify_both_orders(fork, pod, evicted, allow_preemption=allow_preemption)
            except UnsupportedError:  # what cannot be evaluated is not verified
                return None

    def _verify_both_orders(
        self,
        fork: Simulator,
        pod: Pod,
        evicted: Sequence[tuple[PodEviction, Deletion]],
        *,
        allow_preemption: bool,
    ) -> Verification | None:
        """Schedule the pod before the replacements of evicted pods, and also after them, because they race."""
        with fork.fork() as pod_first:
            verification = self._place(pod, allow_preemption=allow_preemption)
            if verification is None or not evicted:
                return verification
            targets = with_new_nodes = _replacement_nodes(pod_first, evicted)
            if self.session.autoscaling.enabled and not all(targets):
                pod_first.api_state.autoscaling = self.session.autoscaling
                with_new_nodes = _replacement_nodes(pod_first, evicted)
        with fork.fork() as pod_last:
            earlier_targets = _replacement_nodes(pod_last, evicted)
            fits_last = self._place(pod, allow_preemption=False) is not None
        if fits_last and all(
            node
            for (eviction, _), node in zip(evicted, earlier_targets, strict=True)
            if eviction.is_recreated
        ):
            targets = earlier_targets
        evicted_pods = tuple(
            PodDisplacement(
                deletion.pod.full_name,
                deletion.pod.spec.node_name,
                target,
                fits_last,
                eviction.is_recreated,
                None if target else new_node,
            )
            for (eviction, deletion), target, new_node in zip(evicted, targets, with_new_nodes, strict=True)
        )
        return replace(verification, evicted_pods=evicted_pods)

    def _place(self, pod: Pod, *, allow_preemption: bool) -> Verification | None:
        """Assign the pod to a node. Return None if it is rejected, held or unschedulable."""
        session, cluster = self.session, self.session.cluster
        (record,) = [session.add_candidate(pod)] if self._is_pending(pod) else NewPods(session).enter([pod])
        if not isinstance(record, PodRecord) or self._adds_unknown_mutation(record.pod):
            return None
        result = run_cycle(self._scheduler, cluster, record, preempt=allow_preemption)
        if result.node is None:
            return None
        feasible = [] if result.decision.feasible is None else result.decision.feasible.tolist()
        victims = () if result.preempted is None else result.preempted.victims
        names = tuple(cluster.pods.records[victim].full_name for victim in victims)
        return Verification(result.node, tuple(cluster.nodes.names[row] for row in feasible), names)

    def _is_pending(self, pod: Pod) -> bool:
        """Return whether this is a pending pod of the input, unchanged. It exists, so no hook sees it again."""
        record = self.session.find(pod.namespace, pod.name)
        return record is not None and record.pod.source is pod

    def _adds_unknown_mutation(self, edited: AdmittedPod) -> bool:
        """Return whether a fix edits something that a webhook may override, so that it cannot be verified."""
        unknown = sum(note.is_unknown for note in edited.mutations)
        if not unknown or isinstance(original := self.session.admit(self.pod), AdmissionRejection):
            return False
        return unknown > sum(note.is_unknown for note in original.mutations)

    def compose_steps(self, steps: Sequence[FixStep]) -> FixSteps:
        """Adjust the changes' patches so that they apply in sequence."""
        return compose_patches(steps, self._document).changes

    def _document(self, target: Reference | None) -> Any:
        return to_document(self.pod if target is None else self._find_object(target))

    def _find_object(self, target: Reference) -> TopLevel:
        cluster = self.session.cluster
        if target.kind == "Node":
            return cluster.nodes.objects[cluster.nodes.row_of[target.name]]
        kind = next(kind for kind in KIND_BY_TYPE.values() if kind.kind == target.kind)
        obj = cluster.objects.find(kind.type, target.name, target.namespace)
        assert obj is not None
        return obj

    def apply(self, fork: Simulator, steps: Sequence[FixStep]) -> Pod:
        """Apply all edits other than evictions, settle the fork, and return the edited candidate."""
        composition, pod, api_state = compose_patches(steps, self._document), self.pod, fork.api_state
        for target, document in composition.documents.items():
            if target is None:
                pod = msgspec.convert(document, Pod)
            else:
                api_state.put(msgspec.convert(document, type(self._find_object(target))))
        for edit in (edit for step in composition.changes for edit in step.edits):
            match edit:
                case ObjectCreation(objects) | ControllerEffect(ObjectCreation(objects)):
                    for obj in objects:
                        if isinstance(obj, Pod) and not obj.spec.node_name:
                            api_state.create_pod(
                                obj, PodOrigin.DAEMON, admitted=obj.spec.priority is not None
                            )
                        else:
                            api_state.put(obj)
                case ObjectReplacement(obj):
                    api_state.put(obj)
        fork.sync()
        if api_state.tracked_pods:
            fork.settle()
        return pod

    def evict(
        self, fork: Simulator, eviction: PodEviction, shutdown: ShutdownMode = ShutdownMode.IMMEDIATE
    ) -> Deletion:
        """Evict a pod in a fork."""
        cluster = self.session.cluster
        node = cluster.nodes.names[cluster.pods.node[eviction.pod]]
        pod = fork.api_state.get_or_add_pod(running_pod(cluster.pods.records[eviction.pod].pod, node))
        return fork.api_state.evict_pod(pod, shutdown, PodOrigin.DISPLACED if eviction.is_recreated else None)


def _replacement_nodes(fork: Simulator, evicted: Sequence[tuple[PodEviction, Deletion]]) -> list[str | None]:
    """Settle a fork, and return the node of each evicted pod's replacement."""
    if fork.api_state.tracked_pods:
        fork.settle()
    nodes = {tracked_pod.key: tracked_pod.node for tracked_pod in fork.tasks}
    return [
        None if deletion.replacement is None else nodes.get(deletion.replacement.key)
        for _, deletion in evicted
    ]


def _cache_key(steps: Sequence[FixStep], allow_preemption: bool) -> object:
    return frozenset((step.kind, step.text) for step in steps), allow_preemption
