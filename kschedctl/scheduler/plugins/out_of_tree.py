"""Loading of out-of-tree plugins from package entry points, modules and files."""

from __future__ import annotations

import importlib.util
import os
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from kschedctl.errors import PluginError
from kschedctl.scheduler.framework.configuration.base import API_VERSION, KIND
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.plugin import AnyPlugin, Plugin
from kschedctl.scheduler.framework.registry import Registry
from kschedctl.scheduler.plugins.priority_sort import PrioritySort

ENTRY_POINT_GROUP: Final = "kschedctl.plugins"
"""The entry point group for plugins. Each entry point is named after its plugin."""


def load_plugin(reference: str) -> type[AnyPlugin]:
    """Load a plugin from `MODULE:CLASS` or `FILE.py:CLASS`. The current directory is searched too.

    Raises:
        PluginError: The class cannot be loaded or is not a plugin.
    """
    module_or_file, _, class_name = reference.rpartition(":")
    if not module_or_file or not class_name.isidentifier():
        raise PluginError(
            f"{reference} is not a valid plugin reference", hint="Use MODULE:CLASS or FILE.py:CLASS."
        )
    module = (
        _import_file(module_or_file) if module_or_file.endswith(".py") else _import_module(module_or_file)
    )
    return _check_plugin_class(getattr(module, class_name, None), reference)


def _import_module(name: str) -> object:
    cwd = str(Path.cwd())
    if cwd not in sys.path:
        sys.path.insert(0, cwd)
    return _load_or_raise(name, lambda: import_module(name))


def _import_file(path: str) -> object:
    file = Path(path)
    if not os.path.isfile(file):
        raise PluginError(f"plugin file {path} not found", hint="Use MODULE:CLASS or FILE.py:CLASS.")
    name = file.stem
    spec = importlib.util.spec_from_file_location(name, file)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[name] = module
    loader = spec.loader
    _load_or_raise(path, lambda: loader.exec_module(module))
    return module


def _load_or_raise(source: str, load: Any) -> object:
    try:
        return load()
    except Exception as error:
        text = f"{source} cannot be loaded: {type(error).__name__}: {error}"
        raise PluginError(text, hint="--debug shows the traceback") from error


def _check_plugin_class(candidate: object, reference: str) -> type[AnyPlugin]:
    if candidate is None:
        raise PluginError(f"{reference} cannot be loaded: class not found")
    if not (isinstance(candidate, type) and issubclass(candidate, Plugin)):
        raise PluginError(
            f"{reference} is not a plugin", hint="A plugin is a subclass of kschedctl.plugin_api.Plugin."
        )
    if not hasattr(candidate, "spec"):
        raise PluginError(f"{reference} has no spec", hint="Give the class a PluginSpec.")
    return candidate


def with_installed_plugins(registry: Registry, data: object) -> Registry:
    """Add the installed out-of-tree plugins that the raw configuration `data` enables.

    Entry points are scanned only if a name is unknown, because the scan is slow.

    Raises:
        PluginError: An entry point cannot be loaded or is not a plugin.
    """
    unknown = set(_enabled_plugin_names(data)) - registry.keys()
    return registry.with_plugins(*_load_entry_points(unknown)) if unknown else registry


def _load_entry_points(names: Iterable[str]) -> Iterator[type[AnyPlugin]]:
    from importlib.metadata import entry_points

    for entry_point in entry_points(group=ENTRY_POINT_GROUP):
        if entry_point.name in names:
            reference = f"{entry_point.value} (entry point {entry_point.name} of {ENTRY_POINT_GROUP})"
            yield _check_plugin_class(_load_or_raise(reference, entry_point.load), reference)


def _enabled_plugin_names(data: object) -> Iterator[str]:
    """Yield the enabled plugin names, tolerating a malformed configuration."""
    for profile in _as_list(_as_mapping(data).get("profiles")):
        for point in _as_mapping(_as_mapping(profile).get("plugins")).values():
            for entry in _as_list(_as_mapping(point).get("enabled")):
                if isinstance(name := _as_mapping(entry).get("name"), str):
                    yield name


def _as_mapping(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def _as_list(value: object) -> Sequence[Any]:
    return value if isinstance(value, (list, tuple)) else ()


def config_with_plugins(plugins: Sequence[type[AnyPlugin]]) -> dict[str, Any]:
    """Return the default configuration with `plugins` enabled at all their extension points."""
    names = [plugin.spec.name for plugin in plugins]
    has_queue_sort = any(ExtensionPoint.QUEUE_SORT in plugin.spec.points for plugin in plugins)
    disabled = [{"name": PrioritySort.spec.name}] * has_queue_sort
    multi_point = {"enabled": [{"name": name} for name in names], "disabled": disabled}
    return {"apiVersion": API_VERSION, "kind": KIND, "profiles": [{"plugins": {"multiPoint": multi_point}}]}
