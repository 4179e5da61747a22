"""The fixes that `explain` finds outside a pod's own scheduling: at the root of its chain, or in its revision."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.advice.answers import STILL_FAILS, CommandAnswer, answered, within
from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.cause_steps import candidate_steps
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix
from kschedctl.advice.fix_admission import FixAdmission
from kschedctl.advice.trials import trial_options
from kschedctl.advice.workload_changes import (
    deletion_clause,
    with_unstarted_pods_deleted,
)
from kschedctl.causes.stages.registry import cause_of_reason
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.objects.phrases import join_sentences
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.pod_fixes import fixes_for_all
from kschedctl.operations.pod_selection import PodEvaluationRequest, requests_for_pending_pods
from kschedctl.reports.model import ChainRoot
from kschedctl.reports.suggest.build import fix_report
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.simulation.stages import BlockReason
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.simulate import SimulationSpec, simulate
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet


def fixes_at_root(request: PodEvaluationRequest, root: ChainRoot) -> list[Fix]:
    """Return the fixes with which a pod and all workloads that it waits for get their pods, or at least the root."""
    if not root.is_simulated:
        return [within(fix, STILL_FAILS) for fix in _fixes_for_root_alone(request.loaded_cluster, root)[:1]]
    awaited = [link.waits_for for link in root.links]
    keys = [WorkloadKey(workload.kind, workload.namespace or "", workload.name) for workload in awaited]
    fixes = fixes_for_all(request.loaded_cluster, [request], keys)
    return [fix for fix in fixes if fix.is_complete]


def _fixes_for_root_alone(cluster: Cluster, root: ChainRoot) -> list[Fix]:
    """Return the fixes that get the pending pods of a chain's root scheduled."""
    if root.stage != "schedule" or root.is_cycle:
        return []
    key = WorkloadKey(root.workload.kind, root.workload.namespace or "", root.workload.name)
    pod_names = {pod.name for pod in cluster.records.store.descendant_pods(key)}
    requests = [
        request for request in requests_for_pending_pods(cluster, key.namespace) if request.pod.name in pod_names
    ]
    return [fix for fix in fixes_for_all(cluster, requests) if fix.is_complete] if requests else []


def fixes_by_deletion(cluster: Cluster, workload: WorkloadKey, pod: WorkloadKey, text: str) -> list[FixReport]:
    """Return the deletion of an outdated pod if its replacement gets a node. That it then starts is assumed."""
    step = ChangeStep(FixKind.MOVE, text, changes=(Delete(str(pod)),), risk=Risk.SAFE, is_assumed=True)
    return _if_replacements_fit(cluster, workload, step)


def fixes_in_template(cluster: Cluster, workload: WorkloadKey, reason: BlockReason) -> list[FixReport]:
    """Return the edit that the cause offers for pods that have a node but never start, if new pods then get one."""
    definitions = _live_definitions(cluster)
    for step in candidate_steps(definitions, cause_of_reason(reason, workload)):
        changes = tuple(with_unstarted_pods_deleted(step.changes, workload, definitions))
        step = replace(step, changes=changes, consequence=join_sentences(step.effect, deletion_clause(changes)))
        if fixes := _if_replacements_fit(cluster, workload, step):
            return fixes
    return []


def _live_definitions(cluster: Cluster) -> Definitions:
    return Definitions(ManifestSet(), cluster.records.store, admission=FixAdmission(cluster.session, ManifestSet()))


def _if_replacements_fit(cluster: Cluster, workload: WorkloadKey, step: ChangeStep) -> list[FixReport]:
    """Return a list with the step as a fix if it leads to new pods and all get a node, or else an empty list."""
    definitions = _live_definitions(cluster)
    with candidate_errors():
        if definitions.refuses(step.changes):
            return []
        spec = SimulationSpec(changes=list(map(definitions.as_sent, step.changes)), pending_of=frozenset())
        result = simulate(cluster.session, trial_options(cluster.options), spec)
        if result.tasks and result.succeeds:
            return [fix_report(answered((step,), [workload], definitions, CommandAnswer(passes=True)))]
    return []
