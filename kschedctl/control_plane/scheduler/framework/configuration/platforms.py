"""The scheduler configuration of a managed platform."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import MOST_ALLOCATED, NodeResourcesFitArgs
from kschedctl.control_plane.scheduler.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.platforms import AksScheduler, OpenShiftScheduler
from kschedctl.products.platforms import AKS, FARGATE_SCHEDULER, GKE_BIN_PACKING, OPENSHIFT, Platform
from kschedctl.sources.files.content import Input
from kschedctl.sources.parsing.document import Document, read_documents
from kschedctl.sources.validation.auxiliary_objects import embedded_configuration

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


def find_platform_configuration(platform: Platform, objects: Sequence[TopLevel]) -> tuple[str, Document] | None:
    """Return the name of the cluster object that configures the scheduler, and that configuration."""
    if platform not in (OPENSHIFT, AKS):
        return None
    config_object_type = OpenShiftScheduler if platform == OPENSHIFT else AksScheduler
    for api_object in objects:
        if type(api_object) is config_object_type and (raw_config := _configuration_from_object(api_object)):
            origin = f"{api_object.kind}/{api_object.name}"
            (document,) = read_documents(Input.from_bytes(origin, json.dumps(raw_config, default=str).encode()))
            return origin, document
    return None


def _configuration_from_object(obj: TopLevel) -> dict[str, Any]:
    if isinstance(obj, OpenShiftScheduler) and obj.name == "cluster" and obj.spec.profile in _OPENSHIFT_PROFILES:
        return {**_TYPE_META, "profiles": [_OPENSHIFT_PROFILES[obj.spec.profile]]}
    if not isinstance(obj, AksScheduler) or obj.name != "upstream":
        return {}
    raw_config = embedded_configuration(obj.spec.raw_config)
    if not raw_config:
        return {}
    profiles = [
        {"schedulerName": DEFAULT_SCHEDULER} | raw_profile if isinstance(raw_profile, dict) else raw_profile
        for raw_profile in raw_config.get("profiles") or ()
    ]
    names = [profile["schedulerName"] for profile in profiles if isinstance(profile, dict)]
    profiles += [{"schedulerName": name} for name in (DEFAULT_SCHEDULER, *AKS.schedulers) if name not in names]
    return raw_config | {"profiles": profiles}


def with_platform_profiles(configuration: SchedulerConfiguration, platform: Platform) -> SchedulerConfiguration:
    """Serve the platform's scheduler names with copies of the default profile, unless they have their own."""
    profiles = {profile.scheduler_name: profile for profile in configuration.profiles}
    missing_schedulers = [name for name in platform.schedulers if name not in profiles and name != FARGATE_SCHEDULER]
    if not missing_schedulers or DEFAULT_SCHEDULER not in profiles:
        return configuration
    for scheduler_name in missing_schedulers:
        profiles[scheduler_name] = replace(profiles[DEFAULT_SCHEDULER], scheduler_name=scheduler_name)
        if scheduler_name == GKE_BIN_PACKING and configuration.origin is None:
            profiles[scheduler_name] = _with_bin_packing(profiles[scheduler_name])
    return replace(configuration, profiles=tuple(profiles.values()))


def _with_bin_packing(profile: Profile) -> Profile:
    fit_args = profile.args(_FIT_PLUGIN)
    if not isinstance(fit_args, NodeResourcesFitArgs):
        return profile
    fit_args = replace(fit_args, scoring_strategy=replace(fit_args.scoring_strategy, type=MOST_ALLOCATED))
    return replace(profile, plugin_args={**profile.plugin_args, _FIT_PLUGIN: fit_args})
