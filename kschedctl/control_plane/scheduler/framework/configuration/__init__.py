"""KubeSchedulerConfiguration: strict decoding, merging, validation and expansion, as in kube-scheduler."""

from kschedctl.control_plane.scheduler.framework.configuration.effective_config import effective_configuration
from kschedctl.control_plane.scheduler.framework.configuration.error_path import field_path_from_error
from kschedctl.control_plane.scheduler.framework.configuration.inconsistencies import inconsistencies
from kschedctl.control_plane.scheduler.framework.configuration.load import load_configuration
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import (
    DefaultPreemptionArgs,
    NodeAffinityArgs,
    PodTopologySpreadArgs,
)
from kschedctl.control_plane.scheduler.framework.configuration.profile import Profile, SchedulerConfiguration
from kschedctl.control_plane.scheduler.framework.configuration.types import Extender

__all__ = [
    "DefaultPreemptionArgs",
    "Extender",
    "NodeAffinityArgs",
    "PodTopologySpreadArgs",
    "Profile",
    "SchedulerConfiguration",
    "effective_configuration",
    "field_path_from_error",
    "inconsistencies",
    "load_configuration",
]
