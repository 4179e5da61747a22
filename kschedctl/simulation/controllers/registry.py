"""The controllers that run in every simulation, in the order in which they act."""

from __future__ import annotations

from typing import Final

from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.daemon_set import DaemonSetController
from kschedctl.simulation.controllers.fargate import FargateScheduler
from kschedctl.simulation.controllers.gate_owners import GateOwners
from kschedctl.simulation.controllers.horizontal_autoscaler import HorizontalAutoscaler
from kschedctl.simulation.controllers.kueue import KueueController
from kschedctl.simulation.controllers.persistent_volume import PersistentVolumeController
from kschedctl.simulation.controllers.release import ReleaseController
from kschedctl.simulation.controllers.service_load_balancer import ServiceLoadBalancer
from kschedctl.simulation.controllers.stateful_set import StatefulSetClaimController
from kschedctl.simulation.controllers.workloads import WorkloadController

CONTROLLERS: Final[list[type[Controller]]] = [
    DaemonSetController,
    HorizontalAutoscaler,
    ReleaseController,
    ServiceLoadBalancer,
    KueueController,
    WorkloadController,
    StatefulSetClaimController,
    PersistentVolumeController,
    GateOwners,
    FargateScheduler,
]


def has_hook(controller: type[Controller]) -> bool:
    """Return whether a controller overrides `admit_pod`."""
    return controller.admit_pod is not Controller.admit_pod


def hook_controllers() -> list[type[Controller]]:
    """Return the registered controllers that may change, refuse or hold new pods."""
    return list(filter(has_hook, CONTROLLERS))
