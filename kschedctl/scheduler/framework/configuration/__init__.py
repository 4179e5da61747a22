"""KubeSchedulerConfiguration: strict decoding, merging, validation and expansion, as in kube-scheduler."""

from kschedctl.scheduler.framework.configuration.effective_config import effective_configuration
from kschedctl.scheduler.framework.configuration.error_path import field_path_from_error
from kschedctl.scheduler.framework.configuration.inconsistencies import inconsistencies
from kschedctl.scheduler.framework.configuration.load import load_configuration
from kschedctl.scheduler.framework.configuration.plugin_args import (
    DefaultPreemptionArgs,
    DynamicResourcesArgs,
    InterPodAffinityArgs,
    NodeAffinityArgs,
    NodeResourcesBalancedAllocationArgs,
    NodeResourcesFitArgs,
    PluginArgs,
    PodTopologySpreadArgs,
    ResourceSpec,
    ScoringStrategy,
    UtilizationShapePoint,
    VolumeBindingArgs,
)
from kschedctl.scheduler.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.scheduler.framework.configuration.types import Extender, ManagedResource

__all__ = [
    "DefaultPreemptionArgs",
    "DynamicResourcesArgs",
    "Extender",
    "InterPodAffinityArgs",
    "ManagedResource",
    "NodeAffinityArgs",
    "NodeResourcesBalancedAllocationArgs",
    "NodeResourcesFitArgs",
    "PluginArgs",
    "PodTopologySpreadArgs",
    "Profile",
    "ResourceSpec",
    "SchedulerConfiguration",
    "ScoringStrategy",
    "UtilizationShapePoint",
    "VolumeBindingArgs",
    "effective_configuration",
    "field_path_from_error",
    "inconsistencies",
    "load_configuration",
]
