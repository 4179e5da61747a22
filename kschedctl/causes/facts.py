"""What detectors read: a pod when the nodes reject it, and the whole cluster once it has settled."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.results import NoScaleUpReason
from kschedctl.autoscaling.settings import LoadedCluster
from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.bystanders import Bystanders
from kschedctl.causes.inherited import written_spec
from kschedctl.causes.naming import USABLE, NamedNodes
from kschedctl.causes.reasons import Narrowing, narrow, narrow_to_pinned_nodes, rejected_nodes
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import pointer, pointer_tokens
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.simulation.node_edits import has_simulated_cordon
from kschedctl.simulation.records import Record, loaded_records
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import NodeDemands, node_demands
from kschedctl.whatif.own_pools import OwnPools, own_pools
from kschedctl.workloads import Ownership, WorkloadKey
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.workloads.release import ReleaseStep


class Origin(Struct, frozen=True):
    """Where the requirement behind a reason comes from.

    Attributes:
        requirement: A noun phrase for a requirement that selects nodes, such as `nodeSelector pool=gpu`.
        owner: The object that sets it, unless the workload does.
        field: Its path in that object.
        hint: How to change it there.
        remarks: What the requirement does not say about itself.
        clause: The whole cause, if the object says more than the reason.
        is_on_one_host: Whether it is a volume that no new node can reach.
        bound_claim: The PVC, if the requirement is that of its bound volume, and the pod's other PVCs in that place.
        immediate_class: The StorageClass that placed that volume without regard to its pod, if one did.
        setters: The type and name of the containers that determine a request.
        overhead: The part of that request that the RuntimeClass adds.
        is_static_binding: Whether a PVC waits for one of the PVs that an administrator creates, on any node.
        recurs: Whether the setting would affect other pods too.
        zones: The zones that a requirement on the zone could select instead.
        path: `field` as a JSON Pointer, if it has list indexes or keys with dots.
        is_removable: Whether the hint only removes that field.
        demand: The requirement as a clause, such as `its nodeSelector asks for pool=gpu`.
        scope: What the nodes that meet it have in common, such as `with pool=gpu`.
        commands: The shell commands for `hint`.
        alternative: What to do if the new node that it calls for cannot be had.
        is_drained: Whether it is a cordon that the question itself sets.
    """

    requirement: str = ""
    owner: NamedObject | None = None
    field: str = ""
    hint: str = ""
    remarks: tuple[Remark, ...] = ()
    clause: str = ""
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
    alternative: str = ""

    @property
    def pointer(self) -> str:
        """`field` as a JSON Pointer."""
        return self.path or pointer(*self.field.split("."))

    def set_by(self, source: Setting) -> Origin:
        """Return a copy whose owner and field are those of a traced setting."""
        names = (token for token in pointer_tokens(source.path) if isinstance(token, str))
        return replace(self, owner=source.object, field=".".join(names), path=source.path)


class Origins(Struct, frozen=True):
    """The origins of a pod's reasons.

    Attributes:
        by_cause: The origin of each reason that has one.
        daemon_set: The DaemonSet that pins the pod to a node, if any.
        outlives_template: Whether the pod exists, and its StatefulSet would not replace it after a template change.
        has_controller: Whether the pod stands for the pods of a workload.
        scope: What sets apart the nodes where it belongs, such as `in pool gpu`, if that is known.
        observed: The clauses of the first obstacles with the values on both sides.
        bystanders: The nodes that are kept for other pods, if this one has no node of its own.
        causes_in_scope: The requirements that `scope` expresses, as `in pool gpu` does for `pool=gpu`.
    """

    by_cause: dict[Cause, Origin] = {}
    daemon_set: NamedObject | None = None
    outlives_template: bool = False
    has_controller: bool = False
    scope: str = ""
    observed: dict[Cause, str] = {}
    bystanders: frozenset[str] = frozenset()
    causes_in_scope: tuple[Cause, ...] = ()

    @property
    def after_template_change(self) -> str:
        """What the user must still do after changing the pod template. It is empty if the controller does the rest."""
        if self.outlives_template:
            return "Then delete the pending pod, because its StatefulSet does not replace it"
        return ""

    def narrow(self, reasons: Sequence[ReasonGroup]) -> Narrowing:
        """Return where the pod belongs, and what stops it there."""
        return narrow_to_pinned_nodes(reasons) if self.daemon_set else narrow(reasons, self.bystanders)

    def named_nodes(self, nodes: Sequence[str], narrowing: Narrowing) -> NamedNodes:
        """Name some of the nodes where the pod belongs."""
        if len(nodes) < len(narrowing.nodes) or self.daemon_set:
            return NamedNodes(nodes)
        return NamedNodes(nodes, "" if len(nodes) == len(narrowing.all_nodes) else self.scope or USABLE)


class FailedAttempt(Struct, frozen=True):
    """A failed scheduling attempt. It reads the pods of the cluster, so use it before that changes.

    Attributes:
        decision: The scheduler's decision.
        reasons: Why the nodes reject the pod.
        origins: Where those come from.
        main: What stops the pod where it belongs.
        nodes: The nodes that `main` rejects there.
        narrowing: Where it belongs.
        remarks: What is known so far about its surroundings.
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
        """Whether a pod that could move lacks a resource."""
        return self.main.cause.code == CauseCode.INSUFFICIENT_RESOURCE and not self.origins.daemon_set

    @property
    def is_drained(self) -> bool:
        """Whether the question itself cordons all nodes that the pod can use."""
        return self.main.cause.code == CauseCode.CORDONED and all(map(self.is_departing, self.nodes))

    @property
    def was_rejected(self) -> bool:
        """Whether the cluster's own scheduler has failed to place the pod."""
        source = self.decision.pod.pod.source
        conditions = source.status.conditions if source else ()
        return any((condition.type, condition.status) == ("PodScheduled", "False") for condition in conditions)

    def node(self, name: str) -> Node:
        """Return a node."""
        return self.cluster.nodes.objects[self.cluster.nodes.row_of[name]]

    def is_departing(self, name: str) -> bool:
        """Return whether the question cordons a node."""
        return has_simulated_cordon(self.node(name))

    def pods_on(self, nodes: Iterable[str]) -> Iterator[PodRecord]:
        """Yield the pods that are bound to some nodes."""
        cluster = self.cluster
        return (cluster.pods.records[pod] for node in nodes for pod in cluster.usage.pods[cluster.nodes.row_of[node]])

    def owner_of(self, record: PodRecord) -> WorkloadKey:
        """Return the top of a pod's chain of owners."""
        return root_owner(record.pod, self.cluster.objects)


class PodFacts(Struct, frozen=True, dict=True):
    """An unschedulable pod, with all that the input and the simulation show about it.

    Attributes:
        session: The cluster, which a detector may fork.
        pod: The pod.
        reasons: Why the nodes reject it.
        symptom: What its last attempt shows.
        pool_reasons: Why autoscalers add no node for it.
        records: What components other than kube-scheduler recorded about it and its PVCs.
        later_steps: The steps of a release that wait for it.
        is_outdated: Whether the question has just changed its template.
        is_extra_replica: Whether it is one more pod for a workload of the cluster.
        is_update: Whether it is from a manifest that updates a workload of the cluster.
        is_settled: Whether the controllers have done all that they can.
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
        return narrow(self.reasons, self.bystanders.to_set_aside())

    @cached_property
    def pools(self) -> OwnPools:
        """Why the pod's own pools do not grow."""
        cluster = self.session.cluster
        return own_pools(self.demands, self.pool_reasons, cluster.nodes.objects, cluster.objects.find)

    @property
    def main(self) -> ReasonGroup:
        """What stops the pod where it belongs."""
        return self.narrowing.obstacles[0][0]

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
        """The pods that have a node, by their class."""
        pods = self.session.cluster.pods
        bound = (record for record, row in zip(pods.records, pods.node.tolist(), strict=False) if row >= 0)
        return list(group_pairs((record.pod_class.index, record) for record in bound).values())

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
        """The pod's own nodes in service, or else those that come nearest, unless they have been removed since."""
        cluster = self.session.cluster
        rows = (cluster.nodes.row_of.get(name) for name in self.narrowing.nodes)
        return [cluster.nodes.objects[row] for row in rows if row is not None and cluster.present.mask[row]]

    @cached_property
    def has_one_obstacle(self) -> bool:
        """Whether a pod that could move meets the same kind of obstacle on all of its `nodes`."""
        rejected = rejected_nodes(reason for reason in self.reasons if reason.cause.code == self.main.cause.code)
        return bool(self.nodes) and rejected.issuperset(self.narrowing.nodes) and not is_daemon_set_pod(self.pod.pod)


def is_movable(record: PodRecord) -> bool:
    """Return whether a pod could run on another node."""
    return not (is_daemon_set_pod(record.pod) or is_static_pod(record.pod))


def pods_by_owner(records: Iterable[PodRecord], cluster: ClusterState) -> dict[WorkloadKey, list[PodRecord]]:
    """Group pods by the top of their chain of owners, which is looked up once for each template."""
    owners = dict[int, WorkloadKey]()
    groups = dict[WorkloadKey, list[PodRecord]]()
    for record in records:
        if (owner := owners.get(record.pod_class.template)) is None:
            owner = root_owner(record.pod, cluster.objects)
            if record.pod.metadata.controller:
                owners[record.pod_class.template] = owner
        groups.setdefault(owner, []).append(record)
    return groups


def bound_pods_of(workload: WorkloadKey, cluster: ClusterState) -> list[PodRecord]:
    """Return the pods of a workload that are on a node."""
    pods = cluster.pods
    # Kubernetes names a ReplicaSet after its Deployment, which spares looking up the owners of all other pods.
    prefix = workload.name if workload.kind in ("Deployment", "StatefulSet") else ""
    owners = [pod_class.controller for pod_class in pods.classes.since(0)]
    names = ["" if owner is None else owner.name for owner in owners]
    is_candidate = np.array([name.startswith(prefix) for name in names], bool)[pods.pod_class] & (pods.node >= 0)
    return pods_by_owner(map(pods.records.__getitem__, np.flatnonzero(is_candidate).tolist()), cluster).get(
        workload, []
    )
