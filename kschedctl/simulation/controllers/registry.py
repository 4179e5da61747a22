"""The controllers that run in every simulation, in the order in which they act."""

from __future__ import annotations

from functools import cache
from importlib import import_module
from typing import Final

from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.kueue import KueueController

CONTROLLERS: Final[list[type[Controller] | str]] = [
    "node_agents:NodeAgentController",
    "daemon_set:DaemonSetController",
    "horizontal_autoscaler:HorizontalAutoscaler",
    "release:ReleaseController",
    "service_load_balancer:ServiceLoadBalancer",
    KueueController,
    "workloads:WorkloadController",
    "stateful_set:StatefulSetClaimController",
    "stateful_set:WaitingReplicaController",
    "persistent_volume:PersistentVolumeController",
    "vpa_updater:VpaUpdater",
    "node_readiness:NodeReadinessController",
    "gate_owners:GateOwners",
    "fargate:FargateScheduler",
]
"""A controller without a hook may be named as `module:Class`, so that only a simulation imports it."""


def all_controllers() -> list[type[Controller]]:
    """Return the registered controllers."""
    return [_import_controller(entry) if isinstance(entry, str) else entry for entry in CONTROLLERS]


def has_hook(controller: type[Controller]) -> bool:
    """Return whether a controller overrides `admit_pod`."""
    return controller.admit_pod is not Controller.admit_pod


def hook_controllers() -> list[type[Controller]]:
    """Return the registered controllers that may change, refuse or hold new pods."""
    return [entry for entry in CONTROLLERS if not isinstance(entry, str) and has_hook(entry)]


@cache
def _import_controller(entry: str) -> type[Controller]:
    module, _, name = entry.partition(":")
    controller: type[Controller] = getattr(import_module(f"{__package__}.{module}"), name)
    assert not has_hook(controller), f"register {name} as a class, or commands without a simulation skip its hook"
    return controller
