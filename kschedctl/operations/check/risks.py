"""Run the trials of `check` on one cluster, and merge their impacts into risks."""

from __future__ import annotations

from collections import ChainMap, defaultdict
from collections.abc import Callable, Collection, Container, Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import chain
from typing import Final, get_args

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, CauseCode
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.base import BlockedWorkload
from kschedctl.diagnosis.causes.stages.admission import AdmissionDenied
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.diagnosis.findings.checks.failures import CONTROL_PLANE_LOST
from kschedctl.diagnosis.findings.subjects import Disruptions
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.diagnosis.blocked import blocked_cluster
from kschedctl.operations.shared.diagnosis.risk_causes import (
    Diagnoser,
    exposed_to_shortage,
    is_expected,
    lost_together,
    without_control_plane,
)
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.reports.blocked_by import blocked_by_caveat
from kschedctl.reports.check.sentences import requested_resource
from kschedctl.reports.facts.build import reports_with_facts
from kschedctl.reports.grouping import grouped
from kschedctl.reports.model import Caveat
from kschedctl.reports.recency import Staleness
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.stages import BlockCode, Stage
from kschedctl.whatif.changes.targets import ALL_NODES
from kschedctl.whatif.disruption.control_plane import ControlPlaneNodes
from kschedctl.whatif.missing_pods import desired_count
from kschedctl.whatif.risks.contest import SharedShortage
from kschedctl.whatif.risks.effects import DisruptionKind, Likelihood, RiskEffect
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.likelihood import RiskImpact
from kschedctl.whatif.risks.search import RiskSearch, pods_by_workload
from kschedctl.whatif.scenarios.values import DrainableExpectation
from kschedctl.whatif.simulate import SimulationResult

_MIN_PODS_FOR_SKIPPING: Final = 500
"""The whole check of a smaller cluster takes a few seconds."""

Selects = Callable[[WorkloadKey, Sequence[TopLevel]], bool]
"""Is given a workload, and its object and first pod, as far as the input has them."""


class FoundRisk(Struct, frozen=True):
    """The disruptions of one kind that have the same effect on a workload, the worst first.

    Attributes:
        impacts: What each of them does.
        blocked: The cause of the worst.
        is_expected: Whether it is true by design.
        group: Equal for the risks that one fix can remove.
        cycles: How many pods the worst trial scheduled. 0 if the cluster has recorded the cause.
        pool: The pool of the lost or drained nodes, if it lacks the capacity for their pods.
    """

    impacts: Sequence[RiskImpact[BlockedWorkload]]
    blocked: BlockedWorkload
    is_expected: bool
    group: Hashable = None
    cycles: int = 0
    pool: str = ""

    @property
    def is_fixable(self) -> bool:
        """Whether a simulation reproduces it, and so can verify a fix."""
        cause = self.blocked.cause
        if cause.code == CONTROL_PLANE_LOST.id:
            return False
        if self.kind is DisruptionKind.NOW and not self.cycles:
            return self.blocked.stage is Stage.CREATE
        if isinstance(cause, AdmissionDenied) and self.blocked.stage in (Stage.EVICT, Stage.APPLY):
            return False
        return not isinstance(cause, StageCause) or cause.is_fixable

    @property
    def is_shortage(self) -> bool:
        """Whether its pods would fit on nodes with more free capacity."""
        return bool(self.derived_from or self.blocked.lacks_room)

    @property
    def scarce_resource(self) -> str:
        """What the nodes lack after a disruption. Empty if the cause is a setting, even if other nodes are full."""
        if self.derived_from:
            return self.derived_from.resource
        if self.kind is DisruptionKind.NOW or not _blames_shortage(self.blocked):
            return ""
        paths = (setting.path for setting in self.blocked.settings)
        return "pods" if self.blocked.cause.code == CauseCode.TOO_MANY_PODS else requested_resource(paths)

    @property
    def lacks_spare_nodes(self) -> bool:
        """Whether the nodes that remain after a loss or drain are too full."""
        return bool(self.scarce_resource) and (self.impacts[0].disruption.is_loss or self.kind is DisruptionKind.DRAIN)

    @property
    def derived_from(self) -> SharedShortage | None:
        """The shortage that it follows from, if no trial has shown it."""
        return self.impacts[0].shortage

    @property
    def workload(self) -> WorkloadKey:
        """The workload."""
        return self.impacts[0].workload

    @property
    def kind(self) -> DisruptionKind:
        """The kind of disruption."""
        return self.impacts[0].disruption.kind

    @property
    def effect(self) -> RiskEffect:
        """The effect."""
        return self.impacts[0].effect

    @property
    def targets(self) -> list[str]:
        """The pods, nodes, zones or other workloads."""
        disruptions = (impact.disruption for impact in self.impacts)
        others = {None: "", self.workload: ""}
        return list(
            filter(
                None,
                (
                    disruption.target or others.get(disruption.workload, str(disruption.workload))
                    for disruption in disruptions
                ),
            )
        )


class ClusterRisks:
    """The risks of some workloads.

    Args:
        cluster: The cluster.
        settled: It, after its pending pods were tried.
        selects: Chooses the workloads.
        fail_mode: How nodes fail.
        is_review: Whether only the effects matter, and not their causes or the findings of checks.
        suspects: See `RiskSearch`.
        pool: See `RiskSearch`.
        fail_on: The mildest effect that fails the question.
        assumes_mode_for: Tells whether to report that a workload comes back only in `fail_mode`.
        excuses: Tells whether the user has accepted an impact, or has it in the baseline.
        is_summary: Whether trials may be left out after a no. See `SkippedTrials`.
    """

    def __init__(
        self,
        cluster: Cluster,
        settled: SimulationResult,
        selects: Selects,
        fail_mode: FailMode,
        *,
        is_review: bool = False,
        suspects: Container[str] | None = None,
        pool: str = "",
        fail_on: RiskEffect = RiskEffect.DOWN,
        assumes_mode_for: Selects | None = None,
        excuses: Callable[[RiskImpact[BlockedWorkload]], bool] = lambda _: False,
        is_summary: bool = False,
    ) -> None:
        self._may_skip = is_summary and len(cluster.session.loaded_pods) >= _MIN_PODS_FOR_SKIPPING
        self._excuses = excuses
        self._suspects = suspects
        self._pool = pool
        self._fail_on = fail_on
        self._leaves_pods_pending = False
        self._found: list[FoundRisk] = []
        self._assumes_mode_for = assumes_mode_for
        self.cluster = cluster
        self.settled = settled
        self.fail_mode = fail_mode
        self._is_review = is_review
        self._store = store = settled.api_state
        pods = pods_by_workload(store)
        self.pods = {key: pods[key] for key in pods if selects(key, self._objects(key, pods[key]))}

    def objects_of(self, key: WorkloadKey) -> list[TopLevel]:
        """Return a workload's object and its first pod, as far as the input has them."""
        return self._objects(key, self.pods.get(key, ()))

    def _objects(self, key: WorkloadKey, pods: Sequence[Pod]) -> list[TopLevel]:
        return list(filter(None, (self._store.ownership.workload(key), *pods[:1])))

    def desired(self, key: WorkloadKey) -> int:
        """Return how many pods a workload should have."""
        workload = self._store.ownership.workload(key)
        count = desired_count(workload) if workload and key.kind != "CronJob" else 0
        return count or sum(not pod.is_terminating for pod in self.pods.get(key, ()))

    def is_tried(self, key: WorkloadKey) -> bool:
        """Return whether the trials so far have reached a result for a workload."""
        has_trials = key in self.pods and bool(self.search.running[key] or self.search.is_idle(key))
        return has_trials and key not in self._diagnoser.unjudged and key not in self._diagnoser.unevaluated

    def former_key(self, key: WorkloadKey) -> WorkloadKey:
        """Return the name that a baseline of 0.7.0 has for a workload: that of its operator's resource."""
        return next((self._store.ownership.top_owner(pod) for pod in self.pods.get(key, ())), key)

    @cached_property
    def _findings(self) -> list[Caveat]:
        if self._is_review or not self._store.nodes:
            return []
        assumes = self._assumes_mode_for if len(self._store.nodes) > 1 else None
        drains = DrainableExpectation(ALL_NODES)
        subject = Disruptions(
            self.cluster.input,
            self.settled,
            FailureTolerance(nodes=1, mode=self.fail_mode, is_mode_assumed=assumes is not None),
            [drains],
            restarted=self.pods,
            fail_on=self._fail_on,
            passed_drains=drains,
            excused=[key for key in self.pods if assumes and not assumes(key, self.objects_of(key))],
        )
        return self.cluster.caveats(subject)

    @cached_property
    def _control_plane(self) -> ControlPlaneNodes:
        return ControlPlaneNodes(self._store)

    def _stops_control_plane(self, impact: RiskImpact[BlockedWorkload]) -> bool:
        """Return whether pods that would have a node are not rescheduled, because nothing is left to do that."""
        if impact.effect is not RiskEffect.INTERRUPTED or not self._control_plane.names:
            return False
        return bool(self._control_plane.outage(impact.disruption.nodes(self.settled.simulator)))

    @property
    def caveats(self) -> list[Caveat]:
        """The findings about the trials so far. A blocker that names its workloads has become their risk."""
        # Autoscalers note what they had to assume only during the trials.
        unjudged = self._diagnoser.unjudged
        assumptions = Disruptions(
            self.cluster.input,
            self.settled,
            FailureTolerance(),
            unjudged=unjudged,
            objections=self.search.objections,
            harmless_assumptions=self.search.scale_ups.harmless_assumptions(self._fail_on),
            leaves_pods_pending=self._leaves_pods_pending,
        )
        caveats = [*self._findings, *self._diagnoser.caveats, *self.cluster.caveats(assumptions)]
        is_covered = ("all-replicas-lost", "pods-not-replaced")
        return [
            caveat for caveat in caveats if not (caveat.blocks and caveat.workloads) and caveat.code not in is_covered
        ]

    @cached_property
    def _diagnoser(self) -> Diagnoser:
        refusals = {
            WorkloadKey.parse(name): finding
            for finding in self._findings
            if finding.blocks
            for name in finding.workloads
        }
        # A finding may name an operator's resource, while the risks are those of its workloads.
        refusals = {own: finding for key, finding in refusals.items() for own in self._workloads_below(key)}
        return Diagnoser(self.cluster, refusals, diagnoses=not self._is_review)

    def _workloads_below(self, key: WorkloadKey) -> list[WorkloadKey]:
        return list(map(self._store.workload_of, self._store.descendant_pods(key))) or [key]

    @cached_property
    def search(self) -> RiskSearch[BlockedWorkload]:
        """The trials."""
        refusals = self._diagnoser.refusals.items()
        reasons = {key: replace(blocked_by_caveat(finding).reason, stage=Stage.CREATE) for key, finding in refusals}
        orders = self.cluster.options.orders if self.cluster.transport is None else 1
        return RiskSearch(
            self.settled.simulator,
            self.pods,
            self._diagnoser,
            reasons,
            self.fail_mode,
            orders,
            self._suspects,
            pool=self._pool,
            fail_on=None if self._is_review else self._fail_on,
            is_open=self._is_open,
            is_expected=self._is_expected,
        )

    def _is_open(self, impact: RiskImpact[BlockedWorkload]) -> bool:
        return not (self._excuses(impact) or any(is_placeholder(pod.spec) for pod in self.pods[impact.workload][:1]))

    def find(self, kinds: Iterable[DisruptionKind], observer: Observer = SILENT) -> Iterator[FoundRisk]:
        """Yield the risks of some kinds of disruption, in their order."""
        earlier: dict[WorkloadKey, list[FoundRisk]] = {}
        for kind in kinds:
            if self._may_skip and not self.search.skipped.is_allowed:
                self.search.skipped.is_allowed = any(map(self._leads_summary, self._found))
            impacts = sorted(map(_with_obstacle, self.search.impacts(kind, observer)), key=_severity)
            shortage_groups = _ShortageGroups()
            for same in grouped(
                impacts,
                lambda impact: (
                    impact.workload,
                    impact.effect,
                    impact.likelihood,
                    self._is_expected(impact),
                    bool(impact.shortage),
                    self._short_pool(impact),
                ),
            ):
                key = same[0].workload
                blocked = same[0].obstacle or lost_together(key, self.search.running[key])
                if self._stops_control_plane(same[0]):
                    blocked = without_control_plane(blocked)
                cycles = self._diagnoser.cycles.get(same[0].disruption, 0)
                risk = FoundRisk(
                    same, blocked, self._is_expected(same[0]), cycles=cycles, pool=self._short_pool(same[0])
                )
                if shortage := risk.derived_from:
                    risk = replace(risk, group=shortage_groups.of_derived(risk, shortage))
                else:
                    risk = _with_group(risk, earlier.get(key, ()))
                    earlier.setdefault(key, []).append(risk)
                    shortage_groups.add(risk)
                if self._fails(risk):
                    self.search.concern.has_failed = True
                self._leaves_pods_pending |= bool(blocked.reasons or shortage) and not risk.is_expected
                self._found.append(risk)
                yield risk

    def _short_pool(self, impact: RiskImpact[BlockedWorkload]) -> str:
        if impact.disruption.kind not in (DisruptionKind.NODE_LOSS, DisruptionKind.DRAIN):
            return ""
        node = self._store.find(Node, impact.disruption.target)
        is_short = impact.shortage or (impact.obstacle and _blames_shortage(impact.obstacle))
        return (pool_or_instance_type(node) or "") if node and is_short else ""

    def _fails(self, risk: FoundRisk) -> bool:
        worst = risk.impacts[0]
        is_severe = worst.effect.rank <= self._fail_on.rank and worst.likelihood != "possible"
        return is_severe and not (risk.is_expected or self._excuses(worst))

    def _leads_summary(self, risk: FoundRisk) -> bool:
        """Return whether a risk fails the check, and no later kind of event can take the first step from it."""
        if not self._fails(risk) or risk.kind is not DisruptionKind.NOW:
            return self._fails(risk) and risk.effect is RiskEffect.DOWN
        (entry,) = reports_with_facts([risk.blocked], blocked_cluster(self.cluster, self.settled))
        return not Staleness.of(entry).is_forgotten

    def found_so_far(self, kind: DisruptionKind, keys: Container[WorkloadKey]) -> list[FoundRisk]:
        """Return what `find` has yielded for some workloads, or nothing if a review might not reproduce it."""
        found = () if self._diagnoser.refusals else self._found
        return [risk for risk in found if risk.kind is kind and risk.workload in keys]

    def is_evicted(self, risk: FoundRisk) -> bool:
        """Return whether some drain of a risk is not held up by the workload, and leaves it short of pods."""
        if risk.kind is not DisruptionKind.DRAIN or risk.impacts[0].running >= self.desired(risk.workload):
            return False
        if risk.blocked.stage is Stage.EVICT or risk.blocked.cause.code == BlockCode.RETURNS_TO_NODE:
            return False
        return any((impact.disruption, risk.workload) not in self._diagnoser.held_by_pdb for impact in risk.impacts)

    def _is_expected(self, impact: RiskImpact[BlockedWorkload]) -> bool:
        if (
            impact.obstacle
            and impact.obstacle.reasons
            and (impact.disruption, impact.workload) in self._diagnoser.held_by_pdb
        ):
            return False
        return is_expected(impact, self.search.running[impact.workload], self._store)


def _blames_shortage(blocked: BlockedWorkload) -> bool:
    return blocked.cause.code in SHORTAGES and blocked.lacks_room


def _with_obstacle(impact: RiskImpact[BlockedWorkload]) -> RiskImpact[BlockedWorkload]:
    if impact.shortage is None:
        return impact
    return replace(impact, obstacle=exposed_to_shortage(impact.workload, impact.shortage))


def _severity(impact: RiskImpact[BlockedWorkload]) -> tuple[bool, int, int, int]:
    """What a trial has shown comes first, because it has a diagnosis."""
    return bool(impact.shortage), get_args(Likelihood).index(impact.likelihood), impact.effect.rank, impact.running


class _ShortageGroups:
    """The groups of the victims that the trials of one kind have shown. They are all added before any is looked up."""

    def __init__(self) -> None:
        self._by_pool: defaultdict[str, dict[WorkloadKey, Hashable]] = defaultdict(dict)
        self._by_shortage: dict[tuple[SharedShortage, str], Hashable] = {}

    def add(self, risk: FoundRisk) -> None:
        if risk.is_shortage and not risk.is_expected:
            self._by_pool[risk.pool].setdefault(risk.workload, risk.group)

    def of_derived(self, risk: FoundRisk, shortage: SharedShortage) -> Hashable:
        """Return the group of a victim of the same shortage, or else a new one."""
        if (key := (shortage, risk.pool)) not in self._by_shortage:
            groups = ChainMap(self._by_pool[risk.pool], self._by_pool[""])
            victims = chain(shortage.workloads, shortage.exposed)
            self._by_shortage[key] = next(filter(None, map(groups.get, victims)), None)
        shown = None if risk.is_expected else self._by_shortage[key]
        return shown or (risk.is_expected, (risk.kind, risk.pool or shortage.resource))


def _with_group(risk: FoundRisk, earlier: Collection[FoundRisk]) -> FoundRisk:
    """Group a risk with an earlier one of its workload that it follows from, or else with others of its cause.

    A workload that gets no new pod even now fails in every disruption for that reason. A lack of capacity is a
    cause of its own in each kind and pool, because each needs another number of nodes.
    """
    cause = risk.blocked.cause
    code = cause.code
    if code == CONTROL_PLANE_LOST.id:
        return replace(risk, group=(risk.is_expected, code))
    is_replacement = risk.is_fixable and risk.blocked.stage is not Stage.EVICT and code != BlockCode.RETURNS_TO_NODE
    for other in earlier:
        if risk.pool and other.pool not in ("", risk.pool):
            continue
        is_basic = other.kind in (DisruptionKind.NOW, DisruptionKind.POD_DELETION)
        is_alike = is_basic or risk.kind is DisruptionKind.DRAIN or not risk.blocked.reasons
        has_no_pod = is_basic and other.effect is RiskEffect.DOWN and is_replacement
        # A drain adds a cordon to the reasons, which hides that the pod cannot leave the node in any case.
        is_same_move = (other.kind, risk.kind) == (DisruptionKind.NODE_LOSS, DisruptionKind.DRAIN) and (
            other.blocked.reasons and risk.blocked.reasons and risk.targets[0] in other.targets
        )
        if is_same_move and other.is_expected == risk.is_expected:
            return replace(risk, group=other.group)
        if has_no_pod or (is_alike and (other.blocked.cause.code, other.is_expected) == (code, risk.is_expected)):
            return replace(risk, blocked=other.blocked, group=other.group, is_expected=other.is_expected)
    key = (risk.kind, risk.pool or cause.summary()) if risk.is_shortage else cause.key() or cause.summary()
    return replace(risk, group=(risk.is_expected, key))
