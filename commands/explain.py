"""The `kschedctl explain` command."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.writers.catalogue import CATALOGUE

from .change_options import ChangeOptions, PreparedChanges
from .option_groups import grouped
from .options import (
    CandidateOptions,
    ClusterOptions,
    PodSelector,
    ReportOptions,
    SchedulerOptions,
    TimingOptions,
    formats,
)
from .ordered import OrderedVerb, option_order
from .verb import HELP

if TYPE_CHECKING:
    from kschedctl.questions.nodes import NodesAskedAbout

WRITERS = CATALOGUE["Explanation"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


EXAMPLES = """
kschedctl explain pod.yaml -c prod.json.gz
kschedctl explain web-7 -n shop
kschedctl explain -l app=web -c prod.json.gz -o wide
kschedctl explain pod.yaml -c prod.json.gz --uncordon n6 --node n6
kubectl get nodes,pods -A -o yaml | kschedctl explain pod.yaml -c -
"""


class NodeOptions(Struct, frozen=True):
    """Node options."""

    node: Annotated[
        list[str] | None,
        typer.Option(
            "--node",
            metavar="NODE",
            help="Show details for this node and what would make the pod fit on it; repeatable, * is a wildcard.",
            show_default=False,
        ),
    ] = None
    versus: Annotated[
        str,
        typer.Option(
            "--versus", metavar="A,B", help="Compare two nodes, plugin by plugin.", show_default=False
        ),
    ] = ""

    def asked(self) -> NodesAskedAbout | None:
        """Return the nodes to report in detail, or None if there are none."""
        from kschedctl.questions.nodes import NodesAskedAbout

        patterns = self.node or ()
        if not self.versus:
            return NodesAskedAbout(patterns) if patterns else None
        first, comma, second = self.versus.partition(",")
        if not comma or not first or not second:
            raise UsageError(
                f"--versus expects two node names, got {self.versus!r}", hint="Use --versus A,B."
            )
        return NodesAskedAbout(patterns, (first.strip(), second.strip()))


class SuggestionOptions(Struct, frozen=True):
    """Suggestion options."""

    suggest: Annotated[
        bool,
        typer.Option(
            "--suggest", help="Search longer for fixes, include disruptive ones, and print commands."
        ),
    ] = False
    costs: Annotated[
        Path | None,
        typer.Option(
            "--costs",
            readable=False,
            metavar="FILE",
            help="File that overrides the costs used to rank fixes.",
        ),
    ] = None

    def table(self) -> Mapping[str, float]:
        """Return the cost of each kind of fix, from `--costs` or the defaults."""
        from kschedctl.advice.costs import COSTS, costs_of
        from kschedctl.sources.document import load_document

        return COSTS if self.costs is None else costs_of(load_document(str(self.costs)).data, str(self.costs))


@app.command(cls=OrderedVerb, context_settings=HELP, epilog=EXAMPLES)
@grouped
def explain(
    context: typer.Context,
    why_not: NodeOptions,
    suggestions: SuggestionOptions,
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
    selector: PodSelector = None,
) -> int:
    """Show where a pod would be scheduled, or why it is unschedulable.

    Pass a manifest, or name a pod or workload in the cluster. A running pod is evaluated as if it were
    recreated. For a workload, one additional replica is evaluated.

    Exit codes: 0 all pods are schedulable, 1 a pod is unschedulable or blocked, 2 error or no verdict.
    """
    from kschedctl.advice.limits import FULL, brief_for
    from kschedctl.questions.explain import explain_question
    from kschedctl.questions.scheduler import versions_in
    from kschedctl.reports.explain.overview import explained

    from .output import observer_for, writer_for
    from .pod_arguments import asked_for, tell
    from .timings import measuring

    observer = observer_for(report)
    prepared = PreparedChanges.of(changes, option_order(context))
    if (versions := versions_in(scheduler.kubernetes_version)) is not None:
        from .pod_arguments import asked_in_versions
        from .versions import tell_of_versions

        answers_of_both = asked_in_versions(
            pods or [], candidates, cluster, scheduler, versions, observer, prepared, selector, report.allowed
        )
        return tell_of_versions(answers_of_both, report)
    write = writer_for(WRITERS, report.output)
    costs, nodes = suggestions.table(), why_not.asked()
    with measuring(timing) as timings:
        found = asked_for(
            pods or [],
            candidates,
            cluster,
            scheduler,
            observer,
            changes=prepared,
            every_failure=True,
            selector=selector,
            timings=timings,
            with_not_started=True,
            allowed=report.allowed,
        )
        count = found.question[0].cluster.session.cluster.nodes.count if found.question else 0
        limits = FULL if suggestions.suggest else brief_for(len(found.question), count)
        answers = found.answers(
            partial(
                explain_question,
                suggest=limits,
                costs=costs,
                nodes=nodes,
                rooms=report.tells_nodes and not found.pending,
            )
        )
        return tell(found, chain(answers, found.not_started), write, explained, report)
