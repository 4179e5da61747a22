"""Collect the candidates for a pod that has no node, leaving out those that contradict its cause or the question."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.workloads import Ownership
from kschedctl.control_plane.workloads.workload import replica_count
from kschedctl.diagnosis.advice.control_plane import spared_nodes
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.patch_target import PatchTarget, patch_target_for_pods
from kschedctl.diagnosis.advice.pod_trial import Allows, any_steps, prepare_pod_trial
from kschedctl.diagnosis.advice.question import PodToFix
from kschedctl.diagnosis.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.diagnosis.advice.sources.question_steps import autoscale_step
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.steps.candidate import CandidateSteps, node_additions
from kschedctl.diagnosis.causes.steps.context import as_unbound_pod
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.findings.checks.cluster_input import uncollected_claims
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.inspectors import newly_unschedulable_nodes
from kschedctl.reports.simulate.pending_inspection import cause_of_pod
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.scheduler.pod_groups import waits_for_group
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.upgrade import UpgradeSimulation
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult


class CandidateFinder(Struct, frozen=True):
    """How to look for the fixes of single pods."""

    definitions: Definitions
    closed_nodes: Collection[str] = ()
    limits: SearchLimits = DEFAULT_LIMITS
    costs: Mapping[str, float] = field(default_factory=lambda: COSTS)
    allows: Allows = any_steps

    def for_pod(
        self,
        session: Session,
        pod: Pod | PodRecord,
        decision: Decision | AdmissionRejection,
        cause: BlockCause | None,
    ) -> PodToFix:
        """Return the candidates for one pod. The cluster must stay as it was for the `decision`."""
        blocked = self.pod_to_fix(session, pod)
        own = tuple(cause.candidates()) if cause else ()
        if cause is not None and cause.has_only_own_fixes:
            return replace(blocked, own_steps=own)
        kinds = cause.rules_out if cause else frozenset()

        def allows(steps: CandidateSteps) -> bool:
            return kinds.isdisjoint(step.kind for step in steps) and self.allows(steps)

        last_resorts = cause.last_resorts() if cause else ()
        if self.closed_nodes or self._lacks_loaded_nodes(session):
            # The question itself takes nodes away, which is no reason to make the workload smaller.
            last_resorts = [last_resort for last_resort in last_resorts if FixKind.REQUEST not in last_resort.kinds]
            own = tuple(step for step in own if step.kind is not FixKind.SCALE_DOWN)
        # Closing these nodes makes the generators pick others. `advice.harms` catches what they still propose.
        spared = (
            ()
            if self.limits.allow_disruptive
            else spared_nodes(blocked.pod, blocked.workload, self.definitions.cluster)
        )
        pod_trial = prepare_pod_trial(
            session,
            pod,
            decision,
            limits=self.limits,
            costs=self.costs,
            closed_nodes={*self.closed_nodes, *spared},
            allows=allows,
            last_resorts=last_resorts,
        )
        alternatives = tuple(step for step in cause.disruptive_alternatives() if allows((step,))) if cause else ()
        return replace(blocked, pod_trial=pod_trial, own_steps=own, disruptive_alternatives=alternatives)

    def _lacks_loaded_nodes(self, session: Session) -> bool:
        cluster = session.cluster
        rows = (cluster.nodes.row_of.get(node.name) for node in self.definitions.cluster.nodes)
        return any(row is None or not cluster.present.mask[row] for row in rows)

    def for_group(self, session: Session, pod: Pod | PodRecord, new_members: Sequence[Pod] = ()) -> PodToFix:
        """Return the candidates that schedule a pod with its pod group."""
        from kschedctl.diagnosis.advice.group_candidates import pod_group_fixes  # most clusters have no pod groups

        advice = pod_group_fixes(
            session, pod, new_members, search_limits=self.limits, costs=self.costs, closed_nodes=self.closed_nodes
        )
        blocked = self.pod_to_fix(session, pod, advice.equivalent_pods)
        return replace(blocked, group_fixes=advice.fixes)

    def pod_to_fix(self, session: Session, pod: Pod | PodRecord, equivalents: Sequence[Pod] = ()) -> PodToFix:
        """Return a pod without any candidates. A patch of it must also be made in its `equivalents`."""
        ownership = session.cluster.objects.ownership
        unbound_pod = as_unbound_pod(pod)
        return PodToFix(
            unbound_pod, ownership.root_owner(unbound_pod), self.target(equivalents or [unbound_pod], ownership)
        )

    def target(self, pods: Sequence[Pod], ownership: Ownership) -> PatchTarget:
        """Return the objects that define some equivalent pods. A pod's own manifest comes before its owner."""

        def as_defined(pod: Pod) -> Pod:
            has_manifest = self.definitions.file_of(Reference("Pod", pod.namespace, pod.name)) is not None
            return replace(pod, metadata=replace(pod.metadata, owner_references=())) if has_manifest else pod

        target = patch_target_for_pods(list(map(as_defined, pods)), ownership)
        return replace(target, file=self.definitions.file_of(target.target))


def blocked_at_end(
    cluster: Cluster, definitions: Definitions, result: SimulationResult, pod: TrackedPod, *, has_trials: bool
) -> PodToFix | None:
    """Return the candidates for a pod that is unschedulable at the end of a simulation of a cluster."""
    session = result.session
    record = pod.record
    if record is None or record.pod.source is None or uncollected_claims(cluster.input, [pod.pod]):
        return None
    closed = newly_unschedulable_nodes(cluster.session.cluster, session.cluster) | cluster.question.closed
    closed = closed.union(result.nodes if isinstance(result, DrainSimulation) else ())
    candidates = CandidateFinder(definitions, closed)
    if waits_for_group(session, record):
        return candidates.for_group(session, record)
    workload = result.api_state.ownership.workload(pod.workload)
    if not has_trials and workload and (replica_count(workload) or 0) > 1:
        # A test of one pod cannot show that an eviction helps all replicas.
        candidates = replace(candidates, limits=replace(DEFAULT_LIMITS, allow_evictions=False))
    if not isinstance(result, UpgradeSimulation):  # an upgrade brings its nodes back
        candidates = replace(candidates, allows=_keeps_question(result, closed))
    decision = session.scheduler.decide(record, session.cluster)
    return candidates.for_pod(session, record, decision, cause_of_pod(pod))


def _keeps_question(result: SimulationResult, closed_nodes: Collection[str]) -> Allows:
    """Reject new nodes in a zone that was failed, or in a pool of several nodes that was emptied."""
    open_nodes = [node for node in result.api_state.nodes if node.name not in closed_nodes]
    pool_sizes = Counter(map(node_pool, result.api_state.loaded.all(Node)))
    emptied = {pool for pool, size in pool_sizes.items() if pool and size > 1} - set(map(node_pool, open_nodes))
    failed_domains = result.api_state.autoscaling.failed_domains

    def allows(steps: CandidateSteps) -> bool:
        copies = ((each, result.api_state.find(Node, each.like)) for each in node_additions(steps))
        return not any(
            not failed_domains.isdisjoint({**node.metadata.labels, **addition.labels}.items())
            or (bool(open_nodes) and node_pool(node) in emptied)
            for addition, node in copies
            if node
        )

    return allows


def with_autoscaler_step(blocked: PodToFix, scale_up: ScaleUpOutcome | None, session: Session) -> PodToFix:
    """Add "let the autoscaler add nodes" to a pod's candidates, if the preview `scale_up` shows that to be enough."""

    def is_own(pod: TrackedPod) -> bool:
        return pod.workload == blocked.workload or pod.name == blocked.pod.full_name

    if scale_up is None or blocked.pod_trial is None or session.autoscaling.enabled or not scale_up.scale_up.nodes:
        return blocked
    nodes = [pod.node for pod in scale_up.scheduled if pod.node and is_own(pod)]
    if not nodes or any(map(is_own, scale_up.unscheduled)):
        return blocked
    step = replace(autoscale_step(scale_up).as_candidate(), fits_on=min(nodes))
    return replace(blocked, own_steps=(step, *blocked.own_steps))
