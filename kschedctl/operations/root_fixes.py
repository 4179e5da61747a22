"""The fixes that `explain` finds outside a pod's own scheduling: at the root of its chain, or in its revision."""

from __future__ import annotations

from kschedctl.advice.answers import CommandAnswer, answered
from kschedctl.advice.best_effort import best_effort, candidate_errors
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix
from kschedctl.advice.fix_admission import FixAdmission
from kschedctl.advice.trials import trial_options
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.pod_fixes import fixes_for_all
from kschedctl.operations.pod_selection import PodEvaluationRequest
from kschedctl.reports.model import ChainRoot
from kschedctl.reports.suggest.build import fix_report
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.simulate import SimulationSpec, simulate
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet


def fixes_at_root(request: PodEvaluationRequest, root: ChainRoot) -> list[Fix]:
    """Return the fixes with which a pod and all workloads that it waits for get their pods."""
    if any(link.code != "PodAffinity" for link in root.links):
        return []  # no simulation shows what an agent, a webhook or a controller does once it runs
    awaited = [link.waits_for for link in root.links]
    keys = [WorkloadKey(workload.kind, workload.namespace or "", workload.name) for workload in awaited]
    fixes = fixes_for_all(request.loaded_cluster, [request], keys)
    return [fix for fix in fixes if fix.is_complete]


@best_effort
def fixes_by_deletion(cluster: Cluster, workload: WorkloadKey, pod: WorkloadKey, text: str) -> list[FixReport]:
    """Return the deletion of an outdated pod if its replacement gets a node. That it then starts is assumed."""
    change = Delete(str(pod))
    with candidate_errors():
        spec = SimulationSpec(changes=[change], pending_of=frozenset())
        result = simulate(cluster.session, trial_options(cluster.options), spec)
        if result.tasks and result.succeeds:
            step = ChangeStep(FixKind.MOVE, text, changes=(change,), risk=Risk.SAFE)
            admission = FixAdmission(cluster.session, ManifestSet())
            definitions = Definitions(ManifestSet(), cluster.records.store, admission=admission)
            answer = CommandAnswer(passes=True, is_assumed=True)
            return [fix_report(answered((step,), [workload], definitions, answer))]
    return []
