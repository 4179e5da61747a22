"""The key figures of the reports that schedule many pods."""

from __future__ import annotations

from collections.abc import Sequence, Sized
from typing import Protocol

from kschedctl.objects.text.phrases import change_phrase
from kschedctl.reports.layout.document import KeyFigure
from kschedctl.reports.layout.key_figures import problem_figure
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.simulate.model import NotCreatedGroup, PendingGroup, RefusedGroup, ResourceLoad, Simulation
from kschedctl.reports.simulate.sentences import rollout_state


class _Report(Protocol):
    """A report of `simulate` or `drain`."""

    @property
    def pending(self) -> list[PendingGroup]:
        """The pods without a node."""

    @property
    def not_judged(self) -> Sized:
        """Those of them that could not be evaluated."""

    @property
    def refused(self) -> list[RefusedGroup]:
        """The pods that were rejected."""

    @property
    def not_created(self) -> list[NotCreatedGroup]:
        """The pods that were not created."""

    @property
    def evictions(self) -> Sized:
        """The pods that were preempted."""


def simulate_key_figures(report: Simulation) -> list[KeyFigure]:
    """Count pods by outcome."""
    return [
        KeyFigure("Pods scheduled", f"{report.placed} of {report.wanted}"),
        *pod_problem_figures(report),
        *problem_figure(
            "Stuck rollouts" if rollout_state(report) == "stuck" else "Waiting rollouts",
            sum(bool(rollout.stuck) for rollout in report.rollouts),
        ),
        *problem_figure("Pods lost", len(report.lost)),
        *utilization_figures(report.load),
    ]


def pod_problem_figures(report: _Report) -> list[KeyFigure]:
    """Count the pods that do not run, by reason."""
    pending_pod_count = sum(group.count for group in report.pending)
    return [
        *problem_figure("Pods pending", pending_pod_count - len(report.not_judged)),
        *problem_figure("Pods not evaluated", len(report.not_judged), Tone.MIXED),
        *problem_figure("Pods rejected", sum(group.count for group in report.refused)),
        *problem_figure("Pods not created", sum(group.count for group in report.not_created)),
        *problem_figure("Pods preempted", len(report.evictions), Tone.MIXED),
    ]


def utilization_figures(resource_loads: Sequence[ResourceLoad]) -> list[KeyFigure]:
    """Compare the requested cpu and memory before and after."""
    return [
        KeyFigure(
            f"Cluster {resource_load.resource} requested",
            change_phrase(f"{resource_load.before.share:.0%}", f"{resource_load.after.share:.0%}", "→"),
        )
        for resource_load in resource_loads
        if resource_load.resource in ("cpu", "memory") and resource_load.before and resource_load.after
    ]
