"""The `kschedctl sweep` command."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Annotated, Final

import typer
from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.parallel import Backend, Workers
from kschedctl.writers.report_kinds import REPORT_KINDS

from .base_command import HELP_SETTINGS, KubectlStyleCommand
from .option_groups import expand_option_groups
from .options import (
    JOBLIB_FOLDER_VARIABLE,
    ClusterOptions,
    IgnorePending,
    ReportOptions,
    SchedulerOptions,
    output_formats,
)

WRITERS = REPORT_KINDS["SweepReport"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)

EXAMPLES = """
kschedctl sweep sweep.yaml -c prod.json.gz
kschedctl sweep sweep.yaml --jobs 8 --results done.jsonl --resume
kschedctl sweep sweep.yaml --backend ray -o html > sweep.html
"""


_ADDRESS_VARIABLES: Final = {Backend.DASK: "DASK_SCHEDULER_ADDRESS", Backend.RAY: "RAY_ADDRESS"}
"""The environment variable that holds each backend's cluster address."""


class ProcessOptions(Struct, frozen=True):
    """Parallelism options."""

    jobs: Annotated[
        int | None,
        typer.Option(
            "--jobs",
            "-j",
            metavar="N",
            min=1,
            max=4096,
            help="Number of worker processes. More than 1 requires the sweep extra.",
            show_default="one per CPU, after the first second",
        ),
    ] = None
    backend: Annotated[Backend, typer.Option("--backend", help="Backend that runs the workers.")] = Backend.LOKY

    @property
    def workers(self) -> Workers:
        """The worker settings, from the options and the environment."""
        backend_address = os.environ.get(_ADDRESS_VARIABLES.get(self.backend, ""), "")
        return Workers(self.jobs, self.backend, backend_address, os.environ.get(JOBLIB_FOLDER_VARIABLE, ""))


class HeatMapOptions(Struct, frozen=True):
    """Heat map options."""

    rows: Annotated[str | None, typer.Option("--rows", metavar="AXIS", help="Sweep axis to use for rows.")] = None
    columns: Annotated[
        str | None, typer.Option("--columns", metavar="AXIS", help="Sweep axis to use for columns.")
    ] = None
    show: Annotated[
        str,
        typer.Option("--show", metavar="METRIC", help="Value to show: pending, evictions, or a resource such as cpu."),
    ] = "pending"


@app.command(cls=KubectlStyleCommand, context_settings=HELP_SETTINGS, epilog=EXAMPLES)
@expand_option_groups
def sweep(
    processes: ProcessOptions,
    heat_map: HeatMapOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, output_formats(WRITERS)],
    file: Annotated[str, typer.Argument(metavar="FILE", help="Sweep file, or - for stdin.")],
    plan: Annotated[
        bool,
        typer.Option(
            "--plan", help="Print the number of scenarios and the estimated work instead of running the sweep."
        ),
    ] = False,
    results: Annotated[
        Path | None,
        typer.Option("--results", readable=False, metavar="FILE", help="Save each result to this file as JSON Lines."),
    ] = None,
    resume: Annotated[bool, typer.Option("--resume", help="Reuse the results already in the --results file.")] = False,
    ignore_pending: IgnorePending = False,
) -> int:
    """Run a grid of scenarios, such as the loss of each node or zone.

    Axes can also vary added nodes, plugin weights, scheduler versions and releases. --cluster applies if the
    sweep file names no cluster.

    Exit codes: 0 all expectations are met, 1 an expectation fails, 2 a scenario could not run.
    """
    from kschedctl.operations.sweep.api import SweepQuestion
    from kschedctl.operations.sweep.api import sweep as run_request
    from kschedctl.reports.sweep.model import SweepMap

    from .inputs import check_stdin, cluster_loader, read_scheduler_config
    from .output import exit_code, print_report
    from .progress import progress_observer

    check_stdin(cluster, scheduler, [file])
    if resume and results is None:
        raise UsageError("--resume requires --results FILE")
    workers = processes.workers
    if scheduler.allow_extenders and scheduler.extender_recording and not workers.is_this_process:
        raise UsageError("recording extender responses requires a single process", hint="Add --jobs 1.")
    request = SweepQuestion(
        workers=workers,
        results=None if results is None else str(results),
        resume=resume,
        ignore_pending=ignore_pending,
        plan_only=plan,
        shown=SweepMap(rows=heat_map.rows, columns=heat_map.columns, measure=heat_map.show),
    )
    with progress_observer(report) as observer:
        sweep_report = run_request(
            file,
            cluster_loader(cluster, scheduler, observer, report.allowed),
            request,
            scheduler=read_scheduler_config(scheduler),
            stdin=sys.stdin.buffer,
            observer=observer,
        )
    print_report(WRITERS, sweep_report, report)
    return exit_code(sweep_report, report)
