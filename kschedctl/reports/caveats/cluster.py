"""Caveats about the cluster, the scheduler configuration and the manifests as a whole."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final

from kschedctl.cluster.state import ClusterState
from kschedctl.framework.configuration import SchedulerConfiguration
from kschedctl.framework.versions import Version, is_version, parse_version
from kschedctl.objects.kinds import KINDS, may_make_pods
from kschedctl.objects.phrases import names_text
from kschedctl.reports.caveats.custom_resources import KINDS_NOT_EVALUATED
from kschedctl.reports.caveats.dropped_annotations import dropped_annotations_caveats
from kschedctl.reports.caveats.missing_kinds import unread_versions
from kschedctl.reports.model import Caveat
from kschedctl.reports.sentences import listed
from kschedctl.scheduling.decision import Decision
from kschedctl.scheduling.node_search import sampling_target
from kschedctl.sources.completeness import PARTIAL_INPUT, left_out_note
from kschedctl.sources.podless_kinds import makes_no_pods
from kschedctl.sources.snapshot import Header
from kschedctl.whatif.manifests import Release

if TYPE_CHECKING:
    from kschedctl.sources.unknown_fields import UnknownField

OTHER_VERSION: Final = "other-version"
"""The caveat code for a simulated version that differs from the cluster's."""
_LISTED: Final = 3


def caveats_of(
    cluster: ClusterState,
    configuration: SchedulerConfiguration,
    headers: Sequence[Header] = (),
    *,
    extenders_called: bool = False,
) -> list[Caveat]:
    """Return the caveats that apply to every result for this cluster and configuration."""
    return [
        *(caveat for header in headers for caveat in _of_snapshot(header, configuration)),
        *_unknown_version(configuration.version),
        *_extenders(configuration, called=extenders_called),
        *_ignored(configuration),
        *dropped_annotations_caveats(configuration, headers, extenders_called=extenders_called),
        *_orphans(cluster),
    ]


def _of_snapshot(header: Header, configuration: SchedulerConfiguration) -> Iterator[Caveat]:
    """Yield a header's notes, and a caveat if its Kubernetes version is not the simulated one."""
    for note in header.notes:
        grave = note.code in PARTIAL_INPUT
        yield Caveat(code=note.code, message=note.text, may_change_answer=grave)
    running = header.kubernetes_version
    if is_version(running) and not configuration.version.answers_for(parse_version(running)):
        text = f"the cluster runs {running}; this result is for {configuration.version}"
        yield Caveat(code=OTHER_VERSION, message=text, may_change_answer=True)


def _unknown_version(version: Version) -> Iterator[Caveat]:
    if version.asked:
        text = (
            f"Kubernetes {version.asked} is not supported; this result is for {version}, "
            "the nearest supported version"
        )
        yield Caveat(code="unknown-version", message=text, may_change_answer=True)


def sampling_caveat(decision: Decision, percentage: int) -> Caveat | None:
    """Return a caveat if kube-scheduler would score only some of the feasible nodes.

    Args:
        decision: A decision that evaluated all nodes.
        percentage: The profile's percentageOfNodesToScore; 0 is adaptive.
    """
    nodes = decision.cluster.nodes.count
    target = sampling_target(nodes, percentage)
    if decision.feasible is None or len(decision.feasible) <= target:
        return None
    text = (
        f"kube-scheduler stops at {target} feasible nodes (percentageOfNodesToScore) and may not see the best; "
        f"this result scores all {len(decision.feasible)} (--sampling off)"
    )
    return Caveat(code="all-nodes-scored", message=text, may_change_answer=False)


def unsampled_note(nodes: int, percentage: int) -> str:
    """Return a note if percentageOfNodesToScore has no effect at this cluster size, or an empty string."""
    if not percentage or sampling_target(nodes, 1) < nodes:
        return ""
    return f"percentageOfNodesToScore: {percentage} has no effect on clusters with fewer than 100 nodes"


def _extenders(configuration: SchedulerConfiguration, *, called: bool) -> Iterator[Caveat]:
    urls = [extender.url_prefix for extender in configuration.extenders]
    binder = next((e.url_prefix for e in configuration.extenders if e.bind_verb), None)
    if called and binder is not None:
        text = f"extender {binder} was not called to bind the pod; a real binding could fail"
        yield Caveat(code="extender-bind-not-called", message=text, may_change_answer=False)
    if urls and not called:
        plural = "s" if len(urls) > 1 else ""
        text = f"extender{plural} {', '.join(urls)} configured but not called"
        yield Caveat(code="extenders-not-called", message=text, may_change_answer=True)


def _ignored(configuration: SchedulerConfiguration) -> Iterator[Caveat]:
    names = configuration.ignored_plugins
    if names:
        many = "s" if len(names) > 1 else ""
        text = f"ignored unknown plugin{many} in the configuration: {names_text(names, _LISTED)}"
        yield Caveat(code="plugins-ignored", message=text, may_change_answer=True)


def unread_versions_caveats(skipped: Mapping[tuple[str, str], int]) -> Iterator[Caveat]:
    """Yield a caveat for each relevant kind that the manifests use in an unsupported API version."""
    for _, text in unread_versions(skipped):
        yield Caveat(code="version-not-read", message=text, may_change_answer=True)


def foreign_kinds_caveat(skipped: Mapping[tuple[str, str], int]) -> Caveat | None:
    """Return a caveat for skipped custom resources, except those known to create no pods."""
    foreign = [
        f"{count} {kind} ({api_version})"
        for (api_version, kind), count in sorted(skipped.items())
        if may_make_pods(api_version, kind) and not makes_no_pods(api_version, kind)
        if not any(k.is_add_on and k.kind == kind and k.is_in_group_of(api_version) for k in KINDS)
    ]
    if not foreign:
        return None
    text = (
        f"pods created by these custom resources are not counted: {', '.join(foreign)} "
        "(describe them with --pod-templates)"
    )
    return Caveat(code=KINDS_NOT_EVALUATED, message=text, may_change_answer=True)


def custom_pods_caveat(release: Release) -> Caveat | None:
    """Return a caveat if pods were derived from the templates in custom resources."""
    owners = {
        (owner.api_version, owner.kind, made.namespace, owner.name)
        for made in release.held_templates
        if (owner := made.metadata.controller) is not None
    }
    if not owners:
        return None
    kinds = Counter((kind, api_version) for api_version, kind, *_ in owners)
    told = ", ".join(f"{count} {kind} ({version})" for (kind, version), count in sorted(kinds.items()))
    text = f"pods of {told} are derived from the manifests, assuming default operator settings"
    return Caveat(code="custom-pods", message=text, may_change_answer=False)


def left_out_caveat(directories: Sequence[str], *, of_cluster: bool = False) -> Caveat | None:
    """Return a caveat for unread subdirectories. `-R` applies only to manifests, so the fix differs."""
    if not directories:
        return None
    note = left_out_note(directories) if of_cluster else left_out_note(directories, "-R")
    return Caveat(code=note.code, message=note.text, may_change_answer=True)


def unknown_fields_caveat(fields: Sequence[UnknownField]) -> Caveat | None:
    """Return a caveat for unknown fields, since the evaluated pod may not be the intended one."""
    if not fields:
        return None
    entries = [f"{f.place.field} ({f.place.without_field}{f'; {f.hint}' if f.hint else ''})" for f in fields]
    text = f"ignored unknown fields that the API server would reject: {listed(entries, _LISTED + 1)}"
    return Caveat(code="unknown-fields", message=text, may_change_answer=True)


def _orphans(cluster: ClusterState) -> Iterator[Caveat]:
    """Yield a caveat for pods bound to unknown nodes; kube-scheduler ignores them too."""
    node = cluster.pods.node
    lost = sorted({r.pod.node_name for r in cluster.pods.records if r.pod.node_name and node[r.id] < 0})
    if lost:
        nodes = names_text(lost, _LISTED)
        text = f"ignored pods bound to nodes that are not in the input ({nodes})"
        yield Caveat(code="pods-on-unknown-nodes", message=text, may_change_answer=False)
