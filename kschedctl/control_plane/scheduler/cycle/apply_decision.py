"""Applying a decision to the cluster: assume and reserve, or evict victims and retry."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.cycle.unknown_nodes import unknown_node_error
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import MISSING_STATE, AnyPlugin
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase, state_or_missing
from kschedctl.control_plane.scheduler.framework.status import Code, Status

MAX_PERMIT_WAIT_SECONDS: Final = 900.0
"""kube-scheduler's upper limit on a Permit timeout, in seconds."""


def place_pod(decision: Decision) -> Status | None:
    """Assume a scheduled pod and run Reserve, Permit and PreBind. All changes are journaled.

    A Permit plugin that asks to wait is treated as allowing the pod.

    Returns:
        None on success. Otherwise the rejecting plugin's status, with all changes undone.
    """
    undo_mark = decision.cluster.mark()
    rejection = assume_and_reserve(decision) or run_permit_plugins(decision).status or run_pre_bind_plugins(decision)
    if rejection is not None:
        decision.cluster.undo_to(undo_mark)
    return rejection


def assume_and_reserve(decision: Decision) -> Status | None:
    """Assume a scheduled pod and run Reserve. On rejection, the caller must undo the changes."""
    assert decision.selected is not None
    if decision.selected_unknown_node:
        return Status(Code.ERROR, (unknown_node_error(decision),))
    decision.cluster.assume(decision.pod.id, decision.selected)
    return _run_plugins(decision, ExtensionPoint.RESERVE, lambda plugin: plugin.reserve)


def run_pre_bind_plugins(decision: Decision) -> Status | None:
    """Run PreBind. On rejection, the caller must undo the changes."""
    return _run_plugins(decision, ExtensionPoint.PRE_BIND, lambda plugin: plugin.pre_bind)


PluginMethod = Callable[[PodRecord, Any, ClusterState, int], Status | None]


def _plugin_context(decision: Decision) -> tuple[Framework, PreFilterPhase, int]:
    """Return the profile, the PreFilter result and the selected row, which every scheduled decision has."""
    framework = decision.framework
    pre_filter_phase = decision.pre_filter_phase
    assert decision.selected is not None
    assert framework is not None
    assert pre_filter_phase is not None
    return framework, pre_filter_phase, decision.selected


def _run_plugins(
    decision: Decision, extension_point: ExtensionPoint, get_method: Callable[[AnyPlugin], PluginMethod]
) -> Status | None:
    """Run the plugins of an extension point until one rejects the pod."""
    framework, pre_filter_phase, row = _plugin_context(decision)
    for plugin in framework.plugins_at(extension_point):
        if plugin.name in pre_filter_phase.skipped:
            continue
        state = state_or_missing(pre_filter_phase, plugin.name)
        if state is MISSING_STATE and (error := plugin.spec.filter_state_missing) is not None:
            return _plugin_failure_status(extension_point, plugin.name, Status(Code.ERROR, (error,)))
        if (rejection := get_method(plugin)(decision.pod, state, decision.cluster, row)) is not None:
            return _plugin_failure_status(extension_point, plugin.name, rejection)
    return None


class PermitWait(Struct, frozen=True):
    """A Permit wait: its timeout, the waiting pods whose timeouts also end it, and its reason."""

    seconds: float
    times_out_with: tuple[int, ...]
    reason: str


class PermitOutcome(Struct):
    """The combined result of the Permit plugins.

    Attributes:
        status: The status of the plugin that rejected the pod or failed, if any.
        waits: The requested waits by plugin name.
        allowed_pods: `(plugin, pod id)` for each waiting pod that a plugin allows.
        rejected_pods: `(plugin, pod id)` for each waiting pod that a plugin rejects.
        pods_to_activate: Ids of pods to move to the active queue.
    """

    status: Status | None = None
    waits: dict[str, PermitWait] = field(default_factory=dict)
    allowed_pods: list[tuple[str, int]] = field(default_factory=list)
    rejected_pods: list[tuple[str, int]] = field(default_factory=list)
    pods_to_activate: list[int] = field(default_factory=list)


def run_permit_plugins(
    decision: Decision, waiting_pods: Callable[[str], Sequence[PodRecord]] = lambda _: ()
) -> PermitOutcome:
    """Run Permit for a reserved pod. `waiting_pods` returns the pods that are waiting on a given plugin."""
    framework, pre_filter_phase, row = _plugin_context(decision)
    outcome = PermitOutcome()
    for plugin in framework.plugins_at(ExtensionPoint.PERMIT):
        plugin_state = pre_filter_phase.states.get(plugin.name)
        result = plugin.permit(decision.pod, plugin_state, decision.cluster, row, waiting_pods(plugin.name))
        outcome.allowed_pods += [(plugin.name, pod) for pod in result.lets_go]
        outcome.pods_to_activate += result.activates
        outcome.rejected_pods += [(plugin.name, pod) for pod in result.turns_away]
        if result.status is not None:
            outcome.status = _plugin_failure_status(ExtensionPoint.PERMIT, plugin.name, result.status)
            break
        if result.wait is not None:
            seconds = min(result.wait, MAX_PERMIT_WAIT_SECONDS)
            outcome.waits[plugin.name] = PermitWait(seconds, result.gives_up_with, result.reason)
    return outcome


def unreserve_and_forget(decision: Decision) -> None:
    """Run Unreserve for a pod that waited at Permit, and remove it from its node. Later changes remain."""
    cluster = decision.cluster
    pod = decision.pod
    framework, pre_filter_phase, row = _plugin_context(decision)
    for plugin in reversed(framework.plugins_at(ExtensionPoint.RESERVE)):
        if plugin.name not in pre_filter_phase.skipped:
            plugin.unreserve(pod, pre_filter_phase.states.get(plugin.name), cluster, row)
    if cluster.pods.node[pod.id] >= 0:
        cluster.remove(pod.id, for_good=False)


def reserve_on_unknown_node(decision: Decision) -> Status | None:
    """Return the status of the first Reserve plugin that fails on an unknown node from an extender, if any."""
    framework, pre_filter_phase, _ = _plugin_context(decision)
    for plugin in framework.plugins_at(ExtensionPoint.RESERVE):
        if plugin.name not in pre_filter_phase.skipped:
            rejection = plugin.reserve_unfiltered(decision.pod, pre_filter_phase.states.get(plugin.name))
            if rejection is not None:
                return _plugin_failure_status(ExtensionPoint.RESERVE, plugin.name, rejection)
    return None


def _plugin_failure_status(extension_point: ExtensionPoint, plugin: str, status: Status) -> Status:
    if status.code is not Code.ERROR:
        return Status(status.code, status.reasons, plugin)
    point_name = extension_point.plugin_type.removesuffix("Plugin")
    return Status(Code.ERROR, (f'running {point_name} plugin "{plugin}": {status.message}',), plugin)


def decision_after_rejection(decision: Decision, status: Status) -> Decision:
    """Convert a rejection from `place_pod` into an Error or Unschedulable decision."""
    if status.code is Code.ERROR:
        return decision.updated(outcome=Outcome.ERROR, message=status.message)
    event = f"0/1 nodes are available: 1 {status.message}."
    return decision.updated(outcome=Outcome.UNSCHEDULABLE, event=event)


def apply_post_filter_changes(decision: Decision) -> bool:
    """Apply PostFilter effects other than preemption, such as deallocating a ResourceClaim.

    All changes are journaled.

    Returns:
        Whether anything changed, in which case kube-scheduler retries the pod.
    """
    framework = decision.framework
    pre_filter_phase = decision.pre_filter_phase
    if decision.outcome is not Outcome.UNSCHEDULABLE or framework is None or pre_filter_phase is None:
        return False
    change_flags = [
        plugin.carry_out(decision.pod, state_or_missing(pre_filter_phase, plugin.name), decision.cluster)
        for plugin in framework.plugins_at(ExtensionPoint.POST_FILTER)
    ]
    return any(change_flags)


def update_nomination_after_failure(decision: Decision) -> bool:
    """Clear a failed pod's nomination, unless the decision keeps it. The change is journaled.

    A kept nomination is added again, so the pod moves to the end of the node's nominated pods.

    Returns:
        Whether a nomination was cleared, which may unblock other pods.
    """
    cluster = decision.cluster
    pod = decision.pod.id
    node = cluster.nominated_node(pod)
    if not node or _keeps_nomination_while_gated(decision):
        return False
    if decision.keeps_nomination:
        cluster.nominate(pod, node)
        return False
    cluster.drop_nomination(pod)
    return True


def _keeps_nomination_while_gated(decision: Decision) -> bool:
    """Return whether the pod is gated, in a version that keeps the nominations of gated pods."""
    if decision.outcome is not Outcome.GATED or decision.framework is None:
        return False
    return decision.framework.version.facts.gated_pods_are_nominated


def evict_and_retry(scheduler: Scheduler, decision: Decision, scope: Ints | None = None) -> Decision:
    """Remove the victims of a preemption and decide once more with the node nominated.

    Nominations of lower-priority pods to that node are dropped. The pod is not placed yet. `scope`, int64
    (n,), restricts the rows to consider.
    """
    cluster = decision.cluster
    preemption = decision.preemption
    assert preemption is not None
    assert preemption.nominated is not None
    for victim in preemption.candidates[preemption.nominated].unique_victims:
        cluster.remove(victim)
    node = cluster.nodes.names[preemption.nominated]
    for nominated_pod_id in list(cluster.nominations.get(node, ())):
        if cluster.pods.records[nominated_pod_id].priority < decision.pod.priority:
            cluster.drop_nomination(nominated_pod_id)
    return scheduler.decide(decision.pod, cluster, nominated=node, scope=scope)
