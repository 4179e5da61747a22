"""Replay of timeline scenarios, and conversion of their events to the golden format."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.conformance.golden_format import GoldenResult
from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.control_plane.scheduler.queue.api_server import is_terminal
from kschedctl.control_plane.scheduler.queue.event_log import RunEvent
from kschedctl.control_plane.scheduler.queue.event_loop import RunOptions, SchedulerRun
from kschedctl.control_plane.scheduler.queue.timed_changes import TimedChange
from kschedctl.control_plane.scheduler.queue.timeline_entries import apply_entry
from kschedctl.objects.pod import PodStatus
from kschedctl.reports.explain.events import truncate_note
from kschedctl.simulation.session import Session

TIMELINE_OPTIONS = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM)
_ALL_NODES_PERCENT: Final = 100
_NO_REPLACEMENT: Final = ("DaemonSet", "Node")
_RECREATES_AFTER_EXIT: Final = ("StatefulSet",)
"""Controllers that recreate a pod under the same name after it has terminated."""


class TimelineScenario(Struct, frozen=True):
    """The timeline of a scenario.

    Attributes:
        timeline: The raw entries.
        recreates_pods: Whether controllers recreate deleted pods.
        exit_after: The number of seconds that pods take to exit.
        failed_bindings: Pods whose first binding fails.
        until: The end time, or None to run until idle.
        uses_sampling: Whether node sampling is enabled.
    """

    timeline: tuple[Mapping[str, Any], ...]
    recreates_pods: bool
    exit_after: float | None
    failed_bindings: tuple[str, ...]
    until: float | None
    uses_sampling: bool


def parse_timeline_scenario(raw_scenario: Mapping[str, Any]) -> TimelineScenario:
    """Parse the timeline fields of a scenario."""
    world_settings = raw_scenario.get("world") or {}
    return TimelineScenario(
        timeline=tuple(raw_scenario.get("timeline") or ()),
        recreates_pods=bool(world_settings.get("replace")),
        exit_after=world_settings.get("exitAfter"),
        failed_bindings=tuple(world_settings.get("bindError") or ()),
        until=raw_scenario.get("until") or None,
        uses_sampling=bool(raw_scenario.get("native")),
    )


def timeline_configuration(
    configuration: SchedulerConfiguration, scenario: TimelineScenario
) -> SchedulerConfiguration:
    """Return the configuration of a recording: every node is scored unless the scenario says otherwise."""
    return configuration if scenario.uses_sampling else without_sampling(configuration)


def without_sampling(configuration: SchedulerConfiguration) -> SchedulerConfiguration:
    """Return the configuration without sampling."""
    profiles = tuple(replace(profile, percentage_of_nodes_to_score=None) for profile in configuration.profiles)
    return replace(configuration, percentage_of_nodes_to_score=_ALL_NODES_PERCENT, profiles=profiles)


def replay_timeline(
    session: Session, scenario: TimelineScenario, on_rebuild: Callable[[ClusterState], None]
) -> GoldenResult:
    """Run a timeline scenario and return its events in the golden format.

    `on_rebuild` is called whenever the cluster's volume and device state is rebuilt.
    """
    options = RunOptions(
        controllers=_CopyingController() if scenario.recreates_pods else None,
        exit_after=scenario.exit_after,
        failing_bindings=scenario.failed_bindings,
        on_cache_reset=on_rebuild,
    )
    run = SchedulerRun(session.cluster, session.scheduler, options)
    run.run([_timeline_entry(entry, session.admission) for entry in scenario.timeline], scenario.until)
    return {
        "timeline": [_golden_event(event) for event in run.event_log.events],
        "pods": {key: _final_pod_state(run, key) for key, pod in run.api.pods.items() if not is_terminal(pod)},
    }


def _golden_event(event: RunEvent) -> GoldenResult:
    event_fields: GoldenResult = {"at": event.at, "event": str(event.event_type), "pod": event.pod}
    if event.node is not None:
        event_fields["node"] = event.node
    if event.message:
        event_fields["message"] = truncate_message(event.message)
    if event.plugins:
        event_fields["plugins"] = list(event.plugins)
    for name, value in (("queue", event.queue), ("by", event.trigger)):
        if value:
            event_fields[name] = value
    return event_fields


def truncate_message(message: str) -> str:
    """Truncate an Event's note to the size limit, marking the cut with an ellipsis."""
    return truncate_note(message)


def _final_pod_state(scheduler_run: SchedulerRun, pod_key: str) -> GoldenResult:
    pod = scheduler_run.api.pods[pod_key]
    subqueue = scheduler_run.queue.subqueue_for(pod_key)
    state_fields = {
        "node": pod.node_name,
        "nominated": pod.nominated_node_name,
        "queue": subqueue.value if subqueue is not None else "",
        "terminating": pod.is_terminating,
    }
    return {name: value for name, value in state_fields.items() if value}


def _timeline_entry(raw_entry: Mapping[str, Any], admission: ExistingPodAdmission) -> TimedChange:
    return TimedChange(raw_entry["at"], lambda api: apply_entry(raw_entry, api, admission))


class _CopyingController:
    """The recordings' controller. It copies a pod at once under a numbered name, or later under the same name."""

    def __init__(self) -> None:
        self._copy_counts: Counter[str] = Counter()

    def replacements(self, pod: AdmittedPod, *, gone: bool) -> Iterable[AdmittedPod]:
        """Return the copy of a pod that has a controller."""
        owner = pod.metadata.controller
        if owner is None or owner.kind in _NO_REPLACEMENT:
            return
        if owner.kind in _RECREATES_AFTER_EXIT:
            if gone:
                yield _pending_copy(pod, pod.name)
        elif not gone:
            prefix, _, copy_number = pod.name.rpartition("-r")
            original_name = prefix if copy_number and self._copy_counts[f"{pod.namespace}/{prefix}"] else pod.name
            key = f"{pod.namespace}/{original_name}"
            self._copy_counts[key] += 1
            yield _pending_copy(pod, f"{original_name}-r{self._copy_counts[key]}")


def _pending_copy(pod: AdmittedPod, name: str) -> AdmittedPod:
    metadata = replace(pod.metadata, name=name, uid="", deletion_timestamp=None)
    return replace(pod, metadata=metadata, status=PodStatus(phase="Pending"), node_name="")
