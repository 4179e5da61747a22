"""The registry of in-tree plugins."""

from __future__ import annotations

from typing import Final

from kschedctl.scheduler.framework.registry import Registry
from kschedctl.scheduler.plugins.default_binder import DefaultBinder
from kschedctl.scheduler.plugins.default_preemption import DefaultPreemption
from kschedctl.scheduler.plugins.deferred_pod_scheduling import DeferredPodScheduling
from kschedctl.scheduler.plugins.dynamic_resources import DynamicResources
from kschedctl.scheduler.plugins.gang_scheduling import GangScheduling
from kschedctl.scheduler.plugins.image_locality import ImageLocality
from kschedctl.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from kschedctl.scheduler.plugins.node_affinity import NodeAffinity
from kschedctl.scheduler.plugins.node_declared_features import NodeDeclaredFeatures
from kschedctl.scheduler.plugins.node_name import NodeName
from kschedctl.scheduler.plugins.node_ports import NodePorts
from kschedctl.scheduler.plugins.node_resources_balanced_allocation import NodeResourcesBalancedAllocation
from kschedctl.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kschedctl.scheduler.plugins.node_volume_limits import NodeVolumeLimits
from kschedctl.scheduler.plugins.pod_group_pods_count import PodGroupPodsCount
from kschedctl.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.scheduler.plugins.priority_sort import PrioritySort
from kschedctl.scheduler.plugins.scheduling_gates import SchedulingGates
from kschedctl.scheduler.plugins.taint_toleration import TaintToleration
from kschedctl.scheduler.plugins.topology_placement_generator import TopologyPlacementGenerator
from kschedctl.scheduler.plugins.volume_binding import VolumeBinding
from kschedctl.scheduler.plugins.volume_restrictions import VolumeRestrictions
from kschedctl.scheduler.plugins.volume_zone import VolumeZone

IN_TREE: Final = Registry(
    (
        DefaultBinder,
        DefaultPreemption,
        DeferredPodScheduling,
        DynamicResources,
        GangScheduling,
        ImageLocality,
        InterPodAffinity,
        NodeAffinity,
        NodeDeclaredFeatures,
        NodeName,
        NodePorts,
        NodeResourcesBalancedAllocation,
        NodeResourcesFit,
        NodeUnschedulable,
        NodeVolumeLimits,
        PodGroupPodsCount,
        PodTopologySpread,
        PrioritySort,
        SchedulingGates,
        TaintToleration,
        TopologyPlacementGenerator,
        VolumeBinding,
        VolumeRestrictions,
        VolumeZone,
    )
)
"""Every in-tree plugin of any supported version."""
