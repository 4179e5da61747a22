"""Detect from the messages on pending pods that the cluster's scheduler is not configured as assumed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    ClusterInput,
    CreatedPods,
)
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.framework.configuration import (
    NodeAffinityArgs,
    PodTopologySpreadArgs,
    Profile,
)
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.recorded_message import filter_reasons, recorded_scheduler_message
from kschedctl.scheduler.plugins.node_affinity import REASON_ENFORCED
from kschedctl.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.stages import Stage

SCHEDULER_DIFFERS = register(
    "scheduler-differs",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The cluster's scheduler reported a reason that the assumed configuration cannot produce.",
    "the cluster's scheduler is configured differently",
    "Pass the cluster's KubeSchedulerConfiguration with --scheduler-config FILE",
)

_PREFIXES: Final = {
    "NodeResourcesFit": ("Insufficient ", "Too many pods"),
    "NodeAffinity": (
        "node(s) didn't match Pod's node affinity",
        "node(s) didn't match node selector",
        REASON_ENFORCED,
        "pod affinity terms conflict",
    ),
    "TaintToleration": ("node(s) had untolerated taint", "node(s) had taint"),
    "NodeUnschedulable": ("node(s) were unschedulable",),
    "NodeName": ("node(s) didn't match the requested",),
    "NodePorts": ("node(s) didn't have free ports",),
    "NodeDeclaredFeatures": ("node(s) didn't match Pod's required features",),
    "PodTopologySpread": ("node(s) didn't match pod topology spread",),
    "InterPodAffinity": (
        "node(s) didn't match pod affinity",
        "node(s) didn't match pod anti-affinity",
        "node(s) didn't satisfy existing pods",
    ),
}
"""How the reasons of in-tree filters begin, in current and earlier versions."""
_FREE_FORM: Final = (
    "volume",
    "pvc",
    "storage",
    "disk",
    "csi",
    "claim",
    "device",
    "resourceslice",
    "pod level",
    "satisfy plugin",
    "prefilter",
    "placement",
    "declared feature",
)
"""Words that mark the other in-tree reasons, whose text varies."""


@runs_on(CreatedPods)
def contradicted_schedulers(new: CreatedPods) -> Iterator[Finding]:
    """Report each scheduler of the pods whose own messages contradict the configuration."""
    for name, finding in new.cluster.cached(_mismatches).items():
        if any(record.pod.spec.scheduler_name == name for record in new.pods):
            yield finding


def _mismatches(cluster: ClusterInput) -> dict[str, Finding]:
    """Return a finding by scheduler name if that scheduler recorded a reason that its profile cannot produce."""
    configuration = cluster.scheduler
    profiles = {profile.scheduler_name: profile for profile in configuration.profiles}
    findings: dict[str, Finding] = {}
    for pod in cluster.objects:
        if not isinstance(pod, Pod) or pod.spec.node_name or pod.is_terminal:
            continue
        name = pod.spec.scheduler_name or "default-scheduler"
        if name in findings or name not in profiles:
            continue
        for reason in filter_reasons(recorded_scheduler_message(pod) or ""):
            if not _can_produce(profiles[name], pod, reason, extenders=bool(configuration.extenders)):
                message = (
                    f'{name} reported "{reason}" for {pod.full_name}, which the assumed configuration cannot '
                    "produce; pass the cluster's with --scheduler-config"
                )
                findings[name] = SCHEDULER_DIFFERS.finding(message)
    return findings


def _can_produce(profile: Profile, pod: Pod, reason: str, *, extenders: bool) -> bool:
    filters = profile.plugins(ExtensionPoint.FILTER)
    plugin = next((name for name, prefixes in _PREFIXES.items() if reason.startswith(prefixes)), None)
    if plugin is None:
        custom = extenders or any(name not in IN_TREE for name in filters)
        return custom or any(word in reason.lower() for word in _FREE_FORM)
    if plugin not in filters:
        return False
    args = profile.args(plugin)
    if reason.startswith(REASON_ENFORCED):
        added = args.added_affinity if isinstance(args, NodeAffinityArgs) else None
        return added is not None and added.required_during_scheduling_ignored_during_execution is not None
    if isinstance(args, PodTopologySpreadArgs):
        constraints = pod.spec.topology_spread_constraints or args.default_constraints or ()
        return any(constraint.when_unsatisfiable == "DoNotSchedule" for constraint in constraints)
    return True
