"""Wrappers that report an out-of-tree plugin's exceptions and malformed results as PluginError."""

from __future__ import annotations

import functools
import traceback
from collections.abc import Callable
from typing import Any, Final

import numpy as np

from kschedctl.errors import KschedError, Place, PluginError
from kschedctl.scheduler.framework.plugin import AnyPlugin, Plugin, PreFilterResult, PreScoreResult
from kschedctl.scheduler.framework.status import Status
from kschedctl.scheduler.framework.verdicts import Verdicts

_UNGUARDED_METHODS: Final = frozenset({"signature", "works_before_binding"})
"""Methods that are not wrapped, because they are called often and rarely overridden."""


_GUARDED_CLASSES: Final[dict[type[AnyPlugin], type[AnyPlugin]]] = {}


def guarded_plugin_class(plugin: type[AnyPlugin]) -> type[AnyPlugin]:
    """Return a subclass of the plugin whose methods are checked."""
    if plugin not in _GUARDED_CLASSES:
        _GUARDED_CLASSES[plugin] = _build_guarded_class(plugin)
    return _GUARDED_CLASSES[plugin]


def _build_guarded_class(plugin: type[AnyPlugin]) -> type[AnyPlugin]:
    members: dict[str, Any] = {"__module__": plugin.__module__, "__init__": _guard_method(plugin, "__init__")}
    for method, base_method in vars(Plugin).items():
        if method.startswith("_") or method in _UNGUARDED_METHODS or not callable(base_method):
            continue
        if getattr(plugin, method) is not base_method:
            members[method] = _guard_method(plugin, method)
    return type(plugin.__name__, (plugin,), members)


def _guard_method(plugin: type[AnyPlugin], method: str) -> Callable[..., Any]:
    call, check = getattr(plugin, method), _RESULT_CHECKS.get(method)
    name = plugin.spec.name

    @functools.wraps(call)
    def watched(self: AnyPlugin, *args: Any) -> Any:
        try:
            result = call(self, *args)
        except KschedError:
            raise
        except Exception as error:
            text = f"plugin {name} failed in {method}: {type(error).__name__}: {error}"
            raise PluginError(
                text, place=_error_location(error), hint="--debug shows the traceback"
            ) from error
        if check is not None and (problem := check(result, args)):
            raise PluginError(f"{method} of plugin {name} {problem}")
        return result

    return watched


def _error_location(error: Exception) -> Place | None:
    """Locate the error in the plugin's own source files."""
    frames = traceback.extract_tb(error.__traceback__)
    plugin_frames = [
        frame
        for frame in frames[1:]
        if "/kschedctl/scheduler/framework/" not in frame.filename.replace("\\", "/")
    ]
    return Place(plugin_frames[0].filename, line=plugin_frames[0].lineno) if plugin_frames else None


def _check_verdicts(result: object, args: tuple[Any, ...]) -> str:
    row_count = len(args[1])
    if not isinstance(result, Verdicts):
        return f"returned {_type_name(result)}, expected Verdicts"
    if result.codes is not None and result.codes.shape != (row_count,):
        return f"returned codes of shape {result.codes.shape} for {row_count} rows"
    for mask, _ in result.reasons:
        if mask.shape != (row_count,):
            return f"returned a reason mask of shape {mask.shape} for {row_count} rows"
    return ""


def _check_scores(result: object, args: tuple[Any, ...]) -> str:
    return "" if isinstance(result, Status) else _check_score_array(result, len(args[1]))


def _check_normalized_scores(result: object, args: tuple[Any, ...]) -> str:
    return _check_score_array(result, len(args[1]))


def _check_score_array(result: object, row_count: int) -> str:
    if not isinstance(result, np.ndarray):
        return f"returned {_type_name(result)}, expected an array"
    if result.dtype != np.int64 or result.shape != (row_count,):
        return f"returned {result.dtype} of shape {result.shape}, expected int64 of shape ({row_count},)"
    return ""


def _type_checker(expected_type: type) -> Callable[[object, tuple[Any, ...]], str]:
    def check(result: object, args: tuple[Any, ...]) -> str:
        return (
            ""
            if isinstance(result, expected_type)
            else f"returned {_type_name(result)}, expected {expected_type.__name__}"
        )

    return check


def _type_name(result: object) -> str:
    return "None" if result is None else type(result).__name__


_RESULT_CHECKS: Final[dict[str, Callable[[object, tuple[Any, ...]], str]]] = {
    "pre_filter": _type_checker(PreFilterResult),
    "filter": _check_verdicts,
    "pre_score": _type_checker(PreScoreResult),
    "score": _check_scores,
    "normalize": _check_normalized_scores,
}
"""Result checks by method name. Each returns a problem description or an empty string."""
