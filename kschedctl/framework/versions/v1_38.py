"""What Kubernetes 1.38 changed."""

from typing import Final

from msgspec.structs import replace

from kschedctl.framework.extension_points import ExtensionPoint as P
from kschedctl.framework.versions.default_plugin import DefaultPlugin
from kschedctl.framework.versions.facts import GroupRules
from kschedctl.framework.versions.gates import LOCKED, NOT_SIMULATED, OFF_BETA, ON_BETA, ON_GA
from kschedctl.framework.versions.v1_37 import VERSION as V1_37
from kschedctl.objects.pod_requests import ResizeRules

_PREEMPTION: Final = DefaultPlugin("DefaultPreemption", reserve_gate="GenericWorkload")


def _plugins(before: tuple[DefaultPlugin, ...]) -> tuple[DefaultPlugin, ...]:
    return tuple(_PREEMPTION if plugin.name == _PREEMPTION.name else plugin for plugin in before)


_DEVICES: Final = replace(
    V1_37.facts.devices,
    # The incubating allocator became the stable one, and the experimental one became incubating.
    allocators=V1_37.facts.devices.allocators[1:],
    extended=replace(V1_37.facts.devices.extended, losing_class_keeps_implicit_name=True),
    in_flight_results_are_mixed_up=False,
    node_costs_by_container=True,
    declared_features_requeue=True,
).with_allocator_rules(
    admin_access_holds_devices=False,
    admin_access_consumes=False,
    broken_pools_fail_the_cycle=False,
    driver_domain_is_implied=True,
    looks_at_node_operations=True,
    rejects_negative_amounts=True,
    shares_block_exclusive_use=True,
    strict_constraints=True,
)

VERSION: Final = V1_37.successor(
    "1.38",
    prerelease="1.38.0-rc.0",
    gates={
        "AtomicWriteVolumeUserFields": ON_BETA,
        "CSIControllerGetNodeInfo": NOT_SIMULATED,
        "CgroupNamespacesSupport": NOT_SIMULATED,
        "CgroupOptions": NOT_SIMULATED,
        "CompositePodGroup": OFF_BETA.needing("GenericWorkload", "TopologyAwareWorkloadScheduling"),
        "ContainerStopSignals": ON_BETA,
        "DRAConsumableCapacity": ON_GA,
        "DRADeviceBindingConditions": LOCKED.needing("DRAResourceClaimDeviceStatus"),
        "DRADeviceTaintRules": LOCKED.needing("DRADeviceTaints"),
        "DRADeviceTaints": LOCKED,
        "DRAExtendedResourceCapacity": NOT_SIMULATED.needing("DRAConsumableCapacity"),
        "DRAFractionalCapacityRange": ON_GA.needing("DRAConsumableCapacity"),
        "DRAListTypeAttributes": ON_BETA,
        "DRANodeAllocatableResources": OFF_BETA,
        "DRAOptionalNodeOperations": ON_BETA.needing("NodeDeclaredFeatures"),
        "DRAPartitionableDevices": LOCKED,
        "DRAPreemption": NOT_SIMULATED,
        "DRASharedConsumableCapacity": NOT_SIMULATED.needing(
            "DRAPartitionableDevices", "DRAConsumableCapacity"
        ),
        "DynamicContainers": NOT_SIMULATED.needing(
            "InPlacePodLevelResourcesVerticalScaling", "NodeDeclaredFeatures"
        ),
        "DynamicNodeLocalEphemeralVolumes": NOT_SIMULATED.needing("NodeDeclaredFeatures"),
        "EmptyDirVolumeMode": ON_BETA,
        "ExtendWebSocketsToKubelet": LOCKED.needing("NodeDeclaredFeatures"),
        "GRPCContainerProbeTLS": ON_BETA,
        "H2CContainerProbe": ON_BETA.needing("NodeDeclaredFeatures"),
        "HPAGeneration": LOCKED,
        "InPlacePodLevelResourcesVerticalScaling": LOCKED.needing(
            "PodLevelResources", "NodeDeclaredFeatures"
        ),
        "InPlacePodVerticalScalingMemoryBackedVolumes": ON_BETA.needing("NodeDeclaredFeatures"),
        "InPlacePodVerticalScalingSchedulerPreemption": ON_BETA,
        "NetworkIsolatedPods": NOT_SIMULATED.needing("NodeDeclaredFeatures"),
        "PerPodPIDLimit": NOT_SIMULATED.needing("PodLevelResources"),
        "PodCertificateMLDSA": OFF_BETA,
        "PodCertificateRequest": LOCKED,
        "PodLevelResources": LOCKED,
        "PodLevelResourcesFixDefaulting": LOCKED.needing("PodLevelResources"),
        "PodLevelResourcesFixInitContainerLimits": ON_BETA.needing("PodLevelResources"),
        "PodLevelResourcesFixKubeletQOSClass": LOCKED.needing("PodLevelResources"),
        "SchedulerPreQueueingHints": ON_BETA,
        "SecurityProfileOCI": NOT_SIMULATED,
        "StatefulSetRecreateStrategy": ON_BETA,
        "StrictIPCIDRValidation": LOCKED,
        "TopologyAwareWorkloadScheduling": OFF_BETA.needing("GenericWorkload"),
        "WorkloadControlledSwap": NOT_SIMULATED,
        "WorkloadWithDeployment": NOT_SIMULATED.needing("GenericWorkload"),
        "WorkloadWithJob": OFF_BETA.needing("GenericWorkload"),
    },
    graduated=(
        "DynamicResourceAllocation",
        "InPlacePodVerticalScaling",
        "JobManagedBy",
        "MatchLabelKeysInPodAffinity",
        "PodGroupPreemptionPolicy",
        "RecoverVolumeExpansionFailure",
        "RelaxedEnvironmentVariableValidation",
        "SupplementalGroupsPolicy",
    ),
    plugins=_plugins,
    lacking={
        "DeferredPodScheduling": frozenset({P.PERMIT}),
        "GangScheduling": frozenset({P.RESERVE, P.PERMIT}),
        "NodeUnschedulable": frozenset({P.PRE_FILTER}),
        "TaintToleration": frozenset({P.PRE_FILTER}),
    },
    unknown_points=frozenset(),
    api_versions={
        **V1_37.facts.api_versions,
        "CompositePodGroup": ("v1beta1", "v1alpha3"),
        **dict.fromkeys(
            ("DeviceClass", "ResourceClaim", "ResourceClaimTemplate", "ResourceSlice"), ("v1", "v1beta2")
        ),
    },
    declared_features=V1_37.facts.declared_features | {"PodCertificateMLDSA"},
    known_features=(V1_37.facts.known_features or frozenset()) - {"DRANodeAllocatableResources"}
    | {
        "CgroupNamespacesSupport",
        "CgroupOptions",
        "DRAExtraNodeAllocatableResources",
        "DynamicContainers",
        "DynamicNodeLocalEphemeralVolumes",
        "NetworkIsolatedPods",
        "PerPodPIDLimit",
        "PodCertificateMLDSA",
        "SecurityProfileOCI",
    },
    devices=_DEVICES,
    requests=ResizeRules(
        status_includes_overhead=True,
        allocated_is_enough=True,
        removed_containers=True,
        always_defaults=True,
        saturates=True,
    ),
    fit_scores_effective_requests=True,
    empty_spread_selector_counts=True,
    victims_tie_by_uid=True,
    empty_budget_selector_matches=True,
    victimless_nodes_are_errors=False,
    search_stops_at_target=True,
    resizes_are_queued=True,
    hints_read_namespace_labels=True,
    shrunk_nominated_node_requeues=True,
    admission=replace(V1_37.facts.admission, integers_are_exact=True, pod_network_exists=True),
    groups=GroupRules(
        validates_hierarchy=True,
        children_by_age=True,
        failures_name_the_parent=True,
        failures_clear_nominations=True,
        preemption_clears_nominations=True,
        victims_keep_pod_priority=True,
        ranks_nodes_by_victims=True,
        no_victims_is_resolvable=True,
        stops_placement_search=True,
        ignores_empty_domains=True,
        merges_placements=True,
    ),
)
