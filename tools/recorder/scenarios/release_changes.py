"""The topics that changed in a release, and the adaptation of older scenarios to newer releases."""

from __future__ import annotations

from functools import partial

from tools.recorder.scenarios import (
    device_api,
    device_claims,
    device_features,
    device_node_resources,
    device_sharing,
    feature_gates,
    node_filters,
    pod_resources,
    preemption,
    volume_binding,
    volume_limits,
)
from tools.recorder.scenarios.api import (
    Json,
)
from tools.recorder.scenarios.rng import ScenarioGenerator

TOPICS_1_35: tuple[ScenarioGenerator, ...] = (
    node_filters.image_volumes,
    pod_resources.gated_resize_statuses,
    partial(node_filters.gated_declared_features, version="1.35"),
    node_filters.gated_toleration_operators,
    partial(volume_limits.missing_driver, alpha=True),
    device_claims.gated_taints,
    partial(device_sharing.shared_counters, alpha=True),
    partial(device_sharing.consumable_capacity, alpha=True),
    partial(device_claims.attribute_constraints, alpha=True),
    device_features.binding_conditions,
    device_node_resources.extended_resources,
    partial(device_claims.alternative_scores, version="1.35"),
    partial(device_claims.alternative_scores, version="1.35"),
    feature_gates.startup_1_35,
    preemption.event_messages,
)
"""Generators that take turns. One that is listed twice gets twice as many scenarios."""

TOPICS_1_37: tuple[ScenarioGenerator, ...] = (
    node_filters.node_name,
    node_filters.image_volumes,
    pod_resources.resize_statuses,
    pod_resources.pod_level_defaults,
    preemption.event_messages,
    volume_binding.capacity_scores,
    volume_limits.missing_driver,
    preemption.deferred_resize,
    partial(node_filters.gated_declared_features, version="1.37"),
    device_claims.taint_rules,
    device_sharing.shared_counters,
    device_sharing.consumable_capacity,
    device_claims.attribute_constraints,
    device_claims.allocation_errors,
    partial(device_claims.alternative_scores, version="1.37"),
    device_features.alpha_features,
    feature_gates.startup_1_37,
    pod_resources.resize_statuses,
)

_ONLY_1_37 = (preemption.deferred_resize, device_features.alpha_features, feature_gates.startup_1_37)
TOPICS_SINCE_1_37 = tuple(generator for generator in TOPICS_1_37 if generator not in _ONLY_1_37)

_LOCKED_OR_REMOVED_IN_1_38 = (
    "DRADeviceTaintRules",
    "InPlacePodLevelResourcesVerticalScaling",
    "PodGroupPreemptionPolicy",
    "PodLevelResources",
    "PodLevelResourcesFixDefaulting",
    "PodLevelResourcesFixKubeletQOSClass",
)


def upgrade_to_1_38(scenario: Json) -> None:
    """Drop the feature gates that 1.38 no longer lets users set, and move graduated kinds to their new API."""
    gates = scenario.pop("featureGates", {})
    if remaining := {gate: enabled for gate, enabled in gates.items() if gate not in _LOCKED_OR_REMOVED_IN_1_38}:
        scenario["featureGates"] = remaining
    graduated = {"CompositePodGroup": "scheduling.k8s.io/v1beta1", "DeviceTaintRule": device_api.API_VERSION}
    for manifest in scenario["objects"]:
        manifest["apiVersion"] = graduated.get(manifest["kind"], manifest["apiVersion"])
