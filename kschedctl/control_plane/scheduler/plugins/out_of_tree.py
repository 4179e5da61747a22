"""Loading of out-of-tree plugins from package entry points, modules and files."""

from __future__ import annotations

import importlib.util
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from kschedctl.control_plane.scheduler.framework.configuration.base import API_VERSION, KIND
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin, Plugin
from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.plugins.priority_sort import PrioritySort
from kschedctl.errors import PluginError

ENTRY_POINT_GROUP: Final = "kschedctl.plugins"
"""The entry point group for plugins. Each entry point is named after its plugin."""


def load_plugin(plugin_reference: str) -> type[AnyPlugin]:
    """Load a plugin from `MODULE:CLASS` or `FILE.py:CLASS`. The current directory is searched too.

    Raises:
        PluginError: The class cannot be loaded or is not a plugin.
    """
    module_or_file, _, class_name = plugin_reference.rpartition(":")
    if not module_or_file or not class_name.isidentifier():
        raise PluginError(
            f"{plugin_reference} is not a valid plugin reference", hint="Use MODULE:CLASS or FILE.py:CLASS."
        )
    module = _import_file(module_or_file) if module_or_file.endswith(".py") else _import_module(module_or_file)
    return _check_plugin_class(getattr(module, class_name, None), plugin_reference)


def _import_module(module_name: str) -> object:
    cwd = str(Path.cwd())
    if cwd not in sys.path:
        sys.path.insert(0, cwd)
    return _load_or_raise(module_name, lambda: import_module(module_name))


def _import_file(path: str) -> object:
    plugin_file = Path(path)
    if not os.path.isfile(plugin_file):
        raise PluginError(f"plugin file {path} not found", hint="Use MODULE:CLASS or FILE.py:CLASS.")
    module_name = plugin_file.stem
    spec = importlib.util.spec_from_file_location(module_name, plugin_file)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[module_name] = module
    loader = spec.loader
    _load_or_raise(path, lambda: loader.exec_module(module))
    return module


def _load_or_raise(source_name: str, load_callback: Any) -> object:
    try:
        return load_callback()
    except Exception as error:
        error_message = f"{source_name} cannot be loaded: {type(error).__name__}: {error}"
        raise PluginError(error_message, hint="--debug shows the traceback") from error


def _check_plugin_class(candidate_class: object, plugin_reference: str) -> type[AnyPlugin]:
    if candidate_class is None:
        raise PluginError(f"{plugin_reference} cannot be loaded: class not found")
    if not (isinstance(candidate_class, type) and issubclass(candidate_class, Plugin)):
        raise PluginError(
            f"{plugin_reference} is not a plugin", hint="A plugin is a subclass of kschedctl.plugin_api.Plugin."
        )
    if not hasattr(candidate_class, "spec"):
        raise PluginError(f"{plugin_reference} has no spec", hint="Give the class a PluginSpec.")
    return candidate_class


def with_installed_plugins(registry: Registry, raw_config: object) -> Registry:
    """Add the installed out-of-tree plugins that the raw configuration `raw_config` enables.

    Entry points are scanned only if a name is unknown, because the scan is slow.

    Raises:
        PluginError: An entry point cannot be loaded or is not a plugin.
    """
    unknown_plugin_names = set(_enabled_plugin_names(raw_config)) - registry.keys()
    return registry.with_plugins(*_load_entry_points(unknown_plugin_names)) if unknown_plugin_names else registry


def _load_entry_points(plugin_names: Iterable[str]) -> Iterator[type[AnyPlugin]]:
    from importlib.metadata import entry_points

    for entry_point in entry_points(group=ENTRY_POINT_GROUP):
        if entry_point.name in plugin_names:
            plugin_reference = f"{entry_point.value} (entry point {entry_point.name} of {ENTRY_POINT_GROUP})"
            yield _check_plugin_class(_load_or_raise(plugin_reference, entry_point.load), plugin_reference)


def _enabled_plugin_names(raw_config: object) -> Iterator[str]:
    """Yield the enabled plugin names, tolerating a malformed configuration."""
    for profile in _as_list(_as_mapping(raw_config).get("profiles")):
        for plugin_set in _as_mapping(_as_mapping(profile).get("plugins")).values():
            for plugin_entry in _as_list(_as_mapping(plugin_set).get("enabled")):
                if isinstance(plugin_name := _as_mapping(plugin_entry).get("name"), str):
                    yield plugin_name


def _as_mapping(raw_value: object) -> Mapping[str, Any]:
    return raw_value if isinstance(raw_value, Mapping) else {}


def _as_list(raw_value: object) -> Sequence[Any]:
    return raw_value if isinstance(raw_value, (list, tuple)) else ()


def config_with_plugins(plugins: Sequence[type[AnyPlugin]]) -> dict[str, Any]:
    """Return the default configuration with `plugins` enabled at all their extension points."""
    plugin_names = [plugin.spec.name for plugin in plugins]
    has_queue_sort = any(ExtensionPoint.QUEUE_SORT in plugin.spec.points for plugin in plugins)
    disabled_plugins = [{"name": PrioritySort.spec.name}] * has_queue_sort
    multi_point = {"enabled": [{"name": plugin_name} for plugin_name in plugin_names], "disabled": disabled_plugins}
    return {"apiVersion": API_VERSION, "kind": KIND, "profiles": [{"plugins": {"multiPoint": multi_point}}]}
