"""The builder for scenarios in which objects change while the scheduler runs."""

from __future__ import annotations

from typing import Any

from tools.recorder.scenarios import api
from tools.recorder.scenarios.api import (
    Json,
    present,
)


class Timeline:
    """Timed object changes. `now` is the time, in seconds, of the next change that has no time of its own."""

    def __init__(self) -> None:
        self.events: list[Json] = []
        self.now = 0.0

    def create(self, manifest: Json, at: float | None = None) -> None:
        """Create an object."""
        self._add(at, create=manifest)

    def delete(
        self, kind: str, name: str, at: float | None = None, namespace: str | None = None, grace: int | None = None
    ) -> None:
        """Delete an object. `grace` overrides a pod's termination grace period."""
        self._add(at, delete=present(kind=kind, name=name, namespace=namespace), grace=grace)

    def patch(self, kind: str, name: str, at: float | None = None, namespace: str | None = None, **merge: Any) -> None:
        """Apply a JSON merge patch to an object."""
        self._add(at, patch=present(kind=kind, name=name, namespace=namespace, merge=merge))

    def created(self, kind: str) -> list[Json]:
        """Return the objects of one kind that the timeline creates."""
        return api.of_kind((event["create"] for event in self.events if "create" in event), kind)

    def sort(self) -> None:
        """Order the changes by time, keeping the order of simultaneous ones."""
        self.events.sort(key=lambda event: event["at"])

    def scenario(self, objects: list[Json], **options: Any) -> Json:
        """Build a scenario that starts from `objects`, with the options of `api.scenario`."""
        return api.scenario(objects, [], timeline=self.events, **present(**options))

    def _add(self, at: float | None, **change: Any) -> None:
        self.events.append(present(at=self.now if at is None else at, **change))
