"""The registry of in-tree plugins."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.plugins.default_binder import DefaultBinder
from kschedctl.control_plane.scheduler.plugins.default_preemption import DefaultPreemption
from kschedctl.control_plane.scheduler.plugins.deferred_pod_scheduling import DeferredPodScheduling
from kschedctl.control_plane.scheduler.plugins.dynamic_resources import DynamicResources
from kschedctl.control_plane.scheduler.plugins.gang_scheduling import GangScheduling
from kschedctl.control_plane.scheduler.plugins.image_locality import ImageLocality
from kschedctl.control_plane.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from kschedctl.control_plane.scheduler.plugins.node_affinity import NodeAffinity
from kschedctl.control_plane.scheduler.plugins.node_declared_features import NodeDeclaredFeatures
from kschedctl.control_plane.scheduler.plugins.node_name import NodeName
from kschedctl.control_plane.scheduler.plugins.node_ports import NodePorts
from kschedctl.control_plane.scheduler.plugins.node_resources_balanced_allocation import (
    NodeResourcesBalancedAllocation,
)
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.control_plane.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kschedctl.control_plane.scheduler.plugins.node_volume_limits import NodeVolumeLimits
from kschedctl.control_plane.scheduler.plugins.pod_group_pods_count import PodGroupPodsCount
from kschedctl.control_plane.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.control_plane.scheduler.plugins.priority_sort import PrioritySort
from kschedctl.control_plane.scheduler.plugins.scheduling_gates import SchedulingGates
from kschedctl.control_plane.scheduler.plugins.taint_toleration import TaintToleration
from kschedctl.control_plane.scheduler.plugins.topology_placement_generator import TopologyPlacementGenerator
from kschedctl.control_plane.scheduler.plugins.volume_binding import VolumeBinding
from kschedctl.control_plane.scheduler.plugins.volume_restrictions import VolumeRestrictions
from kschedctl.control_plane.scheduler.plugins.volume_zone import VolumeZone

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
