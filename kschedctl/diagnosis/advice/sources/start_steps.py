"""Propose steps for pods that have a node but cannot run there, so that more capacity would not help.

For example, a Deployment's new pod waits for a ReadWriteOnce volume that its old pod holds, and the old pod stays
until the new one is ready. The strategy Recreate ends that deadlock. The caller tests each proposal by simulation.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.volumes.multi_attach import are_revisions
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import workload_key
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.sources.cause_steps import candidate_steps
from kschedctl.diagnosis.advice.sources.proposal_steps import step_of_proposal
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import (
    deletion_clause,
    patch_changes,
    pod_deletions,
    with_unstarted_pods_deleted,
)
from kschedctl.diagnosis.causes.chain.links import outdated_replicas
from kschedctl.diagnosis.causes.naming import listed
from kschedctl.diagnosis.causes.owners import deployment_source
from kschedctl.diagnosis.causes.stages.registry import cause_of_reason
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.patches.json_patch import add_op, remove_op
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names, join_sentences
from kschedctl.objects.well_known import OUT_OF_SERVICE_TAINT
from kschedctl.simulation.pods.pod_start import StartRule
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.stages import BlockCode, BlockReason
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Delete, TaintNodes
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.missing_pods import Shortfall
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.stuck_revisions import OLD_REVISION
from kschedctl.whatif.unstarted_pods import unsimulated_refusals, unstarted_in_question


def recreate_steps(_: Trials, failures: Failures) -> Iterator[Steps]:
    """Set the strategy Recreate in the Deployments whose new pod waits for the volume of an old one."""
    keys = dict.fromkeys(
        rollout.workload
        for _, result in failures.failing
        for rollout in result.stuck_rollouts
        if _waits_for_own_volume(rollout.workload, result) and _can_change_strategy_type(rollout.workload, failures)
    )
    if keys:
        # The whole strategy is replaced, because the API server refuses Recreate beside rollingUpdate.
        operation = add_op({"type": "Recreate"}, "spec", "strategy")
        step = ChangeStep(
            FixKind.ROLLOUT,
            "Set the strategy to Recreate",
            changes=tuple(JsonPatch(Reference(*key).path, (operation,)) for key in keys),
            consequence="in every rollout, the old pod stops and releases the volume before the new one starts",
            workloads=frozenset(keys),
            places=tuple(map(str, keys)),
        )
        yield (step,)


def _waits_for_own_volume(key: WorkloadKey, result: SimulationResult) -> bool:
    """Return whether a pod of a workload cannot attach a volume because a pod of another revision holds it."""
    conflicts = map(StartRule(result.session).attach_conflict, result.api_state.descendant_pods(key))
    return any(are_revisions(conflict.pod, conflict.holder) for conflict in conflicts if conflict)


def _can_change_strategy_type(key: WorkloadKey, failures: Failures) -> bool:
    """Return whether a workload is a Deployment in the cluster that no operator or deploy tool manages.

    Such a tool may use server-side apply, which keeps the rollingUpdate field and so makes Recreate invalid. For those
    Deployments, `surge_steps` proposes maxSurge: 0 instead.
    """
    deployment = failures.definitions.live_object(Reference(*key))
    return isinstance(deployment, Deployment) and not (deployment.metadata.controller or deployment_source(deployment))


def old_revision_steps(_: Trials, failures: Failures) -> Iterator[Steps]:
    """Delete the failing pods of an old revision that their StatefulSet waits for."""
    for key in sorted(key for key in failures.blocked if key.kind == "StatefulSet"):
        records = loaded_records(failures.session.autoscaling.loaded)
        _simulation, result = failures.failing[0]
        if pods := [pod for pod, _ in outdated_replicas(key, records, result.api_state)]:
            names = format_names([pod.full_name for pod in pods])
            timing = " after applying the template" if failures.definitions.file_of(Reference(*key)) else ""
            step = ChangeStep(
                FixKind.MOVE,
                f"Delete {'pods' if len(pods) > 1 else 'pod'} {names}{timing}",
                changes=tuple(pod_deletions(pods)),
                risk=Risk.SAFE,
                is_assumed=True,
                workloads=frozenset([key]),
            )
            yield (step,)


def node_name_steps(_: Trials, failures: Failures) -> Iterator[Steps]:
    """Let the scheduler place the pods that `nodeName` sends to a node that rejects them or is drained."""
    new_pods = {workload_key(obj): obj for obj in failures.spec.manifests if isinstance(obj, Pod)}
    for _simulation, result in failures.failing[:1]:
        returning = result.returning_pods if isinstance(result, DrainSimulation) else ()
        for key in dict.fromkeys(pod.workload for pod in (*result.kubelet_rejected, *returning)):
            workload = result.api_state.ownership.workload(key) or new_pods.get(key)
            yield from _without_node_name(key, workload, failures.definitions)


def rejected_pod_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Do the same for the pods that a kubelet has already rejected, which no simulation creates again."""
    if not any(map(_is_sent_by_node_name, unsimulated_refusals(failures.session))):
        return  # most clusters need no further trial
    result = trials.result(trials.question.main, failures.steps)
    for shortfall in filter(_is_sent_by_node_name, unstarted_in_question(result)):
        proposals = replacement_steps(shortfall.workload, shortfall.reason, failures.definitions)
        yield from (steps for steps in proposals if steps[0] not in failures.steps and not trials.refuses(steps))


def _is_sent_by_node_name(shortfall: Shortfall) -> bool:
    return shortfall.reason.code == BlockCode.KUBELET and shortfall.reason.blocker is not None


def _without_node_name(key: WorkloadKey, workload: TopLevel | None, definitions: Definitions) -> Iterator[Steps]:
    if not isinstance(workload, Deployment | StatefulSet | Pod) or workload.metadata.controller:
        return
    spec = workload.spec if isinstance(workload, Pod) else workload.spec.template.spec
    if not spec.node_name or any(volume.host_path for volume in spec.volumes):
        return  # on another node, the pods would start without the data of their hostPath
    operation = remove_op(*template_path(key.kind), "spec", "nodeName")
    instruction = "Remove spec.nodeName" if key.kind == "Pod" else "Remove spec.nodeName from the pod template"
    is_failed_pod = isinstance(workload, Pod) and workload.is_terminal and not definitions.file_of(Reference(*key))
    step = ChangeStep(
        FixKind.SETTING,
        f"Create pod {key.full_name} again without spec.nodeName" if is_failed_pod else instruction,
        changes=tuple(patch_changes(Reference(*key), [operation], definitions)),
        consequence=f"first check that the pods need no data or hardware of {spec.node_name}",
        workloads=frozenset([key]),
        places=() if is_failed_pod else (str(key),),
    )
    yield (step,)


def replacement_steps(key: WorkloadKey, reason: BlockReason, definitions: Definitions) -> Iterator[Steps]:
    """Yield the ways to replace a pod that is stuck on a node. No trial reproduces that, so `reason` says why."""
    if reason.rule == OLD_REVISION:
        deletion = Delete(str(reason.blocker))
        yield (ChangeStep(FixKind.MOVE, reason.next_step, changes=(deletion,), risk=Risk.SAFE, is_assumed=True),)
    elif reason.code == BlockCode.KUBELET:
        yield from _without_node_name(key, definitions.live_object(Reference(*key)), definitions)
    elif reason.code == BlockCode.NEVER_EVICTED:
        proposals = reason.wording.proposals if reason.wording else ()
        yield from ((step,) for proposal in proposals if (step := step_of_proposal(proposal, definitions)))
    elif node := dead_node_of(reason, definitions.cluster):
        nodes = _dead_nodes([key], definitions.cluster) if key.kind == "DaemonSet" else [node.name]
        yield _release_steps(nodes, [key])
    else:
        for step in candidate_steps(definitions, cause_of_reason(reason, key)):
            changes = tuple(with_unstarted_pods_deleted(step.changes, key, definitions))
            yield (replace(step, changes=changes, consequence=join_sentences(step.effect, deletion_clause(changes))),)


def dead_node_steps(_: Trials, failures: Failures) -> Iterator[Steps]:
    """Release the terminating pods that a rollout waits for, if their node is down and so never confirms their end."""
    stuck = [rollout.workload for _, result in failures.failing for rollout in result.stuck_rollouts]
    if nodes := _dead_nodes(stuck, failures.definitions.cluster):
        yield _release_steps(nodes, stuck)


def _dead_nodes(keys: Iterable[WorkloadKey], cluster: Store) -> list[str]:
    """Name the nodes that are down, and have a terminating pod of one of some workloads."""
    names = {pod.spec.node_name for key in keys for pod in cluster.descendant_pods(key) if pod.is_terminating}
    return [name for name in sorted(names) if (node := cluster.find(Node, name)) and node.is_down]


def _release_steps(node_names: Sequence[str], keys: Iterable[WorkloadKey]) -> Steps:
    """Let some workloads stop waiting for dead nodes. A DaemonSet wants a pod there for as long as the Node exists."""
    if all(key.kind != "DaemonSet" for key in keys):
        return tuple(map(_out_of_service_step, node_names))
    subject = "nodes {} are" if len(node_names) > 1 else "node {} is"
    text = f"Only if {subject.format(listed(node_names, 2))} permanently shut down, delete "
    text += "those Nodes" if len(node_names) > 1 else "that Node"
    deletions = tuple(Delete(Reference("Node", "", name).path) for name in node_names)
    consequence = "Restore a node that may still run instead, since two pods could corrupt one volume."
    return (ChangeStep(FixKind.OUT_OF_SERVICE, text, changes=deletions, consequence=consequence),)


def _out_of_service_step(node_name: str) -> ChangeStep:
    text = f"Only once node {node_name} is certainly shut down, release its pods with the out-of-service taint"
    taint = Taint(key=OUT_OF_SERVICE_TAINT, value="nodeshutdown", effect="NoExecute")
    return ChangeStep(FixKind.OUT_OF_SERVICE, text, changes=(TaintNodes(node_name, taint),))


def dead_node_of(reason: BlockReason, store: Store) -> Node | None:
    """Return the node of the terminating pod that a workload waits for, if that node is down."""
    if reason.code != BlockCode.OLD_POD_TERMINATING or reason.blocker is None:
        return None
    pod = store.find(Pod, reason.blocker.name, reason.blocker.namespace)
    node = store.find(Node, pod.spec.node_name) if pod else None
    return node if node and node.is_down else None
