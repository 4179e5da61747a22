"""The scheduler configuration of a managed platform."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.platforms import (
    AKS,
    FARGATE_SCHEDULER,
    GKE_BIN_PACKING,
    OPENSHIFT,
    AksScheduler,
    OpenShiftScheduler,
    Platform,
)
from kschedctl.scheduler.framework.configuration.plugin_args import MOST_ALLOCATED, NodeResourcesFitArgs
from kschedctl.scheduler.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.sources.auxiliary_objects import embedded_configuration
from kschedctl.sources.content import Input
from kschedctl.sources.document import Document, read_documents

_FIT_PLUGIN: Final = "NodeResourcesFit"
_TYPE_META: Final = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
_OPENSHIFT_PROFILES: Final[dict[str, dict[str, Any]]] = {
    "HighNodeUtilization": {
        "pluginConfig": [{"name": _FIT_PLUGIN, "args": {"scoringStrategy": {"type": MOST_ALLOCATED}}}],
        "plugins": {
            "score": {
                "disabled": [{"name": "NodeResourcesBalancedAllocation"}],
                "enabled": [{"name": _FIT_PLUGIN, "weight": 5}],
            }
        },
    },
    "NoScoring": {"plugins": {point: {"disabled": [{"name": "*"}]} for point in ("preScore", "score")}},
}
"""LowNodeUtilization equals the upstream defaults."""


def find_platform_configuration(
    platform: Platform, objects: Sequence[TopLevel]
) -> tuple[str, Document] | None:
    """Return the name of the cluster object that configures the scheduler, and that configuration."""
    if platform not in (OPENSHIFT, AKS):
        return None
    kind = OpenShiftScheduler if platform == OPENSHIFT else AksScheduler
    for obj in objects:
        if type(obj) is kind and (data := _configuration_from_object(obj)):
            origin = f"{obj.kind}/{obj.name}"
            (document,) = read_documents(Input.from_bytes(origin, json.dumps(data, default=str).encode()))
            return origin, document
    return None


def _configuration_from_object(obj: TopLevel) -> dict[str, Any]:
    if (
        isinstance(obj, OpenShiftScheduler)
        and obj.name == "cluster"
        and obj.spec.profile in _OPENSHIFT_PROFILES
    ):
        return {**_TYPE_META, "profiles": [_OPENSHIFT_PROFILES[obj.spec.profile]]}
    if (
        isinstance(obj, AksScheduler)
        and obj.name == "upstream"
        and (data := embedded_configuration(obj.spec.raw_config))
    ):
        profiles = [
            {"schedulerName": DEFAULT_SCHEDULER} | p if isinstance(p, dict) else p
            for p in data.get("profiles") or ()
        ]
        scheduler_names = [profile["schedulerName"] for profile in profiles if isinstance(profile, dict)]
        profiles += [
            {"schedulerName": name}
            for name in (DEFAULT_SCHEDULER, *AKS.schedulers)
            if name not in scheduler_names
        ]
        return data | {"profiles": profiles}
    return {}


def with_platform_profiles(
    configuration: SchedulerConfiguration, platform: Platform
) -> SchedulerConfiguration:
    """Serve the platform's scheduler names with copies of the default profile, unless they have their own."""
    profiles = {profile.scheduler_name: profile for profile in configuration.profiles}
    names = [name for name in platform.schedulers if name not in profiles and name != FARGATE_SCHEDULER]
    if not names or DEFAULT_SCHEDULER not in profiles:
        return configuration
    for name in names:
        profiles[name] = replace(profiles[DEFAULT_SCHEDULER], scheduler_name=name)
        if name == GKE_BIN_PACKING and configuration.origin is None:
            profiles[name] = _with_bin_packing(profiles[name])
    return replace(configuration, profiles=tuple(profiles.values()))


def _with_bin_packing(profile: Profile) -> Profile:
    args = profile.args(_FIT_PLUGIN)
    if not isinstance(args, NodeResourcesFitArgs):
        return profile
    args = replace(args, scoring_strategy=replace(args.scoring_strategy, type=MOST_ALLOCATED))
    return replace(profile, plugin_args={**profile.plugin_args, _FIT_PLUGIN: args})
