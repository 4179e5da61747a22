"""The `kschedctl capacity` command."""

from __future__ import annotations

import re
import sys
from collections import Counter
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import typer
from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.sources.namespacing import explicit_namespace
from kschedctl.whatif.capacity.fill_cluster import DEFAULT_MAX_SETS
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.writers.formats import Format
from kschedctl.writers.report_kinds import REPORT_KINDS

from .base_command import HELP_SETTINGS
from .change_options import ChangeOptions
from .option_groups import expand_option_groups
from .option_order import OrderedCommand, option_order
from .options import (
    Headrooms,
    ManifestOptions,
    ReportOptions,
    SchedulerOptions,
    SinceClusterOptions,
    TimingOptions,
    output_formats,
)
from .rate_option import parse_rate
from .save_fix import SaveFix, prepare_fix_file, save_first_fix
from .survive_option import ExceptPinned, parse_survive

if TYPE_CHECKING:
    from kschedctl.reports.capacity.model import Capacity
    from kschedctl.reports.namespaces.model import NamespaceCapacity
    from kschedctl.reports.overview.model import CapacityOverview

WRITERS = REPORT_KINDS["Capacity"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


EXAMPLES = """
kschedctl capacity -c prod.json.gz
kschedctl capacity -c prod.json.gz --rate 6%
kschedctl capacity --by namespace --catalogue catalogue.yaml
kschedctl capacity pod.yaml -c prod.json.gz
kschedctl capacity -c prod.json.gz --since last-week.json.gz
kschedctl capacity deploy/web --survive nodes=1
kschedctl capacity pod.yaml --target 20 --shape like=n4
"""
_REPLICAS = "replicas"
_TODAY = "today"
_PROPORTION_PATTERN = re.compile(r"[1-9][0-9]{0,3}", re.ASCII)


class Grouping(StrEnum):
    """What the rows of an overview are."""

    POOL = "pool"
    NAMESPACE = "namespace"


class TargetOptions(Struct, frozen=True):
    """Target options."""

    target: Annotated[
        int | None, typer.Option("--target", metavar="N", help="Number of additional replicas that must fit.")
    ] = None
    shape: Annotated[
        list[str] | None,
        typer.Option(
            "--shape",
            metavar="FILE|like=NODE",
            help="Count the nodes of this type needed to reach --target. If repeated, types are added in turn.",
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

        return [
            (f"like {change.like or (change.template.name if change.template else '')}", change)
            for argument_text in self.shape or ()
            for change in parse_change("add-node", argument_text, ChangeContext(), option_name="shape")
            if isinstance(change, AddNode)
        ]


class SurvivalOptions(Struct, frozen=True):
    """Spare capacity options."""

    survive: Annotated[
        list[str] | None,
        typer.Option(
            "--survive",
            metavar="nodes=N|zones=N|today",
            help="Simultaneous failures that the cluster must survive with those replicas; repeatable. "
            "With today, no node loss may do more harm than it does now.",
        ),
    ] = None
    except_pinned: ExceptPinned = False

    @property
    def is_as_today(self) -> bool:
        """Whether the cluster must only stay as safe as it is."""
        return self.survive == [_TODAY]

    def failure_counts(self) -> Counter[str]:
        """Return how many `nodes` and `zones` may fail."""
        return parse_survive(() if self.is_as_today else self.survive or (), "nodes=N, zones=N or only today")


class TotalsOptions(Struct, frozen=True):
    """Options without a workload."""

    by: Annotated[
        Grouping,
        typer.Option("--by", metavar="pool|namespace", help="Rows to show without a workload."),
    ] = Grouping.POOL
    rate: Annotated[
        str | None,
        typer.Option("--rate", metavar="PERCENT", help="Monthly growth, to date when capacity runs out."),
    ] = None
    catalogue: Annotated[
        str | None,
        typer.Option("--catalogue", metavar="FILE", help="Prices of node types, for --by namespace."),
    ] = None

    def __post_init__(self) -> None:
        """Reject prices that nothing would use."""
        if self.catalogue is not None and self.by is not Grouping.NAMESPACE:
            raise UsageError("--catalogue requires --by namespace")


@app.command(cls=OrderedCommand, context_settings=HELP_SETTINGS, epilog=EXAMPLES)
@expand_option_groups
def capacity(
    context: typer.Context,
    totals: TotalsOptions,
    target_options: TargetOptions,
    survival: SurvivalOptions,
    candidates: ManifestOptions,
    changes: ChangeOptions,
    cluster: SinceClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, output_formats(WRITERS)],
    timing: TimingOptions,
    pods: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[FILE | POD | TYPE/NAME]...",
            help="Pods or workloads to replicate. Names may start with NAMESPACE/.",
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
    ] = DEFAULT_MAX_SETS,
    _pending: Annotated[bool, typer.Option("--pending", hidden=True, help="Always enabled.")] = False,
    save_fix: SaveFix = None,
) -> int:
    """Show how full each pool is, or count how many more replicas fit.

    Without a workload, shows each pool's requests, and how far they can grow with and without a spare
    node. With -n, only that namespace grows. --by namespace shows what each team requests, is promised and costs.

    With one, the cluster's pending pods are scheduled first. Then replicas are scheduled one by one, without
    preemption, until one is unschedulable. Several pods or workloads are counted as complete sets.

    Exit codes: 0 some growth, one replica or --target fits, 1 too few fit, 2 uncertain or error.
    """
    from kschedctl.operations.capacity.api import capacity as run_request
    from kschedctl.operations.capacity.question import CapacityQuestion
    from kschedctl.sources.loading.paths import rereadable
    from kschedctl.whatif.capacity.headroom import parse_headroom
    from kschedctl.whatif.manifests import has_pods

    from .inputs import check_stdin, load_cluster, read_pod_templates
    from .output import exit_code, print_report
    from .pod_arguments import split_arguments
    from .progress import progress_observer
    from .timings import collect_timings

    fix_file = prepare_fix_file(save_fix, changes.change_files, searches=not scheduler.no_fixes)
    manifest_paths, references = split_arguments(pods or [])
    manifest_paths = candidates.paths(manifest_paths)
    other_paths = [*manifest_paths, totals.catalogue]
    check_stdin(cluster, scheduler, other_paths)
    manifest_paths = [rereadable(path, sys.stdin.buffer) for path in manifest_paths]
    change_args = changes.ordered_values(option_order(context))
    is_overview = not (references or has_pods(manifest_paths, candidates.namespace, read_pod_templates(cluster)))
    counting_flags = {
        "--target": target_options.target is not None,
        "--proportions": proportions,
        "--headroom": headroom,
        "--survive": survival.survive,
        "--except-pinned": survival.except_pinned,
        "--limit": limit != DEFAULT_MAX_SETS,
    }
    if is_overview and (flags := [flag for flag, value in counting_flags.items() if value]):
        raise UsageError(f"{flags[0]} requires a pod or workload to count", hint="Pass a file with one, or KIND/NAME.")
    _check_totals(totals, has_workload=not is_overview, has_since=bool(cluster.since))
    percent_per_month = None if totals.rate is None else parse_rate(totals.rate)
    failure_counts = survival.failure_counts()
    capacity_report: Capacity | CapacityOverview | NamespaceCapacity
    with collect_timings(timing) as timings, progress_observer(report) as observer:
        loaded = load_cluster(
            cluster,
            scheduler,
            observer,
            other_paths=other_paths,
            namespace=candidates.namespace,
            timings=timings,
            allowed=report.allowed,
        )
        if totals.by is Grouping.NAMESPACE:
            from kschedctl.operations.capacity.namespaces import NamespaceQuestion, capacity_by_namespace

            by_namespace = NamespaceQuestion(
                **changes.simulation(change_args, manifest_paths, candidates.namespace),
                catalogue=totals.catalogue,
                rate=percent_per_month,
            )
            capacity_report = capacity_by_namespace(loaded, by_namespace, stdin=sys.stdin.buffer, observer=observer)
        elif is_overview:
            from kschedctl.operations.capacity.overview import OverviewQuestion, capacity_overview

            question = OverviewQuestion(
                **changes.simulation(change_args, manifest_paths, candidates.namespace),
                growing_namespace=explicit_namespace(candidates.namespace),
                fail_mode=changes.fail_mode,
                rate=percent_per_month,
                only_shown_fixes=report.output is Format.TABLE and not fix_file,
            )
            capacity_report = capacity_overview(loaded, question, observer=observer)
        else:
            request = CapacityQuestion(
                **changes.change_set(change_args, manifest_paths, candidates.namespace),
                references=references,
                proportions=[] if proportions == _REPLICAS else _parse_proportions(proportions),
                by_replicas=proportions == _REPLICAS,
                limit=limit,
                target=target_options.target,
                shapes=target_options.shapes(),
                headroom=[parse_headroom(text) for text in headroom or []],
                survive_nodes=failure_counts["nodes"],
                survive_zones=failure_counts["zones"],
                survive_as_today=survival.is_as_today,
                except_pinned=survival.except_pinned,
                fail_mode=changes.fail_mode,
            )
            capacity_report = run_request(loaded, request, stdin=sys.stdin.buffer, observer=observer)
    print_report(REPORT_KINDS[capacity_report.kind].writers, capacity_report, report)
    save_first_fix(fix_file, capacity_report.fixes)
    return exit_code(capacity_report, report)


def _check_totals(totals: TotalsOptions, *, has_workload: bool, has_since: bool) -> None:
    if has_workload and totals.by is Grouping.NAMESPACE:
        raise UsageError("--by namespace adds up the cluster, so it cannot be combined with a pod or workload")
    if has_workload and totals.rate is not None:
        raise UsageError("--rate gives dates for pools, so it cannot be combined with a pod or workload")
    if has_since and (has_workload or totals.by is Grouping.NAMESPACE):
        other = "a pod or workload" if has_workload else "--by namespace"
        raise UsageError(f"--since compares pools, so it cannot be combined with {other}")


def _parse_proportions(argument_text: str) -> list[int]:
    ratio_terms = argument_text.split(":") if argument_text else []
    if not all(_PROPORTION_PATTERN.fullmatch(ratio_term) for ratio_term in ratio_terms):
        raise UsageError(
            f"invalid --proportions {argument_text!r}", hint="Use a ratio such as 3:1, in pod order, or 'replicas'."
        )
    return [int(ratio_term) for ratio_term in ratio_terms]
