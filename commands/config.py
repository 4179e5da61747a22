"""The `kschedctl config` commands."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from msgspec import Struct
from msgspec.structs import asdict

from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, parse_feature_gates
from kschedctl.errors import ConfigurationError
from kschedctl.writers.formats import Format
from kschedctl.writers.report_kinds import REPORT_KINDS

from .base_command import HELP_SETTINGS, KubectlStyleCommand, KubectlStyleGroup
from .errors import ExitCode
from .messages import print_stderr
from .option_groups import expand_option_groups
from .options import (
    FeatureGates,
    HtmlOutputOptions,
    IgnoreUnknownPlugins,
    KubernetesVersion,
    OutputOptions,
    Plugins,
    SchedulerOptions,
    ViewOutputOptions,
    output_formats,
)

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration

WRITERS = REPORT_KINDS["ConfigurationVerdict"].writers

app = typer.Typer(
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
    add_completion=False,
    cls=KubectlStyleGroup,
    context_settings=HELP_SETTINGS,
    help="View, validate or translate a kube-scheduler configuration.",
)


class VersionOptions(Struct, frozen=True):
    """Scheduler options."""

    kubernetes_version: KubernetesVersion = None
    feature_gates: FeatureGates = ""


class ConfigurationOptions(VersionOptions, frozen=True):
    """Scheduler options."""

    plugin: Plugins = None
    ignore_unknown_plugins: IgnoreUnknownPlugins = False


File = Annotated[
    str | None,
    typer.Argument(
        metavar="[FILE]",
        help="KubeSchedulerConfiguration file, or - for stdin.",
        show_default="the default configuration",
    ),
]


LegacyFile = Annotated[str, typer.Argument(metavar="FILE", help="Legacy configuration file, or - for stdin.")]


VIEW_EXAMPLES = """
kschedctl config view
kschedctl config view scheduler.yaml -o table
"""
VALIDATE_EXAMPLES = """
kschedctl config validate scheduler.yaml
kschedctl config validate scheduler.yaml --kubernetes-version 1.34
"""


TRANSLATE_EXAMPLES = """
kschedctl config translate policy.yaml > scheduler.yaml
kschedctl config translate policy-configmap.yaml -o json
"""


@app.command(cls=KubectlStyleCommand, epilog=VIEW_EXAMPLES)
@expand_option_groups
def view(options: ConfigurationOptions, output_options: ViewOutputOptions, file: File = None) -> int:
    """Show the effective plugins, weights and arguments at each extension point.

    The YAML and JSON output is itself an equivalent configuration.
    """
    from kschedctl.writers import configuration as write

    from .output import display_options, emit

    effective_config = _load_configuration(file, options)
    if output_options.output is Format.YAML:
        emit(write.configuration_yaml(effective_config))
    elif output_options.output is Format.JSON:
        emit(write.configuration_json(effective_config))
    else:
        emit(write.configuration_table(effective_config, display_options(OutputOptions())))
    return ExitCode.YES


@app.command(cls=KubectlStyleCommand, epilog=VALIDATE_EXAMPLES)
@expand_option_groups
def validate(
    options: ConfigurationOptions, report: Annotated[HtmlOutputOptions, output_formats(WRITERS)], file: File = None
) -> int:
    """Check whether kube-scheduler would start with a configuration.

    Errors use kube-scheduler's wording. A valid profile that would fail pods at run time gets a warning.

    Exit codes: 0 valid, 1 invalid, 2 the file could not be read.
    """
    from kschedctl.reports.config.model import accepted_config_report, rejected_config_report

    from .output import print_report

    try:
        verdict = accepted_config_report(_load_configuration(file, options))
    except ConfigurationError as error:
        verdict = rejected_config_report(file, options.kubernetes_version or str(DEFAULT), error)
    print_report(WRITERS, verdict, report)
    return ExitCode.YES if verdict.valid else ExitCode.NO


@app.command(cls=KubectlStyleCommand, epilog=TRANSLATE_EXAMPLES)
@expand_option_groups
def translate(
    options: VersionOptions,
    output_options: Annotated[ViewOutputOptions, output_formats((Format.YAML, Format.JSON))],
    file: LegacyFile,
) -> int:
    """Convert a legacy scheduler configuration to the v1 API.

    FILE is a Policy (Kubernetes 1.22 and earlier), a ConfigMap with a Policy in policy.cfg, or a v1beta1 to
    v1beta3 KubeSchedulerConfiguration. Settings with no equivalent are listed in YAML comments, or on stderr
    with -o json.

    Exit codes: 0 fully converted, 1 a setting has no equivalent, 2 the file could not be read.
    """
    from kschedctl.operations.translate_config import translation_of
    from kschedctl.writers import configuration as write

    from .output import emit

    translation = translation_of(
        file,
        version=options.kubernetes_version,
        gates=parse_feature_gates(options.feature_gates),
        stdin=sys.stdin.buffer,
    )
    if output_options.output is Format.YAML:
        emit(write.translation_yaml(translation))
    else:
        for line in translation.lost:
            print_stderr(line, "no equivalent")
        emit(write.translation_json(translation))
    return ExitCode.NO if translation.lost else ExitCode.YES


def _load_configuration(file: str | None, options: ConfigurationOptions) -> SchedulerConfiguration:
    from .inputs import read_scheduler_config

    scheduler_options = SchedulerOptions(scheduler_config=Path(file) if file else None, **asdict(options))
    return read_scheduler_config(scheduler_options).configuration()
