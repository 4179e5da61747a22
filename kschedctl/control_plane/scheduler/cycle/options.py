"""Options for behavior that is nondeterministic in kube-scheduler or specific to simulation."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from kschedctl.objects.choices import OptionChoice, WithChoices

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.framework.timings import Timings
else:  # help() evaluates field annotations
    Timings = object


class TieBreak(OptionChoice):
    """How to choose among nodes tied for the highest score."""

    UPSTREAM = "upstream"
    """The node that kube-scheduler selects if it loaded the nodes in list order.

    Its real load order differs on each start. For versions that pick at random, such as 1.34, use the first
    by name.
    """
    FIRST = "first"
    """The first node by name."""
    RANDOM = "random"
    """A random node, determined by the seed."""


class Sampling(OptionChoice):
    """How many nodes to evaluate."""

    OFF = "off"
    """Evaluate all nodes."""
    UPSTREAM = "upstream"
    """As many as `percentageOfNodesToScore` requires, starting where the previous search ended."""


class TiePreference(NamedTuple):
    """The pods of one controller take these nodes if they can, and other pods leave them, among equal scores."""

    namespace: str
    controller: str | None
    """None stands for the bare pods of the namespace."""
    nodes: frozenset[str]


class SchedulingOptions(WithChoices, frozen=True):
    """Simulation options. Those that affect node selection are included in every report.

    Attributes:
        tie_break: How to choose among nodes tied for the highest score.
        sampling: How many nodes to evaluate.
        seed: The random seed.
        every_failure: Run every filter on every node, for reports, instead of stopping at a node's first
            failure.
        score_single: Score even if only one node is feasible. kube-scheduler skips scoring in that case.
        preemption: Run PostFilter.
        reuse: Reuse results across equivalent pods when per-node verdicts and scores are not needed.
        timings: Collects plugin durations. None disables timing.
        orders: In how many orders of events a tight result is simulated. None means the command's default.
        fixes: Search for fixes if the answer is no.
        suggest: Search on for further fixes when the budget is spent.
        jobs: How many processes share the repeats. None chooses by the work and the CPUs. The results are the same.
        tie_preferences: Narrow a tie before `tie_break` decides it. Only an order of events sets them.
    """

    tie_break: TieBreak = TieBreak.UPSTREAM
    sampling: Sampling = Sampling.OFF
    seed: int = 0
    every_failure: bool = False
    score_single: bool = False
    preemption: bool = True
    reuse: bool = True
    timings: Timings | None = None
    orders: int | None = None
    fixes: bool = True
    jobs: int | None = 1
    tie_preferences: tuple[TiePreference, ...] = ()
    suggest: bool = False
