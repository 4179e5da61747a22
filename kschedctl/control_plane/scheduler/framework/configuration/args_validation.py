"""Validation of plugin arguments, with one function per plugin that returns all its errors."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.control_plane.scheduler.framework.configuration.defaults import has_binding_timeout
from kschedctl.control_plane.scheduler.framework.configuration.duration import Duration
from kschedctl.control_plane.scheduler.framework.configuration.field_errors import (
    duplicate,
    forbidden,
    invalid,
    required,
    unsupported,
    validate_label_name,
)
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import (
    LEAST_ALLOCATED,
    LIST_DEFAULTING,
    MOST_ALLOCATED,
    REQUESTED_TO_CAPACITY_RATIO,
    SYSTEM_DEFAULTING,
    DefaultPreemptionArgs,
    DynamicResourcesArgs,
    InterPodAffinityArgs,
    NodeAffinityArgs,
    NodeResourcesBalancedAllocationArgs,
    NodeResourcesFitArgs,
    PluginArgs,
    PodTopologySpreadArgs,
    ResourceSpec,
    ScoringStrategy,
    UtilizationShapePoint,
    VolumeBindingArgs,
)
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates, VersionBehavior
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.selectors import SelectorError, parse_node_selector, parse_preferred_terms

_PERCENT_RANGE_ERROR: Final = "not in valid range [0, 100]"
_STRATEGIES: Final = (LEAST_ALLOCATED, MOST_ALLOCATED, REQUESTED_TO_CAPACITY_RATIO)
_WHEN_UNSATISFIABLE_VALUES: Final = ("DoNotSchedule", "ScheduleAnyway")


def validate_args(args: PluginArgs, path: str, feature_gates: FeatureGates) -> list[str]:
    """Validate a plugin's arguments. NodeResourcesFit validates its own later, when it is created."""
    match args:
        case DefaultPreemptionArgs():
            return _validate_default_preemption_args(args, path)
        case InterPodAffinityArgs():
            return _validate_inter_pod_affinity_args(args, path)
        case NodeAffinityArgs():
            return _validate_node_affinity_args(args, path)
        case NodeResourcesBalancedAllocationArgs():
            return _validate_balanced_allocation_args(args, path)
        case PodTopologySpreadArgs():
            return _validate_pod_topology_spread_args(args, path)
        case VolumeBindingArgs():
            return _validate_volume_binding_args(args, path, feature_gates)
        case DynamicResourcesArgs():
            return _validate_dynamic_resources_args(args, path, feature_gates)
    return []


def validate_fit_args(args: NodeResourcesFitArgs, facts: VersionBehavior) -> list[str]:
    """Return the problems that NodeResourcesFit finds when it is created, so their paths have no prefix."""
    problems: list[str] = []
    for i, resource in enumerate(args.ignored_resources):
        problems += validate_label_name(f"ignoredResources[{i}]", resource)
    for i, group in enumerate(args.ignored_resource_groups):
        field_path = f"ignoredResourceGroups[{i}]"
        if "/" in group:
            problems.append(invalid(field_path, group, "resource group name can't contain '/'"))
        problems += validate_label_name(field_path, group)
    strategy = args.scoring_strategy
    if strategy.type not in _STRATEGIES:
        problems.append(unsupported("scoringStrategy.type", strategy.type, _STRATEGIES))
    problems += _validate_resource_weights(strategy.resources, "scoringStrategy.resources")
    return problems + _validate_strategy_shape(strategy, facts)


def _validate_default_preemption_args(args: DefaultPreemptionArgs, path: str) -> list[str]:
    min_percentage = args.min_candidate_nodes_percentage
    min_absolute = args.min_candidate_nodes_absolute
    percentage_path = f"{path}.minCandidateNodesPercentage"
    absolute_path = f"{path}.minCandidateNodesAbsolute"
    problems = []
    if not 0 <= min_percentage <= 100:
        problems.append(invalid(percentage_path, min_percentage, _PERCENT_RANGE_ERROR))
    if min_absolute < 0:
        problems.append(invalid(absolute_path, min_absolute, "not in valid range [0, inf)"))
    if min_percentage == min_absolute == 0:
        error_detail = "cannot be zero at the same time as "
        problems.append(invalid(percentage_path, 0, f"{error_detail}minCandidateNodesAbsolute"))
        problems.append(invalid(absolute_path, 0, f"{error_detail}minCandidateNodesPercentage"))
    return problems


def _validate_inter_pod_affinity_args(args: InterPodAffinityArgs, path: str) -> list[str]:
    weight = args.hard_pod_affinity_weight
    return [] if 0 <= weight <= 100 else [invalid(f"{path}.hardPodAffinityWeight", weight, _PERCENT_RANGE_ERROR)]


def _validate_node_affinity_args(args: NodeAffinityArgs, path: str) -> list[str]:
    affinity = args.added_affinity
    if affinity is None:
        return []
    problems: list[str] = []
    affinity_path = f"{path}.addedAffinity"
    try:
        if affinity.required is not None:
            parse_node_selector(affinity.required, f"{affinity_path}.requiredDuringSchedulingIgnoredDuringExecution")
    except SelectorError as error:
        problems += error.problems
    try:
        parse_preferred_terms(affinity.preferred, f"{affinity_path}.preferredDuringSchedulingIgnoredDuringExecution")
    except SelectorError as error:
        problems += error.problems
    return problems


def _validate_balanced_allocation_args(args: NodeResourcesBalancedAllocationArgs, path: str) -> list[str]:
    problems = []
    seen_resource_names = set()
    for i, resource in enumerate(args.resources):
        field_path = f"{path}.resources[{i}]"
        if resource.name in seen_resource_names:
            problems.append(duplicate(f"{field_path}.name", resource.name))
        seen_resource_names.add(resource.name)
        if resource.weight != 1:
            problems.append(invalid(f"{field_path}.weight", resource.weight, "must be 1"))
    return problems


def _validate_pod_topology_spread_args(args: PodTopologySpreadArgs, path: str) -> list[str]:
    problems = []
    defaulting_type = args.defaulting_type
    field_path = f"{path}.defaultingType"
    if defaulting_type not in (SYSTEM_DEFAULTING, LIST_DEFAULTING):
        problems.append(unsupported(field_path, defaulting_type, (SYSTEM_DEFAULTING, LIST_DEFAULTING)))
    elif defaulting_type == SYSTEM_DEFAULTING and args.default_constraints:
        problems.append(invalid(field_path, defaulting_type, "when .defaultConstraints are not empty"))
    seen_constraint_keys = set()
    for i, constraint in enumerate(args.default_constraints):
        field_path = f"{path}.defaultConstraints[{i}]"
        problems += _validate_default_constraint(constraint, field_path)
        constraint_key = (constraint.topology_key, constraint.when_unsatisfiable)
        if constraint_key in seen_constraint_keys:
            problems.append(duplicate(field_path, f"{{{', '.join(constraint_key)}}}"))
        seen_constraint_keys.add(constraint_key)
    return problems


def _validate_default_constraint(constraint: TopologySpreadConstraint, path: str) -> list[str]:
    problems = []
    if constraint.max_skew <= 0:
        problems.append(invalid(f"{path}.maxSkew", constraint.max_skew, "not in valid range (0, inf)"))
    topology_key = constraint.topology_key
    when_unsatisfiable = constraint.when_unsatisfiable
    if topology_key:
        problems += validate_label_name(f"{path}.topologyKey", topology_key)
    else:
        problems.append(required(f"{path}.topologyKey", "can not be empty"))
    if not when_unsatisfiable:
        problems.append(required(f"{path}.whenUnsatisfiable", "can not be empty"))
    elif when_unsatisfiable not in _WHEN_UNSATISFIABLE_VALUES:
        problems.append(unsupported(f"{path}.whenUnsatisfiable", when_unsatisfiable, _WHEN_UNSATISFIABLE_VALUES))
    if constraint.label_selector is not None:
        error_detail = "constraint must not define a selector, as they deduced for each pod"
        problems.append(forbidden(f"{path}.labelSelector", error_detail))
    return problems


def _validate_volume_binding_args(args: VolumeBindingArgs, path: str, feature_gates: FeatureGates) -> list[str]:
    problems = []
    if args.bind_timeout_seconds < 0:
        error_detail = "invalid BindTimeoutSeconds, should not be a negative value"
        problems.append(invalid(f"{path}.bindTimeoutSeconds", args.bind_timeout_seconds, error_detail))
    field_path = f"{path}.shape"
    if feature_gates.enabled("StorageCapacityScoring"):
        problems += _validate_function_shape(args.shape or (), field_path)
    elif args.shape is not None:
        error_detail = "unexpected field `shape`, remove it or turn on the feature gate StorageCapacityScoring"
        shape_points = [{"Utilization": point.utilization, "Score": point.score} for point in args.shape]
        problems.append(invalid(field_path, shape_points, error_detail))
    return problems


def _validate_dynamic_resources_args(args: DynamicResourcesArgs, path: str, feature_gates: FeatureGates) -> list[str]:
    problems = []
    if (timeout := args.filter_timeout) is not None:
        field_path = f"{path}.filterTimeout"
        if not feature_gates.enabled("DRASchedulerFilterTimeout"):
            problems.append(forbidden(field_path, "DRASchedulingFilterTimeout feature gate is disabled"))
        elif timeout < 0:
            problems.append(invalid(field_path, str(timeout), "must be zero or positive"))
    if (timeout := args.binding_timeout) is not None:
        field_path = f"{path}.bindingTimeout"
        if not has_binding_timeout(feature_gates):
            error_detail = "DRADeviceBindingConditions or DRAResourceClaimDeviceStatus feature gate is disabled"
            problems.append(forbidden(field_path, error_detail))
        elif timeout < Duration.from_seconds(1):
            problems.append(invalid(field_path, str(timeout), "must be at least 1 second"))
    return problems


def _validate_resource_weights(resources: Sequence[ResourceSpec], path: str) -> list[str]:
    return [
        invalid(
            f"{path}[{i}].weight", resource.weight, f"resource weight of {resource.name} not in valid range (0, 100]"
        )
        for i, resource in enumerate(resources)
        if not 0 < resource.weight <= 100
    ]


def _validate_strategy_shape(strategy: ScoringStrategy, version_behavior: VersionBehavior) -> list[str]:
    """Validate the scoring curve. Older versions check its shape but do not require it."""
    ratio_curve = strategy.requested_to_capacity_ratio
    if not version_behavior.strategy_needs_its_curve:
        return [] if ratio_curve is None else _validate_function_shape(ratio_curve.shape, "scoringStrategy.shape")
    field_path = "scoringStrategy.requestedToCapacityRatio"
    needs_curve = strategy.type == REQUESTED_TO_CAPACITY_RATIO
    if ratio_curve is None:
        error_detail = f"must be specified when type is {REQUESTED_TO_CAPACITY_RATIO}"
        return [required(field_path, error_detail)] if needs_curve else []
    if not needs_curve:
        return [forbidden(field_path, f"must be nil when type is not {REQUESTED_TO_CAPACITY_RATIO}")]
    return _validate_function_shape(ratio_curve.shape, f"{field_path}.shape")


def _validate_function_shape(shape_points: Sequence[UtilizationShapePoint], path: str) -> list[str]:
    if not shape_points:
        return [required(path, "at least one point must be specified")]
    problems = []
    for i in range(1, len(shape_points)):
        if shape_points[i].utilization <= shape_points[i - 1].utilization:
            error_detail = "values must be sorted in increasing order"
            problems.append(invalid(f"{path}[{i}].utilization", shape_points[i].utilization, error_detail))
            break
    for i, shape_point in enumerate(shape_points):
        if not 0 <= shape_point.utilization <= 100:
            problems.append(invalid(f"{path}[{i}].utilization", shape_point.utilization, _PERCENT_RANGE_ERROR))
        if not 0 <= shape_point.score <= 10:
            problems.append(invalid(f"{path}[{i}].score", shape_point.score, "not in valid range [0, 10]"))
    return problems
