"""Verify a fix for one pod by scheduling it in a fork of the cluster."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.invalid import Invalid
from kschedctl.advice.composition import composed
from kschedctl.advice.json_patch import document_of
from kschedctl.advice.measure import (
    Addition,
    Consequence,
    Departure,
    Measure,
    Measures,
    Reference,
    Replacement,
)
from kschedctl.cluster.pods import PodRecord
from kschedctl.errors import UnsupportedError
from kschedctl.objects.kinds import BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.placement import run_cycle
from kschedctl.simulation.replacement import running_pod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Deletion, PodOrigin
from kschedctl.simulation.world import Shutdown


class Displacement(Struct, frozen=True):
    """A pod that a fix evicts.

    Attributes:
        pod: Its `namespace/name`.
        source: Its node.
        target: Its replacement's node, if any.
        first: Whether the fix also works if the replacement is scheduled first.
        returns: Whether its controller replaces it.
        new_node: The node that an autoscaler adds for the replacement, if there is no `target` and new nodes count.
    """

    pod: str
    source: str
    target: str | None
    first: bool
    returns: bool
    new_node: str | None = None


class Proof(Struct, frozen=True):
    """The simulated result of a fix.

    Attributes:
        node: The pod's node.
        nodes: All feasible nodes, in search order.
        victims: The preempted pods.
        moves: The evicted pods.
        remaining: How many replicas stay unscheduled, or None if only one pod was verified.
        waits_for: What blocks the creation of the first remaining replica.
        restarts: How many running pods the fix's rollout replaces.
        stale: The pending pods that their controller does not replace after a template change.
    """

    node: str
    nodes: tuple[str, ...]
    victims: tuple[str, ...] = ()
    moves: tuple[Displacement, ...] = ()
    remaining: int | None = None
    waits_for: str = ""
    restarts: int = 0
    stale: tuple[str, ...] = ()


class Prover:
    """Tries changes for an unbound pod in forks of the cluster, and counts the `trials`."""

    def __init__(self, session: Session, pod: Pod) -> None:
        self.session = session
        self.pod = pod
        self.trials = 0
        self._known: dict[object, Proof | None] = {}
        options = replace(session.scheduler.options, every_failure=False)
        configuration, transport = session.scheduler.configuration, session.scheduler.transport
        self._scheduler = Scheduler(configuration, options, transport)
        self._without_preemption = Scheduler(configuration, replace(options, preemption=False), transport)
        self._simulator = Simulator.attach(self.view(preempting=False))

    def view(self, *, preempting: bool) -> Session:
        """Return the session with a scheduler that skips the work only reports need."""
        # An autoscaler would make any change look like a fix.
        scheduler = self._scheduler if preempting else self._without_preemption
        return self.session.with_scheduler(scheduler).with_autoscaling(None)

    def prove(self, changes: Sequence[Measure], *, preempting: bool = False) -> Proof | None:
        """Return the pod's result after the changes, or None if it is unschedulable or rejected.

        Raises:
            LookupError: A patch path does not exist.
            msgspec.ValidationError: A patch produces an invalid object.
        """
        key = _key(changes, preempting)
        if key not in self._known:
            self.trials += 1
            self._known[key] = self._proved(changes, preempting=preempting)
        return self._known[key]

    def knows(self, changes: Sequence[Measure]) -> bool:
        """Return whether the result without preemption is cached."""
        return _key(changes, False) in self._known

    def _proved(self, changes: Sequence[Measure], *, preempting: bool) -> Proof | None:
        with self._simulator.fork() as fork:
            # Break ties as a fresh `explain` would, whatever searches came before.
            self.session.cluster.advance_start(-self.session.cluster.next_start)
            try:
                pod = self.apply(fork, changes)
                evicted = [
                    (e, self.evict(fork, e)) for c in changes for e in c.edits if isinstance(e, Departure)
                ]
                fork.sync()
                return self._verify(fork, pod, evicted, preempting=preempting)
            except UnsupportedError:  # what cannot be evaluated is not verified
                return None

    def _verify(
        self, fork: Simulator, pod: Pod, evicted: Sequence[tuple[Departure, Deletion]], *, preempting: bool
    ) -> Proof | None:
        """Schedule the pod before the replacements of evicted pods, and also after them, because they race."""
        with fork.fork() as pod_first:
            proof = self._place(pod, preempting=preempting)
            if proof is None or not evicted:
                return proof
            targets = with_new_nodes = _replacement_nodes(pod_first, evicted)
            if self.session.autoscaling.enabled and not all(targets):
                pod_first.world.autoscaling = self.session.autoscaling
                with_new_nodes = _replacement_nodes(pod_first, evicted)
        with fork.fork() as pod_last:
            earlier = _replacement_nodes(pod_last, evicted)
            first = self._place(pod, preempting=False) is not None
        if first and all(
            node for (departure, _), node in zip(evicted, earlier, strict=True) if departure.returns
        ):
            targets = earlier
        moves = tuple(
            Displacement(
                deletion.pod.full_name,
                deletion.pod.spec.node_name,
                target,
                first,
                departure.returns,
                None if target else new_node,
            )
            for (departure, deletion), target, new_node in zip(evicted, targets, with_new_nodes, strict=True)
        )
        return replace(proof, moves=moves)

    def _place(self, pod: Pod, *, preempting: bool) -> Proof | None:
        """Assign the pod to a node. Return None if it is rejected, held or unschedulable."""
        session, cluster = self.session, self.session.cluster
        (record,) = [session.enter(pod)] if self._is_pending(pod) else NewPods(session).enter([pod])
        if not isinstance(record, PodRecord) or self._adds_unknown_mutation(record.pod):
            return None
        result = run_cycle(self._scheduler, cluster, record, preempt=preempting)
        if result.node is None:
            return None
        feasible = [] if result.decision.feasible is None else result.decision.feasible.tolist()
        victims = () if result.preempted is None else result.preempted.victims
        names = tuple(cluster.pods.records[victim].full_name for victim in victims)
        return Proof(result.node, tuple(cluster.nodes.names[row] for row in feasible), names)

    def _is_pending(self, pod: Pod) -> bool:
        """Return whether this is a pending pod of the input, unchanged. It exists, so no hook sees it again."""
        record = self.session.find(pod.namespace, pod.name)
        return record is not None and record.pod.source is pod

    def _adds_unknown_mutation(self, edited: AdmittedPod) -> bool:
        """Return whether a fix edits something that a webhook may override, so that it cannot be verified."""
        unknown = sum(note.is_unknown for note in edited.mutations)
        if not unknown or isinstance(original := self.session.admit(self.pod), Invalid):
            return False
        return unknown > sum(note.is_unknown for note in original.mutations)

    def fitted(self, changes: Sequence[Measure]) -> Measures:
        """Adjust the changes' patches so that they apply in sequence."""
        return composed(changes, self._document).changes

    def _document(self, target: Reference | None) -> Any:
        return document_of(self.pod if target is None else self._object(target))

    def _object(self, target: Reference) -> TopLevel:
        cluster = self.session.cluster
        if target.kind == "Node":
            return cluster.nodes.objects[cluster.nodes.row_of[target.name]]
        kind = next(kind for kind in BY_TYPE.values() if kind.kind == target.kind)
        obj = cluster.objects.find(kind.type, target.name, target.namespace)
        assert obj is not None
        return obj

    def apply(self, fork: Simulator, changes: Sequence[Measure]) -> Pod:
        """Apply all edits other than evictions, settle the fork, and return the edited candidate."""
        composition, pod, world = composed(changes, self._document), self.pod, fork.world
        for target, document in composition.documents.items():
            if target is None:
                pod = msgspec.convert(document, Pod)
            else:
                world.put(msgspec.convert(document, type(self._object(target))))
        for edit in (edit for change in composition.changes for edit in change.edits):
            match edit:
                case Addition(objects) | Consequence(Addition(objects)):
                    for obj in objects:
                        if isinstance(obj, Pod) and not obj.spec.node_name:
                            world.create_pod(obj, PodOrigin.DAEMON, admitted=obj.spec.priority is not None)
                        else:
                            world.put(obj)
                case Replacement(obj):
                    world.put(obj)
        fork.sync()
        if world.tasks:
            fork.settle()
        return pod

    def evict(
        self, fork: Simulator, departure: Departure, shutdown: Shutdown = Shutdown.IMMEDIATE
    ) -> Deletion:
        """Evict a pod in a fork."""
        cluster = self.session.cluster
        node = cluster.nodes.names[cluster.pods.node[departure.pod]]
        pod = fork.world.remember(running_pod(cluster.pods.records[departure.pod].pod, node))
        return fork.world.evict_pod(pod, shutdown, PodOrigin.DISPLACED if departure.returns else None)


def _replacement_nodes(fork: Simulator, evicted: Sequence[tuple[Departure, Deletion]]) -> list[str | None]:
    """Settle a fork, and return the node of each evicted pod's replacement."""
    if fork.world.tasks:
        fork.settle()
    nodes = {task.key: task.node for task in fork.tasks}
    return [
        None if deletion.replacement is None else nodes.get(deletion.replacement.key)
        for _, deletion in evicted
    ]


def _key(changes: Sequence[Measure], preempting: bool) -> object:
    return frozenset((change.kind, change.text) for change in changes), preempting
