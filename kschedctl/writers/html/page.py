"""Assemble a page. Its Content Security Policy allows only its own inline style and script."""

from __future__ import annotations

import base64
import hashlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from importlib.resources import files
from typing import Final

import msgspec

from kschedctl.objects.reporting.report_object import ReportObject
from kschedctl.reports.layout.charts import NodeGrid
from kschedctl.reports.layout.document import ReportDocument
from kschedctl.reports.layout.informative_charts import informative_charts
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.html.article import article, quiet_article
from kschedctl.writers.html.elements import Markup, element, void_element
from kschedctl.writers.html.embedded_json import json_script, report_script
from kschedctl.writers.short_node_names import with_short_node_names

_STYLES: Final = ("page.css", "figures.css")
_SCRIPTS: Final = ("page.js", "figures.js")


def html_pieces(
    documents: Iterable[ReportDocument],
    display: DisplayOptions,
    reports: deque[ReportObject] | None = None,
    list_summary: Callable[[], ReportObject] | None = None,
) -> Iterator[str]:
    """Yield the pieces of one page that holds all documents.

    Args:
        documents: The documents.
        display: The output options.
        reports: Reports to embed as JSON. The caller appends to it while `documents` is consumed.
        list_summary: Returns the keys that a List of those reports has beside its items.
    """
    report_count = 0
    reports_to_embed = deque[ReportObject]() if reports is None else reports
    is_first_document = with_node_ids = True
    follows_index = False
    for document in documents:
        if is_first_document:
            yield _page_start(document.verdict.text)
            is_first_document = False
        if display.quiet:
            yield f"{quiet_article(document)}\n"
        else:
            shortened_document = with_short_node_names(document, OutputMedium.HTML)
            charts = informative_charts(shortened_document.build_charts())
            content = article(shortened_document, charts, with_node_ids=with_node_ids)
            if follows_index and document.title:
                content = element("details", element("summary", f"Report on {document.title}"), content)
            yield f"{content}\n"
            follows_index |= document.is_index
            with_node_ids = with_node_ids and not any(isinstance(chart, NodeGrid) for chart in charts)
        while reports_to_embed:
            report = reports_to_embed.popleft()
            report_count = report_count + 1
            yield f"{report_script(report.brief() if display.quiet else report)}\n"
    if list_summary is not None and report_count != 1 and not is_first_document:
        yield f"{json_script('list-summary', msgspec.json.encode(list_summary()))}\n"
    if not is_first_document:
        yield f"</main>\n<script>{_read_assets(*_SCRIPTS)}</script>\n</body>\n</html>\n"


def _page_start(title: str) -> str:
    """Render everything that precedes the first document."""
    content_security_policy = (
        f"default-src 'none'; style-src '{_digest(*_STYLES)}'; script-src '{_digest(*_SCRIPTS)}'; "
        "base-uri 'none'; form-action 'none'"
    )
    head_elements = [
        void_element("meta", charset="utf-8"),
        void_element("meta", http_equiv="Content-Security-Policy", content=content_security_policy),
        void_element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        void_element("meta", name="referrer", content="no-referrer"),
        element("title", title),
        Markup(f"<style>{_read_assets(*_STYLES)}</style>"),
    ]
    filter_input = void_element(
        "input",
        id="filter",
        type="search",
        placeholder="Filter by node, reason or workload",
        aria_label="Filter rows and nodes by keyword",
    )
    save_button = element("button", "Save JSON", type="button", id="save", title="Download this report as JSON")
    toolbar = element("div", filter_input, save_button, class_="tools", role="search", hidden="")
    return "\n".join(
        ("<!doctype html>", '<html lang="en">', element("head", *head_elements), "<body>", toolbar, "<main>", "")
    )


@cache
def _read_assets(*asset_names: str) -> str:
    """Concatenate files from this package."""
    return "".join((files("kschedctl.writers.html") / asset_name).read_text("utf-8") for asset_name in asset_names)


@cache
def _digest(*asset_names: str) -> str:
    """Return the Content Security Policy hash of the concatenated files."""
    return "sha256-" + base64.b64encode(hashlib.sha256(_read_assets(*asset_names).encode()).digest()).decode()
