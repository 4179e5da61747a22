"""The causes that keep pods on a drained node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.causes.base import Remark, named
from kschedctl.causes.filter_wording import SEVERAL_BUDGETS
from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.stages.registry import cause_of_reason
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.mismatch import REPLICAS, field_of
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import Setting
from kschedctl.simulation.controllers.node_drainer import PodOnDrainedNode
from kschedctl.simulation.disruption_budgets import PdbState, is_healthy, split_by_scale
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Store
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.sources.evidence import bounded
from kschedctl.whatif.disruption.drain import BlockingPdb, DrainSimulation, return_setting
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.readiness import is_ready


class PdbBlocks(StageCause, frozen=True, kw_only=True):
    """A PodDisruptionBudget allows no eviction, or several select one pod.

    It would allow one if the `short_workloads` had all their pods ready.
    """

    code: str = BlockCode.DISRUPTION_BUDGET.value
    pdb: BlockingPdb
    short_workloads: tuple[WorkloadKey, ...] = ()

    @property
    def status(self) -> str:
        """The main fact without the PDB's name."""
        return f"allows no disruption: {self.pdb.status_text}"

    def text(self) -> str:
        """See `BlockCause.text`."""
        title = f"PDB {self.pdb.pdb_name}"
        return f"{title}: {SEVERAL_BUDGETS}" if self.pdb.overlaps_other_pdbs else f"{title} {self.status}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        return iter(()) if self.pdb.overlaps_other_pdbs else super().details()


class ReturnsToNode(StageCause, frozen=True, kw_only=True):
    """A `setting` lets replacement pods onto the cordoned node."""

    usual_hint = "Tolerate only the taints that it needs, and leave spec.nodeName unset"
    code: str = BlockCode.RETURNS_TO_NODE.value
    setting: str

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"its pods return to a drained node because of {self.setting}"

    def key(self) -> str:
        """See `BlockCause.key`."""
        return self.code


def blocked_evictions(drain: DrainSimulation) -> dict[WorkloadKey, tuple[StageCause, list[Pod]]]:
    """Return what keeps pods of each workload on the drained nodes, with those pods. Later causes take precedence."""
    blocked: dict[WorkloadKey, tuple[StageCause, list[Pod]]] = {}
    for key, returning in group_pairs((pod.workload, pod) for pod in drain.returning_pods).items():
        blocked[key] = _return_cause(returning[-1]), [pod.pod for pod in returning]
    for pod in drain.unmanaged_pods:
        text = f"{pod.pod.full_name} has no controller; --force would delete it permanently"
        reason = BlockReason(Stage.EVICT, BlockCode.NO_CONTROLLER, workload_key(pod.pod), text)
        blocked[pod.workload] = cause_of_reason(reason, pod.workload), [pod.pod]
    cause_by_pod = {name: cause for cause in reversed(pdb_causes(drain)) for name in cause.pdb.pods}
    for key, pods in group_pairs((pod.workload, pod.pod) for pod in drain.pdb_blocked_pods).items():
        if cause := cause_by_pod.get(pods[0].full_name):
            blocked[key] = replace(cause, workload=key), pods
    for key, refusal in drain.refused_workloads.items():
        refused = [pod.pod for pod in drain.pods if pod.workload == key and pod.refusal]
        blocked[key] = cause_of_reason(refusal.reason, key), refused
    return blocked


def _return_cause(pod: TrackedPod) -> ReturnsToNode:
    text = f"{pod.name} returns to the drained node {pod.node}"
    return ReturnsToNode(
        workload=pod.workload,
        reason=BlockReason(Stage.SCHEDULE, BlockCode.RETURNS_TO_NODE, WorkloadKey("Node", "", pod.node or ""), text),
        field="spec.nodeName" if pod.pod.spec.node_name else "spec.tolerations",
        setting=return_setting(pod),
    )


def pdb_causes(drain: DrainSimulation) -> list[PdbBlocks]:
    """Return a cause for each PDB that blocks a drain, with the workload of its first pod."""
    pods = {pod.pod.full_name: pod for pod in drain.pdb_blocked_pods}
    return [_pdb_cause(drain, pdb, [pods[name] for name in pdb.pods]) for pdb in drain.blocking_pdbs]


def _pdb_cause(
    drain_result: DrainSimulation, blocking_pdb: BlockingPdb, blocked_pods: Sequence[PodOnDrainedNode]
) -> PdbBlocks:
    store = drain_result.api_state
    facts: list[str] = []
    pdb_state = next(state for state in blocked_pods[0].blocking_pdbs if state.name == blocking_pdb.pdb_name)
    if pdb_state.needs_scale and not pdb_state.expected_pods:
        facts += _uncounted_cause(store, pdb_state)
    if unready := [drained_pod.pod.name for drained_pod in blocked_pods if not is_ready(drained_pod.pod)]:
        rule = ""
        if not pdb_state.desired_healthy:
            rule = ": if a PDB needs 0 healthy pods, even an unready pod needs an allowed disruption"
        facts.append(f"{format_names(unready)} {'are' if unready[1:] else 'is'} not ready, but still protected{rule}")
    elif not blocking_pdb.pending_pods and (unhealthy_text := _unhealthy_pods_text(store, pdb_state)):
        facts.append(f"not ready: {unhealthy_text}")
    pod = blocked_pods[0]
    overlaps = blocking_pdb.overlaps_other_pdbs
    reason = BlockReason(
        Stage.EVICT,
        BlockCode.DISRUPTION_BUDGET,
        workload_key(pdb_state.source),
        SEVERAL_BUDGETS if overlaps else f"PDB {pdb_state.name} allows no disruption",
        settings=_pdb_settings(pod),
        next_step=_overlap_step(drain_result, pod) if overlaps else _pdb_next_step(blocking_pdb, pdb_state),
    )
    return PdbBlocks(
        workload=pod.workload,
        reason=reason,
        pdb=blocking_pdb,
        further_facts=tuple(facts),
        short_workloads=() if overlaps else _short_workloads(store, pdb_state),
    )


def _short_workloads(store: Store, pdb_state: PdbState) -> tuple[WorkloadKey, ...]:
    if pdb_state.expected_pods <= max(pdb_state.desired_healthy, pdb_state.healthy):
        return ()
    pods = list(
        filter(pdb_state.selects, store.candidate_pods(pdb_state.source.namespace, pdb_state.selector).values())
    )
    unhealthy = [pod for pod in pods if not (pod.is_terminal or is_healthy(pod))]
    return tuple(dict.fromkeys(map(store.workload_of, unhealthy or pods)))


def _pdb_settings(pod: PodOnDrainedNode) -> tuple[Setting, ...]:
    first, *others = (state.source for state in pod.blocking_pdbs)
    if others:
        return tuple(Setting(object=named(pdb), path="/spec/selector") for pdb in (first, *others))
    limits = {"minAvailable": first.spec.min_available, "maxUnavailable": first.spec.max_unavailable}
    fields = [name for name, limit in limits.items() if limit is not None] or limits
    return *(field_of(first, "spec", name) for name in fields), REPLICAS


def _uncounted_cause(store: Store, pdb_state: PdbState) -> Iterator[str]:
    """Name the owners that keep a PDB from counting its pods, and quote the disruption controller."""
    uncountable_pods, other_pods = split_by_scale(store, pdb_state)
    owners = sorted({f"{ref.kind} {ref.name}" for pod in uncountable_pods if (ref := pod.metadata.controller)})
    text = "that rule needs the pods' replica count (scale subresource)"
    if owners and other_pods:
        finished = "finished " * all(pod.is_terminal for pod in uncountable_pods)
        text += f", but its selector also matches {finished}pods of {format_names(owners)}, with no such count"
    elif owners:
        text += f", but their owner, {format_names(owners)}, reports none"
    elif not any(pod.metadata.controller for pod in other_pods):
        text += ", but they have no owner"
    yield text
    for condition in pdb_state.source.status.conditions:
        if condition.reason == "SyncFailed" and condition.message:
            yield f"its condition says: {bounded(condition.message, 200)}"


def _unhealthy_pods_text(store: Store, pdb_state: PdbState) -> str:
    """Name the running pods that use up a PDB's allowance, wherever they are."""
    pods = filter(pdb_state.selects, store.candidate_pods(pdb_state.source.namespace, pdb_state.selector).values())
    names = sorted(
        f"{pod.name} on {pod.spec.node_name}"
        for pod in pods
        if pod.spec.node_name and not (pod.is_terminal or is_healthy(pod))
    )
    return format_names(names, 2) if names else ""


def _overlap_step(drain_result: DrainSimulation, blocked_pod: PodOnDrainedNode) -> str:
    """Name the PDB to narrow, if just one of two also selects other workloads."""
    store = drain_result.api_state
    pdbs = blocked_pod.blocking_pdbs
    others_by_pdb = {}
    for pdb in pdbs:
        pods = filter(pdb.selects, store.candidate_pods(pdb.source.namespace, pdb.selector).values())
        if others := set(map(store.workload_of, pods)) - {blocked_pod.workload}:
            others_by_pdb[pdb.name] = sorted(map(str, others))
    if len(pdbs) == 2 and len(others_by_pdb) == 1:
        ((name, other_workloads),) = others_by_pdb.items()
        return (
            f"Narrow the selector of PDB {name} to exclude {blocked_pod.workload}, which has its own PDB. "
            f"Do not delete it: it also protects {format_names(other_workloads, 2)}"
        )
    return f"Change PDBs {format_names([pdb.name for pdb in pdbs])} so that only one selects each pod"


def _pdb_next_step(blocking_pdb: BlockingPdb, pdb_state: PdbState) -> str:
    pdb_spec = pdb_state.source.spec
    pdb_title = f"PDB {pdb_state.name}"
    if blocking_pdb.pending_pods:
        return "Before draining, fix what would keep pods pending; their PDBs then allow the other evictions"
    if (operator := pdb_state.source.metadata.controller) and pdb_state.healthy >= pdb_state.expected_pods:
        return (
            f"{operator.kind} {operator.name} owns {pdb_title}, so its operator would undo an edit. Change the "
            "replicas or the disruption settings in that resource, unless the operator lifts the PDB after a cordon"
        )
    if pdb_spec.min_available is None and pdb_spec.max_unavailable is None:
        return f"Ask the owner of {pdb_title} to set minAvailable or maxUnavailable"
    if not pdb_state.expected_pods:
        return f"Ask the owner of {pdb_title} to check its events, and to set minAvailable to a number of pods"
    if pdb_state.healthy > pdb_state.desired_healthy:
        return f"Check the status of {pdb_title} for recent evictions, then try again"
    if pdb_state.healthy < pdb_state.expected_pods:
        return f"Find out why some pods of {pdb_title} are missing or not ready, and repair them first"
    if pdb_state.expected_pods == 1:
        return (
            f"{pdb_title} protects a single pod. If it is a primary, switch over to a replica on another node first. "
            "Otherwise, agree on downtime with its owner"
        )
    return f"Ask the owner of {pdb_title} whether it can allow one disruption"
