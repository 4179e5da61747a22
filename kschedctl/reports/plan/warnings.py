"""What the reader must know before draining, adding or removing nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.plan.any_plan import AnyPlan
from kschedctl.reports.plan.model import NodePlan
from kschedctl.reports.wording.follow_up import follow_up_command
from kschedctl.reports.wording.header import already_pending_warnings
from kschedctl.reports.wording.set_aside import full_names, set_aside_sentences
from kschedctl.whatif.growth.pools import share_text


def scope_warnings(report: AnyPlan) -> Iterator[str]:
    """Say how much has grown, unless `coverage_sentences` does, and what was left out."""
    if report.grown_share is not None and not (isinstance(report, NodePlan) and report.growth):
        yield f"The workloads that grow have {share_text(report.grown_share)} in the cluster."
    yield from set_aside_sentences(report.set_aside, "zone" if report.survives.get("zones") else "node")
    named = {*report.set_aside.pending, *report.set_aside.forgotten}
    others = [name for name in report.cluster.already_pending if name not in named]
    yield from already_pending_warnings(replace(report.cluster, already_pending=others))


def except_pinned_steps(report: AnyPlan) -> list[Advice]:
    """Offer `--except-pinned` if pinned pods fail a plan, or keep their pool from shrinking."""
    safety = report.safety
    is_shrink = not isinstance(report, NodePlan)
    pinned = [own for own in safety.pinned if (is_shrink if own in safety.already_failing else report.failed)]
    if not pinned:
        return []
    words = ["plan", "--shrink"] if is_shrink else ["plan"]
    command = follow_up_command(words, report.cluster, further_changes=["--except-pinned"], has_changes=True)
    return [
        Advice(f"Plan for all but the pods of {full_names(pinned)} that cannot move, with --except-pinned", [command])
    ]


def shown_plan_command(words: Sequence[str], output: Sequence[str], plan: AnyPlan) -> str:
    """Return the command that has found a plan, with the options for some `output`."""
    return follow_up_command(words, plan.cluster, further_changes=output, has_changes=True)
