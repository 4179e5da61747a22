"""Assemble a page. Its Content Security Policy allows only its own inline style and script."""

from __future__ import annotations

import base64
import hashlib
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cache
from importlib.resources import files
from typing import Final

from kschedctl.reports.document import ReportDocument
from kschedctl.reports.figures import NodeGrid
from kschedctl.reports.medium import Medium
from kschedctl.reports.model import ReportObject
from kschedctl.writers.formats import Look
from kschedctl.writers.html.article import article, quiet_article
from kschedctl.writers.html.data import report_data
from kschedctl.writers.html.elements import Markup, element, void
from kschedctl.writers.short_nodes import with_short_node_names

_STYLES: Final = ("page.css", "figures.css")
_SCRIPTS: Final = ("page.js", "figures.js")


def html_pieces(
    documents: Iterable[ReportDocument], look: Look, reports: deque[ReportObject] | None = None
) -> Iterator[str]:
    """Yield the pieces of one page that holds all documents.

    Args:
        documents: The documents.
        look: The output options.
        reports: Reports to embed as JSON. The caller appends to it while `documents` is consumed.
    """
    to_embed = deque[ReportObject]() if reports is None else reports
    first = linked = True
    for document in documents:
        if first:
            yield _top(document.verdict.text)
            first = False
        if look.quiet:
            yield f"{quiet_article(document)}\n"
        else:
            shortened = with_short_node_names(document, Medium.HTML)
            charts = shortened.figures()
            yield f"{article(shortened, charts, linked=linked)}\n"
            linked = linked and not any(isinstance(chart, NodeGrid) for chart in charts)
        while to_embed:
            report = to_embed.popleft()
            yield f"{report_data(report.brief() if look.quiet else report)}\n"
    if not first:
        yield f"</main>\n<script>{_file(*_SCRIPTS)}</script>\n</body>\n</html>\n"


def _top(title: str) -> str:
    """Render everything that precedes the first document."""
    policy = "; ".join(
        (
            "default-src 'none'",
            f"style-src '{_digest(*_STYLES)}'",
            f"script-src '{_digest(*_SCRIPTS)}'",
            "base-uri 'none'",
            "form-action 'none'",
        )
    )
    head = [
        void("meta", charset="utf-8"),
        void("meta", http_equiv="Content-Security-Policy", content=policy),
        void("meta", name="viewport", content="width=device-width, initial-scale=1"),
        void("meta", name="referrer", content="no-referrer"),
        element("title", title),
        Markup(f"<style>{_file(*_STYLES)}</style>"),
    ]
    filter_ = void(
        "input",
        id="filter",
        type="search",
        placeholder="Filter by node, reason or workload",
        aria_label="Filter rows and nodes by keyword",
    )
    save = element("button", "Save JSON", type="button", id="save", title="Download this report as JSON")
    tools = element("div", filter_, save, class_="tools", role="search", hidden="")
    return "\n".join(
        ("<!doctype html>", '<html lang="en">', element("head", *head), "<body>", tools, "<main>", "")
    )


@cache
def _file(*names: str) -> str:
    """Concatenate files from this package."""
    return "".join((files("kschedctl.writers.html") / name).read_text("utf-8") for name in names)


@cache
def _digest(*names: str) -> str:
    """Return the Content Security Policy hash of the concatenated files."""
    return "sha256-" + base64.b64encode(hashlib.sha256(_file(*names).encode()).digest()).decode()
