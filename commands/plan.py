"""The `kschedctl plan` command."""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING, Annotated, Final

import typer
from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.simulation.modes import FailMode
from kschedctl.writers.catalogue import CATALOGUE

from .change_options import ChangeOptions, SimulationFields
from .option_groups import grouped
from .options import (
    CandidateOptions,
    ClusterOptions,
    Headrooms,
    IgnorePending,
    ReportOptions,
    SchedulerOptions,
    formats,
)
from .ordered import OrderedVerb, option_order
from .verb import HELP

if TYPE_CHECKING:
    from kschedctl.observer import Observer
    from kschedctl.questions.cluster import Cluster
    from kschedctl.reports.consolidation.model import Consolidation
    from kschedctl.reports.plan.model import NodePlan
    from kschedctl.whatif.capacity.headroom import Headroom

WRITERS = CATALOGUE["NodePlan"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)

EXAMPLES = """
kschedctl plan release/ --catalogue shapes.yaml -c prod.json.gz
kschedctl plan --catalogue shapes.yaml --scale deploy/web=40
kschedctl plan release/ --catalogue shapes.yaml --survive zones=1
kschedctl plan --shrink -c prod.json.gz
kschedctl plan --shrink --catalogue shapes.yaml --keep pool=db
"""
_MOST_MIXES: Final = 200
_SURVIVED = re.compile(r"(?P<kind>nodes|zones)=(?P<count>[1-9][0-9]{0,3})", re.ASCII)


class PriceOptions(Struct, frozen=True):
    """Cost options."""

    catalogue: Annotated[
        str | None,
        typer.Option(
            "--catalogue",
            metavar="FILE",
            help="File of node types and prices. With --shrink, it prices the existing nodes.",
            show_default=False,
        ),
    ] = None
    max_cost: Annotated[
        float | None,
        typer.Option(
            "--max-cost",
            metavar="PRICE",
            min=0,
            help="Maximum hourly cost of the new nodes.",
            show_default=False,
        ),
    ] = None
    trials: Annotated[
        int | None,
        typer.Option(
            "--trials",
            metavar="N",
            min=1,
            help="Maximum number of node mixes to simulate, or of removal orders with --shrink.",
            show_default="200; 40 with --shrink",
        ),
    ] = None


class RoomOptions(Struct, frozen=True):
    """Spare capacity options."""

    survive: Annotated[
        list[str] | None,
        typer.Option(
            "--survive",
            metavar="nodes=N|zones=N",
            help="Number of simultaneous node or zone failures to survive; repeatable.",
            show_default=False,
        ),
    ] = None
    headroom: Headrooms = None

    def survived(self, kind: str) -> int:
        """Return the `--survive` count for `nodes` or `zones`, or 0 if it is not set."""
        found = 0
        for text in self.survive or ():
            parts = _SURVIVED.fullmatch(text)
            if parts is None:
                raise UsageError(f"--survive expects nodes=N or zones=N, got {text!r}")
            found = int(parts["count"]) if parts["kind"] == kind else found
        return found


class ShrinkOptions(Struct, frozen=True):
    """Scale-down options."""

    shrink: Annotated[
        bool, typer.Option("--shrink", help="Find nodes that can be removed, and the order to drain them.")
    ] = False
    keep: Annotated[
        list[str] | None,
        typer.Option(
            "--keep",
            metavar="NODE|SELECTOR",
            help="Nodes that --shrink must keep; repeatable.",
            show_default=False,
        ),
    ] = None


@app.command(cls=OrderedVerb, context_settings=HELP, epilog=EXAMPLES)
@grouped
def plan(
    context: typer.Context,
    prices: PriceOptions,
    room: RoomOptions,
    smaller: ShrinkOptions,
    candidates: CandidateOptions,
    changes: ChangeOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, formats(WRITERS)],
    manifests: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[FILE]...", help="Manifests of additional workloads to plan for.", show_default=False
        ),
    ] = None,
    ignore_pending: IgnorePending = False,
) -> int:
    """Find the cheapest nodes to add, or the nodes that can be removed.

    Reports the cheapest node mix found that schedules all pending pods and manifests, and a lower bound on the
    cost. With --shrink, reports the nodes that can be drained one by one without leaving pods pending or
    violating a PodDisruptionBudget.

    Exit codes: 0 a plan was found, 1 none was found (within --max-cost, if set), 2 error or no verdict.
    """
    from kschedctl.whatif.capacity.headroom import parse_headroom

    from .inputs import load_cluster
    from .output import emit_pieces, exit_code, look_of, writer_for
    from .progress import progressing

    _check(prices, smaller, scheduler)
    write = writer_for(CATALOGUE["Consolidation" if smaller.shrink else "NodePlan"].writers, report.output)
    texts = changes.texts(option_order(context))
    paths = candidates.paths(manifests)
    survived = {kind: room.survived(kind) for kind in ("nodes", "zones")}
    beside = [*filter(None, [prices.catalogue]), *paths]
    with progressing(report) as observer:
        loaded = load_cluster(
            cluster,
            scheduler,
            observer,
            beside=beside,
            namespace=candidates.namespace,
            allowed=report.allowed,
        )
        asked: _Asked = {
            **changes.simulation(texts, paths, candidates.namespace),
            "headroom": [parse_headroom(text) for text in room.headroom or []],
            "survive_nodes": survived["nodes"],
            "survive_zones": survived["zones"],
            "fail_mode": changes.fail_mode,
        }
        answer = _answer(loaded, asked, prices, smaller, observer, ignore_pending=ignore_pending)
    emit_pieces(write([answer], look_of(report)), report)
    return exit_code(answer, report)


class _Asked(SimulationFields):
    """Arguments shared by `PlanQuestion` and `ConsolidationQuestion`."""

    headroom: list[Headroom]
    survive_nodes: int
    survive_zones: int
    fail_mode: FailMode


def _answer(
    cluster: Cluster,
    asked: _Asked,
    prices: PriceOptions,
    smaller: ShrinkOptions,
    observer: Observer,
    *,
    ignore_pending: bool,
) -> NodePlan | Consolidation:
    """Plan a scale-down with `--shrink`, and a scale-up otherwise."""
    from kschedctl.questions.consolidate import ConsolidationQuestion, consolidate
    from kschedctl.questions.plan import PlanQuestion
    from kschedctl.questions.plan import plan as buy
    from kschedctl.whatif.fleet.consolidation import MOST_WALKS

    catalogue, trials, stdin = prices.catalogue, prices.trials, sys.stdin.buffer
    if smaller.shrink:
        fewer = ConsolidationQuestion(
            catalogue=catalogue, keep=smaller.keep or [], most_walks=trials or MOST_WALKS, **asked
        )
        return consolidate(cluster, fewer, stdin=stdin, observer=observer)
    more = PlanQuestion(
        catalogue=catalogue or "",
        max_cost=prices.max_cost,
        most_trials=trials or _MOST_MIXES,
        ignore_pending=ignore_pending,
        **asked,
    )
    return buy(cluster, more, stdin=stdin, observer=observer)


def _check(prices: PriceOptions, smaller: ShrinkOptions, scheduler: SchedulerOptions) -> None:
    """Reject conflicting options."""
    if smaller.shrink and prices.max_cost is not None:
        raise UsageError("--max-cost cannot be combined with --shrink")
    if not smaller.shrink and smaller.keep:
        raise UsageError("--keep requires --shrink")
    if not smaller.shrink and not (prices.catalogue or scheduler.instance_types):
        raise UsageError(
            "--catalogue is required unless --shrink is set",
            hint="Pass a file of node types and prices with --catalogue FILE or --instance-types FILE.",
        )
