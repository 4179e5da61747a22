"""What Kubernetes 1.36 changed."""

from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.dra.version_rules import AllocatorImplementation, CounterScope
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.versions.behavior import GroupCycle, ImageVolumes
from kschedctl.control_plane.scheduler.framework.versions.default_plugin import DefaultPlugin
from kschedctl.control_plane.scheduler.framework.versions.gate_spec import (
    LOCKED,
    LOCKED_OFF,
    OFF_ALPHA,
    OFF_BETA,
    ON_BETA,
    ON_GA,
)
from kschedctl.control_plane.scheduler.framework.versions.v1_35 import VERSION as V1_35
from kschedctl.control_plane.scheduler.framework.versions.version import PatchRelease


def _update_default_plugins(previous_plugins: tuple[DefaultPlugin, ...]) -> tuple[DefaultPlugin, ...]:
    return (
        *previous_plugins,
        DefaultPlugin("TopologyPlacementGenerator", gate="TopologyAwareWorkloadScheduling"),
        DefaultPlugin("PodGroupPodsCount", 1, gate="TopologyAwareWorkloadScheduling"),
    )


_INCUBATING_1_35, _EXPERIMENTAL_1_35 = (allocator.rules for allocator in V1_35.facts.devices.allocators)
_STABLE_ALLOCATOR: Final = replace(
    _INCUBATING_1_35,
    confuses_all_mode_subrequests=False,
    shared_devices_hold_counters=True,
    refusals_leave_no_trace=True,
)
_INCUBATING_ALLOCATOR: Final = replace(
    _EXPERIMENTAL_1_35,
    confuses_all_mode_subrequests=False,
    shared_devices_hold_counters=True,
    refusals_leave_no_trace=True,
    conditional_slices_last=False,
    sorts_slices_by_name=True,
    resumes_after_last_device=True,
)
_DEVICE_RULES: Final = replace(
    V1_35.facts.devices,
    allocators=(
        AllocatorImplementation(
            unsupported_gates=frozenset({"DRAConsumableCapacity", "DRADeviceBindingConditions"}),
            rules=_STABLE_ALLOCATOR,
        ),
        AllocatorImplementation(unsupported_gates=frozenset(), rules=_INCUBATING_ALLOCATOR),
    ),
    capitalizes_owner_error=True,
).with_allocator_rules(counter_scope=CounterScope.POOL)
_DEVICES_UNTIL_PATCH_7: Final = _DEVICE_RULES.with_allocator_rules(admin_access_holds_devices=True)
_DEVICES_UNTIL_PATCH_4: Final = _DEVICES_UNTIL_PATCH_7.with_allocator_rules(limit_names_the_request=False)
_DEVICES_UNTIL_PATCH_3: Final = _DEVICES_UNTIL_PATCH_4.with_allocator_rules(counter_scope=CounterScope.POOL_NAME)
_DEVICES_UNTIL_PATCH_2: Final = _DEVICES_UNTIL_PATCH_3.with_allocator_rules(refusals_leave_no_trace=False)
_DEVICES_UNTIL_PATCH_1: Final = replace(
    _DEVICES_UNTIL_PATCH_2.with_allocator_rules(shared_devices_hold_counters=False),
    results_are_paired_by_position=V1_35.at_patch(0).facts.devices.results_are_paired_by_position,
    score_requires_prioritized_list=False,
)

_INFERRED_NODE_FEATURES: Final = frozenset(
    {"RestartAllContainersOnContainerExits", "UserNamespacesHostNetworkSupport"}
)

VERSION: Final = V1_35.successor(
    "1.36",
    gates={
        "ExtendWebSocketsToKubelet": ON_BETA.depends_on("NodeDeclaredFeatures"),
        "CSIServiceAccountTokenSecrets": LOCKED,
        "DRAAdminAccess": LOCKED.depends_on("DynamicResourceAllocation"),
        "DRAConsumableCapacity": ON_BETA.depends_on("DynamicResourceAllocation"),
        "DRADeviceBindingConditions": ON_BETA.depends_on("DynamicResourceAllocation", "DRAResourceClaimDeviceStatus"),
        "DRADeviceTaintRules": OFF_BETA.depends_on("DRADeviceTaints"),
        "DRADeviceTaints": ON_BETA.depends_on("DynamicResourceAllocation"),
        "DRAExtendedResource": ON_BETA.depends_on("DynamicResourceAllocation"),
        "DRAListTypeAttributes": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "DRANodeAllocatableResources": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "DRAPartitionableDevices": ON_BETA.depends_on("DynamicResourceAllocation"),
        "DRAPrioritizedList": ON_GA.depends_on("DynamicResourceAllocation"),
        "DRAResourceClaimGranularStatusAuthorization": ON_BETA.depends_on(
            "DynamicResourceAllocation", "DRAResourceClaimDeviceStatus"
        ),
        "DRAWorkloadResourceClaims": OFF_ALPHA.depends_on("DynamicResourceAllocation", "GenericWorkload"),
        "GitRepoVolumeDriver": LOCKED_OFF,
        "ImageVolume": LOCKED,
        "ImageVolumeWithDigest": OFF_ALPHA.depends_on("ImageVolume"),
        "InPlacePodLevelResourcesVerticalScaling": ON_BETA.depends_on(
            "InPlacePodVerticalScaling", "PodLevelResources", "NodeDeclaredFeatures"
        ),
        "InPlacePodVerticalScalingInitContainers": ON_BETA.depends_on(
            "InPlacePodVerticalScaling", "NodeDeclaredFeatures"
        ),
        "MutableCSINodeAllocatableCount": LOCKED,
        "MutablePodResourcesForSuspendedJobs": ON_BETA,
        "MutableSchedulingDirectivesForSuspendedJobs": ON_BETA,
        "NodeDeclaredFeatures": ON_BETA,
        "ProcMountType": LOCKED.depends_on("UserNamespacesSupport"),
        "ResourceHealthStatus": ON_BETA.depends_on("DynamicResourceAllocation"),
        "ResourceHealthStatusMessage": ON_BETA.depends_on("ResourceHealthStatus"),
        "RestartAllContainersOnContainerExits": ON_BETA.depends_on("ContainerRestartRules", "NodeDeclaredFeatures"),
        "SELinuxChangePolicy": LOCKED,
        "SELinuxMountReadWriteOncePod": LOCKED,
        "StaleControllerConsistencyDaemonSet": ON_BETA,
        "StaleControllerConsistencyJob": ON_BETA,
        "StaleControllerConsistencyStatefulSet": ON_BETA,
        "StrictIPCIDRValidation": ON_BETA,
        "TopologyAwareWorkloadScheduling": OFF_ALPHA.depends_on("GenericWorkload"),
        "UserNamespacesHostNetworkSupport": OFF_ALPHA.depends_on("UserNamespacesSupport", "NodeDeclaredFeatures"),
        "UserNamespacesSupport": LOCKED,
        "VolumeAttributesClass": LOCKED,
        "WorkloadAwarePreemption": OFF_ALPHA.depends_on("GangScheduling"),
        "WorkloadWithJob": OFF_ALPHA.depends_on("GenericWorkload"),
    },
    without_gates=("CSIMigrationPortworx",),
    plugins=_update_default_plugins,
    missing_points={
        "NodeName": frozenset({P.PRE_FILTER}),
        "NodeUnschedulable": frozenset({P.PRE_FILTER}),
        "TaintToleration": frozenset({P.PRE_FILTER}),
        "DynamicResources": frozenset({P.POD_GROUP_POST_FILTER}),
        "DefaultPreemption": frozenset({P.RESERVE, P.POD_GROUP_POST_FILTER}),
        "GangScheduling": frozenset({P.RESERVE, P.PLACEMENT_FEASIBLE}),
        "DeferredPodScheduling": None,
    },
    patches=(
        PatchRelease(last_patch=7, facts={"devices": _DEVICES_UNTIL_PATCH_7}),
        PatchRelease(last_patch=5, facts={"terms_keep_their_namespace_selector": True}),
        PatchRelease(last_patch=4, facts={"devices": _DEVICES_UNTIL_PATCH_4}),
        PatchRelease(last_patch=3, facts={"devices": _DEVICES_UNTIL_PATCH_3}),
        PatchRelease(last_patch=2, facts={"devices": _DEVICES_UNTIL_PATCH_2}),
        PatchRelease(last_patch=1, facts={"devices": _DEVICES_UNTIL_PATCH_1}),
    ),
    balance_is_relative=True,
    devices=_DEVICE_RULES,
    image_volumes=ImageVolumes.SUMMED,
    every_csi_driver_must_be_present=False,
    portworx_by_annotation=False,
    declared_features_reason_lists_them=False,
    declared_features=_INFERRED_NODE_FEATURES,
    api_versions={
        **V1_35.facts.api_versions,
        "DeviceTaintRule": ("v1beta2", "v1alpha3"),
        "PodGroup": ("v1alpha2",),
        "Workload": ("v1alpha2",),
    },
    known_features=_INFERRED_NODE_FEATURES
    | {
        "ExtendWebSocketsToKubelet",
        "InPlacePodLevelResourcesVerticalScaling",
        "InPlacePodVerticalScalingInitContainers",
    },
    strategy_needs_its_curve=True,
    overflow_names_the_scores=True,
    unknown_points=frozenset({P.PLACEMENT_FEASIBLE, P.POD_GROUP_POST_FILTER}),
    group_cycle=GroupCycle.OF_MEMBERS,
    group_condition="PodGroupScheduled",
    group_priority_gate="WorkloadAwarePreemption",
    nominations_wake_by_topology=True,
    repelled_pods_wake=True,
    admission=replace(
        V1_35.facts.admission,
        resize_error_says_pod=True,
        forbids_init_restart_on_resize=True,
        lists_all_restart_actions=True,
        uses_workload_ref=False,
    ),
)
