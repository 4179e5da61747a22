"""Build follow-up commands that can be pasted into a shell."""

from __future__ import annotations

import re
from shlex import quote
from typing import Final

from kschedctl.reports.model import ClusterSummary

_LIVE: Final = re.compile(r"(?:context (?P<context>\S+) \()?https?://")


def ask_again(command: str, cluster: ClusterSummary) -> str:
    """Return a command for the same cluster: `kschedctl simulate -c prod.json.gz`.

    Adds no option for stdin or the default live cluster.
    """
    options = [_option(source) for source in cluster.source]
    options += ["--autoscale"] if cluster.scale_up and cluster.scale_up.counted else []
    return " ".join(["kschedctl", command, *filter(None, options)])


def _option(source: str) -> str:
    live = _LIVE.match(source)
    if live is not None:
        return f"--context {quote(live['context'])}" if live["context"] else ""
    return "" if source == "-" else f"-c {quote(source)}"
