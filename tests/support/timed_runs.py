"""Builders for timed scheduler runs, and helpers to read their events."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.scheduler.cycle.options import Sampling, TieBreak
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.versions import Version, get_version
from kschedctl.control_plane.scheduler.queue.api_server import ApiServer
from kschedctl.control_plane.scheduler.queue.event_log import EventType, RunEvent
from kschedctl.control_plane.scheduler.queue.event_loop import RunOptions, SchedulerRun
from kschedctl.control_plane.scheduler.queue.timed_changes import (
    TimedChange,
    create_object,
    delete_object,
    find_object,
    put_object,
)
from kschedctl.objects.kinds import KINDS
from tests.support.builders import Data, made, session

V1_36 = get_version("1.36")


class ScriptedRun:
    """A cluster with a script of timed actions, which `play` runs."""

    def __init__(
        self,
        *objects: Any,
        config: Data | None = None,
        version: Version = V1_36,
        gates: Mapping[str, bool] | None = None,
        plugins: Sequence[type[AnyPlugin]] = (),
        **api_state: Any,
    ) -> None:
        result = session(
            *objects,
            config=config,
            version=version,
            gates=gates,
            plugins=plugins,
            tie_break=TieBreak.UPSTREAM,
            sampling=Sampling.UPSTREAM,
            score_single=False,
        )
        self.admission: ExistingPodAdmission = result.admission
        self.run = SchedulerRun(result.cluster, result.scheduler, RunOptions(**api_state))
        self._entries: list[TimedChange] = []

    def create(self, at: float, *objects: Data) -> ScriptedRun:
        """Create objects at time `at`."""
        for data in objects:
            self._do(at, lambda api, data=data: create_object(api, made(data), self.admission))
        return self

    def change(self, at: float, kind: str, name: str, change: Mapping[str, Any]) -> ScriptedRun:
        """Set fields of an object at time `at`, using paths such as `spec.unschedulable`."""

        def apply(api: ApiServer) -> None:
            import msgspec

            old = find_object(api, _type(kind), name)
            assert old is not None
            data = msgspec.to_builtins(old)
            for path, value in change.items():
                *parents, last = path.split(".")
                part = data
                for parent in parents:
                    part = part.setdefault(parent, {})
                part[last] = value
            put_object(api, msgspec.convert(data, type(old)), self.admission)

        return self._do(at, apply)

    def delete(self, at: float, kind: str, name: str, grace: int | None = None) -> ScriptedRun:
        """Delete an object at time `at`."""
        return self._do(at, lambda api: delete_object(api, _type(kind), name, grace=grace))

    def _do(self, at: float, apply: Any) -> ScriptedRun:
        self._entries.append(TimedChange(at, apply))
        return self

    def play(self, until: float | None = None) -> ScriptedRun:
        """Run the script."""
        self.run.run(self._entries, until)
        return self

    @property
    def event_lines(self) -> list[str]:
        """Return the events as `TIME what pod ...`, without namespaces."""
        return [_line(event) for event in self.run.event_log.events]

    def of(self, pod: str) -> list[str]:
        """Return one pod's events, formatted as in `event_lines` but without the pod name."""
        events = [e for e in self.run.event_log.events if e.pod == f"default/{pod}"]
        return [_line(event).replace(f" {pod}", "", 1) for event in events]

    @property
    def nodes(self) -> dict[str, str]:
        """Map each pod to its node, or to "" if it is pending."""
        return {pod.name: pod.node_name for pod in self.run.api.pods.values()}


def _type(kind: str) -> Any:
    return next(known.type for known in KINDS if known.kind == kind)


def _line(event: RunEvent) -> str:
    name = event.pod.removeprefix("default/")
    parts = [f"{event.at:g}", event.event_type.value, name]
    match event.event_type:
        case EventType.WAITS:
            parts += [event.node or "", "for", *event.plugins]
        case EventType.SCHEDULED | EventType.NOMINATED:
            parts.append(event.node or "-")
        case EventType.QUEUED:
            parts += [event.queue, event.trigger]
        case EventType.FAILED:
            parts += [*event.plugins, "->", event.queue]
        case EventType.GATED:
            parts += event.plugins
        case EventType.PREEMPTED:
            parts += [event.node or "", "by", event.trigger.removeprefix("default/")]
    return " ".join(parts)
