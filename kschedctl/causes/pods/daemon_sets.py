"""A DaemonSet pod that its own node rejects. No other node, and no new one, can take it."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.facts import FailedAttempt, PodFacts, is_movable, pods_by_owner
from kschedctl.causes.naming import NamedNodes, titles
from kschedctl.causes.reasons import SHORTAGES, PodObstacle
from kschedctl.causes.rejection import FilterRejection
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.pod_requests import host_ports
from kschedctl.objects.report_object import NamedObject
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.workloads.daemon_set import daemon_pod_spec, pinned_node, should_run_on


class DaemonSetRejection(FilterRejection, frozen=True, kw_only=True, dict=True):
    """A filter rejects a DaemonSet pod on its own node."""

    daemon_set: NamedObject

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield from super().details()
        yield Remark(
            "OwnNode",
            "a DaemonSet pod can run only on its own node, so new nodes do not help",
            is_aside=self.main.too_large,
        )

    def hint(self) -> str:
        """See `BlockCause.hint`. Preemption comes last, because nothing shows that its victims fit elsewhere."""
        values = self._values
        name = self.daemon_set.name
        if self.main.too_large:
            return (
                f"Lower the {values['key']} request of DaemonSet {name} below {values['largest']}, "
                "or keep it off nodes this small"
            )
        if self.code not in SHORTAGES:
            return super().hint()
        need = "a pod slot" if self.code == CauseCode.TOO_MANY_PODS else f"{values['missing']} {values['key']}"
        step = f"Free {need} on {values['first']} by shrinking or moving the workload that fills it"
        return f"{step}. A higher PriorityClass would preempt pods there, which may fit nowhere else"

    def alternative(self) -> str:
        """See `BlockCause.alternative`. Only the user can weigh the DaemonSet against the pods that it would evict."""
        if any(remark.code == "LowPriority" for remark in self.surroundings):
            return "Give it a higher PriorityClass, if you accept that it preempts other pods"
        return super().alternative()


def low_priority(attempt: FailedAttempt) -> Iterator[Remark]:
    """Lead with the fact that a DaemonSet pod's priority is too low to free its node."""
    pod = attempt.decision.pod
    if not attempt.origins.daemon_set or attempt.main.cause.code not in SHORTAGES or attempt.main.too_large:
        return
    priorities = [record.priority for record in attempt.pods_on(attempt.nodes) if is_movable(record)]
    # Any other priority was chosen on purpose.
    if pod.priority == 0 and priorities and min(priorities) >= pod.priority:
        lack = "pod slots" if attempt.main.cause.code == CauseCode.TOO_MANY_PODS else attempt.main.cause.key
        reason = f"other pods hold the {lack} it needs, and its priority of {pod.priority} is too low to preempt them"
        yield Remark("LowPriority", "", reason=reason)


def with_other_short_nodes(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Name all nodes on which pending pods of the DaemonSet lack the same resource."""
    if not isinstance(cause, DaemonSetRejection) or cause.code != CauseCode.INSUFFICIENT_RESOURCE:
        return cause
    cluster = facts.session.cluster
    main = cause.main
    if main.too_large or (column := cluster.resources.column(main.cause.key)) is None:
        return cause
    pending = (pod for pod in facts.loaded.descendant_pods(facts.workload) if not pod.spec.node_name)
    waiting_nodes = {pinned_node(pod) for pod in pending} - facts.sibling_nodes
    free = cluster.nodes.allocatable[:, column] - cluster.usage.requested[:, column]
    free_by_node = {}
    for name in sorted(waiting_nodes.union(cause.nodes.names)):
        row = cluster.nodes.row_of.get(name)
        if row is not None and cluster.present.mask[row] and free[row] < (main.needs or 0):
            free_by_node[name] = int(free[row])
    if len(free_by_node) <= len(cause.nodes.names):
        return cause
    names = list(free_by_node)
    shortage = replace(main, closest_free=max(free_by_node.values()))
    return replace(cause, narrowing=cause.narrowing._replace(nodes=names, obstacles=[PodObstacle(shortage, names)]))


def with_other_port_conflicts(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Name all of the DaemonSet's nodes on which the host port is taken, and the workloads that hold it."""
    if not isinstance(cause, DaemonSetRejection) or cause.code != CauseCode.HOST_PORT:
        return cause
    cluster = facts.session.cluster
    daemon_set = cluster.objects.find(DaemonSet, cause.daemon_set.name, facts.pod.namespace)
    if daemon_set is None:
        return cause
    spec = daemon_pod_spec(daemon_set)
    key = cause.main.cause.key
    holders = []
    for records in facts.bound_pods:
        if any(f"{port}/{protocol}" == key for _, protocol, port in host_ports(records[0].pod.spec)):
            holders += [record for record in records if should_run_on(spec, facts.node_of(record))]
    holders = [record for record in holders if facts.node_of(record).name not in facts.sibling_nodes]
    if not holders:
        return cause
    nodes = NamedNodes(sorted({facts.node_of(record).name for record in holders}))
    reason = f"its host port {key} is taken by {titles(sorted(pods_by_owner(holders, cluster)))} on {nodes}"
    # A remark outlasts the merging of the pods' reasons, which an origin does not.
    hint = cause.origin.hint
    return cause.with_remarks(
        Remark("PortHolder", "", hint, reason=reason, covers_symptom=True), *cause.origin.remarks
    )
