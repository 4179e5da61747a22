"""Scenarios that switch a version's feature gates, including settings with which kube-scheduler does not start."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from tools.recorder.scenarios import (
    api,
    device_claims,
    device_features,
    device_node_resources,
    device_pools,
    device_sharing,
    draw_small,
    edge_cases,
    node_filters,
    pod_resources,
    pod_topology,
    preemption_timelines,
    queueing,
    sequences,
    volume_binding,
    volume_limits,
)
from tools.recorder.scenarios.api import (
    Json,
)
from tools.recorder.scenarios.rng import Rng, ScenarioGenerator


def _common_gates() -> dict[str, list[ScenarioGenerator]]:
    """Return the gates of both 1.34 and 1.36, with the generators whose results they can affect."""
    return {
        "DRAAdminAccess": [device_pools.pools_and_allocations, device_sharing.mixed],
        "DRAConsumableCapacity": [device_sharing.mixed, device_pools.pools_and_allocations],
        "DRADeviceBindingConditions": [device_pools.pools_and_allocations],
        "DRADeviceTaints": [device_claims.basic, device_sharing.mixed],
        "DRAPartitionableDevices": [device_sharing.mixed],
        "DRAPrioritizedList": [device_claims.basic],
        "DRAResourceClaimDeviceStatus": [device_pools.pools_and_allocations],
        "MatchLabelKeysInPodTopologySpread": [pod_topology.topology_spread],
        "MatchLabelKeysInPodTopologySpreadSelectorMerge": [pod_topology.topology_spread],
        "NominatedNodeNameForExpectation": [edge_cases.pod_states],
        "PodLevelResources": [pod_resources.resize, pod_resources.request_arithmetic],
        "SchedulerPopFromBackoffQ": [edge_cases.pod_states],
        "StorageCapacityScoring": [volume_binding.volumes, volume_binding.storage_capacity],
    }


def _switch_one_gate(rng: Rng, version_gates: dict[str, list[ScenarioGenerator]]) -> Json:
    generators = _common_gates() | version_gates
    gate = rng.choice(sorted(generators))
    scenario = rng.choice(generators[gate])(rng)
    enabled = rng.chance(0.5)
    gates = {gate: enabled}
    # kube-scheduler does not start if an enabled gate depends on a disabled one.
    companion = {
        ("MatchLabelKeysInPodTopologySpread", False): "MatchLabelKeysInPodTopologySpreadSelectorMerge",
        ("PodLevelResources", False): "InPlacePodLevelResourcesVerticalScaling",
        ("GangScheduling", True): "GenericWorkload",
    }.get((gate, enabled))
    if companion in generators:
        gates[companion] = enabled
    return scenario | {"featureGates": gates}


def gates_1_34(rng: Rng) -> Json:
    """Switch one feature gate of 1.34."""
    pools = device_pools.pools_and_allocations
    return _switch_one_gate(
        rng,
        {
            "DRAExtendedResource": [pools, pools, device_sharing.mixed],
            "DynamicResourceAllocation": [pools, device_claims.basic, node_filters.node_constraints],
            "InPlacePodVerticalScaling": [pod_resources.resize],
            "MutableCSINodeAllocatableCount": [volume_limits.attach_limits],
            "VolumeAttributesClass": [volume_binding.volumes],
        },
    )


def gates_1_36(rng: Rng) -> Json:
    """Switch one feature gate of 1.36."""
    return _switch_one_gate(
        rng,
        {
            "ClearingNominatedNodeNameAfterBinding": [edge_cases.pod_states],
            "DRADeviceTaintRules": [device_claims.beta_taint_rules],
            "DRAExtendedResource": [device_pools.pools_and_allocations, device_sharing.mixed],
            "DRAListTypeAttributes": [device_claims.basic],
            "DRANodeAllocatableResources": [device_pools.pools_and_allocations],
            "DRASchedulerFilterTimeout": [device_claims.basic],
            "GangScheduling": [sequences.mixed],
            "GenericWorkload": [sequences.mixed],
            "InPlacePodLevelResourcesVerticalScaling": [pod_resources.resize, pod_resources.request_arithmetic],
            "NodeDeclaredFeatures": [node_filters.declared_features],
            "TaintTolerationComparisonOperators": [node_filters.toleration_operators],
            "UserNamespacesHostNetworkSupport": [node_filters.declared_features],
            "VolumeLimitScaling": [volume_limits.attach_limits, volume_limits.limit_scaling],
        },
    )


def gates_1_38(rng: Rng, index: int, name: str) -> Json:
    """Cover every startup setting of 1.38 once, and then its feature gates in turn."""
    startup_settings = list(_startup_settings_1_38())
    if index < len(startup_settings):
        return api.scenario(draw_small.two_zone_nodes(rng), [api.pod("p0", "1")], **startup_settings[index])

    def seeded_by_name(generator: ScenarioGenerator) -> ScenarioGenerator:
        return lambda _: generator(Rng(name))

    switches: list[tuple[Json, ScenarioGenerator]] = [
        ({"DRANodeAllocatableResources": False}, device_node_resources.node_allocatable),
        ({"DRAListTypeAttributes": False}, device_features.list_attributes),
        ({"DRAOptionalNodeOperations": False}, partial(device_features.allocator_rules, topic="skipped operations")),
        ({"DRAFractionalCapacityRange": False}, partial(device_features.allocator_rules, topic="fractions")),
        ({"DRAConsumableCapacity": False, "DRAFractionalCapacityRange": False}, seeded_by_name(device_sharing.mixed)),
        ({"InPlacePodVerticalScalingSchedulerPreemption": False}, preemption_timelines.deferred_resizes),
        ({"PodLevelResourcesFixInitContainerLimits": False}, pod_resources.pod_level_scores),
        ({"PodCertificateMLDSA": True}, node_filters.pod_certificates),
        ({"SchedulerPreQueueingHints": False}, partial(queueing.queueing_hints, topic="resource claims")),
        ({"StorageCapacityScoring": False}, seeded_by_name(volume_binding.volumes)),
        ({"VolumeLimitScaling": False}, seeded_by_name(volume_limits.limit_scaling)),
    ]
    gates, generator = switches[index % len(switches)]
    return generator(rng) | {"featureGates": gates}


def _gates(**gates: bool) -> Json:
    return {"gates": gates}


def _plugins(**plugins: Json) -> Json:
    return {"config": api.plugin_config(plugins)}


def _args(args: Json) -> Json:
    return {"config": api.plugin_config(args=args)}


def _startup_settings_1_38() -> Iterator[Json]:
    yield _gates(DynamicResourceAllocation=False)
    yield _gates(InPlacePodVerticalScaling=False)
    yield _gates(PodGroupPreemptionPolicy=False)
    yield _gates(PodLevelResources=False)
    yield _gates(DRADeviceTaintRules=False)
    yield _gates(DRAPartitionableDevices=False)
    yield _gates(DRAConsumableCapacity=False)
    yield _plugins(preFilter=api.enable("TaintToleration"))
    yield _plugins(preFilter=api.enable("NodeUnschedulable"))
    yield _plugins(permit=api.enable("DeferredPodScheduling"))
    yield _plugins(reserve=api.enable("DefaultPreemption"))
    yield _plugins(placementFeasible=api.enable("NodeName"))
    yield _plugins(placementScore=api.enable("EBSLimits"))
    yield _plugins(placementFeasible=api.disable("*"))
    yield {"config": api.plugin_config(percentageOfPlacementsToScore=50)}
    for percentage in (50, 101):
        config = api.plugin_config(percentageOfPlacementsToScore=percentage)
        yield {"config": config} | _gates(GenericWorkload=True, TopologyAwareWorkloadScheduling=True)


def startup_1_35(rng: Rng) -> Json:
    """Cover gates and configurations that 1.35 rejects or interprets differently from other versions."""
    nodes = draw_small.nodes(rng, 1, 3)
    pods = [draw_small.pod(rng, name) for name in ("p0", "p1")]
    binding_conditions = _gates(DRADeviceBindingConditions=True)
    settings = rng.pick(
        _gates(SchedulerQueueingHints=False),
        _gates(GangScheduling=True),
        _gates(NodeDeclaredFeatures=True),
        _gates(MatchLabelKeysInPodTopologySpread=False),
        _gates(DRADeviceTaintRules=True),
        _gates(DynamicResourceAllocation=False),
        _gates(InPlacePodLevelResourcesVerticalScaling=True),
        _gates(DRADeviceBindingConditions=True, DRAResourceClaimDeviceStatus=False),
        _gates(WorkloadAwarePreemption=True),
        _gates(CSIMigrationPortworx=True),
        _plugins(placementScore=api.enable("NodeResourcesFit")),
        _args({"DynamicResources": {"bindingTimeout": "5s"}}),
        _plugins(score=api.enable("ImageLocality", -1)),
        _args(api.fit_args("LeastAllocated", api.named("cpu"), api.score_shape({0: 0, 100: 10}))),
        _args(api.fit_args("RequestedToCapacityRatio", api.named("cpu"), api.score_shape({50: 11, 20: 1}))),
        binding_conditions,
    )
    if settings is binding_conditions:
        settings |= _args({"DynamicResources": {"bindingTimeout": rng.pick("5s", "10ms")}})
    return api.scenario(nodes, pods, **settings)


def startup_1_37(rng: Rng) -> Json:
    """Cover gates and configurations that 1.37 rejects or interprets differently from other versions."""
    nodes = draw_small.nodes(rng, 1, 3)
    pods = [draw_small.pod(rng, name) for name in ("p0", "p1")]
    settings = rng.pick(
        _gates(SidecarContainers=True),
        _gates(SchedulerQueueingHints=True),
        _gates(GangScheduling=True),
        _gates(NodeDeclaredFeatures=False),
        _gates(DRADeviceTaints=False),
        _gates(DRAFractionalCapacityRange=True, DRAConsumableCapacity=False),
        _gates(DRAExtendedResource=False),
        _gates(PodLevelResources=False),
        _gates(DRAConsumableCapacity=False),
        _gates(MatchLabelKeysInPodTopologySpread=False),
        _gates(DRADeviceTaintRules=False, DRADeviceTaints=False),
        _gates(DRAPrioritizedList=False),
        _plugins(podGroupPostFilter=api.enable("ImageLocality")),
        _plugins(podGroupPostFilter=api.disable("*")),
        _plugins(multiPoint=api.enable("DeferredPodScheduling")),
        _plugins(podGroupPostFilter=api.enable("EBSLimits")),
    )
    return api.scenario(nodes, pods, **settings)
