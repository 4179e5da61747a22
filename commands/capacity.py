"""The `kschedctl capacity` command."""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING, Annotated

import typer
from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.whatif.capacity.capacity import MOST_SETS
from kschedctl.writers.catalogue import CATALOGUE

from .change_options import ChangeOptions
from .option_groups import grouped
from .options import (
    CandidateOptions,
    ClusterOptions,
    Headrooms,
    ReportOptions,
    SchedulerOptions,
    TimingOptions,
    formats,
)
from .ordered import OrderedVerb, option_order
from .verb import HELP

if TYPE_CHECKING:
    from kschedctl.whatif.changes.changes import AddNode

WRITERS = CATALOGUE["Capacity"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


EXAMPLES = """
kschedctl capacity pod.yaml -c prod.json.gz
kschedctl capacity deploy/web -c prod.json.gz --headroom cpu=10%
kschedctl capacity pod.yaml --target 20 --shape like=n4
"""
_REPLICAS = "replicas"
_PROPORTION = re.compile(r"[1-9][0-9]{0,3}", re.ASCII)


class TargetOptions(Struct, frozen=True):
    """Target options."""

    target: Annotated[
        int | None,
        typer.Option(
            "--target", metavar="N", help="Number of additional replicas that must fit.", show_default=False
        ),
    ] = None
    shape: Annotated[
        list[str] | None,
        typer.Option(
            "--shape",
            metavar="FILE|like=NODE",
            help="Count the nodes of this type needed to reach --target. If repeated, types are added in turn.",
            show_default=False,
        ),
    ] = None

    def __post_init__(self) -> None:
        """Reject `--shape` without `--target`."""
        if self.shape and self.target is None:
            raise UsageError("--shape requires --target")

    def shapes(self) -> list[tuple[str, AddNode]]:
        """Parse `--shape` into node types, each with its label for the report."""
        from kschedctl.whatif.changes.change_context import ChangeContext
        from kschedctl.whatif.changes.change_text import parse_change
        from kschedctl.whatif.changes.changes import AddNode

        texts = self.shape or ()
        changes = [
            one for text in texts for one in parse_change("add-node", text, ChangeContext(), name="shape")
        ]
        found = [change for change in changes if isinstance(change, AddNode)]
        return [(f"like {c.like or (c.template.name if c.template else '')}", c) for c in found]


@app.command(cls=OrderedVerb, context_settings=HELP, epilog=EXAMPLES)
@grouped
def capacity(
    context: typer.Context,
    wanted: TargetOptions,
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
            help="Pods or workloads to replicate. Names may start with NAMESPACE/.",
            show_default=False,
        ),
    ] = None,
    proportions: Annotated[
        str,
        typer.Option(
            "--proportions",
            metavar="A:B...|replicas",
            help="Ratio of the pods in one set, or 'replicas' to use each workload's replica count.",
        ),
    ] = "",
    headroom: Headrooms = None,
    limit: Annotated[
        int, typer.Option("--limit", metavar="N", min=1, help="Stop counting at this number.")
    ] = MOST_SETS,
    pending: Annotated[
        bool, typer.Option("--pending", help="Schedule the cluster's pending pods first.")
    ] = False,
) -> int:
    """Count how many more replicas fit, and show what limits each node.

    Replicas are scheduled one by one, without preemption, until one is unschedulable. If you pass several pods
    or workloads, complete sets are counted.

    Exit codes: 0 at least one replica (or --target) fits, 1 too few fit, 2 error or no verdict.
    """
    from kschedctl.questions.capacity import CapacityQuestion
    from kschedctl.questions.capacity import capacity as ask
    from kschedctl.whatif.capacity.headroom import parse_headroom
    from kschedctl.whatif.evaluation.references import resolve_reference

    from .inputs import load_cluster, split_arguments
    from .output import emit_pieces, exit_code, look_of, writer_for
    from .progress import progressing
    from .timings import measuring

    write = writer_for(WRITERS, report.output)
    paths, references = split_arguments(pods or [])
    paths = candidates.paths(paths)
    texts = changes.texts(option_order(context))
    with measuring(timing) as timings, progressing(report) as observer:
        loaded = load_cluster(
            cluster,
            scheduler,
            observer,
            beside=paths,
            namespace=candidates.namespace,
            timings=timings,
            allowed=report.allowed,
        )
        question = CapacityQuestion(
            **changes.change_set(texts, paths, candidates.namespace),
            references=[
                str(resolve_reference(loaded.objects, text, candidates.namespace)) for text in references
            ],
            proportions=[] if proportions == _REPLICAS else _proportions(proportions),
            by_replicas=proportions == _REPLICAS,
            limit=limit,
            target=wanted.target,
            shapes=wanted.shapes(),
            headroom=[parse_headroom(text) for text in headroom or []],
            place_pending=pending,
        )
        answer = ask(loaded, question, stdin=sys.stdin.buffer, observer=observer)
    emit_pieces(write([answer], look_of(report)), report)
    return exit_code(answer, report)


def _proportions(text: str) -> list[int]:
    numbers = text.split(":") if text else []
    if not all(_PROPORTION.fullmatch(number) for number in numbers):
        raise UsageError(
            f"invalid --proportions {text!r}", hint="Use a ratio such as 3:1, in pod order, or 'replicas'."
        )
    return [int(number) for number in numbers]
