"""Keep what the proofs have learned about each workload for the other clusters of one plan.

Those clusters have the same admission rules, and differ in their nodes and in where the pods are. A controller that is
unchanged creates the same pod in all of them, and `narrowing` can mostly tell where that pod fits.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from functools import cached_property

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.workloads import Workload
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.crowding import Crowding
from kschedctl.whatif.disruption.feasible_nodes import FeasibleNodes
from kschedctl.whatif.disruption.narrowing import Layout, Narrowing


class _Lesson(Struct):
    """A `pod` that an `owner` creates, and the nodes that it fits on in the cluster with a `layout`."""

    owner: Workload | None
    pod: AdmittedPod
    layout: Layout
    feasible: FeasibleNodes | None = None


class Lessons:
    """What the proofs of one plan have learned so far."""

    def __init__(self) -> None:
        self.by_key: dict[Hashable, _Lesson] = {}


class ClusterLessons:
    """Reads and adds `lessons` in one cluster, which must not change while this object is in use.

    A key stands for a kind of new pod. Without `lessons`, nothing is known and nothing is kept.
    """

    def __init__(self, lessons: Lessons | None, simulator: Simulator, crowding: Crowding) -> None:
        self._crowding = crowding
        self._lessons = lessons
        self._simulator = simulator
        self._narrowings: dict[Layout, Narrowing | None] = {}

    def pod(self, key: Hashable, owner: Workload | None) -> AdmittedPod | None:
        """Return the pod that an equal owner has created in another cluster."""
        lesson = self._lessons.by_key.get(key) if self._lessons else None
        is_valid = lesson and lesson.layout.classes is self._layout.classes and lesson.owner == owner
        return lesson.pod if lesson and is_valid else None

    def add_pod(self, key: Hashable, owner: Workload | None, pod: AdmittedPod) -> None:
        """Keep a pod that an owner has created here."""
        if self._lessons:
            self._lessons.by_key[key] = _Lesson(owner, pod, self._layout)

    def feasible_nodes(
        self, key: Hashable, pod: AdmittedPod, run_filters: Callable[[AdmittedPod], FeasibleNodes | None]
    ) -> FeasibleNodes | None:
        """Return nodes that a pod fits on, if possible without calling `run_filters`."""
        lesson = self._lessons.by_key.get(key) if self._lessons else None
        if lesson is None or lesson.pod is not pod:
            return run_filters(pod)
        if lesson.feasible and (narrowing := self._narrowing_from(lesson.layout)):
            return narrowing.narrowed(lesson.feasible) or run_filters(pod)
        feasible = run_filters(pod)
        lesson.layout = self._layout
        lesson.feasible = feasible and replace(feasible, mask=feasible.mask.copy())  # the scheduler reuses its own
        return lesson.feasible

    def _narrowing_from(self, origin: Layout) -> Narrowing | None:
        if origin not in self._narrowings:
            applies = origin.includes(self._layout)
            self._narrowings[origin] = Narrowing(origin, self._layout, self._crowding) if applies else None
        return self._narrowings[origin]

    @cached_property
    def _layout(self) -> Layout:
        return Layout(self._simulator)
