"""Checks for a simulated Kubernetes version that may not be the cluster's."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import ClusterInput
from kschedctl.objects.apps import Deployment
from kschedctl.products.add_on_versions import ADD_ONS
from kschedctl.scheduler.framework.versions import DEFAULT, is_version, parse_version
from kschedctl.simulation.stages import Stage

_DIFFERS: Final = "the cluster runs another version"
_COMPARE_VERSIONS: Final = "Check the Kubernetes changelog for scheduling changes between those two versions"
OTHER_VERSION = register(
    "other-version",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The cluster runs another Kubernetes version than the simulated one. A note for a newer add-on.",
    _DIFFERS,
    _COMPARE_VERSIONS,
)
UNKNOWN_VERSION = register(
    "unknown-version",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The Kubernetes version is not supported, so the nearest one was simulated.",
    "this Kubernetes version is not supported",
    _COMPARE_VERSIONS,
)
VERSION_ASSUMED = register(
    "version-assumed",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The input has no version, so that of the newest kubelet was simulated. A note if that version is supported.",
    _DIFFERS,
    "Pass the control plane's version, which kubectl version shows, with --kubernetes-version",
)


@runs_on(ClusterInput)
def simulated_version(cluster: ClusterInput) -> Iterator[Finding]:
    """Compare the simulated version with what the input says."""
    scheduler_version = cluster.scheduler.version
    kubelet_version = cluster.kubelet_version
    for version in (header.kubernetes_version for header in cluster.headers):
        if is_version(version) and not scheduler_version.matches_cluster_version(parse_version(version)):
            yield OTHER_VERSION.finding(f"the cluster runs {version}, but this result is for {scheduler_version}")
    evidence = [f"This result is for {scheduler_version}, the nearest supported version."]
    if scheduler_version.asked and kubelet_version:
        yield VERSION_ASSUMED.finding(
            f"the nodes run kubelet {kubelet_version}, which is not supported", evidence=evidence
        )
    elif scheduler_version.asked:
        yield UNKNOWN_VERSION.finding(f"Kubernetes {scheduler_version.asked} is not supported", evidence=evidence)
    elif kubelet_version and not DEFAULT.matches_cluster_version(scheduler_version):
        yield VERSION_ASSUMED.finding(
            f"the input has no version; assuming {kubelet_version}, that of the "
            "newest kubelet (see --kubernetes-version)",
            weight=Weight.NOTE,
        )


@runs_on(ClusterInput)
def add_on_versions(cluster: ClusterInput) -> Iterator[Finding]:
    """Note the add-ons that are newer than their ports. The checks of each know which changed defaults matter."""
    for add_on in ADD_ONS:
        if (version := add_on.version(cluster.session.cluster.objects.all(Deployment).values()))[:2] > add_on.ported:
            running, ported = (".".join(map(str, compared_version)) for compared_version in (version, add_on.ported))
            yield OTHER_VERSION.finding(f"{add_on.name} {running} is simulated as {ported}", weight=Weight.NOTE)
