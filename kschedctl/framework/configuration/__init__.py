"""KubeSchedulerConfiguration: strict decoding, merging, validation and expansion, as in kube-scheduler."""

from kschedctl.framework.configuration.effective_config import effective_configuration
from kschedctl.framework.configuration.error_path import field_path_from_error
from kschedctl.framework.configuration.inconsistencies import inconsistencies
from kschedctl.framework.configuration.load import load_configuration
from kschedctl.framework.configuration.plugin_args import (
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
from kschedctl.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.framework.configuration.types import Extender, ManagedResource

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
