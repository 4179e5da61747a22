"""The options for a Helm chart among the manifests.

Annotations are not postponed here, as in `options`.
"""

import os
from collections.abc import Sequence
from typing import Annotated, Any

import typer
from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.gitops.charts.options import RESET_THEN_REUSE_VALUES, RESET_VALUES, HelmOptions
from kschedctl.sources.files.overwrite_guard import check_input, replaces_files
from kschedctl.sources.manifests.charts import ChartReference, is_chart, refuse_broken_package

from .durations import render_timeout


def _setting(flag: str, text: str) -> Any:
    return typer.Option(flag, metavar="KEY=VALUE", help=f"{text}; repeatable.")


class ChartOptions(Struct, frozen=True):
    """Helm chart options."""

    chart: Annotated[
        str | None,
        typer.Option(
            "--chart", metavar="REFERENCE", help="Chart that Helm downloads, such as REPO/NAME or oci://URL."
        ),
    ] = None
    chart_version: Annotated[
        str | None, typer.Option("--chart-version", metavar="VERSION", help="Version of --chart. Default: the latest.")
    ] = None
    release: Annotated[
        str | None, typer.Option("--release", metavar="NAME", help="Helm release name. Default: the chart's.")
    ] = None
    values_files: Annotated[
        list[str] | None, typer.Option("--values", metavar="FILE", help="Values file of the chart; repeatable.")
    ] = None
    set_values: Annotated[list[str] | None, _setting("--set", "Value of the chart")] = None
    set_strings: Annotated[list[str] | None, _setting("--set-string", "Like --set, for strings")] = None
    set_json: Annotated[list[str] | None, _setting("--set-json", "Like --set, for JSON")] = None
    set_files: Annotated[list[str] | None, _setting("--set-file", "Like --set, for the content of a file")] = None
    set_literals: Annotated[list[str] | None, _setting("--set-literal", "Like --set, without escapes")] = None
    reset_values: Annotated[
        bool, typer.Option("--reset-values", help="Do not let an upgrade without values reuse the deployed ones.")
    ] = False
    reset_then_reuse_values: Annotated[
        bool,
        typer.Option("--reset-then-reuse-values", help="Add the values to the deployed ones, which are not known."),
    ] = False
    create_namespace: Annotated[
        bool, typer.Option("--create-namespace", help="Let Helm create the release's namespace.")
    ] = False

    def references(self) -> list[str]:
        """Return `--chart` as an entry of the manifests.

        Raises:
            UsageError: There is a version, but no reference, or the path is not a chart.
            InputError: It is a broken package.
        """
        if self.chart_version and not self.chart:
            raise UsageError("--chart-version requires --chart", hint="A directory or a package has only one version.")
        if self.chart and os.path.exists(self.chart) and not is_chart(self.chart):
            refuse_broken_package(self.chart)
            raise UsageError(f"--chart {self.chart} is not a chart", hint="Pass manifests with -f.")
        return [self.chart if os.path.exists(self.chart) else ChartReference(self.chart)] if self.chart else []

    def helm_options(self) -> HelmOptions:
        """Return the options for the gate."""
        settings = {
            "--set": self.set_values,
            "--set-string": self.set_strings,
            "--set-json": self.set_json,
            "--set-file": self.set_files,
            "--set-literal": self.set_literals,
        }
        return HelmOptions(
            release=self.release or "",
            values_files=[path for argument in self.values_files or () for path in split_paths(argument)],
            settings=[(flag, text) for flag, texts in settings.items() for text in texts or ()],
            reuse_flag=RESET_VALUES if self.reset_values else RESET_THEN_REUSE_VALUES * self.reset_then_reuse_values,
            create_namespace=self.create_namespace,
            pull_flags=[f"--version={self.chart_version}"] if self.chart_version else [],
            environment=os.environ,
            timeout=render_timeout(),
        )


def check_chart_inputs(manifests: Sequence[str], options: HelmOptions) -> None:
    """Apply `check_input` to the files that Helm reads for a chart among the manifests."""
    if not (replaces_files() and (charts := list(filter(is_chart, manifests)))):
        return
    from kschedctl.gitops.charts.values import assignments_of  # slow to import
    from kschedctl.sources.loading.paths import check_input_path

    for chart in charts:
        if not isinstance(chart, ChartReference):
            check_input_path(chart)
    for path in (*options.values_files, *(path for setting in assignments_of(options) for path in setting.paths)):
        check_input(path)


def split_paths(argument: str) -> list[str]:
    """Split the argument of `--values` at commas, as Helm does."""
    return [argument] if os.path.exists(argument) else argument.split(",")
