"""Defaults that depend on other fields or on feature gates. Constant defaults are in the types."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.configuration.duration import Duration
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import (
    CPU_AND_MEMORY,
    SYSTEM_DEFAULTING,
    DynamicResourcesArgs,
    NodeResourcesBalancedAllocationArgs,
    NodeResourcesFitArgs,
    PluginArgs,
    PodTopologySpreadArgs,
    ResourceSpec,
    UtilizationShapePoint,
    VolumeBindingArgs,
)
from kschedctl.control_plane.scheduler.framework.configuration.types import (
    ClientConnection,
    Extender,
    KubeSchedulerConfiguration,
    KubeSchedulerProfile,
    LeaderElection,
)
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates

DEFAULT_SCHEDULER_NAME: Final = "default-scheduler"

_DEFAULT_VOLUME_SCORE_SHAPE: Final = (
    UtilizationShapePoint(utilization=0, score=10),
    UtilizationShapePoint(utilization=100),
)


def with_defaults(config: KubeSchedulerConfiguration) -> KubeSchedulerConfiguration:
    """Return the configuration with all defaults except those of plugins and their arguments."""
    profiles = config.profiles or (KubeSchedulerProfile(),)
    if len(profiles) == 1 and profiles[0].scheduler_name is None:
        profiles = (replace(profiles[0], scheduler_name=DEFAULT_SCHEDULER_NAME),)
    contention_profiling = config.enable_contention_profiling
    return replace(
        config,
        profiles=profiles,
        extenders=tuple(_default_extender(extender) for extender in config.extenders),
        leader_election=_default_leader_election(config.leader_election),
        client_connection=_default_client_connection(config.client_connection),
        enable_contention_profiling=config.enable_profiling if contention_profiling is None else contention_profiling,
    )


def args_with_defaults(args: PluginArgs, gates: FeatureGates) -> PluginArgs:
    """Apply the argument defaults that the type does not declare."""
    match args:
        case NodeResourcesFitArgs():
            scoring_strategy = args.scoring_strategy
            resources = _with_default_weights(scoring_strategy.resources or CPU_AND_MEMORY)
            return replace(args, scoring_strategy=replace(scoring_strategy, resources=resources))
        case NodeResourcesBalancedAllocationArgs():
            return replace(args, resources=_with_default_weights(args.resources or CPU_AND_MEMORY))
        case PodTopologySpreadArgs():
            return replace(args, defaulting_type=args.defaulting_type or SYSTEM_DEFAULTING)
        case VolumeBindingArgs() if gates.enabled("StorageCapacityScoring"):
            return replace(args, shape=args.shape or _DEFAULT_VOLUME_SCORE_SHAPE)
        case DynamicResourcesArgs():
            return _default_dynamic_resources_args(args, gates)
    return args


def _default_dynamic_resources_args(args: DynamicResourcesArgs, gates: FeatureGates) -> DynamicResourcesArgs:
    filter_timeout = args.filter_timeout
    binding_timeout = args.binding_timeout
    if filter_timeout is None and gates.enabled("DRASchedulerFilterTimeout"):
        filter_timeout = Duration.from_seconds(10)
    if binding_timeout is None and has_binding_timeout(gates):
        binding_timeout = Duration.from_seconds(600)
    return replace(args, filter_timeout=filter_timeout, binding_timeout=binding_timeout)


def has_binding_timeout(gates: FeatureGates) -> bool:
    """Return whether `bindingTimeout` applies with this version and these feature gates."""
    if not gates.version.facts.binding_timeout_is_known:
        return False
    return gates.enabled("DRADeviceBindingConditions") and gates.enabled("DRAResourceClaimDeviceStatus")


def _with_default_weights(resources: Sequence[ResourceSpec]) -> tuple[ResourceSpec, ...]:
    return tuple(resource if resource.weight else replace(resource, weight=1) for resource in resources)


def _default_extender(extender: Extender) -> Extender:
    return replace(extender, http_timeout=extender.http_timeout or Duration.from_seconds(5))


def _default_leader_election(leader_election: LeaderElection) -> LeaderElection:
    return replace(
        leader_election,
        lease_duration=leader_election.lease_duration or Duration.from_seconds(15),
        renew_deadline=leader_election.renew_deadline or Duration.from_seconds(10),
        retry_period=leader_election.retry_period or Duration.from_seconds(2),
        resource_lock=leader_election.resource_lock or "leases",
        resource_name=leader_election.resource_name or "kube-scheduler",
        resource_namespace=leader_election.resource_namespace or "kube-system",
    )


def _default_client_connection(client_connection: ClientConnection) -> ClientConnection:
    return replace(
        client_connection,
        content_type=client_connection.content_type or "application/vnd.kubernetes.protobuf",
        qps=client_connection.qps or 50.0,
        burst=client_connection.burst or 100,
    )
