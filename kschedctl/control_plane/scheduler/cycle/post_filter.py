"""The PostFilter extension point, which runs when no node is feasible."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase, state_or_missing
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.plugins.default_preemption import DefaultPreemption
from kschedctl.control_plane.scheduler.preemption.result import PreemptionResult

PREEMPTION_PLUGIN: Final = DefaultPreemption.spec.name
PREEMPTION_PREFIX: Final = "preemption: "


class PostFilterMode(Struct, frozen=True):
    """Controls how PostFilter runs.

    Attributes:
        enabled: Whether to run it. If not, the pod keeps its nomination.
        skip_preemption_message: If set, DefaultPreemption returns this message instead of searching for victims.
    """

    enabled: bool = True
    skip_preemption_message: str = ""


RUN_POST_FILTER: Final = PostFilterMode()
SKIP_POST_FILTER: Final = PostFilterMode(enabled=False)


class PostFilterResult(Struct, frozen=True):
    """The combined result of the PostFilter plugins.

    Attributes:
        message: The suffix of the FailedScheduling message. May be empty.
        preemption: The DefaultPreemption result, or None if it did not run.
        keeps_nomination: Whether no plugin set or cleared the pod's nominated node.
    """

    message: str = ""
    preemption: PreemptionResult | None = None
    keeps_nomination: bool = False


def run_post_filter_plugins(
    framework: Framework,
    phase: PreFilterPhase,
    pod: PodRecord,
    cluster: ClusterState,
    preempt: Callable[[], PreemptionResult],
) -> PostFilterResult:
    """Run the PostFilter plugins in order; `preempt` is called when it is DefaultPreemption's turn."""
    plugin_names = framework.profile.plugins(ExtensionPoint.POST_FILTER)
    if framework.is_resize(pod):
        plugin_names = tuple(name for name in plugin_names if framework.plugin(name).spec.judges_deferred_pods)
    reasons: list[str] = []
    result: PreemptionResult | None = None
    for plugin_name in plugin_names:
        if plugin_name == PREEMPTION_PLUGIN:
            result = preempt()
            if result.nominated is not None:
                return PostFilterResult(_preemption_success_message(framework, pod, result, cluster), result)
            reasons.append(f"{PREEMPTION_PREFIX}{result.message}")
            if result.error:
                return PostFilterResult(reasons[-1], result, keeps_nomination=True)
            continue
        status = framework.plugin(plugin_name).post_filter(pod, state_or_missing(phase, plugin_name), cluster)
        if status is None:
            continue
        # Upstream tries the next plugin only after plain Unschedulable.
        if status.code is not Code.UNSCHEDULABLE:
            empty_result = PreemptionResult(eligible=True) if PREEMPTION_PLUGIN in plugin_names else None
            return PostFilterResult(status.message, result or empty_result, keeps_nomination=True)
        reasons += status.reasons
    ran_preemption = result is not None and result.eligible and not result.keeps_nomination
    return PostFilterResult(", ".join(reasons), result, keeps_nomination=bool(plugin_names) and not ran_preemption)


def _preemption_success_message(
    framework: Framework, pod: PodRecord, result: PreemptionResult, cluster: ClusterState
) -> str:
    """Return the event text for a successful preemption."""
    if not framework.version.facts.preemption_is_told or result.nominated is None:
        return ""
    node = cluster.nodes.names[result.nominated]
    victims = result.candidates[result.nominated].victims
    found_text = "potential victims for pod resize" if framework.is_resize(pod) else "a potential placement for pod"
    return f"{PREEMPTION_PREFIX}found {found_text} on node {node}, preempting {len(victims)} victims"
