"""Let one event happen to a settled cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.apiserver.request import SCHEDULER, AdmissionRequest, Refused, Verb
from kschedctl.objects.apps import (
    CronJob,
    DaemonSet,
    DaemonSetUpdateStrategy,
    Deployment,
    RollingUpdateDaemonSet,
    StatefulSet,
)
from kschedctl.objects.pod import Pod
from kschedctl.objects.template_digest import ROLLOUT_KINDS
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.api_state import ApiState, ShutdownMode
from kschedctl.simulation.apply import apply_object
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes import shutdown_mode
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.stages import BlockReason
from kschedctl.whatif.changes.changes import Scale
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.failure_tolerance import FailureUnit, failure_domains, lose_nodes
from kschedctl.whatif.risks.effects import RiskEvent
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, start_simulator
from kschedctl.workloads import Workload, WorkloadKey, daemon_set_update, stateful_set_update
from kschedctl.workloads.paused_deployments import is_paused
from kschedctl.workloads.replica_sets import expand_deployment, with_changed_template
from kschedctl.workloads.workload import is_scaled_to_zero

_RESTARTED: Final = {"kubectl.kubernetes.io/restartedAt": "1970-01-01T00:00:00Z"}


class Disruption(Struct, frozen=True):
    """One event.

    Attributes:
        event: Its kind.
        target: The node, zone or pod. Without a pod, all pods of the workload are deleted at once.
        workload: The workload that is restarted, or whose pods are deleted. After a loss, its next run starts.
        fail_mode: How nodes fail.
        is_hurried: Whether a DaemonSet is updated on all nodes at once, instead of one after another.
    """

    event: RiskEvent
    target: str = ""
    workload: WorkloadKey | None = None
    fail_mode: FailMode = FailMode.GONE
    is_hurried: bool = False

    def simulate(self, simulator: Simulator) -> SimulationResult:
        """Let it happen in a fork, and settle that. Pods that were pending before do not count."""
        spec = SimulationSpec(ignore_pending=self.event is not RiskEvent.NOW)
        api_state = simulator.api_state
        match self.event:
            case RiskEvent.DRAIN:
                return DrainSimulation(simulator, spec, simulator.session, [self.target])
            case RiskEvent.NODE_LOSS | RiskEvent.ZONE_LOSS:
                zones = [self.target] if self.event is RiskEvent.ZONE_LOSS else []
                lose_nodes(simulator, self.nodes(simulator), self.fail_mode, zones)
            case RiskEvent.POD_DELETION:
                self._delete_pods(api_state)
        if self.workload and self.event is not RiskEvent.POD_DELETION:
            self._restart(api_state, self.workload)
        simulator.settle()
        return SimulationResult(simulator, spec, simulator.session)

    def nodes(self, simulator: Simulator) -> Sequence[str]:
        """Return the nodes that are lost or drained."""
        is_zone = self.event is RiskEvent.ZONE_LOSS
        return failure_domains(simulator, FailureUnit.ZONES).get(self.target, ()) if is_zone else [self.target]

    def after_changes(self, session: Session, options: SchedulingOptions, spec: SimulationSpec) -> SimulationResult:
        """Settle a copy of a cluster with some changes, and then let it happen. This is a `Question.run`."""
        simulator = start_simulator(session, options, replace(spec, measures_slack=False))
        simulator.settle()
        with simulator.fork() as fork:
            fork.keep()
            if spec.measures_slack:
                fork.measure_slack()
            result = self.simulate(fork)
            fork.explain(result.unscheduled)
        result.spec = replace(spec, ignore_pending=result.spec.ignore_pending)
        return result

    def _restart(self, api_state: ApiState, key: WorkloadKey) -> None:
        if (workload := api_state.ownership.workload(key)) is None:
            return
        if is_scaled_to_zero(workload):
            Scale(f"{key.namespace}/{key.kind}/{key.name}", 1).apply(api_state)
            return
        if request := restart_request(workload):
            api_state.submit(request)
        apply_object(api_state, self._restarted(workload, len(api_state.pods_of(workload))))

    def _delete_pods(self, api_state: ApiState) -> None:
        assert self.workload is not None
        pods = [pod for pod in api_state.descendant_pods(self.workload) if api_state.is_available(pod)]
        # A fix that changes the template replaces the named pod.
        if named := [pod for pod in pods if pod.name == self.target]:
            api_state.evict_pod(named[0], shutdown_mode(api_state, named[0]))
        for pod in () if named else pods:
            api_state.evict_pod(pod, ShutdownMode.IMMEDIATE)

    def _restarted(self, workload: Workload, pod_count: int) -> Workload:
        """Follow `kubectl rollout restart`. Applying a CronJob as it is starts its next run."""
        if isinstance(workload, DaemonSet) and self.is_hurried:
            surges = bool(daemon_set_update.update_limits(workload, pod_count).surge)
            rolling = RollingUpdateDaemonSet(
                max_surge="100%" if surges else 0, max_unavailable=0 if surges else "100%"
            )
            strategy = DaemonSetUpdateStrategy(rolling_update=rolling)
            workload = replace(workload, spec=replace(workload.spec, update_strategy=strategy))
        return with_changed_template(workload) if isinstance(workload, ROLLOUT_KINDS) else workload


def restart_request(workload: Workload | None) -> AdmissionRequest | None:
    """Return the update that `kubectl rollout restart` sends. A CronJob's next run needs none."""
    if not isinstance(workload, ROLLOUT_KINDS):
        return None
    template = workload.spec.template
    metadata = replace(template.metadata, annotations={**template.metadata.annotations, **_RESTARTED})
    spec = replace(workload.spec, template=replace(template, metadata=metadata))
    return AdmissionRequest.write(replace(workload, spec=spec), workload)


def rollout_requests(workload: Workload | None, pods: Sequence[Pod]) -> Iterator[AdmissionRequest]:
    """Yield the requests of a restart, other than those for its new pods."""
    if (request := restart_request(workload)) is None:
        return
    yield request
    yield from (AdmissionRequest.pod_deletion(pod, request.key) for pod in pods[:1])
    if isinstance(deployment := request.object, Deployment):
        for replica_set in expand_deployment(deployment, (), desired_count=0).others:
            yield AdmissionRequest.write(
                replica_set, sender="Deployment", owners=(request.key,), controller=deployment
            )


def refused_restarts(result: SimulationResult) -> dict[WorkloadKey, Refused]:
    """Return the workload of a trial whose update or pod deletion admission has refused, if any."""
    refused = (response for response in result.api_state.objections if isinstance(response, Refused))
    return {
        response.request.workload: response
        for response in refused
        if isinstance(response.request.object, ROLLOUT_KINDS)
        or (response.request.verb is Verb.DELETE and response.request.sender not in ("", SCHEDULER))
    }


def has_rollouts(workload: Workload | None) -> bool:
    """Return whether a workload's controller replaces its pods when it is restarted, or starts new ones by itself."""
    match workload:
        case Deployment():
            return not is_paused(workload)
        case StatefulSet():
            return not stateful_set_update.uses_on_delete_strategy(workload)
        case DaemonSet():
            return not daemon_set_update.uses_on_delete_strategy(workload)
    return isinstance(workload, CronJob) and not workload.spec.suspend


class Refusals(Controller):
    """Holds back the new pods of workloads that are admitted but cannot start, as for a missing ConfigMap."""

    def __init__(self, reasons: Mapping[WorkloadKey, BlockReason]) -> None:
        self._reasons = reasons

    def admit_pod(self, pod: Pod, world: ApiState) -> Pod | BlockReason:
        """See `Controller.admit_pod`."""
        return self._reasons.get(world.workload_of(pod), pod)
