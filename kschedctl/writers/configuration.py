"""Render the effective scheduler configuration."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterator, Sequence
from typing import Any, Final

from kschedctl.control_plane.scheduler.framework.configuration import (
    Profile,
    SchedulerConfiguration,
    effective_configuration,
)
from kschedctl.control_plane.scheduler.framework.configuration.legacy import Translation
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.reports.masking import masked
from kschedctl.safe_text import escape_workflow_commands, safe_json, safe_text
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.yaml_text import yaml_text

_COMMENT_WIDTH: Final = 80
_TYPE_META_KEYS: Final = ("apiVersion", "kind")


def configuration_json(configuration: SchedulerConfiguration) -> str:
    """Format the effective configuration as JSON."""
    return safe_json(json.dumps(effective_configuration(configuration), indent=2, ensure_ascii=False))


def configuration_yaml(configuration: SchedulerConfiguration) -> str:
    """Format the effective configuration as YAML."""
    return yaml_text(effective_configuration(configuration)).rstrip("\n")


def translation_yaml(translation: Translation) -> str:
    """Render a translated configuration as YAML, with comments on omitted and changed settings."""
    comment_lines = [
        *_comment_lines("Omitted because kube-scheduler no longer has an equivalent:", translation.lost),
        *_comment_lines("Now expressed differently:", translation.notes),
    ]
    return "\n".join([*map(safe_text, comment_lines), yaml_text(translation.configuration).rstrip("\n")])


def translation_json(translation: Translation) -> str:
    """Format a translated configuration as JSON."""
    return safe_json(json.dumps(translation.configuration, indent=2, ensure_ascii=False))


def _comment_lines(heading: str, lines: Sequence[str]) -> Iterator[str]:
    if not lines:
        return
    yield f"# {heading}"
    for line in lines:
        yield from textwrap.wrap(line, _COMMENT_WIDTH, initial_indent="# - ", subsequent_indent="#   ")


def configuration_table(configuration: SchedulerConfiguration, display: DisplayOptions) -> str:
    """List each profile's plugins by extension point, with weights and arguments."""
    config_origin = configuration.origin or "defaults"
    lines = [f"kube-scheduler {configuration.version}, configuration: {config_origin}"]
    if configuration.gates.changed:
        gate_settings = (f"{name}={str(enabled).lower()}" for name, enabled in configuration.gates.changed.items())
        lines.append(f"feature gates: {', '.join(gate_settings)}")
    profiles = effective_configuration(configuration)["profiles"]
    plugin_configs = {profile["schedulerName"]: profile["pluginConfig"] for profile in profiles}
    for profile in configuration.profiles:
        lines += ["", f"profile {profile.scheduler_name}"]
        lines += _align_rows(list(_extension_point_rows(profile)), display.width)
        lines += ["", *_align_rows(list(_argument_rows(plugin_configs[profile.scheduler_name])), display.width)]
    for extender in configuration.extenders:
        lines += ["", f"extender {extender.url_prefix}"]
    return escape_workflow_commands("\n".join(map(safe_text, masked(lines))))


def _extension_point_rows(profile: Profile) -> Iterator[tuple[str, str]]:
    for extension_point in ExtensionPoint:
        plugin_names = profile.plugins(extension_point)
        if extension_point is ExtensionPoint.SCORE:
            plugin_names = tuple(f"{name} x{profile.weight(name)}" for name in plugin_names)
        if plugin_names:
            yield str(extension_point), ", ".join(plugin_names)


def _argument_rows(plugin_configs: list[dict[str, Any]]) -> Iterator[tuple[str, str]]:
    """Format each plugin's nonempty arguments."""
    for plugin_config in plugin_configs:
        args = plugin_config["args"]
        if isinstance(args, dict):
            args = {key: value for key, value in args.items() if key not in _TYPE_META_KEYS and value not in ([], "")}
        if args:
            yield plugin_config["name"], json.dumps(args, ensure_ascii=False)


def _align_rows(rows: list[tuple[str, str]], width: int) -> Iterator[str]:
    name_width = max((len(name) for name, _ in rows), default=0)
    continuation_indent = " " * (name_width + 4)
    for name, text in rows:
        yield from textwrap.wrap(
            text,
            width,
            initial_indent=f"  {name:{name_width}}  ",
            subsequent_indent=continuation_indent,
            break_long_words=False,
            break_on_hyphens=False,
        )
