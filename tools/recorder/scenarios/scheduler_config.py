"""Scenarios of other categories under a random KubeSchedulerConfiguration."""

from __future__ import annotations

from collections.abc import Sequence

from tools.recorder.scenarios import (
    api,
    constraints,
    device_claims,
    draw,
    node_filters,
    pod_resources,
    pod_topology,
    preemption,
    sequences,
    volume_binding,
)
from tools.recorder.scenarios.api import (
    HOSTNAME,
    ZONE,
    Json,
)
from tools.recorder.scenarios.draw import APPS
from tools.recorder.scenarios.rng import Rng

_BASIC_GENERATORS = (
    node_filters.node_constraints,
    pod_resources.request_arithmetic,
    pod_topology.topology_spread,
    pod_topology.pod_affinity,
)
_STRATEGIES = ("LeastAllocated", "MostAllocated", "RequestedToCapacityRatio")
_PRE_FILTER_PLUGINS = (
    "NodeAffinity",
    "NodePorts",
    "NodeResourcesFit",
    "PodTopologySpread",
    "InterPodAffinity",
    "VolumeBinding",
    "VolumeRestrictions",
    "VolumeZone",
    "NodeVolumeLimits",
    "DynamicResources",
)
_FILTER_PLUGINS = (
    "NodeUnschedulable",
    "NodeName",
    "TaintToleration",
    "NodeAffinity",
    "NodePorts",
    "NodeResourcesFit",
    "VolumeRestrictions",
    "NodeVolumeLimits",
    "VolumeBinding",
    "VolumeZone",
    "PodTopologySpread",
    "InterPodAffinity",
    "DynamicResources",
)
_PRE_SCORE_PLUGINS = (
    "TaintToleration",
    "NodeAffinity",
    "NodeResourcesFit",
    "VolumeBinding",
    "PodTopologySpread",
    "InterPodAffinity",
    "NodeResourcesBalancedAllocation",
)
_EXTENSION_POINTS = (
    ("preFilter", _PRE_FILTER_PLUGINS),
    ("filter", _FILTER_PLUGINS),
    ("preScore", _PRE_SCORE_PLUGINS),
    ("score", (*_PRE_SCORE_PLUGINS, "ImageLocality", "DynamicResources")),
)


def common_settings(rng: Rng) -> Json:
    """Cover scoring strategies, plugin weights, plugin arguments, and a bin-packing profile."""
    scenario = rng.choice(_BASIC_GENERATORS)(rng)
    args = api.typed_args(_common_args(rng))
    profiles = [api.profile(_common_plugins(rng), args)]
    if rng.chance(0.2):
        profiles.append(
            api.profile(args=api.fit_args("MostAllocated", [{"name": "cpu", "weight": 1}]), name="binpack")
        )
    scenario["config"] = api.config(*profiles)
    for pod in scenario["pods"]:
        if rng.chance(0.12):
            pod["spec"]["schedulerName"] = rng.pick("binpack", "other")
    return scenario


def _balanced_args(resources: list[str]) -> Json:
    return {"NodeResourcesBalancedAllocation": {"resources": [{"name": name, "weight": 1} for name in resources]}}


def _common_fit_args(rng: Rng) -> Json:
    strategy = rng.choice(_STRATEGIES)
    names = rng.subset(["cpu", "memory", "nvidia.com/gpu", "ephemeral-storage"], 1, 3)
    resources = [{"name": name, "weight": rng.pick(1, 3, 5)} for name in names]
    shape = None
    if strategy == "RequestedToCapacityRatio":
        # The set order decides between scores for one utilization. PYTHONHASHSEED does not affect integers.
        samples = {(rng.pick(0, 20, 50, 70, 100), rng.randint(0, 10)) for _ in range(3)}
        shape = api.score_shape(dict(sorted(samples, key=lambda sample: sample[0])))
    args = api.fit_args(strategy, resources, shape)
    if rng.chance(0.2):
        args["NodeResourcesFit"]["ignoredResources"] = ["nvidia.com/gpu"]
    return args


def _common_args(rng: Rng) -> Json:
    args = _common_fit_args(rng) if rng.chance(0.45) else {}
    if rng.chance(0.2):
        args |= _balanced_args(rng.subset(["cpu", "memory", "ephemeral-storage", "nvidia.com/gpu"], 1))
    if rng.chance(0.25):
        args["InterPodAffinity"] = {
            "hardPodAffinityWeight": rng.pick(0, 1, 50, 100),
            "ignorePreferredTermsOfExistingPods": rng.chance(0.4),
        }
    if rng.chance(0.25):
        constraint = api.spread(rng.pick(1, 2), ZONE, rng.pick("ScheduleAnyway", "DoNotSchedule"))
        args["PodTopologySpread"] = {"defaultingType": "List", "defaultConstraints": [constraint]}
    if rng.chance(0.2) and (affinity := constraints.node_affinity(rng)):
        args["NodeAffinity"] = {"addedAffinity": affinity}
    return args


def _common_plugins(rng: Rng) -> Json:
    if rng.chance(0.5):
        disabled = rng.subset(
            ["ImageLocality", "NodeResourcesBalancedAllocation", "PodTopologySpread", "TaintToleration"], 0, 2
        )
        if rng.chance(0.4):
            reweighted = rng.pick("NodeResourcesFit", "NodeAffinity", "InterPodAffinity")
            return {"score": api.disable(*disabled, reweighted) | api.enable(reweighted, rng.pick(1, 4, 10))}
        return {"score": api.disable(*disabled)}
    if rng.chance(0.15):
        return {
            "multiPoint": api.disable(
                rng.pick("TaintToleration", "NodePorts", "DefaultPreemption", "InterPodAffinity")
            )
        }
    if rng.chance(0.1):
        return {"multiPoint": api.enable("TaintToleration", 9)}
    if rng.chance(0.1):
        enabled = [{"name": "NodeResourcesFit", "weight": 2}, {"name": "ImageLocality", "weight": 1}]
        return {"score": api.disable("*") | rng.optional(0.5, enabled=enabled)}
    return {}


def unusual_settings(rng: Rng) -> Json:
    """Cover up to three profiles, with plugins that are enabled at only some of their extension points."""
    generators = [*_BASIC_GENERATORS, volume_binding.volumes, preemption.basic, sequences.mixed, device_claims.basic]
    scenario = rng.choice(generators)(rng)
    names = ["default-scheduler", "second", "third"]
    profiles = [
        api.profile(_unusual_plugins(rng), api.typed_args(_unusual_args(rng)), name)
        for name in names[: rng.pick(1, 1, 2, 3)]
    ]
    scenario["config"] = api.config(*profiles)
    for pod in scenario["pods"]:
        if rng.chance(0.4):
            pod["spec"]["schedulerName"] = rng.choice(names)
    if rng.chance(0.4):
        scenario["objects"].append(api.service("svc", {"app": rng.choice(APPS)}))
    return scenario


def _plugin_set(rng: Rng, point: str, plugins: Sequence[str]) -> Json:
    disabled = rng.subset(plugins, 1, 3)
    if not rng.chance(0.3):
        return api.disable(*disabled)
    enabled = rng.choice(plugins)
    weight = rng.pick(1, 2, 7, 100) if point == "score" else None
    if enabled not in disabled and rng.chance(0.7):
        disabled.append(enabled)
    return api.disable(*disabled) | api.enable(enabled, weight)


def _unusual_plugins(rng: Rng) -> Json:
    plugins = {point: _plugin_set(rng, point, names) for point, names in _EXTENSION_POINTS if rng.chance(0.3)}
    if rng.chance(0.12):
        plugins["postFilter"] = api.disable(rng.pick("*", "DefaultPreemption", "DynamicResources"))
    if rng.chance(0.12):
        plugins["preEnqueue"] = api.disable("SchedulingGates")
    if rng.chance(0.1):
        minimal = api.named(
            "PrioritySort", "DefaultBinder", "NodeResourcesFit", "TaintToleration", "DefaultPreemption"
        )
        plugins["multiPoint"] = api.disable("*") | {"enabled": minimal}
    elif rng.chance(0.1):
        plugins["multiPoint"] = api.enable(
            rng.pick("NodeResourcesFit", "InterPodAffinity", "ImageLocality"), rng.pick(3, 11)
        )
    return plugins


def _unusual_fit_args(rng: Rng) -> Json:
    strategy = rng.choice(_STRATEGIES)
    names = [
        "cpu",
        "memory",
        "nvidia.com/gpu",
        "example.com/fpga",
        "ephemeral-storage",
        "hugepages-2Mi",
        "smarter-devices/fuse",
    ]
    resources = [{"name": name, "weight": rng.pick(1, 2, 5, 100)} for name in rng.subset(names, 1, 4)]
    shape = None
    if strategy == "RequestedToCapacityRatio":
        utilizations = sorted(rng.subset(range(101), 1, 4))
        shape = api.score_shape({utilization: rng.randint(0, 10) for utilization in utilizations})
    args = api.fit_args(strategy, resources, shape)
    if rng.chance(0.3):
        args["NodeResourcesFit"]["ignoredResources"] = rng.subset(draw.EXTENDED_RESOURCES, 1, 2)
    if rng.chance(0.3):
        args["NodeResourcesFit"]["ignoredResourceGroups"] = rng.subset(
            ["nvidia.com", "example.com", "smarter-devices"], 1, 2
        )
    return args


def _spread_defaults(rng: Rng) -> Json:
    roll = rng.random()
    if roll < 0.3:
        return {"defaultingType": "System"}
    if roll < 0.45:
        return {"defaultingType": "List"}
    keys = rng.subset([ZONE, HOSTNAME, "disk", "missing"], 1, 2)
    defaults = [api.spread(rng.pick(1, 2, 5), key, rng.pick("ScheduleAnyway", "DoNotSchedule")) for key in keys]
    return {"defaultingType": "List", "defaultConstraints": defaults}


def _unusual_args(rng: Rng) -> Json:
    args = _unusual_fit_args(rng) if rng.chance(0.5) else {}
    if rng.chance(0.25):
        args |= _balanced_args(
            rng.subset(["cpu", "memory", "ephemeral-storage", "nvidia.com/gpu", "example.com/fpga"], 1, 3)
        )
    if rng.chance(0.3):
        args["InterPodAffinity"] = {
            "hardPodAffinityWeight": rng.pick(0, 1, 33, 100),
            "ignorePreferredTermsOfExistingPods": rng.chance(0.5),
        }
    if rng.chance(0.35):
        args["PodTopologySpread"] = _spread_defaults(rng)
    if rng.chance(0.3) and (affinity := constraints.node_affinity(rng)):
        args["NodeAffinity"] = {"addedAffinity": affinity}
    if rng.chance(0.15):
        args["DefaultPreemption"] = {
            "minCandidateNodesPercentage": rng.pick(0, 10, 100),
            "minCandidateNodesAbsolute": rng.pick(1, 100),
        }
    return args
