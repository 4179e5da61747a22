"""Detect from the messages on pending pods that the cluster's scheduler is not configured as assumed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.scheduler.framework.configuration import NodeAffinityArgs, PodTopologySpreadArgs, Profile
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.recorded_message import filter_reasons, recorded_scheduler_message
from kschedctl.control_plane.scheduler.plugins.node_affinity import REASON_ENFORCED
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import ClusterInput, CreatedPods
from kschedctl.objects.pod import Pod
from kschedctl.simulation.stages import Stage

SCHEDULER_DIFFERS = register(
    "scheduler-differs",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The cluster's scheduler reported a reason that the assumed configuration cannot produce.",
    "the cluster's scheduler is configured differently",
    "Run this again with --scheduler-config and the cluster's KubeSchedulerConfiguration file",
    excuse=Excuse.SHARED,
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
def contradicted_schedulers(created: CreatedPods) -> Iterator[Finding]:
    """Report each scheduler of the pods whose own messages contradict the configuration."""
    for scheduler_name, finding in created.cluster.cached(_mismatch_by_scheduler).items():
        if any(pod_record.pod.spec.scheduler_name == scheduler_name for pod_record in created.pods):
            yield finding


def _mismatch_by_scheduler(cluster: ClusterInput) -> dict[str, Finding]:
    """Return a finding by scheduler name if that scheduler recorded a reason that its profile cannot produce."""
    configuration = cluster.scheduler
    profile_by_name = {profile.scheduler_name: profile for profile in configuration.profiles}
    finding_by_scheduler: dict[str, Finding] = {}
    for pod in cluster.objects:
        if not isinstance(pod, Pod) or pod.spec.node_name or pod.is_terminal:
            continue
        scheduler_name = pod.spec.scheduler_name or "default-scheduler"
        if scheduler_name in finding_by_scheduler or scheduler_name not in profile_by_name:
            continue
        profile = profile_by_name[scheduler_name]
        for reason in filter_reasons(recorded_scheduler_message(pod) or ""):
            if not _can_produce_reason(profile, pod, reason, has_extenders=bool(configuration.extenders)):
                finding_by_scheduler[scheduler_name] = SCHEDULER_DIFFERS.finding(
                    f"the cluster's {scheduler_name} is configured differently from the simulated one",
                    evidence=[
                        f'It reported "{reason}" for {pod.full_name}, which the assumed configuration cannot produce.'
                    ],
                )
    return finding_by_scheduler


def _can_produce_reason(profile: Profile, pod: Pod, reason: str, *, has_extenders: bool) -> bool:
    filter_plugins = profile.plugins(ExtensionPoint.FILTER)
    plugin = next((plugin_name for plugin_name, prefixes in _PREFIXES.items() if reason.startswith(prefixes)), None)
    if plugin is None:
        has_custom_filters = has_extenders or any(plugin_name not in IN_TREE for plugin_name in filter_plugins)
        return has_custom_filters or any(keyword in reason.lower() for keyword in _FREE_FORM)
    if plugin not in filter_plugins:
        return False
    plugin_args = profile.args(plugin)
    if reason.startswith(REASON_ENFORCED):
        affinity = plugin_args.added_affinity if isinstance(plugin_args, NodeAffinityArgs) else None
        return affinity is not None and affinity.required_during_scheduling_ignored_during_execution is not None
    if isinstance(plugin_args, PodTopologySpreadArgs):
        constraints = pod.spec.topology_spread_constraints or plugin_args.default_constraints or ()
        return any(constraint.when_unsatisfiable == "DoNotSchedule" for constraint in constraints)
    return True
