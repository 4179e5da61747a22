"""Say why a workload does not come through a trial of `check`, and whether that is so by design."""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.reasons import SHORTAGES, ReasonGroup, main_reason
from kschedctl.findings.checks.admission import REFUSED_REQUEST
from kschedctl.findings.checks.failures import spread_step
from kschedctl.findings.checks.jobs import JOB_FAILS
from kschedctl.findings.checks.volumes import MULTI_ATTACH, RECREATE_STEP
from kschedctl.findings.subjects import SettledCluster
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.inspectors import add_causes
from kschedctl.reports.blocked import cause_of_finding
from kschedctl.reports.blocked_by import blocked_by
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.drain.build import blocking_pdb_reports
from kschedctl.reports.drain.model import HeldByBudget
from kschedctl.reports.model import BlockedCause, Caveat
from kschedctl.reports.next_steps import SHARED_VOLUME_ROLLOUT
from kschedctl.reports.quota_increases import increases_for_blocked_pods
from kschedctl.reports.simulate.build import kubelet_rejected_groups, not_created_groups, pending_groups
from kschedctl.reports.simulate.pending_inspection import Inspector
from kschedctl.reports.simulate.problems import pending_problems, rejected_problems, uncreated_problems
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.volumes.multi_attach import are_revisions
from kschedctl.simulation.attachments import waiting_for_volumes
from kschedctl.simulation.drain_requests import refused_write
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Store
from kschedctl.simulation.tracked_pod import TrackedPod, workload_reason
from kschedctl.whatif.changes.utilization import CONTROL_PLANE_ROLES
from kschedctl.whatif.disruption.drain import DrainSimulation, return_setting
from kschedctl.whatif.risks.disruption import Disruption, refused_restarts
from kschedctl.whatif.risks.effects import RiskEffect, RiskEvent
from kschedctl.whatif.risks.search import RiskImpact
from kschedctl.whatif.scenarios.baseline import by_workload
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

_MAX_DIAGNOSES: Final = 40
"""Further workloads get the symptom that their pod's attempt shows."""
_NUMBER: Final = re.compile(r"\d+")
_ONE_PER_DOMAIN: Final = (
    CauseCode.POD_ANTI_AFFINITY,
    CauseCode.EXISTING_POD_ANTI_AFFINITY,
    CauseCode.SPREAD_SKEW,
    CauseCode.SPREAD_MIN_DOMAINS,
    CauseCode.HOST_PORT,
)
_UNJUDGED_CODES: Final = (BlockCode.OTHER_SCHEDULER, BlockCode.SCHEDULING_GATE)
"""Something that is not simulated decides about these pods."""


class Obstacle(Struct, frozen=True):
    """What keeps a workload from its pods, or its pods from being evicted.

    Attributes:
        cause: The cause.
        facts: Its parts, the main one first.
        key: Equal for workloads that one fix can help.
        hint: The advice if no fix is verified.
        diagnosis: The cause as data, if the scheduler rejects the pods.
        confined_by: The code of what leaves a pod no node at all, however much capacity is free.
        is_fixable: Whether a simulation reproduces it, and so can verify a fix.
        cycles: How many pods the trial scheduled.
    """

    cause: BlockedCause
    facts: Sequence[str]
    key: Hashable = None
    hint: str = ""
    diagnosis: RootCause | None = None
    confined_by: str = ""
    is_fixable: bool = True
    cycles: int = 0

    @classmethod
    def of(cls, code: str, text: str, hint: str = "", settings: Iterable[Setting] = ()) -> Obstacle:
        """Return one that is a single fact."""
        return cls(BlockedCause(code=code, text=text, settings=list(settings)), [text], code, hint)


class Diagnoser:
    """Finds the obstacles in the trials on one cluster. Each workload's is worded once for each kind of failure.

    Attributes:
        refusals: The blockers of the checks, by the workload whose pods they refuse.
        caveats: Why some pods could not be evaluated.
        unjudged: A pod of each workload that waits for a scheduling gate or another scheduler.
    """

    def __init__(self, cluster: Cluster, refusals: Mapping[WorkloadKey, Caveat], *, diagnoses: bool = True) -> None:
        self._cluster, self.refusals, self.caveats = cluster, refusals, list[Caveat]()
        self._inspector = Inspector(keep_node_results=bool(cluster.gaps))
        self._diagnoses_left = _MAX_DIAGNOSES * diagnoses
        self._obstacles: dict[Hashable, Obstacle | None] = {}
        self.unjudged: dict[WorkloadKey, Pod] = {}

    def __call__(
        self, disruption: Disruption, result: SimulationResult, keys: Sequence[WorkloadKey]
    ) -> dict[WorkloadKey, Obstacle]:
        """Return the obstacle of each affected workload that can be judged."""
        pods, evictions = by_workload(result.unscheduled), _eviction_obstacles(result)
        signatures = {
            key: (
                key,
                disruption.event,
                *(_signature(pod) for pod in pods.get(key, ())[:1]),
                evictions.get(key) is None,
            )
            for key in keys
        }
        new_keys = [key for key in keys if signatures[key] not in self._obstacles]
        self.inspect(result, [pods[key][0] for key in new_keys if key in pods])
        unevaluated = self._unevaluated(result) if new_keys else ()
        for key in new_keys:
            is_judged = not any(pod.name in unevaluated for pod in pods.get(key, ()))
            obstacle = self._obstacle(key, pods.get(key, ()), result) if is_judged else None
            self._obstacles[signatures[key]] = obstacle and replace(obstacle, cycles=len(result.tasks))
        obstacles = {key: self._obstacles[signatures[key]] if key in pods else None for key in keys}
        for key in keys:
            if key not in pods:
                obstacles[key] = evictions.get(key) or self._obstacles[signatures[key]]
            elif (obstacle := obstacles[key]) is not None and key in evictions:  # its PDB waits for the pod
                obstacles[key] = replace(obstacle, confined_by="")
        return {key: obstacle for key, obstacle in obstacles.items() if obstacle is not None}

    def inspect(self, result: SimulationResult, pods: Sequence[TrackedPod]) -> None:
        """Record why some pods are unschedulable at the end of a trial."""
        result.simulator.explain(pods)
        for pod in pods:
            if pod.pending and pod.outcome is Outcome.UNSCHEDULABLE and pod.record is not None:
                decision = result.session.scheduler.decide(pod.record, result.session.cluster)
                pod.inspected = None if decision.outcome is Outcome.SCHEDULED else self._inspector.inspect(decision)
        if pods and self._diagnoses_left > 0:
            self._diagnoses_left -= len(pods)
            add_causes(result, self._cluster)

    def _unevaluated(self, result: SimulationResult) -> Mapping[str, str]:
        settled = SettledCluster(self._cluster.input, result)
        if settled.unevaluated and not self.caveats:
            self.caveats = [each for each in self._cluster.caveats(settled) if each.is_open]
        return settled.unevaluated

    def _obstacle(self, key: WorkloadKey, pods: Sequence[TrackedPod], result: SimulationResult) -> Obstacle | None:
        if (reason := blocked_by(workload_reason(pods))) is None:
            return _obstacle_of_scheduled(key, result)
        if reason.code in _UNJUDGED_CODES:
            self.unjudged[key] = next(pod.pod for pod in pods if pod.reason and pod.reason.code == reason.code)
            return None
        if (refusal := self.refusals.get(key)) is not None and reason.code == refusal.code:
            cause = cause_of_finding(refusal)
            return Obstacle(cause, [refusal.message], refusal.message, refusal.next_step, is_fixable=False)
        pods = [pod for pod in pods if pod.reason and pod.reason.code == reason.code]
        pending, increases = pending_groups(pods[:1]), increases_for_blocked_pods(pods, result.session.quotas)
        (problem,) = (
            *uncreated_problems(not_created_groups(pods[:1]), increases),
            *rejected_problems(kubelet_rejected_groups(pods[:1])),
            *pending_problems(replace(group, already_pending=False) for group in pending),
        )
        facts = [f"new pods wait for {pods[0].waits_for}"] if pods[0].not_created else problem.facts
        cause = problem.cause.as_blocked_cause() if problem.cause else cause_of_finding(reason.failure([str(key)]))
        confined_by = _confining_code(pending[0].reasons) if pending else problem.kind * (reason.stage == "start")
        return Obstacle(cause, facts, problem.key or cause.text, problem.hint, problem.cause, confined_by)


def _signature(pod: TrackedPod) -> Hashable:
    """Return what tells two ways to fail apart. Counts of nodes and names of pods do not."""
    if pod.blocked is not None:
        return pod.blocked.code
    return _NUMBER.sub("", pod.filter_message), tuple(v.persistent_volume_claim for v in pod.pod.spec.volumes)


def _confining_code(reasons: Sequence[ReasonGroup]) -> str:
    full_nodes = {node for each in reasons if each.cause.code in SHORTAGES for node in each.nodes}
    other_reasons = [each for each in reasons if each.cause.code not in SHORTAGES]
    is_confined = full_nodes <= {node for each in other_reasons for node in each.nodes}
    return main_reason(other_reasons).cause.code if other_reasons and is_confined else ""


def _obstacle_of_scheduled(key: WorkloadKey, result: SimulationResult) -> Obstacle | None:
    """Return what blocks a workload although all its new pods have a node."""
    if refused := refused_restarts(result).get(key):
        return _refusal_obstacle(refused_write(refused, "restart", Stage.APPLY))
    for conflict in waiting_for_volumes(result.session, (pod for pod in result.tasks if pod.workload == key)).values():
        if not are_revisions(conflict.pod, conflict.holder):
            return replace(Obstacle.of(MULTI_ATTACH.id, str(conflict), MULTI_ATTACH.next_step), is_fixable=False)
        obstacle = Obstacle.of(MULTI_ATTACH.id, str(conflict), RECREATE_STEP, [Setting(path="/spec/strategy")])
        return replace(obstacle, facts=[str(conflict), SHARED_VOLUME_ROLLOUT])
    reasons = (rollout.stuck for rollout in result.stuck_rollouts if rollout.workload == key)
    return next((replace(Obstacle.of(BlockCode.ROLLOUT_STUCK, reason), key=reason) for reason in reasons), None)


def _refusal_obstacle(reason: BlockReason) -> Obstacle:
    obstacle = Obstacle.of(reason.code, reason.text, REFUSED_REQUEST, reason.settings)
    return replace(obstacle, key=(reason.code, reason.stage, reason.blocker), is_fixable=False)


def _eviction_obstacles(result: SimulationResult) -> dict[WorkloadKey, Obstacle]:
    """Return what keeps the pods of each workload on a drained node."""
    if not isinstance(result, DrainSimulation):
        return {}
    obstacles = {
        pod.workload: Obstacle.of(
            BlockCode.RETURNS_TO_NODE,
            f"its pods return to a drained node because of {return_setting(pod)}",
            "Tolerate only the taints that it needs, and leave spec.nodeName unset",
        )
        for pod in result.returning_pods
    }
    for pod in result.unmanaged_pods:
        text, hint = "kubectl drain refuses a pod without a controller", "Run it in a Deployment or a Job"
        obstacles[pod.workload] = replace(Obstacle.of(BlockCode.NO_CONTROLLER, text, hint), is_fixable=False)
    workloads = {pod.pod.full_name: pod.workload for pod in result.pdb_blocked_pods}
    for pdb in reversed(blocking_pdb_reports(result)):
        obstacles |= dict.fromkeys((workloads[name] for name in pdb.pods), _pdb_obstacle(pdb))
    return obstacles | {key: _refusal_obstacle(refusal.reason) for key, refusal in result.refused_workloads.items()}


def _pdb_obstacle(pdb: HeldByBudget) -> Obstacle:
    namespace, _, name = pdb.budget.partition("/")
    setting = Setting(object=NamedObject(kind="PodDisruptionBudget", namespace=namespace, name=name), path="/spec")
    facts = (
        [f"PDB {pdb.budget}: {pdb.why}"] if pdb.overlapping else [f"PDB {pdb.budget} {pdb.facts[0]}", *pdb.facts[1:]]
    )
    cause = BlockedCause(code=BlockCode.DISRUPTION_BUDGET, text="; ".join(facts), settings=[setting])
    return Obstacle(cause, facts, pdb.budget, pdb.next_step)


def placement_obstacle(pods: Sequence[Pod]) -> Obstacle:
    """Describe a workload whose `pods` all run on one node, or in one zone."""
    if pods[0].metadata.controller is None:
        obstacle = Obstacle.of(BlockCode.NO_CONTROLLER, "no controller replaces it", "Run it in a Deployment or a Job")
    elif not pods[1:]:
        obstacle = Obstacle.of("single-replica", "it has a single replica", "Run two replicas on different nodes")
    else:
        is_one_node = len({pod.spec.node_name for pod in pods}) == 1
        unit, key = ("node", HOSTNAME) if is_one_node else ("zone", ZONE)
        text, hint = (
            f"all replicas run {'on' if is_one_node else 'in'} one {unit}",
            spread_step(f"2 {unit}s", key, pods),
        )
        obstacle = replace(Obstacle.of("all-replicas-lost", text, hint, [Setting(path="/spec")]), key=key)
    return replace(obstacle, is_fixable=False)


def is_expected(impact: RiskImpact[Obstacle], pods: Sequence[Pod], store: Store) -> bool:
    """Return whether a workload with these running `pods` was designed to take an impact."""
    event, obstacle = impact.disruption.event, impact.obstacle
    if obstacle is None:
        return not pods[1:] or pods[0].spec.restart_policy in ("Never", "OnFailure")
    if obstacle.cause.code == JOB_FAILS.id:  # its owner chose not to have it retried
        return True
    if not obstacle.confined_by or event not in (RiskEvent.NODE_LOSS, RiskEvent.DRAIN, RiskEvent.ZONE_LOSS):
        return False
    nodes = (store.find(Node, pod.spec.node_name) for pod in pods)
    if all(node and not CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels) for node in nodes) and not pods[1:]:
        return True
    if event is RiskEvent.ZONE_LOSS:
        # Its other pods run in the remaining zones, so a cordon or taint there came later.
        is_kept_out = obstacle.confined_by in (CauseCode.CORDONED, CauseCode.UNTOLERATED_TAINT)
        return (impact.effect is RiskEffect.DEGRADED and not is_kept_out) or not pods[1:]
    own_pods = [pod for pod in pods if pod.spec.node_name == impact.disruption.target]
    is_one_per_node = obstacle.confined_by in _ONE_PER_DOMAIN or any(_has_local_volume(p, store) for p in own_pods)
    return bool(impact.running) and is_one_per_node


def _has_local_volume(pod: Pod, store: Store) -> bool:
    sources = filter(None, (volume.persistent_volume_claim for volume in pod.spec.volumes))
    claims = filter(None, (store.find(PersistentVolumeClaim, each.claim_name, pod.namespace) for each in sources))
    volumes = filter(None, (store.find(PersistentVolume, claim.spec.volume_name) for claim in claims))
    selectors = (each.spec.node_affinity.required for each in volumes if each.spec.node_affinity)
    terms = (term for selector in selectors if selector for term in selector.node_selector_terms)
    return any(pod.spec.node_name in each.values for term in terms for each in term.match_expressions)
