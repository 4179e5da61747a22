"""The `config validate` report's data model."""

from __future__ import annotations

from typing import Annotated, Literal

from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration, inconsistencies
from kschedctl.errors import ConfigurationError
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.model import API_VERSION


class ConfigurationVerdict(ReportObject, frozen=True, kw_only=True):
    """Whether kube-scheduler accepts a configuration."""

    api_version: Annotated[Literal["kschedctl.dev/v1alpha1"], doc("Version of this report.")] = API_VERSION
    kind: Annotated[Literal["ConfigurationVerdict"], doc("Kind of this report.")] = "ConfigurationVerdict"
    configuration: Annotated[str | None, doc("The configuration file. Null for the defaults.")]
    version: Annotated[str, doc("Minor version of kube-scheduler.")]
    valid: Annotated[bool, doc("Whether kube-scheduler starts with it.")]
    problems: Annotated[list[str], doc("The errors that kube-scheduler would print.")]
    line: Annotated[int | None, doc("Line of the first problem in the file, counted from 1.")] = None
    hint: Annotated[str | None, doc("How to fix it.")] = None
    warnings: Annotated[list[str], doc("Settings that kube-scheduler accepts but that make scheduling fail.")]


def accepted_config_report(configuration: SchedulerConfiguration) -> ConfigurationVerdict:
    """Report a valid configuration, with warnings about partly enabled plugins."""
    has_several_profiles = len(configuration.profiles) > 1
    return ConfigurationVerdict(
        configuration=configuration.origin,
        version=str(configuration.version),
        valid=True,
        problems=[],
        warnings=[
            f"profile {profile.scheduler_name}: {text}" if has_several_profiles else text
            for profile in configuration.profiles
            for text in inconsistencies(profile, configuration.registry)
        ],
    )


def rejected_config_report(configuration: str | None, version: str, error: ConfigurationError) -> ConfigurationVerdict:
    """Report a configuration that kube-scheduler rejects."""
    return ConfigurationVerdict(
        configuration=configuration,
        version=version,
        valid=False,
        problems=[error.message],
        line=error.place.line if error.place else None,
        hint=error.hint,
        warnings=[],
    )
