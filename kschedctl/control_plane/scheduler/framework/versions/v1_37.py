"""What Kubernetes 1.37 changed."""

from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.dra.version_rules import (
    AllocatorImplementation,
    DistinctValues,
    SharedCounterUse,
)
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.versions.behavior import GroupCycle, ImageVolumes
from kschedctl.control_plane.scheduler.framework.versions.default_plugin import DefaultPlugin
from kschedctl.control_plane.scheduler.framework.versions.gate_spec import LOCKED, OFF_ALPHA, OFF_BETA, ON_BETA, ON_GA
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.version import PatchRelease

_NODE_NAME_PLUGIN: Final = DefaultPlugin("NodeName")
_DEFERRED_POD_PLUGIN: Final = DefaultPlugin(
    "DeferredPodScheduling", gate="InPlacePodVerticalScalingSchedulerPreemption"
)
_GANG_PLUGIN: Final = DefaultPlugin("GangScheduling", gate="GenericWorkload")


def _update_default_plugins(previous_plugins: tuple[DefaultPlugin, ...]) -> tuple[DefaultPlugin, ...]:
    """Move NodeName first, add DeferredPodScheduling before NodeResourcesFit, and change the gang gate."""
    plugins: list[DefaultPlugin] = []
    for plugin in previous_plugins:
        if plugin.name == "NodeUnschedulable":
            plugins.append(_NODE_NAME_PLUGIN)
        elif plugin.name == "NodeResourcesFit":
            plugins.append(_DEFERRED_POD_PLUGIN)
        if plugin.name != _NODE_NAME_PLUGIN.name:
            plugins.append(_GANG_PLUGIN if plugin.name == _GANG_PLUGIN.name else plugin)
    return tuple(plugins)


_STABLE_1_36, _INCUBATING_1_36 = (allocator.rules for allocator in V1_36.facts.devices.allocators)
_ALLOCATOR_CHANGES: Final[dict[str, Any]] = {
    "counters_reach_every_node": False,
    "shared_use": SharedCounterUse.BY_SHARE,
    "selectors_see_lists": True,
    "all_counts_used_up_devices": True,
    "capacity_is_checked": True,
    "selector_errors_name_the_device": True,
}
_INCUBATING_ALLOCATOR: Final = replace(
    _INCUBATING_1_36, distinct_values=DistinctValues.EVERY_DEVICE, **_ALLOCATOR_CHANGES
)
_EXPERIMENTAL_ALLOCATOR: Final = replace(_INCUBATING_ALLOCATOR, lists_are_sets=True, looks_at_node_operations=True)
_ALPHA_DRA_GATES: Final = frozenset(
    {"DRADerivedAttributes", "DRADeviceCompatibilityGroups", "DRAListTypeAttributes", "DRAOptionalNodeOperations"}
)
_BETA_DRA_GATES: Final = frozenset(
    {"DRAConsumableCapacity", "DRADeviceBindingConditions", "DRAFractionalCapacityRange"}
)
_DEVICE_RULES: Final = replace(
    V1_36.facts.devices,
    allocators=(
        AllocatorImplementation(
            unsupported_gates=_ALPHA_DRA_GATES | _BETA_DRA_GATES, rules=replace(_STABLE_1_36, **_ALLOCATOR_CHANGES)
        ),
        AllocatorImplementation(unsupported_gates=_ALPHA_DRA_GATES, rules=_INCUBATING_ALLOCATOR),
        AllocatorImplementation(unsupported_gates=frozenset(), rules=_EXPERIMENTAL_ALLOCATOR),
    ),
    mapped_claims_have_overhead=True,
    alpha_fields_exist=True,
    taint_rule_requires_selector=True,
)
_DEVICES_UNTIL_PATCH_3: Final = _DEVICE_RULES.with_allocator_rules(admin_access_holds_devices=True)

VERSION: Final = V1_36.successor(
    "1.37",
    gates={
        "AtomicWriteVolumeUserFields": OFF_ALPHA,
        "ClusterTrustBundle": ON_GA,
        "ClusterTrustBundleProjection": ON_GA.depends_on("ClusterTrustBundle"),
        "CompositePodGroup": OFF_ALPHA.depends_on("GenericWorkload", "TopologyAwareWorkloadScheduling"),
        "DRADerivedAttributes": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "DRADeviceCompatibilityGroups": OFF_ALPHA.depends_on("DynamicResourceAllocation", "DRAPartitionableDevices"),
        "DRADeviceTaintRules": ON_GA.depends_on("DRADeviceTaints"),
        "DRADeviceTaints": ON_GA.depends_on("DynamicResourceAllocation"),
        "DRAExtendedResource": LOCKED.depends_on("DynamicResourceAllocation"),
        "DRAFractionalCapacityRange": OFF_BETA.depends_on("DRAConsumableCapacity"),
        "DRAOptionalNodeOperations": OFF_ALPHA.depends_on("DynamicResourceAllocation", "NodeDeclaredFeatures"),
        "DRAPartitionableDevicesType": OFF_ALPHA.depends_on(
            "DynamicResourceAllocation", "DRAPartitionableDevices", "DRAResourcePoolStatus"
        ),
        "DRAPrioritizedList": LOCKED.depends_on("DynamicResourceAllocation"),
        "DRAResourceClaimDeviceStatus": LOCKED,
        "DRAWorkloadResourceClaims": OFF_BETA.depends_on("DynamicResourceAllocation", "GenericWorkload"),
        "EmptyDirVolumeMode": OFF_ALPHA,
        "EvictionRequestAPI": OFF_ALPHA,
        "GRPCContainerProbeTLS": OFF_ALPHA,
        "GenericWorkload": OFF_BETA,
        "H2CContainerProbe": OFF_ALPHA,
        "HPAConfigurableTolerance": LOCKED,
        "HPAGeneration": ON_BETA,
        "HPAScaleToZero": ON_BETA,
        "HostnameOverride": LOCKED,
        "InPlacePodVerticalScalingInitContainers": LOCKED.depends_on(
            "InPlacePodVerticalScaling", "NodeDeclaredFeatures"
        ),
        "InPlacePodVerticalScalingMemoryBackedVolumes": OFF_ALPHA.depends_on(
            "InPlacePodVerticalScaling", "NodeDeclaredFeatures"
        ),
        "InPlacePodVerticalScalingSchedulerPreemption": OFF_ALPHA.depends_on("InPlacePodVerticalScaling"),
        "InterPodAffinityHostnameFastPath": OFF_ALPHA,
        "KubeletInUserNamespace": ON_BETA,
        "MaxUnavailableStatefulSet": ON_BETA,
        "NodeDeclaredFeatures": LOCKED,
        "PodCertificateRequest": ON_GA,
        "PodGroupPreemptionPolicy": OFF_ALPHA.depends_on("GenericWorkload"),
        "PodLevelResourcesFixDefaulting": ON_BETA.depends_on("PodLevelResources"),
        "PodLevelResourcesFixKubeletQOSClass": ON_BETA.depends_on("PodLevelResources"),
        "SELinuxMount": ON_GA,
        "SchedulerPreQueueingHints": OFF_ALPHA,
        "StatefulSetRecreateStrategy": OFF_ALPHA,
        "StorageCapacityScoring": ON_BETA,
        "VolumeBindMountOptions": OFF_ALPHA,
        "VolumeLimitScaling": ON_BETA,
    },
    without_gates=(
        "AnyVolumeDataSource",
        "GangScheduling",
        "JobBackoffLimitPerIndex",
        "JobPodReplacementPolicy",
        "JobSuccessPolicy",
        "PodLifecycleSleepAction",
        "PodLifecycleSleepActionAllowZero",
        "RelaxedDNSSearchValidation",
        "SchedulerQueueingHints",
        "SidecarContainers",
        "WorkloadAwarePreemption",
    ),
    plugins=_update_default_plugins,
    missing_points={
        "DefaultPreemption": frozenset({P.RESERVE}),
        "DeferredPodScheduling": frozenset({P.BIND}),
        "GangScheduling": frozenset({P.RESERVE, P.PLACEMENT_FEASIBLE}),
    },
    patches=(PatchRelease(last_patch=3, facts={"devices": _DEVICES_UNTIL_PATCH_3}),),
    image_volumes=ImageVolumes.COUNTED,
    in_use_by_whole_pod=True,
    declared_features=V1_36.facts.declared_features | {"VolumeBindMountOptions"},
    known_features=(V1_36.facts.known_features or frozenset())
    | {
        "DRANodeAllocatableResources",
        "DRAOptionalNodeOperations",
        "InPlacePodVerticalScalingMemoryBackedVolumes",
        "VolumeBindMountOptions",
    },
    devices=_DEVICE_RULES,
    deallocation_is_told=False,
    api_versions={
        "CompositePodGroup": ("v1alpha3",),
        "DeviceTaintRule": ("v1", "v1beta2", "v1alpha3"),
        "PodGroup": ("v1beta1", "v1alpha3"),
        "VolumeAttributesClass": ("v1",),
        "Workload": ("v1beta1", "v1alpha3"),
    },
    preemption_is_told=True,
    unknown_points=frozenset({P.PLACEMENT_FEASIBLE}),
    every_budget_is_charged=False,
    unstarted_pods_read_the_clock=False,
    group_cycle=GroupCycle.OF_GROUPS,
    group_condition="PodGroupInitiallyScheduled",
    group_priority_gate="GenericWorkload",
    unscheduled_pod_event="UnscheduledPod",
    target_pod_event="TargetPod",
    taints_wake_whom_nodes_wake=False,
    any_anti_term_wakes=True,
    gated_pods_are_nominated=True,
    deleted_claims_wake=True,
    stateful_set_updates_unavailable_first=True,
    admission=replace(
        V1_36.facts.admission,
        owner_errors_have_index=True,
        projected_sources_have_user=True,
        share_process_error_under_spec=True,
        names_immutable_stateful_set_fields=True,
    ),
    nominated_pods_take_hints=False,
    batches_score_the_last_node_again=True,
)
