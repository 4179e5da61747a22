"""The `kschedctl drain` command."""

from __future__ import annotations

import sys
from typing import Annotated

import typer

from kschedctl.errors import UsageError
from kschedctl.simulation.modes import EffectsModel
from kschedctl.writers.report_kinds import REPORT_KINDS

from .base_command import HELP_SETTINGS
from .change_options import ChangeOptions
from .option_groups import expand_option_groups
from .option_order import OrderedCommand, option_order
from .options import (
    AllowPreemption,
    DryRun,
    Effects,
    Filename,
    Jobs,
    MaxAge,
    Namespace,
    Recursive,
    ReportOptions,
    SchedulerOptions,
    SinceClusterOptions,
    Timeline,
    TimingOptions,
    mark_recursive,
    output_formats,
)
from .save_fix import SaveFix, prepare_fix_file, save_first_fix

WRITERS = REPORT_KINDS["Drain"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


EXAMPLES = """
kschedctl drain n4 n5 -c prod.json.gz
kschedctl drain topology.kubernetes.io/zone=eu-1b -c prod.json.gz
kschedctl drain n4 -c prod.json.gz --add-node like=n4=2
kschedctl drain -l pool=user -c prod.json.gz --replace --max-surge 33%
"""


@app.command(cls=OrderedCommand, context_settings=HELP_SETTINGS, epilog=EXAMPLES)
@expand_option_groups
def drain(
    context: typer.Context,
    changes: ChangeOptions,
    cluster: SinceClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, output_formats(WRITERS)],
    timing: TimingOptions,
    nodes: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NODE|SELECTOR]...", help="Node, pool or zone names, or label selectors."),
    ] = None,
    selector: Annotated[
        list[str] | None,
        typer.Option("--selector", "-l", metavar="SELECTOR", help="Select nodes by label; repeatable."),
    ] = None,
    filename: Filename = None,
    recursive: Recursive = False,
    namespace: Namespace = None,
    replace: Annotated[
        bool, typer.Option("--replace", help="Simulate a node pool upgrade: replace the nodes batch by batch.")
    ] = False,
    max_surge: Annotated[
        str | None,
        typer.Option("--max-surge", metavar="N[%]", help="Extra nodes for --replace; defaults to the platform's."),
    ] = None,
    max_unavailable: Annotated[
        str | None,
        typer.Option(
            "--max-unavailable", metavar="N[%]", help="Unavailable nodes for --replace; defaults to the platform's."
        ),
    ] = None,
    force: Annotated[bool, typer.Option("--force", help="Simulate deleting pods that have no controller.")] = False,
    pod_selector: Annotated[
        str, typer.Option("--pod-selector", metavar="SELECTOR", help="Evict only the pods with these labels.")
    ] = "",
    disable_eviction: Annotated[
        bool, typer.Option("--disable-eviction", help="Delete pods without checking PodDisruptionBudgets.")
    ] = False,
    grace_period: Annotated[
        int,
        typer.Option(
            "--grace-period",
            metavar="SECONDS",
            max=2**31,
            help="Time for each pod to terminate; if negative, use the pod's own.",
        ),
    ] = -1,
    skip_wait: Annotated[
        int,
        typer.Option(
            "--skip-wait-for-delete-timeout",
            metavar="SECONDS",
            help="If positive, skip pods that are stuck terminating.",
        ),
    ] = 0,
    chunk_size: Annotated[int, typer.Option("--chunk-size", hidden=True)] = 500,
    preemption: AllowPreemption = True,
    effects: Effects = EffectsModel.IN_FLIGHT,
    timeline: Timeline = False,
    save_fix: SaveFix = None,
    jobs: Jobs = None,
    max_age: MaxAge = None,
    ignore_daemonsets: Annotated[bool, typer.Option(help="If false, a DaemonSet pod blocks the drain.")] = True,
    delete_emptydir_data: Annotated[bool, typer.Option(help="If false, a pod with emptyDir blocks the drain.")] = True,
    dry_run: DryRun = True,
) -> int:
    """Simulate draining nodes and report eviction order, new placements, and blockers.

    Manifests and changes are applied first. The nodes are then cordoned, and their pods are evicted in waves as
    large as PodDisruptionBudgets allow. Unlike in kubectl, --ignore-daemonsets and --delete-emptydir-data are on by
    default. The real cluster is never modified. With --timeout, a drain that may take longer gets a caveat.

    Exit codes: 0 the nodes drain and all replacement pods are scheduled, 1 the drain is blocked or leaves pods
    pending, 2 uncertain or error.
    """
    from kschedctl.objects.nodes.node_selection import selector_target
    from kschedctl.operations.drain.api import DrainQuestion
    from kschedctl.operations.drain.api import drain as run_request
    from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings

    from .inputs import load_cluster
    from .output import exit_code, print_report
    from .progress import progress_observer
    from .question_scope import QuestionScope
    from .timings import collect_timings

    node_targets = [*(nodes or []), *map(selector_target, selector or [])]
    if not node_targets:
        raise UsageError("a node name or selector is required", hint="Use drain NODE or drain -l KEY=VALUE.")
    if not replace and (max_surge, max_unavailable) != (None, None):
        raise UsageError("--max-surge and --max-unavailable require --replace")
    fix_file = prepare_fix_file(save_fix, changes.change_files, searches=not scheduler.no_fixes)
    upgrade_settings = UpgradeSettings(max_surge, max_unavailable) if replace else None
    change_args = changes.ordered_values(option_order(context))
    paths = mark_recursive(filename or (), recursive=recursive)
    with collect_timings(timing) as timings, progress_observer(report) as observer:
        loaded_cluster = load_cluster(
            cluster,
            scheduler,
            observer,
            other_paths=filename or (),
            timings=timings,
            allowed=report.allowed,
            jobs=jobs,
            scope=QuestionScope(namespace, paths, (), changes.has_changes, is_cluster_wide=True, is_release=True),
        )
        if max_age is not None:
            loaded_cluster = loaded_cluster.with_max_age(max_age)
        request = DrainQuestion(
            nodes=node_targets,
            **changes.simulation(change_args, paths, namespace),
            force=force,
            preemption=preemption,
            effects=effects,
            timeline=timeline,
            pod_selector=pod_selector,
            disable_eviction=disable_eviction,
            grace_period=grace_period,
            timeout=cluster.timeout if "timeout" in option_order(context) else None,
            skip_wait_for_delete_timeout=skip_wait,
            upgrade=upgrade_settings,
            ignore_daemonsets=ignore_daemonsets,
            delete_emptydir_data=delete_emptydir_data,
        )
        drain_report = run_request(loaded_cluster, request, stdin=sys.stdin.buffer, observer=observer)
    save_first_fix(fix_file, drain_report.fixes)
    print_report(WRITERS, drain_report, report)
    return exit_code(drain_report, report)
