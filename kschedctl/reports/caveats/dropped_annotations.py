"""Caveats for custom plugins and extenders that may read annotations that a snapshot dropped."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from kschedctl.framework.configuration import SchedulerConfiguration
from kschedctl.framework.plugin_spec import PluginSpec
from kschedctl.plugins.registry import IN_TREE
from kschedctl.reports.model import Caveat
from kschedctl.sources.snapshot import Header


def dropped_annotations_caveats(
    configuration: SchedulerConfiguration, headers: Sequence[Header], *, extenders_called: bool
) -> Iterator[Caveat]:
    """Yield a caveat per affected plugin. One that declares no `PluginSpec.annotations` may read any."""
    kept = [header.kept_annotations for header in headers if header.is_reduced]
    if not kept:
        return
    from kschedctl.sources.kept_annotations import ALL, matches

    def is_dropped(key: str) -> bool:
        return not all(matches(key, patterns) for patterns in kept)

    for spec in _custom_plugins(configuration):
        if spec.annotations is None and is_dropped(ALL):
            yield _caveat(f"plugin {spec.name} may read", [ALL], ", or declare PluginSpec.annotations")
        elif keys := list(filter(is_dropped, spec.annotations or ())):
            yield _caveat(f"plugin {spec.name} reads", keys)
    if extenders_called and configuration.extenders and is_dropped(ALL):
        yield _caveat("extenders may read", [ALL])


def _custom_plugins(configuration: SchedulerConfiguration) -> Iterator[PluginSpec]:
    for name, plugin in configuration.registry.items():
        if plugin is not IN_TREE.get(name) and any(p.points_of(name) for p in configuration.profiles):
            yield plugin.spec


def _caveat(reader: str, keys: Sequence[str], alternative: str = "") -> Caveat:
    flags = " ".join(f"--keep-annotation {shlex.quote(key)}" for key in keys)
    text = f"{reader} annotations that the snapshot dropped; create it with {flags}{alternative}"
    return Caveat(code="annotations-dropped", message=text, may_change_answer=True)
