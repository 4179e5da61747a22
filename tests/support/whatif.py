"""Builders for clusters and simulation plans."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.objects.meta import TopLevel
from kschedctl.observer import SILENT
from kschedctl.simulation.controllers.gate_owners import GateOwners
from kschedctl.simulation.controllers.rollout import RolloutResult
from kschedctl.simulation.modes import EffectsModel, RolloutMode
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.scheduler.replay import ReplaySettings
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate
from tests.support.builders import Data, made, node, pod

CONFIGURATION = load_configuration(None, DEFAULT, feature_gates(DEFAULT), IN_TREE)


def controlled(kind: str, name: str) -> Data:
    """Build an owner reference for a pod."""
    return {"apiVersion": "apps/v1", "kind": kind, "name": name}


def replica(name: str, on: str = "", owner: str = "web-abc", **more: Any) -> Data:
    """Build a pod owned by a ReplicaSet."""
    return pod(name, on, owner=controlled("ReplicaSet", owner), **more)


def workload(kind: str, name: str, replicas: int | None = None, *, cpu: str = "1", **spec: Any) -> Data:
    """Build a workload whose pods have a CPU request."""
    template_spec: Data = {"containers": [{"name": "c", "image": "app", "resources": {"requests": {"cpu": cpu}}}]}
    template_spec |= spec.pop("pod", {})
    full: Data = {
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": template_spec},
    }
    if replicas is not None:
        full["replicas"] = replicas
    version = {"Job": "batch/v1", "CronJob": "batch/v1", "ReplicationController": "v1"}.get(kind, "apps/v1")
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": full | spec}


def owned_replica_set(name: str, deployment: Data) -> Data:
    """Build the ReplicaSet for a Deployment's template, as it appears in a live cluster."""
    spec = deployment["spec"]
    label = name.rpartition("-")[2]
    labels = {**spec["template"]["metadata"]["labels"], "pod-template-hash": label}
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": name,
            "ownerReferences": [{"kind": "Deployment", "name": deployment["metadata"]["name"], "controller": True}],
        },
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {**spec["template"], "metadata": {"labels": labels}},
        },
    }


def objects(*data: Data | Iterable[Data]) -> list[TopLevel]:
    """Convert manifests to typed objects."""
    return [made(entry) for item in data for entry in ([item] if isinstance(item, dict) else item)]


def run(
    cluster: Sequence[Data],
    *changes: Change,
    manifests: Sequence[Data] = (),
    rollout: RolloutMode = RolloutMode.RECREATE,
    single_pass: bool = False,
    effects: EffectsModel = EffectsModel.IN_FLIGHT,
    replay: ReplaySettings | None = None,
    inspect: DecisionInspector | None = None,
    config: Data | None = None,
    gates: Mapping[str, bool] | None = None,
    **options: Any,
) -> SimulationResult:
    """Simulate a plan."""
    configuration = CONFIGURATION
    if config is not None:
        configuration = load_configuration(config, DEFAULT, feature_gates(DEFAULT, gates or {}), IN_TREE)
    plan = SimulationSpec(objects(manifests), rollout, changes, single_pass, effects, replay, record_events=True)
    inspector = None if inspect is None else lambda session: inspect
    return simulate(Session(objects(cluster), configuration), SchedulingOptions(**options), plan, inspector=inspector)


def fatal_losses(unit, session, at_once, observer=SILENT, **options):
    """The failures of so many nodes or zones that a cluster does not survive."""
    tolerance = FailureTolerance(**{unit.value: at_once})
    return LossJudge(Simulator.attach(session), tolerance.mode, observer).failures(tolerance, **options)


def without_controllers(session, loop):
    """A simulator on a session in which no preempted pod is replaced, and no gate is removed."""
    simulator = Simulator.attach(session)
    simulator.make_loop = loop
    simulator.controllers = [c for c in simulator.controllers if not isinstance(c, GateOwners)]
    simulator.api_state.outdated_pods = {(record.namespace, record.name) for record in session.cluster.pods.records}
    return simulator


def placements(simulation: SimulationResult) -> Mapping[str, str | None]:
    """Map pod names, without the default namespace, to nodes."""
    return {task.name.removeprefix("default/"): task.node for task in simulation.tasks}


def nodes_of(simulation: SimulationResult, workload: str) -> list[str | None]:
    """Return the sorted nodes of a workload's pods."""
    result = [task.node for task in simulation.tasks if str(task.workload) == workload]
    return sorted(result, key=lambda name: name or "")


OTHER: Data = {"pod": {"terminationGracePeriodSeconds": 5}}
"""A change that makes a pod template differ."""


def roll(cluster: Sequence[Data], release: Data) -> tuple[RolloutResult, SimulationResult]:
    """Simulate a rolling update to `release`."""
    result = run(cluster, manifests=[release], rollout=RolloutMode.ROLLING)
    (update,) = result.rollouts
    return update, result


def _was_on_a_node(record: PodRecord) -> bool:
    return record.pod.source is not None and bool(record.pod.source.spec.node_name)


def remaining_old_pods(simulation: SimulationResult) -> list[str]:
    """Return the names of old pods that are still running."""
    cluster = simulation.session.cluster
    return [r.name for r in cluster.pods.records if _was_on_a_node(r) and cluster.pods.node[r.id] >= 0]


__all__ = [
    "CONFIGURATION",
    "OTHER",
    "controlled",
    "made",
    "node",
    "nodes_of",
    "objects",
    "owned_replica_set",
    "placements",
    "pod",
    "remaining_old_pods",
    "replica",
    "roll",
    "run",
    "workload",
]
