"""Replay of timeline scenarios, and conversion of their events to the golden format."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace
from msgspec.structs import replace as with_fields

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.chain import AdmissionChain
from kschedctl.conformance.golden_format import GoldenResult
from kschedctl.objects.pod import PodStatus
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.scheduler.queue.api_server import is_terminal
from kschedctl.scheduler.queue.event_log import RunEvent
from kschedctl.scheduler.queue.event_loop import RunOptions, SchedulerRun
from kschedctl.scheduler.queue.timed_changes import TimedChange
from kschedctl.scheduler.queue.timeline_entries import apply_entry
from kschedctl.simulation.session import Session

TIMELINE_OPTIONS = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM)
MAX_MESSAGE_BYTES: Final = 1024
"""The size limit of an Event's note, in bytes."""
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


def parse_timeline_scenario(data: Mapping[str, Any]) -> TimelineScenario:
    """Parse the timeline fields of a scenario."""
    world = data.get("world") or {}
    return TimelineScenario(
        timeline=tuple(data.get("timeline") or ()),
        recreates_pods=bool(world.get("replace")),
        exit_after=world.get("exitAfter"),
        failed_bindings=tuple(world.get("bindError") or ()),
        until=data.get("until") or None,
        uses_sampling=bool(data.get("native")),
    )


def timeline_configuration(
    configuration: SchedulerConfiguration, scenario: TimelineScenario
) -> SchedulerConfiguration:
    """Return the configuration of a recording: every node is scored unless the scenario says otherwise."""
    return configuration if scenario.uses_sampling else without_sampling(configuration)


def without_sampling(configuration: SchedulerConfiguration) -> SchedulerConfiguration:
    """Return the configuration without sampling."""
    profiles = tuple(replace(p, percentage_of_nodes_to_score=None) for p in configuration.profiles)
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
    run.run([_timeline_entry(item, session.admission) for item in scenario.timeline], scenario.until)
    return {
        "timeline": [_golden_event(event) for event in run.event_log.events],
        "pods": {
            key: _final_pod_state(run, key) for key, pod in run.api.pods.items() if not is_terminal(pod)
        },
    }


def _golden_event(event: RunEvent) -> GoldenResult:
    fields: GoldenResult = {"at": event.at, "event": str(event.event_type), "pod": event.pod}
    if event.node is not None:
        fields["node"] = event.node
    if event.message:
        fields["message"] = truncate_message(event.message)
    if event.plugins:
        fields["plugins"] = list(event.plugins)
    for name, value in (("queue", event.queue), ("by", event.trigger)):
        if value:
            fields[name] = value
    return fields


def truncate_message(message: str) -> str:
    """Truncate an Event's note to the size limit, marking the cut with an ellipsis."""
    data = message.encode()
    if len(data) <= MAX_MESSAGE_BYTES:
        return message
    return data[: MAX_MESSAGE_BYTES - 4].decode(errors="ignore") + " ..."


def _final_pod_state(run: SchedulerRun, key: str) -> GoldenResult:
    pod, pool = run.api.pods[key], run.queue.subqueue_for(key)
    parts = {
        "node": pod.node_name,
        "nominated": pod.nominated_node_name,
        "queue": pool.value if pool is not None else "",
        "terminating": pod.is_terminating,
    }
    return {name: value for name, value in parts.items() if value}


def _timeline_entry(item: Mapping[str, Any], admission: AdmissionChain) -> TimedChange:
    return TimedChange(item["at"], lambda api: apply_entry(item, api, admission))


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
            base, _, number = pod.name.rpartition("-r")
            original_name = base if number and self._copy_counts[f"{pod.namespace}/{base}"] else pod.name
            self._copy_counts[f"{pod.namespace}/{original_name}"] += 1
            yield _pending_copy(
                pod, f"{original_name}-r{self._copy_counts[f'{pod.namespace}/{original_name}']}"
            )


def _pending_copy(pod: AdmittedPod, name: str) -> AdmittedPod:
    metadata = with_fields(pod.metadata, name=name, uid="", deletion_timestamp=None)
    return replace(pod, metadata=metadata, status=PodStatus(phase="Pending"), node_name="")
