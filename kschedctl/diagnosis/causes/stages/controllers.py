"""The causes that lie in how a workload's controller creates and replaces its pods.

For example, a StatefulSet does not create db-2 while db-1 is not ready. No pod is unschedulable, so `EarlierReplica`
names db-1 and says what is wrong with that pod.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final, Self

from msgspec.structs import replace

from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.diagnosis.causes.base import BlockedWorkload
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.selectors import matches_any_term
from kschedctl.objects.well_known import OUT_OF_SERVICE_TAINT, ZONE
from kschedctl.simulation.recorded.slow_starts import unready_pod_wording
from kschedctl.simulation.recorded.start_wording import start_wording
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import volume_affinities
from kschedctl.whatif.shortfall_wording import terminating_wording
from kschedctl.whatif.template_proposals import leave_failed_nodes

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.stages.base import SettledState
    from kschedctl.simulation.controllers.rollout import RolloutResult

_RELEASE_PODS: Final = (
    "Make certain that the node is shut down, and then delete the Node or taint it with "
    "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
)
_REMOVE_NODE: Final = "Restore the node, or delete the Node if its machine is permanently shut down"


class WaitsForPod(StageCause, frozen=True, kw_only=True):
    """A controller waits for one of its bound pods. `awaited` says what is wrong with that pod, if it is known."""

    awaited: Wording = Wording("")

    def awaited_name(self) -> str:
        """Return the name of the pod that the controller waits for. It is empty if that is not known."""
        blocker = self.reason.blocker
        return blocker.name if blocker and blocker.kind == "Pod" else ""

    def in_cluster(self, entry: BlockedWorkload, cluster: SettledState) -> Self:
        """Return a copy whose `awaited` says why the awaited pod is stuck, if the cluster's snapshot shows that.

        The pod's node may be down, the pod may have failed to start, or it may just not be ready.
        """
        store = cluster.records.store
        pod = store.pod((self.workload.namespace, self.awaited_name()))
        if pod is None or not pod.spec.node_name:
            return self
        node = store.find(Node, pod.spec.node_name)
        if node is not None and node.is_down:
            return replace(self, awaited=terminating_wording(pod, is_node_down=True))
        if pod.is_terminating:
            return replace(self, awaited=terminating_wording(pod, is_node_down=False))
        if record := cluster.records.start_failure(pod):
            return replace(self, awaited=start_wording(pod, record))
        if is_ready(pod):
            return self
        return replace(self, awaited=unready_pod_wording(cluster.records, pod))


class RolloutStuck(WaitsForPod, frozen=True, kw_only=True):
    """A rollout cannot go on, although no new pod lacks a node. A simulated one has an `obstacle` in words."""

    field: str = "spec.strategy"
    obstacle: str = ""
    awaited_pod: str = ""

    def awaited_name(self) -> str:
        """See `WaitsForPod.awaited_name`."""
        return self.awaited_pod

    def own_words(self) -> Wording:
        """Give the rollout's obstacle as the reason, with the evidence and advice for the pod that it waits for."""
        return replace(self.awaited, reason=self.obstacle or self.reason.text)

    def own_settings(self) -> Iterator[Setting]:
        """Blame the strategy only if no pod is at fault."""
        if not self.awaited_pod and self.reason.stage is not Stage.START:
            yield from super().own_settings()


def stuck_rollout_cause(rollout: RolloutResult) -> RolloutStuck:
    """Return the cause of a simulated rollout that cannot go on."""
    reason = rollout.block_reason
    return RolloutStuck(
        code=str(reason.code),
        workload=rollout.workload,
        reason=reason,
        obstacle=rollout.stuck,
        awaited_pod=rollout.awaited_pod.name if rollout.awaited_pod else "",
    )


class EarlierReplica(WaitsForPod, frozen=True, kw_only=True):
    """A StatefulSet creates its pods in order."""

    is_typed_by_code = True

    def own_words(self) -> Wording:
        """Name the unready replica and explain the ordering rule, keeping the advice for that replica."""
        name = self.reason.blocker.name if self.reason.blocker else "an earlier replica"
        order = "With podManagementPolicy: OrderedReady, a StatefulSet creates one pod after the other."
        return replace(
            self.awaited, reason=f"it waits for {name}, which is not ready", evidence=(*self.awaited.evidence, order)
        )


class OldPodTerminating(WaitsForPod, frozen=True, kw_only=True):
    """A pod is not replaced until it is gone.

    Attributes:
        lost_volume: Why its replacement could not run either.
        failed_nodes: The nodes that are down after the simulation, and still have pods of the workload.
    """

    is_typed_by_code = True

    lost_volume: Wording | None = None
    failed_nodes: tuple[str, ...] = ()

    def in_cluster(self, entry: BlockedWorkload, cluster: SettledState) -> Self:
        """Also check whether a node that works after the simulation can use the pod's volumes."""
        cause = super().in_cluster(entry, cluster)
        if cluster.result is None:
            return cause
        store = cluster.result.api_state
        pod = store.pod((self.workload.namespace, self.awaited_name()))
        hosts = {replica.spec.node_name for replica in store.descendant_pods(self.workload)}
        failed_nodes = tuple(node.name for node in store.all(Node) if node.name in hosts and node.is_down)
        lost_volume = _lost_volume_wording(pod, store) if pod else None
        return replace(cause, lost_volume=lost_volume, failed_nodes=() if entry.during else failed_nodes)

    def own_words(self) -> Wording:
        """Explain that the old pod is stuck on an unreachable node, and how to release the pod."""
        if self.lost_volume is not None:
            return self.lost_volume
        blocker = self.reason.blocker
        if blocker is None or blocker.kind != "Pod":
            return super().own_words()
        # The failure may be imagined, so a command to paste would take a healthy node out of service.
        taint = add_op({"key": OUT_OF_SERVICE_TAINT, "effect": "NoExecute"}, "spec", "taints", "-")
        patches = [ProposedPatch.of(("Node", "", name), taint) for name in self.failed_nodes]
        is_advised = not (self.reason.next_step or self.awaited.advice)
        release = Proposal(_RELEASE_PODS, patches=patches, is_test_only=True, is_whole_advice=is_advised)
        can_move = self.workload.kind != "DaemonSet"  # whose replacement would be for the same node
        evidence = ["A pod on an unreachable node stays, since only its kubelet can confirm that it has stopped."]
        if not can_move and (count := len(self.failed_nodes)):
            evidence.append(f"The rollout reaches the other nodes only with a maxUnavailable above {count}.")
        return Wording(
            f"its old pod {blocker.name} never finishes terminating, and the replacement waits for that",
            tuple(evidence),
            self.awaited.advice or (_RELEASE_PODS if can_move else _REMOVE_NODE),
            self.awaited.commands,
            proposals=(release,) if self.failed_nodes and can_move else (),
        )


def _lost_volume_wording(pod: Pod, store: Store) -> Wording | None:
    """Word the first volume of a pod that only failed nodes can use. Releasing such a pod leaves it pending."""
    for claim, terms in volume_affinities(pod, store.find):
        nodes = [node for node in store.all(Node) if matches_any_term(terms, node)]
        if not nodes or not all(node.is_down for node in nodes):
            continue
        zone = nodes[0].metadata.labels.get(ZONE)
        if zone and all(node.is_down for node in store.all(Node) if node.metadata.labels.get(ZONE) == zone):
            reason = f"the volume of PVC {claim} is in zone {zone}, which has no working node"
            precaution = "run a replica with its own volume in another zone, or use regional storage"
        else:
            reason = f"no working node can use the volume of PVC {claim}"
            precaution = "run a replica with its own volume on another node"
        return Wording(
            reason,
            (f"Pod {pod.name} stays Terminating. Deleting its Node does not help, because the volume cannot move.",),
            f"Restore node {pod.spec.node_name}. To survive such a failure, {precaution}",
        )
    return None


class MaxReplicas(StageCause, frozen=True, kw_only=True):
    """A HorizontalPodAutoscaler or ScaledObject does not allow the replicas that some growth needs."""


class NeverEvicted(StageCause, frozen=True, kw_only=True):
    """A pod stays on an unreachable node, so it gets no replacement."""

    usual_hint = (
        "In the pod template, tolerate only named taints, and set tolerationSeconds for "
        "node.kubernetes.io/unreachable and node.kubernetes.io/not-ready"
    )

    field: str = "spec.tolerations"
    removals: tuple[Proposal, ...] = ()

    def in_cluster(self, entry: BlockedWorkload, cluster: SettledState) -> Self:
        """Also look up the tolerations to remove."""
        removals = leave_failed_nodes(self.workload, cluster.result.api_state) if cluster.result else ()
        return replace(super().in_cluster(entry, cluster), removals=tuple(removals))

    def own_words(self) -> Wording:
        """See `StageCause.own_words`."""
        return Wording(
            "its pod tolerates an unreachable node forever, so it is never evicted or replaced",
            ("Its toleration of node.kubernetes.io/unreachable:NoExecute has no tolerationSeconds.",),
            proposals=self.removals,
        )


class NoController(StageCause, frozen=True, kw_only=True):
    """Nothing would replace a pod."""

    usual_hint = "Run it in a Deployment or a Job"
    is_fixable = False

    def own_words(self) -> Wording:
        """Explain that a bare pod is not replaced. For a drain, add that kubectl needs --force to delete the pod."""
        if self.reason.stage is not Stage.EVICT:
            return Wording("it has no controller, so nothing replaces it")
        return Wording(
            f"pod {self.workload.namespace}/{self.workload.name} has no controller, so nothing would recreate it",
            ("A drain refuses such a pod, and --force would delete it permanently.",),
            "Ask the pod's owner to move it, or to agree to its deletion with --force",
        )

    def key(self) -> str:
        """Return the same key for all bare pods, so that a report groups them under one cause."""
        return self.code


class SingleReplica(StageCause, frozen=True, kw_only=True):
    """A workload is down until its only pod is replaced."""

    is_fixable = False
    field: str = "spec.replicas"


class ReplicasTogether(StageCause, frozen=True, kw_only=True):
    """All replicas run in one domain of `topology_key`."""

    is_fixable = False
    field: str = "spec.topologySpreadConstraints"
    topology_key: str
