"""Checks for a simulated Kubernetes version that may not be the cluster's."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    ClusterInput,
)
from kschedctl.scheduler.framework.versions import DEFAULT, is_version, parse_version
from kschedctl.simulation.stages import Stage

_DIFFERS: Final = "the cluster runs another version"
OTHER_VERSION = register(
    "other-version",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The cluster runs another Kubernetes version than the simulated one.",
    _DIFFERS,
)
UNKNOWN_VERSION = register(
    "unknown-version",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The Kubernetes version is not supported, so the nearest one was simulated.",
    _DIFFERS,
)
VERSION_ASSUMED = register(
    "version-assumed",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The input has no version, so that of the newest kubelet was simulated. A note if that version is supported.",
    _DIFFERS,
)


@runs_on(ClusterInput)
def simulated_version(cluster: ClusterInput) -> Iterator[Finding]:
    """Compare the simulated version with what the input says."""
    version, kubelet = cluster.scheduler.version, cluster.kubelet_version
    for running in (header.kubernetes_version for header in cluster.headers):
        if is_version(running) and not version.matches_cluster_version(parse_version(running)):
            yield OTHER_VERSION.finding(f"the cluster runs {running}; this result is for {version}")
    nearest = f"is not supported; this result is for {version}, the nearest supported version"
    if version.asked and kubelet:
        yield VERSION_ASSUMED.finding(f"the nodes run kubelet {kubelet}, which {nearest}")
    elif version.asked:
        yield UNKNOWN_VERSION.finding(f"Kubernetes {version.asked} {nearest}")
    elif kubelet and not DEFAULT.matches_cluster_version(version):
        yield VERSION_ASSUMED.finding(
            f"the input has no version; assuming {kubelet}, that of the newest kubelet (see --kubernetes-version)",
            weight=Weight.NOTE,
        )
