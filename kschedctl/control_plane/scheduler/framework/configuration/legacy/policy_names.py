"""The mapping from Policy predicates and priorities to current plugins."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

FILTERS_BY_PREDICATE: Final[Mapping[str, tuple[str, ...]]] = {
    "CheckNodeUnschedulable": ("NodeUnschedulable",),
    "CheckVolumeBinding": ("VolumeBinding",),
    "EvenPodsSpread": ("PodTopologySpread",),
    "GeneralPredicates": ("NodeResourcesFit", "NodeName", "NodePorts", "NodeAffinity"),
    "HostName": ("NodeName",),
    "MatchInterPodAffinity": ("InterPodAffinity",),
    "MatchNodeSelector": ("NodeAffinity",),
    "MaxCSIVolumeCountPred": ("NodeVolumeLimits",),
    "NoDiskConflict": ("VolumeRestrictions",),
    "NoVolumeZoneConflict": ("VolumeZone",),
    "PodFitsHostPorts": ("NodePorts",),
    "PodFitsPorts": ("NodePorts",),
    "PodFitsResources": ("NodeResourcesFit",),
    "PodToleratesNodeTaints": ("TaintToleration",),
}
"""The Filter plugins that implement each predicate."""

REPLACED_PREDICATES: Final[Mapping[str, tuple[str, str]]] = {
    "CheckNodeCondition": ("TaintToleration", "node conditions are now taints"),
    "CheckNodeDiskPressure": ("TaintToleration", "node conditions are now taints"),
    "CheckNodeMemoryPressure": ("TaintToleration", "node conditions are now taints"),
    "CheckNodePIDPressure": ("TaintToleration", "node conditions are now taints"),
    "MaxAzureDiskVolumeCount": ("NodeVolumeLimits", "it counts such volumes by their CSI driver"),
    "MaxCinderVolumeCount": ("NodeVolumeLimits", "it counts such volumes by their CSI driver"),
    "MaxEBSVolumeCount": ("NodeVolumeLimits", "it counts such volumes by their CSI driver"),
    "MaxGCEPDVolumeCount": ("NodeVolumeLimits", "it counts such volumes by their CSI driver"),
    "PodToleratesNodeNoExecuteTaints": ("TaintToleration", "it handles all taint effects"),
}
"""For each predicate without a direct equivalent, the replacement plugin and an explanation."""

MANDATORY_PREDICATES: Final = frozenset({"CheckNodeUnschedulable", "PodToleratesNodeTaints"})
"""Predicates that a Policy could not disable."""

DEFAULT_PREDICATES: Final = (
    "CheckNodeUnschedulable",
    "CheckVolumeBinding",
    "EvenPodsSpread",
    "GeneralPredicates",
    "MatchInterPodAffinity",
    "MaxCSIVolumeCountPred",
    "NoDiskConflict",
    "NoVolumeZoneConflict",
    "PodToleratesNodeTaints",
)
"""The defaults for `predicates`, omitting those that MaxCSIVolumeCountPred replaces."""

SCORE_PLUGIN_BY_PRIORITY: Final[Mapping[str, str]] = {
    "BalancedResourceAllocation": "NodeResourcesBalancedAllocation",
    "EvenPodsSpreadPriority": "PodTopologySpread",
    "ImageLocalityPriority": "ImageLocality",
    "InterPodAffinityPriority": "InterPodAffinity",
    "NodeAffinityPriority": "NodeAffinity",
    "SelectorSpreadPriority": "PodTopologySpread",
    "ServiceSpreadingPriority": "PodTopologySpread",
    "TaintTolerationPriority": "TaintToleration",
}
"""The Score plugin that implements each priority."""

STRATEGY_BY_PRIORITY: Final[Mapping[str, str]] = {
    "LeastRequestedPriority": "LeastAllocated",
    "MostRequestedPriority": "MostAllocated",
    "RequestedToCapacityRatio": "RequestedToCapacityRatio",
    "RequestedToCapacityRatioPriority": "RequestedToCapacityRatio",
}
"""The NodeResourcesFit scoring strategy that implements each priority."""

SELECTOR_SPREAD_PRIORITIES: Final = frozenset({"SelectorSpreadPriority", "ServiceSpreadingPriority"})
"""Priorities that are replaced by the default constraints of PodTopologySpread."""

REMOVED_PRIORITIES: Final[Mapping[str, str]] = {
    "NodePreferAvoidPodsPriority": "NodePreferAvoidPods",
    "ResourceLimitsPriority": "NodeResourceLimits",
}
"""Priorities whose plugins have been removed."""

EQUAL_PRIORITY: Final = "EqualPriority"
"""The priority that scores all nodes equally."""

DEFAULT_PRIORITIES: Final[Mapping[str, int]] = {
    "BalancedResourceAllocation": 1,
    "EvenPodsSpreadPriority": 2,
    "ImageLocalityPriority": 1,
    "InterPodAffinityPriority": 1,
    "LeastRequestedPriority": 1,
    "NodeAffinityPriority": 1,
    "SelectorSpreadPriority": 1,
    "TaintTolerationPriority": 1,
}
"""The defaults for `priorities`, omitting NodePreferAvoidPodsPriority."""
