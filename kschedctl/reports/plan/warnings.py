"""What the reader must know before draining, adding or removing nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import plural
from kschedctl.reports.blocked import short_title
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.diagnostic.model import NextStep
from kschedctl.reports.follow_up import follow_up_command
from kschedctl.reports.header import already_pending_warnings
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.plan.model import NodePlan
from kschedctl.reports.sentences import join_names
from kschedctl.reports.set_aside import full_names, set_aside_sentences
from kschedctl.reports.simulate.model import EvictedVictim
from kschedctl.whatif.growth.pools import share_text

_SURVIVE_TODAY: Final = ["--survive", "today"]


def preemption_warnings(victims: Sequence[EvictedVictim]) -> Iterator[str]:
    """Name the running pods that are preempted, and those of them that do not come back."""
    if len(victims) == 1:
        yield f"The running pod {victims[0].pod} would be preempted."
    elif victims:
        workloads = join_names(list(dict.fromkeys(short_title(victim.workload) for victim in victims)), 2)
        yield f"{plural(len(victims), 'running pod')} of {workloads} would be preempted."
    if lost := [victim.pod for victim in victims if not (victim.recreated or victim.rolled)]:
        yield f"No controller recreates {join_names(lost, 2)}."


def scope_warnings(report: NodePlan | Consolidation) -> Iterator[str]:
    """Say how much has grown, unless `coverage_sentences` does, and what was left out."""
    if report.grown_share is not None and not (isinstance(report, NodePlan) and report.growth):
        yield f"The workloads that grow have {share_text(report.grown_share)} in the cluster."
    yield from set_aside_sentences(report.set_aside, "zone" if report.survives.get("zones") else "node")
    others = [name for name in report.cluster.already_pending if name not in report.set_aside.pending]
    yield from already_pending_warnings(replace(report.cluster, already_pending=others))


def except_pinned_steps(report: NodePlan | Consolidation) -> list[NextStep]:
    """Offer `--except-pinned` if pinned pods fail a plan, or keep their pool from shrinking."""
    safety = report.safety
    is_shrink = isinstance(report, Consolidation)
    pinned = [own for own in safety.pinned if (is_shrink if own in safety.already_failing else report.failed)]
    if not pinned:
        return []
    words = ["plan", "--shrink"] if is_shrink else ["plan"]
    command = follow_up_command(words, report.cluster, further_changes=["--except-pinned"], has_changes=True)
    return [
        NextStep.untested(f"Plan for all but the pinned pods of {full_names(pinned)}, with --except-pinned", command)
    ]


def safe_plan_command(words: Sequence[str], output: Sequence[str], cluster: ClusterSummary) -> str:
    """Return the command that selects the recommended plan, with the options for some `output`."""
    selection = [] if _SURVIVE_TODAY in (cluster.arguments or ()) else _SURVIVE_TODAY
    return follow_up_command(words, cluster, further_changes=[*selection, *output], has_changes=True)
