"""The `kschedctl preempt` command."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from kschedctl.writers.catalogue import CATALOGUE

from .change_options import ChangeOptions, PreparedChanges
from .option_groups import grouped
from .options import (
    CandidateOptions,
    ClusterOptions,
    DryRun,
    PodSelector,
    ReportOptions,
    SchedulerOptions,
    TimingOptions,
    formats,
)
from .ordered import OrderedVerb, option_order
from .verb import HELP

WRITERS = CATALOGUE["Preemption"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


EXAMPLES = """
kschedctl preempt pod.yaml -c prod.json.gz
kschedctl preempt pod/web-7 -n shop -c prod.json.gz --graph evictions.dot
"""


@app.command(cls=OrderedVerb, context_settings=HELP, epilog=EXAMPLES)
@grouped
def preempt(
    context: typer.Context,
    candidates: CandidateOptions,
    changes: ChangeOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, formats(WRITERS)],
    timing: TimingOptions,
    pods: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[FILE | POD | TYPE/NAME]...",
            help="Pods or workloads, each evaluated separately. Names may start with NAMESPACE/. Defaults to all "
            "pending pods.",
            show_default=False,
        ),
    ] = None,
    dry_run: DryRun = True,
    graph: Annotated[
        str | None,
        typer.Option("--graph", metavar="FILE", help="Write the eviction graph to a .dot or .graphml file."),
    ] = None,
    selector: PodSelector = None,
) -> int:
    """Show which pods a pod would preempt, on which node, and what happens to them.

    Select pods as for explain. The real cluster is never modified.

    Exit codes: 0 all pods fit, with or without preemption, 1 a pod stays pending or is blocked, 2 error or no verdict.
    """
    from kschedctl.questions.preempt import preempt_question
    from kschedctl.reports.explain.overview import preempted

    from .output import observer_for, writer_for
    from .pod_arguments import asked_for, tell
    from .timings import measuring

    write = writer_for(WRITERS, report.output)
    with measuring(timing) as timings:
        found = asked_for(
            pods or [],
            candidates,
            cluster,
            scheduler,
            observer_for(report),
            changes=PreparedChanges.of(changes, option_order(context)),
            selector=selector,
            timings=timings,
            with_resizes=True,
            allowed=report.allowed,
        )
        rooms = (report.tells_nodes or not report.quiet) and not found.pending
        answers = found.answers(partial(preempt_question, rooms=rooms))
        if graph is None:
            return tell(found, answers, write, preempted, report)
        from kschedctl.reports.preempt.graph import graph_of_answers

        with graph_of_answers(graph) as passed:
            return tell(found, passed(answers), write, preempted, report)
