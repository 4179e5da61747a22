"""Why any workload of a cluster lacks pods, whether or not the question is about it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, BlockedWorkload, named
from kschedctl.causes.blocked_cluster import BlockedCluster
from kschedctl.causes.naming import kubectl_command
from kschedctl.causes.pods.awaited_pods import AwaitedPods
from kschedctl.causes.refusals import with_recorded_rule
from kschedctl.causes.stages.registry import cause_of_reason
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.wording import Wording
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.api_state import TERMINATION_GRACE
from kschedctl.simulation.nodes import is_unreachable
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import Store, pod_key
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.shortfall_wording import terminating_wording
from kschedctl.whatif.shortfalls import Shortfall, find_shortfalls, next_pod
from kschedctl.workloads import Ownership, Workload, WorkloadKey
from kschedctl.workloads.daemon_set import pinned_node
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.workload import is_scaled_to_zero


class ScaledToZero(BlockCause, frozen=True, kw_only=True):
    """A workload that another one needs has no replicas."""

    code: str = "ScaledToZero"
    field: str = "spec.replicas"
    workload: WorkloadKey

    def text(self) -> str:
        """See `BlockCause.text`."""
        return "it is scaled to 0 replicas"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return f"Scale {self.workload.in_words} up. If it is retired, remove what depends on it"

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`. A custom resource may have no scale subresource."""
        kind, namespace, name = self.workload
        if kind not in ("Deployment", "ReplicaSet", "StatefulSet"):
            return []
        return [kubectl_command("scale", kind.lower(), name, "--replicas=1", namespace=namespace)]


class StuckTerminating(BlockCause, frozen=True, kw_only=True):
    """A deleted pod stays, and keeps what it holds."""

    code: str = "StuckTerminating"
    pod: Pod
    is_node_down: bool

    @property
    def _words(self) -> Wording:
        return terminating_wording(self.pod, is_node_down=self.is_node_down)

    def text(self) -> str:
        """See `BlockCause.text`."""
        return self._words.reason

    def evidence(self) -> list[str]:
        """See `BlockCause.evidence`."""
        return list(self._words.evidence)

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return self._words.advice

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return list(self._words.commands)

    def own_settings(self) -> Iterator[Setting]:
        """See `BlockCause.own_settings`."""
        if self.is_node_down:
            yield Setting(object=NamedObject(kind="Node", name=self.pod.spec.node_name), path="/status/conditions")
        yield Setting(object=named(self.pod), path="/metadata/deletionTimestamp")


class WorkloadStates:
    """Looks up causes on demand. `entries` are those that the command has found."""

    def __init__(self, cluster: BlockedCluster, entries: Sequence[BlockedWorkload]) -> None:
        self.cluster = cluster
        self._entries = {
            (entry.workload, entry.during): entry
            for entry in reversed(entries)
            if entry.stage not in (None, Stage.EVICT)
        }
        self._found: dict[tuple[WorkloadKey, str], BlockedWorkload | None] = cluster.cache.setdefault("found", {})
        self._pending: dict[str, dict[WorkloadKey, list[Pod]]] = cluster.cache.setdefault("pending", {})
        self._shortfalls: dict[WorkloadKey, list[Shortfall]] = cluster.cache.setdefault("shortfalls", {})

    @cached_property
    def store(self) -> Store:
        """The objects at the end of the question."""
        return self.cluster.result.api_state if self.cluster.result else self.cluster.records.store

    @property
    def ownership(self) -> Ownership:
        """The workloads at the end of the question."""
        return self.store.ownership

    def awaited_pods(self, entry: BlockedWorkload) -> AwaitedPods | None:
        """Return what an affinity waits for. Only the first workloads are diagnosed, so equal rules share that."""
        return _awaited_pods(entry) or self._awaited_by_rule.get(_affinity_rule(entry))

    @cached_property
    def _awaited_by_rule(self) -> dict[object, AwaitedPods]:
        return {
            rule: remark
            for entry in self._entries.values()
            if (remark := _awaited_pods(entry)) and (rule := _affinity_rule(entry))
        }

    def has_ready_pod(self, key: WorkloadKey) -> bool:
        """Return whether a workload serves, even if it lacks other pods."""
        return any(map(is_ready, self.store.descendant_pods(key)))

    def blocked(self, key: WorkloadKey, during: str = "", node: str = "") -> BlockedWorkload | None:
        """Return why a workload lacks pods, or its pod for one `node`. None if the input shows no fault."""
        entry = self._entries.get((key, during))
        if entry is not None and _is_for(node, entry.pod):
            return entry
        if (key, node) not in self._found:
            entry = next(self._causes(key, node), None)
            self._found[key, node] = entry and self.cluster.traced(entry)
        return self._found[key, node]

    def pending_by_workload(self, namespace: str) -> dict[WorkloadKey, list[Pod]]:
        """Return the pods of a namespace that exist, but have not started."""
        if namespace not in self._pending:
            uncreated = self.cluster.result.api_state.uncreated_pods if self.cluster.result else ()
            self._pending[namespace] = group_pairs(
                (self.store.workload_of(pod), pod)
                for pod in self.store.pods_in(namespace)
                if pod.status.phase == "Pending" or not (pod.spec.node_name or pod.is_terminal)
                if pod_key(pod) not in uncreated
            )
        return self._pending[namespace]

    def stuck_terminating(self, pod: Pod) -> StuckTerminating | None:
        """Return the cause if a pod should be gone by now, or no kubelet can confirm its end."""
        if (
            not pod.is_terminating
            or not (loaded := self.cluster.records.store.pod(pod_key(pod)))
            or not loaded.is_terminating
        ):
            return None
        node = self.store.find(Node, pod.spec.node_name)
        is_node_down = node is not None and is_unreachable(node)
        is_overdue = self.cluster.records.is_older(TERMINATION_GRACE, pod.metadata.deletion_timestamp)
        return StuckTerminating(pod=pod, is_node_down=is_node_down) if is_node_down or is_overdue else None

    @cached_property
    def _unplaced(self) -> dict[WorkloadKey, list[TrackedPod]]:
        tasks = self.cluster.result.tasks if self.cluster.result else ()
        return group_pairs((pod.workload, pod) for pod in tasks if not pod.placed)

    def _causes(self, key: WorkloadKey, node: str) -> Iterator[BlockedWorkload]:
        cluster = self.cluster
        unplaced = [pod for pod in self._unplaced.get(key, ()) if _is_for(node, pod.pod)]
        yield from cluster.describe(unplaced)
        workload = self.ownership.workload(key)
        if is_scaled_to_zero(workload):
            yield BlockedWorkload(key, Stage.CREATE, ScaledToZero(workload=key))
        pending = [pod for pod in self.store.descendant_pods(key) if not pod.spec.node_name and _is_for(node, pod)]
        record = cluster.session.find(*pod_key(pending[0])) if pending else None
        if record is not None and (entry := cluster.diagnose(record)):
            yield replace(entry, workload=key, pod_count=len(pending))
        # A record says nothing about a workload that the question has changed.
        loaded = cluster.records.store.ownership.workload(key)
        if (workload and workload.spec) == (loaded and loaded.spec):
            if key not in self._shortfalls:
                self._shortfalls[key] = find_shortfalls(cluster.records, cluster.session, only=key)
            for shortfall in sorted(self._shortfalls[key], key=lambda shortfall: not shortfall.pods):
                if shortfall.is_certain and self._still_holds(shortfall, node):
                    yield self._recorded(shortfall, workload)

    def _still_holds(self, shortfall: Shortfall, node: str) -> bool:
        if shortfall.pods:
            return any(_is_for(node, pod) and self.store.pod(pod_key(pod)) == pod for pod in shortfall.pods)
        return not (node and any(_is_for(node, pod) for pod in self.store.descendant_pods(shortfall.workload)))

    def _recorded(self, shortfall: Shortfall, workload: Workload | None) -> BlockedWorkload:
        reason = shortfall.reason
        pod = next(iter(shortfall.pods), None)
        if reason.stage is Stage.CREATE:
            pod = pod or (next_pod(self.cluster.records, workload) if workload else None)
            if shortfall.record is not None:
                reason = with_recorded_rule(reason, shortfall.record.message, shortfall.workload.namespace)
        elif pod is not None and shortfall.record is not None and not reason.next_step:
            reason = replace(reason, text=f"pod {pod.name} is not ready: {reason.text}")
        return cause_of_reason(reason, shortfall.workload).entry(shortfall.count, pod)


def _is_for(node: str, pod: Pod | None) -> bool:
    return not node or pod is None or (pod.spec.node_name or pinned_node(pod)) == node


def _awaited_pods(entry: BlockedWorkload) -> AwaitedPods | None:
    return next((remark for remark in entry.cause.remarks if isinstance(remark, AwaitedPods)), None)


def _affinity_rule(entry: BlockedWorkload) -> object:
    affinity = entry.pod.spec.affinity if entry.pod and entry.cause.code == CauseCode.POD_AFFINITY else None
    return affinity and (entry.workload.namespace, entry.during, repr(affinity.pod_affinity))
