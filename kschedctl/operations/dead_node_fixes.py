"""The fix for a pod that is stuck terminating on a dead node: the out-of-service taint, and a node if it needs one."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.advice.answers import CommandAnswer, answered
from kschedctl.advice.best_effort import best_effort, candidate_errors
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix_admission import FixAdmission
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import OUT_OF_SERVICE_TAINT
from kschedctl.objects.wording import describe_command
from kschedctl.operations.answer import diagnosed_simulation
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.fixes import Advice
from kschedctl.operations.options import SimulationOptions
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.reports.explain.model import ShortfallReport
from kschedctl.reports.suggest.build import fix_report
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.whatif.changes.changes import TaintNodes
from kschedctl.whatif.orders import Question
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet

_TAINT: Final = Taint(key=OUT_OF_SERVICE_TAINT, value="nodeshutdown", effect="NoExecute")
_NODE_KINDS: Final = frozenset({FixKind.NEW_NODE, FixKind.AUTOSCALE, FixKind.POOL_LIMIT})


def without_taint_advice(report: ShortfallReport, cluster: Cluster, pod_key: WorkloadKey) -> ShortfallReport:
    """Advise only the repair of a dead node, for a pod that the taint has not helped in its trial."""
    blocked_by = report.blocked_by
    if (node := _node_to_try(cluster, pod_key)) is None or blocked_by.wording is None:
        return report
    step = f"Restore node {node.name}. In a test, its pods did not all come back on other nodes"
    wording = replace(blocked_by.wording, advice=step, commands=(describe_command("Node", "", node.name),))
    return replace(report, blocked_by=replace(blocked_by, next_step=step, wording=wording))


def _node_to_try(cluster: Cluster, pod_key: WorkloadKey) -> Node | None:
    """Return the node of a pod if it is down, unless a trial would call extenders."""
    store = cluster.records.store
    pod = store.find(Pod, pod_key.name, pod_key.namespace)
    node = store.find(Node, pod.spec.node_name) if pod else None
    return node if node and node.is_down and cluster.session.scheduler.transport is None else None


@best_effort
def out_of_service_fixes(cluster: Cluster, workload: WorkloadKey, pod_key: WorkloadKey) -> list[FixReport]:
    """Return the taint if the pod's node is down, and all pods that the taint releases then get a node."""
    store = cluster.records.store
    if (node := _node_to_try(cluster, pod_key)) is None:
        return []
    text = f"Only once node {node.name} is certainly shut down, release its pods with the out-of-service taint"
    step = ChangeStep(FixKind.OUT_OF_SERVICE, text, changes=(TaintNodes(node.name, _TAINT),))
    with candidate_errors():
        if steps := _with_needed_nodes(cluster, workload, step):
            definitions = Definitions(ManifestSet(), store, admission=FixAdmission(cluster.session, ManifestSet()))
            return [fix_report(answered(steps, [workload], definitions, CommandAnswer(passes=True)))]
    return []


def _with_needed_nodes(cluster: Cluster, workload: WorkloadKey, step: ChangeStep) -> Steps:
    """Return the step with those that add nodes for the replacements, or nothing if that is not enough."""
    prepared = PreparedSimulation(cluster, SimulationOptions(changes=step.changes), ManifestSet())
    result = diagnosed_simulation(prepared, prepared.plan(pending_of=frozenset()))
    if all(pod.workload != workload for pod in result.tasks):
        return ()
    if result.succeeds:
        return (step,)
    for fix in Advice(prepared, prepared.scheduling, result, Question()).fixes:
        if fix.proof == "passes" and _NODE_KINDS.issuperset(fix.kinds):
            return (step, *fix.steps)
    return ()
