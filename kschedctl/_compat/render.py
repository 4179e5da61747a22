"""The whole-report functions of `kschedctl.reports.render`, on top of the writers."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from pkgutil import resolve_name
from typing import Any, Final, TypeVar

from kschedctl.objects.report_object import ReportObject
from kschedctl.writers.formats import DisplayOptions, Format
from kschedctl.writers.report_kinds import REPORT_KINDS

R = TypeVar("R")
Renderer = Callable[[Sequence[R], DisplayOptions], str]
Renderers = Mapping[Format, Callable[[], Renderer[R]]]
Stream = Callable[[Iterable[R], DisplayOptions], Iterator[str]]
Streams = Mapping[Format, Callable[[], Stream[R]]]


def _pieces(form: Format, reports: Iterable[ReportObject], look: DisplayOptions) -> Iterator[str]:
    rest = iter(reports)
    if (first := next(rest, None)) is not None:
        yield from REPORT_KINDS[type(first).__name__].writers[form]()(chain([first], rest), look)


def _preempt_pieces(form: Format, answers: Iterable[ReportObject], look: DisplayOptions) -> Iterator[str]:
    return _pieces(form, answers, look)


def _text(form: Format, reports: Sequence[ReportObject], look: DisplayOptions) -> str:
    return "".join(_pieces(form, reports, look)).removesuffix("\n")


def _loaders(kind: str, write: Callable[..., Any]) -> Mapping[Format, Callable[[], Any]]:
    def load(form: Format) -> Any:
        return partial(write, form)

    return {form: partial(load, form) for form in REPORT_KINDS[kind].writers}


_READABLE: Final = (Format.TABLE, Format.WIDE, Format.MARKDOWN, Format.NAME)
table_text, wide_text, markdown_text, name_text = (partial(_text, form) for form in _READABLE)
table_pieces, wide_pieces, markdown_pieces, name_pieces = (partial(_pieces, form) for form in _READABLE)
preempt_table, preempt_wide, preempt_markdown, preempt_name = (partial(_preempt_pieces, f) for f in _READABLE)
json_text = partial(_text, Format.JSON)
yaml_text = partial(_text, Format.YAML)
info_text = diff_text = table_text

RENDERERS: Final = _loaders("Simulation", _text)
"""Also those of drains and capacity, which have the same formats."""
STREAMS: Final = _loaders("Explanation", _pieces)
GATE_RENDERERS: Final = _loaders("Gate", _text)
INFO_RENDERERS: Final = _loaders("SnapshotInfo", _text)
DIFF_RENDERERS: Final = _loaders("SnapshotDiff", _text)
VERDICT_RENDERERS: Final = _loaders("ConfigurationVerdict", _text)


def streams(_: type[R], places: Mapping[Format, str]) -> Mapping[Format, Callable[[], Any]]:
    """Return a loader for each format's `module:function`."""
    return {form: partial(resolve_name, places[form]) for form in Format if form in places}


def renderers(_: type[R], places: Mapping[Format, str]) -> Renderers[R]:
    """Like `streams`, with JSON and YAML by default."""
    return streams(_, {Format.JSON: f"{__name__}:json_text", Format.YAML: f"{__name__}:yaml_text", **places})
