"""The inputs of the functions that detect causes.

A pod is examined twice. `FailedAttempt` shows the cluster at the moment when the nodes reject the pod. `PodFacts`
shows the cluster at the end of the simulation, with what autoscalers decided and what Events say.

Both know where the pod *belongs*, and the *main* reason that stops the pod there. A pod that selects `pool=gpu`
belongs on the GPU nodes. If those lack memory, the shortage is the main reason, however many nodes fail the selector.
An `Origin` says where such a requirement comes from, for example that a LimitRange sets the memory request.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import NoScaleUpReason
from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.workloads import Ownership, WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.release import ReleaseStep
from kschedctl.diagnosis.causes.base import BlockCause, Remark
from kschedctl.diagnosis.causes.bystanders import Bystanders
from kschedctl.diagnosis.causes.hint_parts import HintPart
from kschedctl.diagnosis.causes.inherited import written_spec
from kschedctl.diagnosis.causes.naming import USABLE, NamedNodes
from kschedctl.diagnosis.causes.reasons import Narrowing, ReasonGroup, narrow, narrow_to_pinned_nodes, rejected_nodes
from kschedctl.diagnosis.causes.steps.candidate import LastResort
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import pointer, pointer_tokens
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.selectors import EVERYTHING
from kschedctl.simulation.nodes.node_edits import has_simulated_cordon
from kschedctl.simulation.recorded.records import Record, loaded_records
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.added_nodes import AddedNode
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import NodeDemands, node_demands
from kschedctl.whatif.own_pools import OwnPools, own_pools

MISPLACED_VOLUME: Final = "MisplacedVolume"
"""The code of the remark that blames a binding mode. Several causes then give other advice."""


class Origin(Struct, frozen=True):
    """Where the requirement behind a reason comes from, and the words for that requirement.

    Attributes:
        requirement: A noun phrase for a requirement that selects nodes, such as `nodeSelector pool=gpu`.
        owner: The object that sets the requirement. None if the workload itself does.
        field: The path of the requirement in `owner`, with dots.
        hint: Advice on how to change the requirement.
        remarks: Further facts about the requirement.
        clause: Words for the whole rejection, if `owner` shows more than the filter's reason does.
        summary: What is wrong with a PVC, without its name. Workloads share a cause only if that is equal.
        is_on_one_host: Whether the requirement is a local volume, which no new node can reach.
        bound_claim: The PVC whose bound volume sets the requirement, and the pod's other PVCs in the same place.
        immediate_class: The StorageClass that placed that volume without regard to the pod, if one did.
        setters: The type and name of each container that contributes to a request.
        overhead: The amount that the RuntimeClass adds to that request.
        is_static_binding: Whether a PVC waits for one of the PVs that an administrator creates, on any node.
        recurs: Whether the setting would affect other pods too.
        zones: The zones that a requirement on the zone could select instead.
        path: `field` as a JSON Pointer, if the path has list indexes or keys with dots.
        is_removable: Whether `hint` only asks to remove `field`, which a simulation can test.
        demand: The requirement as a clause, such as `its nodeSelector asks for pool=gpu`.
        scope: A phrase for the nodes that meet the requirement, such as `with pool=gpu`.
        commands: The shell commands for `hint`.
        is_drained: Whether the reason is a cordon that the simulation has set, as for a drain.
        is_deleted: Whether the drained nodes are then deleted, as in most upgrades.
        alternative: What to do if the user cannot add the node that the requirement calls for.
        last_resorts: The kinds of fix to test before `hint` is given, if no other passes.
        defaulted_containers: The containers that set no request, and that an explicit one would make smaller.
        hint_parts: The parts of `hint`, if one of them asks for a new node.
        proposals: The changes with which to test `hint`.
        hint_comes_first: Whether `hint` is the repair, and the fixes that can be tested only work around it.
    """

    requirement: str = ""
    owner: NamedObject | None = None
    field: str = ""
    hint: str = ""
    remarks: tuple[Remark, ...] = ()
    clause: str = ""
    summary: str = ""
    is_on_one_host: bool = False
    bound_claim: str = ""
    immediate_class: str = ""
    setters: tuple[tuple[str, str], ...] = ()
    overhead: int = 0
    is_static_binding: bool = False
    recurs: bool = False
    zones: tuple[str, ...] = ()
    path: str = ""
    is_removable: bool = False
    demand: str = ""
    scope: str = ""
    commands: tuple[str, ...] = ()
    is_drained: bool = False
    is_deleted: bool = False
    alternative: str = ""
    last_resorts: tuple[LastResort, ...] = ()
    defaulted_containers: tuple[str, ...] = ()
    hint_parts: tuple[HintPart, ...] = ()
    proposals: tuple[Proposal, ...] = ()
    hint_comes_first: bool = False

    @property
    def pointer(self) -> str:
        """`field` as a JSON Pointer."""
        return self.path or pointer(*self.field.split("."))

    def set_by(self, source: Setting) -> Origin:
        """Return a copy that names `source` as the object and field that set the requirement."""
        keys_without_indexes = [token for token in pointer_tokens(source.path) if isinstance(token, str)]
        return replace(self, owner=source.object, field=".".join(keys_without_indexes), path=source.path)


class Origins(Struct, frozen=True):
    """The origins of a pod's reasons, and all else that is needed to word them after the cluster has changed.

    Attributes:
        by_cause: The origin of each reason that has one.
        daemon_set: The DaemonSet that pins the pod to a node, if any.
        outlives_template: Whether the pod exists, and its StatefulSet would not replace it after a template change.
        already_cordoned: The nodes whose cordon is not simulated.
        stands_for_replicas: Whether the pod stands for the pods of a workload.
        scope: A phrase for the nodes where the pod belongs, such as `in pool gpu`, if one is known.
        observed: For the reported obstacles, a clause that says what the pod needs and what the nodes have.
        bystanders: The nodes to ignore because taints reserve them for other pods. See `bystanders.py`.
        spared: The control plane nodes that no advice may lead the pod to.
        degraded: The nodes that have unhealthy devices of a kind that the pod lacks.
    """

    by_cause: dict[Cause, Origin] = {}
    daemon_set: NamedObject | None = None
    outlives_template: bool = False
    stands_for_replicas: bool = False
    already_cordoned: frozenset[str] = frozenset()
    scope: str = ""
    observed: dict[Cause, str] = {}
    bystanders: frozenset[str] = frozenset()
    spared: frozenset[str] = frozenset()
    degraded: frozenset[str] = frozenset()

    @property
    def after_template_change(self) -> str:
        """What the user must still do after changing the pod template. It is empty if the controller does the rest."""
        if self.outlives_template:
            return "Then delete the pending pod, because its StatefulSet does not replace it"
        return ""

    def example_node(self, nodes: Sequence[str]) -> str:
        """Return what follows "add a node like": the first of some nodes that is not spared, preferably healthy."""
        names = (name for name in nodes if name not in self.spared)
        return min(names, key=lambda name: name in self.degraded, default="the workers")

    def narrow(self, reasons: Sequence[ReasonGroup]) -> Narrowing:
        """Return where the pod belongs, and what stops it there."""
        if self.daemon_set:
            return narrow_to_pinned_nodes(reasons)
        return narrow(reasons, self.bystanders, self.already_cordoned)

    def named_nodes(self, nodes: Sequence[str], narrowing: Narrowing) -> NamedNodes:
        """Choose how a sentence refers to some of the nodes where the pod belongs.

        A subset is listed by name. The whole set reads "all 5 nodes", or "all 3 nodes in pool gpu" if others exist.
        """
        if len(nodes) < len(narrowing.nodes) or self.daemon_set:
            return NamedNodes(nodes)
        if len(nodes) == len(narrowing.all_nodes):
            return NamedNodes(nodes, scope="")
        return NamedNodes(nodes, scope=self.scope or USABLE)


class FailedAttempt(Struct, frozen=True):
    """A failed scheduling attempt. Its methods read the live simulation, so use them before any pod moves.

    Attributes:
        decision: The scheduler's decision.
        reasons: Why the nodes reject the pod.
        origins: Where the requirements behind `reasons` come from.
        main: The reason that stops the pod where it belongs.
        nodes: The nodes that `main` rejects there.
        narrowing: Where the pod belongs, and all obstacles there.
        remarks: The facts found so far about the nodes and their pods.
    """

    decision: Decision
    reasons: Sequence[ReasonGroup]
    origins: Origins
    main: ReasonGroup
    nodes: list[str]
    narrowing: Narrowing
    remarks: tuple[Remark, ...] = ()

    @property
    def eligible_nodes(self) -> list[str]:
        """All nodes where the pod belongs."""
        return self.narrowing.nodes

    @property
    def loaded(self) -> Store:
        """The cluster before any change. It is empty if the cluster was not loaded from an input."""
        baseline = self.cluster.baseline
        return loaded_records(baseline).store if isinstance(baseline, LoadedCluster) else Store(())

    @property
    def cluster(self) -> ClusterState:
        """The cluster at the time of the attempt."""
        return self.decision.cluster

    @property
    def spec(self) -> PodSpec:
        """The pod's spec after admission."""
        return self.decision.pod.pod.spec

    @property
    def workload(self) -> WorkloadKey:
        """The top of the pod's chain of owners."""
        return self.owner_of(self.decision.pod)

    @property
    def origin(self) -> Origin:
        """Where the main reason comes from."""
        return self.origins.by_cause.get(self.main.cause, Origin())

    @property
    def is_shortage(self) -> bool:
        """Whether the main reason is a lack of some resource, and no DaemonSet pins the pod to its node."""
        return self.main.cause.code == CauseCode.INSUFFICIENT_RESOURCE and not self.origins.daemon_set

    @property
    def is_drained(self) -> bool:
        """Whether the simulation itself has cordoned all nodes that the pod can use, as for a drain."""
        return self.main.cause.code == CauseCode.CORDONED and all(map(self.is_departing, self.nodes))

    @property
    def was_rejected(self) -> bool:
        """Whether the real cluster's scheduler has rejected the pod too, as its PodScheduled condition shows."""
        source = self.decision.pod.pod.source
        conditions = source.status.conditions if source else ()
        return any((condition.type, condition.status) == ("PodScheduled", "False") for condition in conditions)

    def node(self, name: str) -> Node:
        """Return a node."""
        return self.cluster.nodes.objects[self.cluster.nodes.row_of[name]]

    def is_departing(self, name: str) -> bool:
        """Return whether the simulation has cordoned a node. A cordon in the input does not count."""
        return has_simulated_cordon(self.node(name))

    def pods_on(self, nodes: Iterable[str]) -> Iterator[PodRecord]:
        """Yield the pods that are bound to the named nodes."""
        cluster = self.cluster
        for name in nodes:
            for pod_id in cluster.usage.pods[cluster.nodes.row_of[name]]:
                yield cluster.pods.records[pod_id]

    def pod_ids_on(self, nodes: Iterable[str]) -> tuple[Ints, Ints]:
        """Return the ids of `pods_on`, and how many of them each node has."""
        row_of = self.cluster.nodes.row_of
        return self.cluster.usage.pod_ids_on(np.array([row_of[name] for name in nodes], np.int64))

    def owner_of(self, record: PodRecord) -> WorkloadKey:
        """Return the top of a pod's chain of owners."""
        return root_owner(record.pod, self.cluster.objects)


class PodFacts(Struct, frozen=True, dict=True):
    """An unschedulable pod, with all that the input and the finished simulation show about it.

    Attributes:
        session: The simulated cluster, which a detector may fork.
        pod: The scheduler's record of the pod. `pod.pod` has its metadata and its spec after admission.
        reasons: Why the nodes reject the pod.
        symptom: The cause as far as the pod's last scheduling attempt shows it.
        pool_reasons: Why autoscalers add no node for the pod.
        records: What components other than kube-scheduler recorded about the pod and its PVCs.
        later_steps: The steps of a release, such as sync waves, that wait for the pod.
        is_outdated: Whether the simulated changes have just replaced the pod's template.
        is_extra_replica: Whether the pod is a hypothetical further replica of a workload in the cluster.
        is_update: Whether the pod is from a manifest that updates a workload in the cluster.
        is_settled: Whether the controllers have done all that they can.
        preemptors: The workloads that have preempted this workload's pods in the simulation, the latest first.
        pending_pods: The workload's unschedulable pods at the end of that simulation.
        added_nodes: The nodes that the simulation has added.
    """

    session: Session
    pod: PodRecord
    reasons: Sequence[ReasonGroup]
    symptom: BlockCause
    pool_reasons: Sequence[NoScaleUpReason] = ()
    records: Sequence[Record] = ()
    later_steps: Iterable[ReleaseStep] = ()
    is_outdated: bool = False
    is_extra_replica: bool = False
    is_update: bool = False
    is_settled: bool = False
    preemptors: Sequence[WorkloadKey] = ()
    pending_pods: Sequence[PodRecord] = ()
    added_nodes: Mapping[str, AddedNode] = {}

    def with_symptom(self, symptom: BlockCause) -> PodFacts:
        """Return a copy with another symptom. It keeps the cached properties, none of which reads the symptom."""
        facts = replace(self, symptom=symptom)
        vars(facts).update(vars(self))
        return facts

    @cached_property
    def demands(self) -> NodeDemands:
        """What the pod asks of a node."""
        return node_demands(self.pod.pod, self.session.cluster.objects.find)

    @cached_property
    def bystanders(self) -> Bystanders:
        """The nodes that are kept for other pods."""
        return Bystanders(self.pod.pod, self.reasons, self.session.cluster)

    @cached_property
    def narrowing(self) -> Narrowing:
        """Where the pod belongs, and what stops it there."""
        if is_daemon_set_pod(self.pod.pod) and self.demands.pinned_node:
            return narrow_to_pinned_nodes(self.reasons)
        return narrow(self.reasons, self.bystanders.to_set_aside(), self.bystanders.already_cordoned())

    @cached_property
    def pools(self) -> OwnPools:
        """Why the pod's own pools do not grow."""
        cluster = self.session.cluster
        return own_pools(self.demands, self.pool_reasons, cluster.nodes.objects, cluster.objects.find)

    @property
    def main(self) -> ReasonGroup:
        """What stops the pod where it belongs."""
        return self.narrowing.main_obstacle.reason

    @cached_property
    def ownership(self) -> Ownership:
        """The cluster's workloads."""
        return self.session.cluster.objects.ownership

    @cached_property
    def workload(self) -> WorkloadKey:
        """The top of the pod's chain of owners."""
        return root_owner(self.pod.pod, self.session.cluster.objects)

    @property
    def loaded(self) -> Store:
        """The cluster before any change."""
        return loaded_records(self.session.autoscaling.loaded).store

    @cached_property
    def written_spec(self) -> PodSpec:
        """The pod's spec before admission."""
        return written_spec(self.pod.pod, self.session.cluster.objects)

    @cached_property
    def bound_pods(self) -> list[list[PodRecord]]:
        """All pods that have a node, in groups of equivalent pods, so that a caller can test one pod per group."""
        pods = self.session.cluster.pods
        node_rows = pods.node.tolist()  # The row of a pod without a node is negative.
        bound = (record for record, row in zip(pods.records, node_rows, strict=False) if row >= 0)
        pods_by_class = group_pairs((record.pod_class.index, record) for record in bound)
        return list(pods_by_class.values())

    def node_of(self, record: PodRecord) -> Node:
        """Return the node of a bound pod."""
        cluster = self.session.cluster
        return cluster.nodes.objects[int(cluster.pods.node[record.id])]

    @cached_property
    def sibling_nodes(self) -> set[str]:
        """The nodes that run pods of the same workload."""
        cluster = self.session.cluster
        return {cluster.nodes.names[cluster.pods.node[pod.id]] for pod in bound_pods_of(self.workload, cluster)}

    @cached_property
    def nodes(self) -> list[Node]:
        """The nodes where the pod belongs, without any that the simulation has removed since the attempt."""
        cluster = self.session.cluster
        rows = (cluster.nodes.row_of.get(name) for name in self.narrowing.nodes)
        return [cluster.nodes.objects[row] for row in rows if row is not None and cluster.present.mask[row]]

    @cached_property
    def has_one_obstacle(self) -> bool:
        """Whether the main kind of reason rejects the pod wherever it belongs. This is false for a DaemonSet pod."""
        if not self.nodes or is_daemon_set_pod(self.pod.pod):
            return False
        reasons_like_main = [reason for reason in self.reasons if reason.cause.code == self.main.cause.code]
        return rejected_nodes(reasons_like_main).issuperset(self.narrowing.nodes)


def is_movable(record: PodRecord) -> bool:
    """Return whether a pod could run on another node."""
    return not (is_daemon_set_pod(record.pod) or is_static_pod(record.pod))


def pods_by_owner(records: Iterable[PodRecord], cluster: ClusterState) -> dict[WorkloadKey, list[PodRecord]]:
    """Group pods by their topmost owner, which is looked up only once for each pod template."""
    owner_by_template: dict[int, WorkloadKey] = {}
    groups: dict[WorkloadKey, list[PodRecord]] = {}
    for record in records:
        owner = owner_by_template.get(record.pod_class.template)
        if owner is None:
            owner = root_owner(record.pod, cluster.objects)
            if record.pod.metadata.controller:  # A bare pod is its own owner, even if other pods look the same.
                owner_by_template[record.pod_class.template] = owner
        groups.setdefault(owner, []).append(record)
    return groups


def bound_pods_of(workload: WorkloadKey, cluster: ClusterState) -> list[PodRecord]:
    """Return the pods of a workload that are on a node."""
    pods = cluster.pods
    # Looking up every pod's topmost owner is slow, so first filter the classes of equivalent pods by their namespace
    # and the name of their controller. Kubernetes names a ReplicaSet after its Deployment.
    is_candidate = np.ones(len(pods.classes), bool)
    if workload.kind in ("Deployment", "StatefulSet"):
        is_candidate[:] = False
        for index in pods.classes.matching_indexes(EVERYTHING, [workload.namespace]):
            controller = pods.classes[index].controller
            is_candidate[index] = controller is not None and controller.name.startswith(workload.name)
    candidate_ids = np.flatnonzero(is_candidate[pods.pod_class] & (pods.node >= 0)).tolist()
    candidates = (pods.records[pod_id] for pod_id in candidate_ids)
    return pods_by_owner(candidates, cluster).get(workload, [])
