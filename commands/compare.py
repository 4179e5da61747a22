"""The `kschedctl compare` command."""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.writers.report_kinds import REPORT_KINDS

from .base_command import HELP_SETTINGS
from .change_options import ChangeOptions
from .option_groups import expand_option_groups
from .option_order import OrderedCommand, option_order
from .options import AllowPreemption, ClusterOptions, ManifestOptions, ReportOptions, SchedulerOptions, output_formats

WRITERS = REPORT_KINDS["SideBySide"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)

EXAMPLES = """
kschedctl compare -c prod.json.gz --to-version 1.37 --anew
kschedctl compare release/ -c prod.json.gz --to-scheduler-config new.yaml
kschedctl compare -c monday.json.gz --to-cluster friday.json.gz
kschedctl compare release/ --drain n4 --fail-on-change
"""


class SecondRunOptions(Struct, frozen=True):
    """Options for the second run."""

    to_cluster: Annotated[
        list[Path] | None,
        typer.Option("--to-cluster", metavar="PATH", help="Snapshot, file or directory to compare with; repeatable."),
    ] = None
    to_config: Annotated[
        Path | None,
        typer.Option("--to-scheduler-config", metavar="FILE", help="KubeSchedulerConfiguration file to compare with."),
    ] = None
    to_version: Annotated[
        str | None, typer.Option("--to-version", metavar="VERSION", help="kube-scheduler version to compare with.")
    ] = None
    to_gates: Annotated[
        str, typer.Option("--to-feature-gates", metavar="A=true,B=false", help="Feature gates to compare with.")
    ] = ""

    def cluster_options(self, first_run_options: ClusterOptions) -> ClusterOptions:
        """Return the cluster options of the second run."""
        return replace(first_run_options, cluster=self.to_cluster) if self.to_cluster else first_run_options

    def scheduler_options(self, first_run_options: SchedulerOptions) -> SchedulerOptions:
        """Return the scheduler options of the second run."""
        return replace(
            first_run_options,
            scheduler_config=self.to_config or first_run_options.scheduler_config,
            kubernetes_version=self.to_version or first_run_options.kubernetes_version,
            feature_gates=self.to_gates or first_run_options.feature_gates,
        )

    def label(self, *, has_changes: bool) -> str:
        """Return the second run's label for the report.

        Raises:
            UsageError: The two runs do not differ.
        """
        label_parts = [path.name for path in self.to_cluster or ()]
        label_parts += [self.to_config.name] if self.to_config else []
        label_parts += [text for text in (self.to_version, self.to_gates) if text]
        label_parts += ["changed"] if has_changes else []
        if not label_parts:
            raise UsageError(
                "nothing to compare with",
                hint="Pass --to-version, --to-scheduler-config, --to-feature-gates, --to-cluster "
                "or a change such as --drain.",
            )
        return ", ".join(label_parts)


@app.command(cls=OrderedCommand, context_settings=HELP_SETTINGS, epilog=EXAMPLES)
@expand_option_groups
def compare(
    context: typer.Context,
    second_run: SecondRunOptions,
    candidates: ManifestOptions,
    changes: ChangeOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, output_formats(WRITERS)],
    manifests: Annotated[
        list[str] | None, typer.Argument(metavar="[FILE]...", help="Manifests to apply in both runs.")
    ] = None,
    reschedules_running: Annotated[
        bool, typer.Option("--anew", help="Also reschedule running pods in both runs, in order of age.")
    ] = False,
    preemption: AllowPreemption = True,
    fail_on_change: Annotated[
        bool, typer.Option("--fail-on-change", help="Exit with code 1 if any pod's result differs.")
    ] = False,
) -> int:
    """Compare pod placement between two schedulers or cluster states.

    Runs the simulation twice. The --to-* options and cluster changes apply only to the second run.

    Exit codes: 0 the runs were compared, 1 a check blocks one, or they differ and --fail-on-change is set, 2
    uncertain, error, or a pod is invalid in both.
    """
    from kschedctl.operations.compare.api import ComparisonQuestion
    from kschedctl.operations.compare.api import compare as run_request

    from .inputs import load_cluster
    from .output import exit_code, print_report
    from .progress import progress_observer

    change_args = changes.ordered_values(option_order(context))
    manifest_paths = candidates.paths(manifests)
    run_labels = ("now", second_run.label(has_changes=bool(change_args or changes.change_files)))
    with progress_observer(report) as observer:
        load = partial(load_cluster, observer=observer, namespace=candidates.namespace, allowed=report.allowed)
        first_cluster = load(cluster, scheduler, other_paths=manifest_paths)
        second_cluster = load(
            second_run.cluster_options(cluster),
            second_run.scheduler_options(scheduler),
            other_paths=[*manifest_paths, *(second_run.to_cluster or ())],
        )
        request = ComparisonQuestion(
            **changes.simulation(change_args, manifest_paths, candidates.namespace),
            labels=run_labels,
            anew=reschedules_running,
            fail_on_change=fail_on_change,
            preemption=preemption,
        )
        stdin_bytes = sys.stdin.buffer.read() if "-" in manifest_paths else b""
        comparison_report = run_request(first_cluster, second_cluster, request, stdin=stdin_bytes, observer=observer)
    print_report(WRITERS, comparison_report, report)
    return exit_code(comparison_report, report)
