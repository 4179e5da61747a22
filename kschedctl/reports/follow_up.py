"""Build follow-up commands that can be pasted into a shell."""

from __future__ import annotations

from shlex import quote

from kschedctl.reports.model import ClusterSummary


def follow_up_command(command: str, cluster: ClusterSummary) -> str:
    """Return a command for the same cluster: `kschedctl simulate -c prod.json.gz`.

    Adds no option for stdin or the default live cluster.
    """
    files = cluster.source if cluster.live_context is None else cluster.source[:-1]
    options = [f"-c {quote(file)}" for file in files if file != "-"]
    if cluster.live_context:
        options.append(f"--context {quote(cluster.live_context)}")
    options += ["--autoscale"] if cluster.scale_up and cluster.scale_up.counted else []
    return " ".join(["kschedctl", command, *options])
