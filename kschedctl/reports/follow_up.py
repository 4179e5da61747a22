"""Build follow-up commands that can be pasted into a shell."""

from __future__ import annotations

from shlex import quote

from kschedctl.reports.model import ClusterSummary


def follow_up_command(command: str, cluster: ClusterSummary) -> str:
    """Return a command for the same cluster: `kschedctl simulate -c prod.json.gz`.

    Adds no option for stdin or the default live cluster.
    """
    cluster_files = cluster.source if cluster.live_context is None else cluster.source[:-1]
    cluster_flags = [f"-c {quote(cluster_file)}" for cluster_file in cluster_files if cluster_file != "-"]
    if cluster.live_context:
        cluster_flags.append(f"--context {quote(cluster.live_context)}")
    cluster_flags += ["--autoscale"] if cluster.scale_up and cluster.scale_up.counted else []
    return " ".join(["kschedctl", command, *cluster_flags])
