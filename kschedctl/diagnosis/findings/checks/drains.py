"""Checks for drains that would block or time out in a real cluster."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence, Set
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CheckedScenario, Disruptions, DrainedNodes, SettledCluster
from kschedctl.diagnosis.findings.wording import agreeing, listed, titles_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.text.phrases import duration_phrase
from kschedctl.simulation.controllers.node_drainer import DrainAction, DrainOptions
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.modes import EffectsModel
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.state.api_state import OVERDUE_TIMESTAMP, ApiState
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.volumes.attachments import host_data_volume
from kschedctl.whatif.disruption.overdue_pods import hangs_drain
from kschedctl.whatif.risks.effects import RiskEffect
from kschedctl.whatif.shortfall_wording import terminating_wording

DRAIN_BLOCKED_BY_PDB = register(
    "drain-blocked-by-pdb",
    Stage.EVICT,
    Weight.BLOCKER,
    "A PDB would block a drain that was simulated as a change.",
    "{} would block the drain",
    "Ask the PDB's owner to allow a disruption before you drain",
    excuse=Excuse.SHARED,
)
DRAIN_NEEDS_FLAG = register(
    "drain-needs-flag",
    Stage.EVICT,
    Weight.BLOCKER,
    "kubectl drain refuses a pod without a flag. A note if the drain relies on --delete-emptydir-data; "
    "uncertain if a DaemonSet is not found.",
    "the drain would stop at {}",
    "Add that flag to kubectl drain",
    excuse=Excuse.SHARED,
)
DRAIN_STUCK_TERMINATING = register(
    "drain-stuck-terminating",
    Stage.EVICT,
    Weight.BLOCKER,
    "kubectl drain would wait for a pod that is stuck terminating. Uncertain if the pod may still end in time.",
    "the drain would wait for {}",
    "Add --skip-wait-for-delete-timeout=60 to the drain, so that it does not wait for such pods",
    excuse=Excuse.SHARED,
)
DRAIN_TIMEOUT = register(
    "drain-timeout",
    Stage.EVICT,
    Weight.UNKNOWN,
    "The drain may take longer than `--timeout`.",
    "the drain may time out",
    "Raise --timeout",
    excuse=Excuse.SHARED,
)
REPLICA_WAITS_FOR_NODE = register(
    "replica-waits-for-node",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A replica has no other node, and stays pending until its drained node is back. The other replicas run.",
    "a replica of {} waits for its node",
)
HOST_PATH_DATA = register(
    "host-path-data",
    Stage.START,
    Weight.NOTE,
    "A pod that moves leaves hostPath data behind. Unless this is accepted, `plan --shrink` keeps its node.",
    "data of {} stays on its node",
    "Copy any data that you need off those nodes first",
    excuse=Excuse.SHARED,
)
QUOTA_DELAY_IGNORED = register(
    "quota-delay-ignored",
    Stage.CREATE,
    Weight.UNKNOWN,
    "Immediate effects ignored the quota that terminating pods would hold.",
    "a quota may delay pods",
    "Run this again without --effects immediate and --single-pass",
    excuse=Excuse.SHARED,
)

_FLAG_REASONS: Final = {
    "--ignore-daemonsets": "to leave the DaemonSet pod {} on the node",
    "--force": "for {}, whose DaemonSet is not found",
    "--delete-emptydir-data": "to evict {}, whose emptyDir data is then lost",
}
_FLAG_STEPS: Final = {
    "--ignore-daemonsets": "Add --ignore-daemonsets to the drain",
    "--force": "Check that the DaemonSet exists. If it is gone, --force deletes its pods permanently",
    "--delete-emptydir-data": "If that data may be deleted, add --delete-emptydir-data to the drain",
}


@runs_on(SettledCluster)
def bypassed_budgets(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Name the PDBs that would block a drain which was simulated as a change, without waiting for them."""
    api_state = settled_cluster.result.api_state
    bypassed = DisruptionBudgets(api_state).by_names(api_state.bypassed_pdbs) if api_state.bypassed_pdbs else []
    if pdbs := [pdb for pdb in bypassed if api_state.bypassed_pdbs[pdb.name] or not pdb.disruptions_allowed]:
        from kschedctl.diagnosis.causes.stages.pdb_wording import no_eviction_clause  # only a blocked drain needs it

        def has_several_pdbs(task: TrackedPod) -> bool:
            return sum(pdb.selects(task.pod) for pdb in pdbs) > 1

        is_exhausted = len(pdbs) == 1 and not pdbs[0].disruptions_allowed
        evicted_pods = [pod for pod in settled_cluster.result.tasks if pod.running_on]
        message = f"PodDisruptionBudget {listed(sorted(pdb.name for pdb in pdbs))} would block this drain"
        if is_exhausted:
            message += f", because {no_eviction_clause(pdbs[0])}"
        elif all(pdb.disruptions_allowed for pdb in pdbs) and any(map(has_several_pdbs, evicted_pods)):
            message += ", because the Eviction API rejects a pod that several PDBs select"
            evicted_pods = list(filter(has_several_pdbs, evicted_pods))
        yield DRAIN_BLOCKED_BY_PDB.finding(
            message,
            sorted(workload_key(pdb.source) for pdb in pdbs),
            evidence=["The drain would not finish. This result assumes that the pods are evicted anyway."],
            settings=[Setting(object=named(pdb.source), path="/spec") for pdb in pdbs],
            blocks=dict.fromkeys(
                drained_pod.workload
                for drained_pod in evicted_pods
                if any(pdb.selects(drained_pod.pod) for pdb in pdbs)
            ),
        )


@runs_on(SettledCluster)
def quota_delays(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Name the namespaces whose quota would delay replacement pods if evicted pods took time to terminate."""
    result = settled_cluster.result
    quotas = result.session.quotas
    new_pods = dict[str, list[AdmittedPod]]()
    for task in result.tasks if result.effects is EffectsModel.IMMEDIATE else ():
        if task.running_on and task.record is not None and quotas.quotas_in(task.pod.namespace):
            new_pods.setdefault(task.pod.namespace, []).append(task.record.pod)
    if exhausted := sorted(namespace for namespace, pods in new_pods.items() if not quotas.max_sets(pods, 1)):
        yield QUOTA_DELAY_IGNORED.finding(
            f"terminating pods would exhaust a ResourceQuota in {listed(exhausted)}",
            evidence=["That delays their replacements, which may then be scheduled in another order."],
        )


@runs_on(DrainedNodes)
def refused_pods(drained_nodes: DrainedNodes) -> Iterator[Finding]:
    """Report the flags that a drain needs."""
    drain = drained_nodes.result
    return missing_flags((drained_pod.pod for drained_pod in drain.pods), drain.api_state, drain.drain_options)


@runs_on(SettledCluster)
def refused_pods_of_planned_moves(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Report the flags that the drains of a pool need, if a plan recommends its replacement."""
    api_state = settled_cluster.result.api_state
    if settled_cluster.known_replacement is not None:
        yield from missing_flags(
            (pod for move in api_state.pool_moves for pod in move.pods), api_state, DrainOptions()
        )


def loses_empty_dir(pod: Pod) -> bool:
    """Return whether kubectl evicts a pod only with `--delete-emptydir-data`."""
    return not pod.is_terminal and any(volume.empty_dir is not None for volume in pod.spec.volumes)


def missing_flags(drained_pods: Iterable[Pod], api_state: ApiState, options: DrainOptions) -> Iterator[Finding]:
    """Apply kubectl's `daemonSetFilter` and `localStorageFilter`."""
    listed_namespaces = {daemon_set.namespace for daemon_set in api_state.loaded.all(DaemonSet)}
    pods_by_refusal = defaultdict[tuple[str, Weight], list[Pod]](list)
    for pod in (pod for pod in drained_pods if not (pod.is_terminal or is_static_pod(pod))):
        owner = pod.metadata.controller
        if owner and (owner.api_version, owner.kind) == ("apps/v1", "DaemonSet"):
            if not options.ignore_daemonsets:
                pods_by_refusal["--ignore-daemonsets", Weight.BLOCKER].append(pod)
            elif not (options.force or api_state.find(DaemonSet, owner.name, pod.namespace)) and (
                listed_namespaces & {pod.namespace, "kube-system"}
            ):
                pods_by_refusal["--force", Weight.UNKNOWN].append(pod)
        elif loses_empty_dir(pod):
            weight = Weight.NOTE if options.delete_emptydir_data else Weight.BLOCKER
            pods_by_refusal["--delete-emptydir-data", weight].append(pod)
    for (flag, weight), pods in pods_by_refusal.items():
        reason = _FLAG_REASONS[flag].format(listed(pod.full_name for pod in pods))
        yield DRAIN_NEEDS_FLAG.finding(
            f"kubectl drain needs {flag} {reason}", map(workload_key, pods), weight=weight, next_step=_FLAG_STEPS[flag]
        )


@runs_on(DrainedNodes)
def waits(drained_nodes: DrainedNodes) -> Iterator[Finding]:
    """Report what `kubectl drain` would wait for."""
    drain = drained_nodes.result
    timeout = drained_nodes.timeout
    if timeout and drain.duration > timeout:
        yield DRAIN_TIMEOUT.finding(
            f"the drain may take {drain.duration:g}s, which exceeds the --timeout of {timeout:g}s",
            evidence=["It takes that long if the pods use their whole grace periods."],
        )
    # Without a snapshot time, a terminating pod of the input may still be within its grace period.
    has_snapshot_time = drain.session.cluster.looked_at is not None
    awaited_pods = (
        drained_pod.pod
        for drained_pod in drain.pods
        if drained_pod.is_evictable or drained_pod.action is DrainAction.ENDING
    )
    stuck_pods = [
        pod
        for pod in filter(None, map(drain.api_state.pod, map(pod_key, awaited_pods)))
        if pod.is_terminating and (has_snapshot_time or pod.metadata.deletion_timestamp == OVERDUE_TIMESTAMP)
    ]
    if drain.drain_options.skips_wait_for_delete:
        return
    nodes = (drain.api_state.find(Node, pod.spec.node_name) for pod in stuck_pods)
    if lost_pods := [pod for pod, node in zip(stuck_pods, nodes, strict=True) if node and is_unreachable(node)]:
        yield _unreachable_finding(stuck_pods, lost_pods[0])
    elif overdue_pods := drain.overdue_pods:
        yield _overdue_finding(drain.api_state, overdue_pods)
    elif stuck_pods:
        yield _stuck_finding(stuck_pods, Weight.UNKNOWN)


@runs_on(SettledCluster)
def hung_changes(settled: SettledCluster) -> Iterator[Finding]:
    """Report the overdue pods on the nodes that a change drains or replaces."""
    api_state = settled.result.api_state
    if pods := [pod for pod in api_state.terminating_at_drain if hangs_drain(api_state, pod)]:
        yield _overdue_finding(api_state, pods)


@runs_on(CheckedScenario)
def hung_upgrades(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report the overdue pods that stop the upgrade of an expectation."""
    for outcome in scenario.outcomes:
        if outcome.upgrade and (pods := outcome.upgrade.overdue_pods):
            yield _overdue_finding(scenario.result.api_state, pods)


@runs_on(Disruptions)
def hung_trials(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the overdue pods on the nodes that must be drainable."""
    api_state = disruptions.result.api_state
    drains = (drain for drain in disruptions.drains if drain is not disruptions.upgrade)
    nodes = [node.name for drain in drains for node in disruptions.nodes_of(drain)]
    pods = [pod for pod in api_state.pods_on(nodes, finished=True) if hangs_drain(api_state, pod)]
    if disruptions.restarted is not None:
        pods = [pod for pod in pods if api_state.workload_of(pod) in disruptions.restarted]
    if pods:
        finding = _overdue_finding(api_state, pods)
        is_failure = disruptions.fail_on is RiskEffect.BLOCKS_MAINTENANCE
        yield finding if is_failure else replace(finding, weight=Weight.NOTE)


def _stuck_finding(pods: Sequence[Pod], weight: Weight) -> Finding:
    return DRAIN_STUCK_TERMINATING.finding(
        f"the drain would wait for {listed(pod.full_name for pod in pods)}, which "
        f"{agreeing(pods, 'is', 'are')} stuck terminating",
        map(workload_key, pods),
        weight=weight,
    )


def _unreachable_finding(pods: Sequence[Pod], lost_pod: Pod) -> Finding:
    """Ask to repair the node. Skipping the wait ends the drain, but frees neither a pod's name nor its volumes."""
    finding = _stuck_finding(pods, Weight.BLOCKER)
    wording = terminating_wording(lost_pod, is_node_down=True)
    return replace(
        finding,
        message=f"{finding.message} on an unreachable node",
        evidence=(*wording.evidence, "With --skip-wait-for-delete-timeout=60, the drain ends, but the pods stay."),
        next_step=wording.advice,
        commands=wording.commands,
    )


def _overdue_finding(api_state: ApiState, pods: Sequence[Pod]) -> Finding:
    """Ask to end the first pod. Skipping the wait would leave it running, with its volumes attached."""
    pod = pods[0]
    node = api_state.original.find(Node, pod.spec.node_name)
    wording = terminating_wording(pod, is_node_down=node is not None and node.is_down)
    age = loaded_records(api_state.autoscaling.loaded).age(pod.metadata.deletion_timestamp) or 0
    overdue = f"Pod {pod.name} on {pod.spec.node_name} is {duration_phrase(age)} past its grace period."
    return replace(
        _stuck_finding(pods, Weight.BLOCKER),
        evidence=(overdue, *wording.evidence),
        next_step=wording.advice,
        commands=wording.commands,
        settings=(Setting(object=named(pod), path="/metadata/deletionTimestamp"),),
    )


@runs_on(DrainedNodes)
def left_behind(drained_nodes: DrainedNodes) -> Iterator[Finding]:
    """Report the replicas and the data that do not move."""
    drain = drained_nodes.result
    yield from waiting_replicas({pod.workload for pod in drain.waiting_for_node})
    moved = (drained for drained in drain.pods if drained.task)
    if workloads := sorted({drained.workload for drained in moved if host_data_volume(drained.pod, drain.api_state)}):
        yield HOST_PATH_DATA.finding(
            f"pods of {titles_of(workloads)} start elsewhere without their hostPath data",
            workloads,
        )


def waiting_replicas(workloads: Set[WorkloadKey]) -> Iterator[Finding]:
    """Yield the note about the workloads that lack a replica by design, if there are any."""
    if names := titles_of(sorted(workloads)):
        message = f"a replica of {names} cannot move, and stays pending until its node is back"
        yield REPLICA_WAITS_FOR_NODE.finding(message, sorted(workloads))
