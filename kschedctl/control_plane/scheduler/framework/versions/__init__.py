"""Differences between kube-scheduler releases, one file per version. No other code compares versions.

A `Version` holds feature gates, default plugins, and named `VersionBehavior` that the rest of the engine reads. To add
one, create `v1_NN.py` here and describe its changes from the previous version.
"""

from kschedctl.control_plane.scheduler.framework.versions.behavior import GroupCycle, ImageVolumes, VersionBehavior
from kschedctl.control_plane.scheduler.framework.versions.default_plugin import DefaultPlugin
from kschedctl.control_plane.scheduler.framework.versions.feature_gates import (
    FeatureGates,
    feature_gates,
    parse_feature_gates,
)
from kschedctl.control_plane.scheduler.framework.versions.supported import (
    DEFAULT,
    NEWEST,
    OLDEST,
    SUPPORTED,
    get_version,
    is_version,
    parse_version,
)
from kschedctl.control_plane.scheduler.framework.versions.version import Version

__all__ = [
    "DEFAULT",
    "NEWEST",
    "OLDEST",
    "SUPPORTED",
    "DefaultPlugin",
    "FeatureGates",
    "GroupCycle",
    "ImageVolumes",
    "Version",
    "VersionBehavior",
    "feature_gates",
    "get_version",
    "is_version",
    "parse_feature_gates",
    "parse_version",
]
