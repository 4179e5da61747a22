"""Tell from parsed options where a command gets its cluster."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def selects_live_cluster(options: Mapping[str, Any]) -> bool:
    """Return whether a command with these parsed options reads a live cluster."""
    has_connection_flags = any(options.get(name) for name in ("kubeconfig", "kube_context", "as_user", "as_groups"))
    has_scenario = options.get("scenario") or options.get("scenario_files")
    return "cluster" in options and not has_scenario and (has_connection_flags or not options["cluster"])
