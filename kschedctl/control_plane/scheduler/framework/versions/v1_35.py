"""What Kubernetes 1.35 changed."""

from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.dra.version_rules import (
    AllocatorImplementation,
    CapacityRejectionMode,
    CounterScope,
    DistinctValues,
    ExtendedResourceRules,
    SharedCounterUse,
)
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.versions.default_plugin import DefaultPlugin
from kschedctl.control_plane.scheduler.framework.versions.gate_spec import LOCKED, OFF_ALPHA, OFF_BETA, ON_BETA
from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.control_plane.scheduler.framework.versions.version import PatchRelease
from kschedctl.objects.reporting.upstream_bug import UpstreamBug


def _update_default_plugins(previous_plugins: tuple[DefaultPlugin, ...]) -> tuple[DefaultPlugin, ...]:
    dynamic_resources = DefaultPlugin("DynamicResources", 2, gate="DynamicResourceAllocation")
    return (
        *(dynamic_resources if plugin.name == dynamic_resources.name else plugin for plugin in previous_plugins),
        DefaultPlugin("NodeDeclaredFeatures", gate="NodeDeclaredFeatures"),
        DefaultPlugin("GangScheduling", gate="GangScheduling"),
    )


_INCUBATING_ALLOCATOR: Final = replace(
    V1_34.facts.devices.allocators[0].rules,
    counts_other_nodes_slices=True,
    uses_incomplete_pools=False,
    invalid_pools_are_fatal=False,
    counter_scope=CounterScope.POOL_NAME,
    counters_reach_every_node=True,
    every_taint_blocks=False,
)
_EXPERIMENTAL_ALLOCATOR: Final = replace(
    _INCUBATING_ALLOCATOR,
    conditional_slices_last=True,
    selectors_see_sharing=True,
    shared_use=SharedCounterUse.BY_CAPACITY,
    distinct_values=DistinctValues.LAST_OF_EACH_REQUEST,
    capacity_rejection_mode=CapacityRejectionMode.BY_ALTERNATIVE,
    devices_bind_to_nodes=True,
)
_DEVICES_UNTIL_PATCH_5: Final = replace(
    V1_34.facts.devices,
    allocators=(
        AllocatorImplementation(
            unsupported_gates=frozenset({"DRAConsumableCapacity", "DRADeviceBindingConditions"}),
            rules=_INCUBATING_ALLOCATOR,
        ),
        AllocatorImplementation(unsupported_gates=frozenset(), rules=_EXPERIMENTAL_ALLOCATOR),
    ),
    extended=ExtendedResourceRules(
        scores_count_devices=True,
        implicit_names=True,
        explicit_name_hides_implicit=False,
        zero_allocatable_counts=False,
        requests_node_provided_too=False,
        init_containers_reuse_devices=True,
        ignores_unlisted_scalars=False,
    ),
    results_are_paired_by_position=UpstreamBug(
        issue="kubernetes/kubernetes#139016",
        description="scoring fails for a pod with both an allocated and an unallocated ResourceClaim",
        fixed_in="1.35.6 and 1.36.2",
    ),
    score_requires_prioritized_list=False,
    taint_rules_gate="DRADeviceTaintRules",
)
_DEVICES_UNTIL_PATCH_8: Final = replace(
    _DEVICES_UNTIL_PATCH_5, results_are_paired_by_position=None, score_requires_prioritized_list=True
)
_DEVICES_UNTIL_PATCH_11: Final = _DEVICES_UNTIL_PATCH_8.with_allocator_rules(limit_names_the_request=True)
_DEVICE_RULES: Final = _DEVICES_UNTIL_PATCH_11.with_allocator_rules(admin_access_holds_devices=False)

VERSION: Final = V1_34.successor(
    "1.35",
    gates={
        "CSIServiceAccountTokenSecrets": ON_BETA,
        "ClearingNominatedNodeNameAfterBinding": ON_BETA,
        "ClusterTrustBundleProjection": OFF_BETA.depends_on("ClusterTrustBundle"),
        "ContainerRestartRules": ON_BETA,
        "DRAAdminAccess": ON_BETA.depends_on("DynamicResourceAllocation"),
        "DRAConsumableCapacity": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "DRADeviceBindingConditions": OFF_ALPHA.depends_on(
            "DynamicResourceAllocation", "DRAResourceClaimDeviceStatus"
        ),
        "DRADeviceTaintRules": OFF_ALPHA.depends_on("DRADeviceTaints"),
        "DRADeviceTaints": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "DRAExtendedResource": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "DRAPartitionableDevices": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "DRAPrioritizedList": ON_BETA.depends_on("DynamicResourceAllocation"),
        "DRASchedulerFilterTimeout": ON_BETA.depends_on("DynamicResourceAllocation"),
        "DeploymentReplicaSetTerminatingReplicas": ON_BETA,
        "DynamicResourceAllocation": LOCKED,
        "EnvFiles": ON_BETA,
        "GangScheduling": OFF_ALPHA.depends_on("GenericWorkload"),
        "GenericWorkload": OFF_ALPHA,
        "HPAConfigurableTolerance": ON_BETA,
        "HostnameOverride": ON_BETA,
        "ImageVolume": ON_BETA,
        "InPlacePodLevelResourcesVerticalScaling": OFF_ALPHA.depends_on(
            "InPlacePodVerticalScaling", "PodLevelResources", "NodeDeclaredFeatures"
        ),
        "InPlacePodVerticalScaling": LOCKED,
        "JobManagedBy": LOCKED,
        "MatchLabelKeysInPodTopologySpreadSelectorMerge": ON_BETA.depends_on("MatchLabelKeysInPodTopologySpread"),
        "MaxUnavailableStatefulSet": OFF_BETA,
        "MutableCSINodeAllocatableCount": ON_BETA,
        "MutablePVNodeAffinity": OFF_ALPHA,
        "MutablePodResourcesForSuspendedJobs": OFF_ALPHA,
        "MutableSchedulingDirectivesForSuspendedJobs": OFF_ALPHA,
        "NodeDeclaredFeatures": OFF_ALPHA,
        "NominatedNodeNameForExpectation": ON_BETA,
        "OpportunisticBatching": ON_BETA,
        "PodCertificateRequest": OFF_BETA,
        "PodLifecycleSleepActionAllowZero": LOCKED.depends_on("PodLifecycleSleepAction"),
        "PodObservedGenerationTracking": LOCKED,
        "PodTopologyLabelsAdmission": ON_BETA,
        "ProcMountType": ON_BETA.depends_on("UserNamespacesSupport"),
        "ResourceHealthStatus": OFF_ALPHA.depends_on("DynamicResourceAllocation"),
        "RestartAllContainersOnContainerExits": OFF_ALPHA.depends_on("ContainerRestartRules", "NodeDeclaredFeatures"),
        "SupplementalGroupsPolicy": LOCKED,
        "TaintTolerationComparisonOperators": OFF_ALPHA,
        "UserNamespacesHostNetworkSupport": OFF_ALPHA.depends_on("UserNamespacesSupport"),
        "VolumeLimitScaling": OFF_ALPHA,
    },
    without_gates=(
        "PodIndexLabel",
        "ProbeHostPodSecurityStandards",
        "StatefulSetAutoDeletePVC",
        "UserNamespacesPodSecurityStandards",
    ),
    plugins=_update_default_plugins,
    missing_points={
        "NodeName": frozenset({P.PRE_FILTER}),
        "NodeUnschedulable": frozenset({P.PRE_FILTER}),
        "TaintToleration": frozenset({P.PRE_FILTER}),
        "NodeResourcesFit": frozenset({P.PLACEMENT_SCORE}),
        "DynamicResources": frozenset({P.POD_GROUP_POST_FILTER}),
        "DefaultPreemption": frozenset({P.RESERVE, P.POD_GROUP_POST_FILTER}),
        "GangScheduling": frozenset({P.PLACEMENT_FEASIBLE}),
        "DeferredPodScheduling": None,
        "TopologyPlacementGenerator": None,
        "PodGroupPodsCount": None,
    },
    patches=(
        PatchRelease(last_patch=11, facts={"devices": _DEVICES_UNTIL_PATCH_11}),
        PatchRelease(last_patch=9, facts={"terms_keep_their_namespace_selector": True}),
        PatchRelease(last_patch=8, facts={"devices": _DEVICES_UNTIL_PATCH_8}),
        PatchRelease(last_patch=5, facts={"devices": _DEVICES_UNTIL_PATCH_5}),
        PatchRelease(last_patch=0, gates={"SchedulerAsyncAPICalls": ON_BETA}),
        PatchRelease(last_patch=3, gates={"MaxUnavailableStatefulSet": ON_BETA}),
    ),
    ties_are_random=False,
    terms_keep_their_namespace_selector=False,
    node_order_is_random=True,
    devices=_DEVICE_RULES,
    binding_timeout_is_known=True,
    declared_features=frozenset({"RestartAllContainersOnContainerExits"}),
    binding_frees_nomination=False,
    api_versions={**V1_34.facts.api_versions, "VolumeAttributesClass": ("v1", "v1beta1"), "Workload": ("v1alpha1",)},
    terminating_victims_are_left_alone=True,
    admission=replace(
        V1_34.facts.admission,
        label_limits_in_bytes=True,
        has_comparison_operators=True,
        reports_missing_driver_twice=False,
        uses_workload_ref=True,
    ),
)
