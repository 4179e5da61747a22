"""Wrappers that report an out-of-tree plugin's exceptions and malformed results as PluginError."""

from __future__ import annotations

import functools
import traceback
from collections.abc import Callable
from typing import Any, Final

import numpy as np

from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin, Plugin, PreFilterResult, PreScoreResult
from kschedctl.control_plane.scheduler.framework.status import Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.errors import KschedError, Place, PluginError

_UNGUARDED_METHODS: Final = frozenset({"signature", "works_before_binding"})
"""Methods that are not wrapped, because they are called often and rarely overridden."""


_GUARDED_CLASSES: Final[dict[type[AnyPlugin], type[AnyPlugin]]] = {}


def guarded_plugin_class(plugin: type[AnyPlugin]) -> type[AnyPlugin]:
    """Return a subclass of the plugin whose methods are checked."""
    if plugin not in _GUARDED_CLASSES:
        _GUARDED_CLASSES[plugin] = _build_guarded_class(plugin)
    return _GUARDED_CLASSES[plugin]


def _build_guarded_class(plugin: type[AnyPlugin]) -> type[AnyPlugin]:
    class_members: dict[str, Any] = {"__module__": plugin.__module__, "__init__": _guard_method(plugin, "__init__")}
    for method_name, base_method in vars(Plugin).items():
        if method_name.startswith("_") or method_name in _UNGUARDED_METHODS or not callable(base_method):
            continue
        if getattr(plugin, method_name) is not base_method:
            class_members[method_name] = _guard_method(plugin, method_name)
    return type(plugin.__name__, (plugin,), class_members)


def _guard_method(plugin: type[AnyPlugin], method_name: str) -> Callable[..., Any]:
    plugin_method = getattr(plugin, method_name)
    check_result = _RESULT_CHECKS.get(method_name)
    plugin_name = plugin.spec.name

    @functools.wraps(plugin_method)
    def guarded_method(self: AnyPlugin, *args: Any) -> Any:
        try:
            return_value = plugin_method(self, *args)
        except KschedError:
            raise
        except Exception as error:
            error_message = f"plugin {plugin_name} failed in {method_name}: {type(error).__name__}: {error}"
            raise PluginError(
                error_message, place=_error_location(error), hint="--debug shows the traceback"
            ) from error
        if check_result is not None and (problem := check_result(return_value, args)):
            raise PluginError(f"{method_name} of plugin {plugin_name} {problem}")
        return return_value

    return guarded_method


def _error_location(error: Exception) -> Place | None:
    """Locate the error in the plugin's own source files."""
    for frame in traceback.extract_tb(error.__traceback__)[1:]:
        if "/kschedctl/control_plane/scheduler/framework/" not in frame.filename.replace("\\", "/"):
            return Place(frame.filename, line=frame.lineno)
    return None


def _check_verdicts(return_value: object, args: tuple[Any, ...]) -> str:
    row_count = len(args[1])
    if not isinstance(return_value, Verdicts):
        return f"returned {_type_name(return_value)}, expected Verdicts"
    if return_value.codes is not None and return_value.codes.shape != (row_count,):
        return f"returned codes of shape {return_value.codes.shape} for {row_count} rows"
    for mask, _ in return_value.reasons:
        if mask.shape != (row_count,):
            return f"returned a reason mask of shape {mask.shape} for {row_count} rows"
    return ""


def _check_scores(return_value: object, args: tuple[Any, ...]) -> str:
    return "" if isinstance(return_value, Status) else _check_score_array(return_value, len(args[1]))


def _check_normalized_scores(return_value: object, args: tuple[Any, ...]) -> str:
    return _check_score_array(return_value, len(args[1]))


def _check_score_array(return_value: object, row_count: int) -> str:
    if not isinstance(return_value, np.ndarray):
        return f"returned {_type_name(return_value)}, expected an array"
    if return_value.dtype != np.int64 or return_value.shape != (row_count,):
        return f"returned {return_value.dtype} of shape {return_value.shape}, expected int64 of shape ({row_count},)"
    return ""


def _type_checker(expected_type: type) -> Callable[[object, tuple[Any, ...]], str]:
    def check_result(return_value: object, args: tuple[Any, ...]) -> str:
        if isinstance(return_value, expected_type):
            return ""
        return f"returned {_type_name(return_value)}, expected {expected_type.__name__}"

    return check_result


def _type_name(return_value: object) -> str:
    return "None" if return_value is None else type(return_value).__name__


_RESULT_CHECKS: Final[dict[str, Callable[[object, tuple[Any, ...]], str]]] = {
    "pre_filter": _type_checker(PreFilterResult),
    "filter": _check_verdicts,
    "pre_score": _type_checker(PreScoreResult),
    "score": _check_scores,
    "normalize": _check_normalized_scores,
}
"""Result checks by method name. Each returns a problem description or an empty string."""
