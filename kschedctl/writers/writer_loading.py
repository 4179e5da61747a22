"""Load writers lazily, so that startup imports only the requested format.

Each report kind has a module with `documents(reports, context)` and, for `-o name`, `names(reports)`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from importlib import import_module
from types import MappingProxyType
from typing import Any, Final, Protocol, TypeVar, cast

from msgspec.structs import replace

from kschedctl.reports.layout.document import DocumentContext, ReportDocument
from kschedctl.safe_text import escape_workflow_commands, safe_text
from kschedctl.writers.formats import DisplayOptions, Format

R = TypeVar("R", contravariant=True)


class Writer(Protocol[R]):
    """A function that renders reports one at a time."""

    def __call__(
        self, reports: Iterable[R], look: DisplayOptions, above: Iterable[ReportDocument] = ()
    ) -> Iterator[str]:
        """Yield the output in chunks of whole lines. Readable formats print `above` before the reports."""


WriterLoaders = Mapping[Format, Callable[[], Writer[R]]]
"""Writer loaders by format."""

_NO_FORMATS: Final[Mapping[Format, str]] = MappingProxyType({})
_DOCUMENT_FORMATS: Final[Mapping[Format, str]] = MappingProxyType(
    {
        Format.TABLE: "kschedctl.writers.terminal.document:table_pieces",
        Format.WIDE: "kschedctl.writers.terminal.document:wide_pieces",
        Format.MARKDOWN: "kschedctl.writers.markdown:markdown_pieces",
        Format.HTML: "kschedctl.writers.html.page:html_pieces",
    }
)
_DATA_FORMATS: Final[Mapping[Format, str]] = MappingProxyType(
    {Format.JSON: "kschedctl.writers.structured:json_pieces", Format.YAML: "kschedctl.writers.structured:yaml_pieces"}
)


def writer_loaders(
    module: str | None,
    *,
    documents: str = "documents",
    wide: bool = True,
    names: bool = True,
    extra_formats: Mapping[Format, str] = _NO_FORMATS,
    layouts: Mapping[Format, str] = _NO_FORMATS,
) -> WriterLoaders[Any]:
    """Return the writer loaders for a report kind. JSON and YAML are always included.

    Args:
        module: The module that lays out the reports, if any.
        documents: The name of its layout function.
        wide: Whether to support `-o wide`.
        names: Whether to support `-o name`.
        extra_formats: Additional formats, each as the `module:function` that yields its output.
        layouts: The `module:function` of each format that has its own layout.
    """
    loader_by_format = {
        output_format: partial(_data_writer, function_path)
        for output_format, function_path in {**_DATA_FORMATS, **extra_formats}.items()
    }
    if module is not None:
        for output_format, function_path in _DOCUMENT_FORMATS.items():
            if wide or output_format is not Format.WIDE:
                make_writer = _html_writer if output_format is Format.HTML else _document_writer
                layout = layouts.get(output_format, f"{module}:{documents}")
                loader_by_format[output_format] = partial(make_writer, layout, function_path)
        if names:
            loader_by_format[Format.NAME] = partial(_name_writer, f"{module}:names")
    return MappingProxyType(
        {
            output_format: partial(_addressing_writer, loader_by_format[output_format], output_format)
            for output_format in Format
            if output_format in loader_by_format
        }
    )


def _addressing_writer(load: Callable[[], Writer[Any]], output_format: Format) -> Writer[Any]:
    """Return a writer of masked reports, whose commands go to the cluster that was read."""
    from kschedctl.reports.command_target import addressed, for_other_readers, target_cluster
    from kschedctl.reports.masking import masked
    from kschedctl.reports.report_list import MaskedList, ReportList

    write = load()

    def write_addressed(
        reports: Iterable[Any], look: DisplayOptions, above: Iterable[ReportDocument] = ()
    ) -> Iterator[str]:
        if isinstance(reports, ReportList):
            reports = MaskedList(reports)
        else:
            mask = partial(masked, keeps_private_diffs=output_format is Format.PATCH)
            reports = (mask(addressed(report, target_cluster(report))) for report in reports)
        above = map(masked, above)
        if output_format.is_published:
            above = map(for_other_readers, above)
            if output_format is not Format.HTML:  # a page does this itself, because it also needs their summary
                reports = map(_publishable, reports)
        return write(reports, look, above)

    return write_addressed


def _publishable(report: Any) -> Any:
    from kschedctl.reports.command_target import for_other_readers, target_cluster

    return for_other_readers(report) if target_cluster(report) else report


def _document_writer(documents_path: str, function_path: str) -> Writer[Any]:
    documents = _import_function(documents_path)
    render_chunks = _import_function(function_path)

    def write(reports: Iterable[Any], look: DisplayOptions, above: Iterable[ReportDocument] = ()) -> Iterator[str]:
        return cast("Iterator[str]", render_chunks(_all_documents(documents, reports, look, above), look))

    return write


def _html_writer(documents_path: str, function_path: str) -> Writer[Any]:
    documents = _import_function(documents_path)
    render_chunks = _import_function(function_path)

    def write(reports: Iterable[Any], look: DisplayOptions, above: Iterable[ReportDocument] = ()) -> Iterator[str]:
        from kschedctl.reports.command_target import for_other_readers
        from kschedctl.writers.summarized_list import SummarizedList

        seen_reports: deque[Any] = deque()
        report_list = SummarizedList(reports, look, _publishable)

        def recording_reports() -> Iterator[Any]:
            for report in report_list:
                seen_reports.append(report)
                yield report

        all_documents = _all_documents(documents, recording_reports(), look, above)
        chunks = render_chunks(all_documents, look, seen_reports, lambda: for_other_readers(report_list.list_keys()))
        return cast("Iterator[str]", chunks)

    return write


def _all_documents(
    documents: Callable[..., Iterable[ReportDocument]],
    reports: Iterable[Any],
    display: DisplayOptions,
    above: Iterable[ReportDocument],
) -> Iterator[ReportDocument]:
    from kschedctl.reports.masking import masked

    yield from above
    for document in documents(reports, DocumentContext(display.now, display.registry)):
        yield replace(document, diagnostic=masked(document.diagnostic))  # the layout builds further commands


def _data_writer(function_path: str) -> Writer[Any]:
    render_chunks = _import_function(function_path)
    return lambda reports, display, above=(): render_chunks(reports, display)


def _name_writer(function_path: str) -> Writer[Any]:
    extract_names = _import_function(function_path)
    return lambda reports, display, above=(): (
        f"{escape_workflow_commands(safe_text(name))}\n" for name in extract_names(reports)
    )


def _import_function(function_path: str) -> Callable[..., Any]:
    module_path, _, function_name = function_path.partition(":")
    return cast("Callable[..., Any]", getattr(import_module(module_path), function_name))
