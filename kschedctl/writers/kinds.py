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

from kschedctl.reports.document import Context, ReportDocument
from kschedctl.safe_text import safe_text, without_commands
from kschedctl.writers.formats import Format, Look

R = TypeVar("R", contravariant=True)


class Writer(Protocol[R]):
    """A function that renders reports one at a time."""

    def __call__(
        self, reports: Iterable[R], look: Look, above: Iterable[ReportDocument] = ()
    ) -> Iterator[str]:
        """Yield the output in chunks of whole lines. Readable formats print `above` before the reports."""


Writers = Mapping[Format, Callable[[], Writer[R]]]
"""Writer loaders by format."""

_NONE: Final[Mapping[Format, str]] = MappingProxyType({})
_PEOPLE: Final[Mapping[Format, str]] = MappingProxyType(
    {
        Format.TABLE: "kschedctl.writers.terminal.document:table_pieces",
        Format.WIDE: "kschedctl.writers.terminal.document:wide_pieces",
        Format.MARKDOWN: "kschedctl.writers.markdown:markdown_pieces",
        Format.HTML: "kschedctl.writers.html.page:html_pieces",
    }
)
_DATA: Final[Mapping[Format, str]] = MappingProxyType(
    {
        Format.JSON: "kschedctl.writers.structured:json_pieces",
        Format.YAML: "kschedctl.writers.structured:yaml_pieces",
    }
)


def writers(
    module: str | None,
    *,
    documents: str = "documents",
    wide: bool = True,
    names: bool = True,
    own: Mapping[Format, str] = _NONE,
) -> Writers[Any]:
    """Return the writer loaders for a report kind. JSON and YAML are always included.

    Args:
        module: The module that lays out the reports, if any.
        documents: The name of its layout function.
        wide: Whether to support `-o wide`.
        names: Whether to support `-o name`.
        own: Additional formats, each as the `module:function` that yields its output.
    """
    found = {form: partial(_direct, place) for form, place in {**_DATA, **own}.items()}
    if module is not None:
        for form, place in _PEOPLE.items():
            if wide or form is not Format.WIDE:
                made = _as_page if form is Format.HTML else _for_people
                found[form] = partial(made, f"{module}:{documents}", place)
        if names:
            found[Format.NAME] = partial(_for_scripts, f"{module}:names")
    return MappingProxyType({form: found[form] for form in Format if form in found})


def _for_people(documents_at: str, place: str) -> Writer[Any]:
    documents, pieces = _at(documents_at), _at(place)

    def write(reports: Iterable[Any], look: Look, above: Iterable[ReportDocument] = ()) -> Iterator[str]:
        def all_documents() -> Iterator[ReportDocument]:
            yield from above
            yield from _laid_out(documents, reports, look)

        return cast("Iterator[str]", pieces(all_documents(), look))

    return write


def _as_page(documents_at: str, place: str) -> Writer[Any]:
    documents, pieces = _at(documents_at), _at(place)

    def write(reports: Iterable[Any], look: Look, above: Iterable[ReportDocument] = ()) -> Iterator[str]:
        passed: deque[Any] = deque()

        def noted() -> Iterator[Any]:
            for report in reports:
                passed.append(report)
                yield report

        def all_documents() -> Iterator[ReportDocument]:
            yield from above
            yield from _laid_out(documents, noted(), look)

        return cast("Iterator[str]", pieces(all_documents(), look, passed))

    return write


def _laid_out(
    documents: Callable[..., Iterable[ReportDocument]], reports: Iterable[Any], look: Look
) -> Iterable[ReportDocument]:
    context = Context(look.now, look.registry)
    if look.allowed_caveats is None:
        return documents(reports, context)
    from kschedctl.reports.strict import strict_documents

    return strict_documents(reports, lambda watched: documents(watched, context), look.allowed_caveats)


def _direct(place: str) -> Writer[Any]:
    pieces = _at(place)
    return lambda reports, look, above=(): pieces(reports, look)


def _for_scripts(place: str) -> Writer[Any]:
    names = _at(place)
    return lambda reports, look, above=(): (
        f"{without_commands(safe_text(name))}\n" for name in names(reports)
    )


def _at(place: str) -> Callable[..., Any]:
    module, _, name = place.partition(":")
    return cast("Callable[..., Any]", getattr(import_module(module), name))
