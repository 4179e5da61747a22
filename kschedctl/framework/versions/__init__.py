"""Differences between kube-scheduler releases, one file per version. No other code compares versions.

A `Version` holds feature gates, default plugins, and named `Facts` that the rest of the engine reads. To add
one, create `v1_NN.py` here and describe its changes from the previous version.
"""

from kschedctl.framework.versions.default_plugin import DefaultPlugin
from kschedctl.framework.versions.facts import Facts, GroupCycle, ImageVolumes
from kschedctl.framework.versions.feature_gates import FeatureGates, feature_gates, parse_feature_gates
from kschedctl.framework.versions.gates import FeatureGate, PreRelease
from kschedctl.framework.versions.known import (
    DEFAULT,
    NEWEST,
    OLDEST,
    SUPPORTED,
    is_version,
    parse_version,
    version_of,
)
from kschedctl.framework.versions.version import Version

__all__ = [
    "DEFAULT",
    "NEWEST",
    "OLDEST",
    "SUPPORTED",
    "DefaultPlugin",
    "Facts",
    "FeatureGate",
    "FeatureGates",
    "GroupCycle",
    "ImageVolumes",
    "PreRelease",
    "Version",
    "feature_gates",
    "is_version",
    "parse_feature_gates",
    "parse_version",
    "version_of",
]
