"""Open HTML reports in a browser."""

from __future__ import annotations

import webbrowser
from collections.abc import Iterable
from pathlib import Path
from tempfile import NamedTemporaryFile

from kschedctl.errors import KschedError

from .messages import print_stderr


def open_page(html_chunks: Iterable[str]) -> None:
    """Write a page to a temporary file and open it. The file is kept, because the browser reads it later."""
    with NamedTemporaryFile("w", encoding="utf-8", prefix="kschedctl-", suffix=".html", delete=False) as html_file:
        html_file.writelines(html_chunks)
    if not webbrowser.open(Path(html_file.name).as_uri()):
        raise KschedError("cannot open a browser", hint=f"The report was saved to {html_file.name}.")
    print_stderr(html_file.name)
