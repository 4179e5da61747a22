"""Checks for what surviving the loss of any node or zone does not cover."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import combinations
from typing import Final

from msgspec import to_builtins

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated, is_static_pod
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.causes.owners import deployment_source
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import Disruptions, SettledCluster
from kschedctl.diagnosis.findings.wording import agreeing, kubectl_on, listed, titles_of
from kschedctl.objects.apps import Deployment
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.changes.changes import FailDomain
from kschedctl.whatif.changes.utilization import ZONE_KEYS, is_tainted_control_plane
from kschedctl.whatif.disruption.control_plane import ControlPlaneNodes
from kschedctl.whatif.simulate import SimulationResult

ALL_REPLICAS_LOST = register(
    "all-replicas-lost",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A node or zone failure stops all replicas of a workload that has several, until they are replaced.",
    "a failure can stop all replicas of {}",
)
NODES_WITHOUT_ZONE = register(
    "nodes-without-zone",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Some nodes have no zone label, so no simulated zone failure includes them.",
    "some nodes have no zone",
    "Label each of those nodes with its zone, and run this again",
    excuse=Excuse.GAP_IN_TEST,
)
PODS_NOT_REPLACED = register(
    "pods-not-replaced",
    Stage.CREATE,
    Weight.NOTE,
    "Some pods would not be replaced if their node failed.",
    "some pods would not be replaced",
)
CONTROL_PLANE_LOST = register(
    "control-plane-lost",
    Stage.CREATE,
    Weight.BLOCKER,
    "A failure stops the control plane, so no pod is replaced. Uncertain if only node roles show that; a note in "
    "`check`, or if no pod has to move.",
    "a failure stops the control plane",
    "Run three control plane nodes, in three zones if the cluster must survive the loss of one",
    excuse=Excuse.WHOLE_CLUSTER,
)

_MAX_WORKLOADS: Final = 5


@runs_on(Disruptions)
def replicas_lost_together(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the workloads that one failure takes down, although they have several replicas.

    It is a note, because surviving a failure means only that the replacement pods are scheduled.
    """
    tolerance = disruptions.survival
    replica_nodes = _replica_nodes(disruptions) if tolerance.is_required else {}
    for unit, count, keys in (("zone", tolerance.zones, ZONE_KEYS), ("node", tolerance.nodes, (HOSTNAME,))):
        texts: dict[WorkloadKey, str] = {}
        for workload, nodes in replica_nodes.items():
            domains = {node.name if unit == "node" else node.metadata.first_label(keys) or "" for node in nodes}
            if len(domains) <= count and all(domains):
                texts[workload] = f"{workload.full_name} has all {len(nodes)} in {' and '.join(sorted(domains))}"
        if not texts:
            continue
        first = next(iter(texts))
        key = next((key for key in keys if key in replica_nodes[first][0].metadata.labels), keys[0])
        workload_of = disruptions.result.api_state.workload_of
        pods = (
            pod for displaced in disruptions.displaced if (pod := displaced.pod.source) and workload_of(pod) in texts
        )
        yield ALL_REPLICAS_LOST.finding(
            f"losing {f'one {unit}' if count == 1 else f'{count} {unit}s'} stops all replicas of "
            f"{titles_of(texts)} until they are replaced",
            texts,
            evidence=[
                f"{', '.join(list(texts.values())[:_MAX_WORKLOADS])}.",
                "To fail a gate on this, expect spread: "
                f"[{{workload: {first}, over: {key}, minDomains: {count + 1}}}].",
            ],
            next_step=spread_step(f"{count + 1} {unit}s", key, pods, [workload.full_name for workload in texts]),
            commands=_spread_commands(texts, key, disruptions.result),
        )
        replica_nodes = {workload: nodes for workload, nodes in replica_nodes.items() if workload not in texts}


@runs_on(Disruptions)
def uncovered_by_failures(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the nodes that no failure includes, and the pods that no controller replaces after one."""
    if not disruptions.survival.is_required:
        return
    all_nodes = disruptions.result.api_state.nodes if disruptions.survival.zones else ()
    nodes = [node for node in all_nodes if not is_tainted_control_plane(node)]
    nodes_without_zone = [node.name for node in nodes if node.metadata.first_label(ZONE_KEYS) is None]
    if 0 < len(nodes_without_zone) < len(nodes):
        yield NODES_WITHOUT_ZONE.finding(
            f"{listed(nodes_without_zone)} {agreeing(nodes_without_zone, 'has', 'have')} no {ZONE_KEYS[0]} label",
            evidence=["Such nodes keep running in every simulated zone failure."],
        )
    if unreplaced_pods := sorted(
        pod.full_name for pod in _pods_to_note(disruptions) if pod.pod_class.controller is None
    ):
        yield PODS_NOT_REPLACED.finding(f"no controller would replace {listed(unreplaced_pods)} after a node failure")


@runs_on(SettledCluster)
def replicas_on_failed_nodes(settled: SettledCluster) -> Iterator[Finding]:
    """Report the workloads with several replicas that the failures among the changes leave without a ready one."""
    if settled.is_preparation:
        return
    lost_pods = _pods_of_stopped_workloads(settled)
    if not lost_pods:
        return
    nodes = {workload: sorted({pod.spec.node_name for pod in pods}) for workload, pods in lost_pods.items()}
    texts = [
        f"{workload.full_name} has all {len(pods)} on {listed(nodes[workload])}"
        for workload, pods in lost_pods.items()
    ]
    domain = next((change for change in settled.result.spec.changes if isinstance(change, FailDomain)), None)
    topology_key = domain.key if domain else HOSTNAME
    extent = f"{max(map(len, nodes.values())) + 1} nodes" if topology_key == HOSTNAME else "2 failure domains"
    yield ALL_REPLICAS_LOST.finding(
        f"this failure stops all replicas of {titles_of(lost_pods)} until they are replaced",
        lost_pods,
        evidence=[f"{', '.join(texts[:_MAX_WORKLOADS])}."],
        next_step=spread_step(extent, topology_key, (pod for pods in lost_pods.values() for pod in pods)),
        commands=_spread_commands(lost_pods, topology_key, settled.result),
    )


def _pods_of_stopped_workloads(settled: SettledCluster) -> dict[WorkloadKey, list[Pod]]:
    """Return the pods of each workload that had several ready replicas, all on failed nodes."""
    api_state = settled.result.api_state
    failed_pods = {pod.full_name: pod for pod in api_state.failed_pods if is_ready(pod)}
    by_priority = sorted(failed_pods.values(), key=lambda pod: (-(pod.spec.priority or 0), pod.full_name))
    pods_by_workload = group_pairs((api_state.workload_of(pod), pod) for pod in filter(_is_replica, by_priority))
    lost_pods = {}
    for workload, pods in pods_by_workload.items():
        replicas = api_state.loaded.descendant_pods(workload) if len(pods) > 1 else ()
        if replicas and all(pod.full_name in failed_pods for pod in replicas if pod.spec.node_name and is_ready(pod)):
            lost_pods[workload] = pods
    return lost_pods


def _is_replica(pod: Pod) -> bool:
    return _is_long_running(pod) and not (is_daemon_set_pod(pod) or is_static_pod(pod))


@runs_on(Disruptions)
def control_plane_at_risk(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the first failure that stops the control plane, preferably one that displaces pods."""
    from kschedctl.whatif.risks.disruption import FailureUnit, failure_domains

    tolerance = disruptions.survival
    if not tolerance.is_required:
        return
    api_state = disruptions.result.api_state
    control_plane = ControlPlaneNodes(api_state)
    findings: list[Finding] = []
    is_scan = disruptions.restarted is not None
    for unit, count in ((FailureUnit.NODES, tolerance.nodes), (FailureUnit.ZONES, tolerance.zones or is_scan)):
        domains = failure_domains(disruptions.result.simulator, unit) if count and control_plane.names else {}
        own = sorted(name for name, nodes in domains.items() if not control_plane.names.isdisjoint(nodes))
        for failed in combinations(own, min(count, len(own))) if len(domains) > 1 else ():
            nodes = [node for name in failed for node in domains[name]]
            # Any further domain that fails at the same time may be one with pods.
            pods = api_state.pods_on(nodes) if count <= len(own) else api_state.pods
            subject = f"{unit.singular} {' and '.join(failed)}"
            findings += _control_plane_loss(control_plane, subject, nodes, () if is_scan else pods)
    yield from sorted(findings, key=lambda finding: finding.weight is Weight.NOTE)[:1]


@runs_on(SettledCluster)
def control_plane_on_failed_nodes(settled: SettledCluster) -> Iterator[Finding]:
    """Report the failures among the changes that stop the control plane."""
    api_state = settled.result.api_state
    if any(isinstance(change, FailDomain) for change in settled.result.spec.changes):
        nodes = sorted({pod.spec.node_name for pod in api_state.failed_pods})
        control_plane = ControlPlaneNodes(api_state.loaded)
        subject = format_names([node for node in nodes if node in control_plane.names])
        yield from _control_plane_loss(control_plane, subject, nodes, api_state.failed_pods)


def _control_plane_loss(
    control_plane: ControlPlaneNodes, subject: str, nodes: Iterable[str], pods: Iterable[Pod]
) -> Iterator[Finding]:
    if reason := control_plane.outage(nodes):
        yield CONTROL_PLANE_LOST.finding(
            f"losing {subject} stops the control plane, because {reason}",
            evidence=["No pod is replaced until it is back."],
            weight=blocker_if(control_plane.is_proven) if any(map(is_recreated, pods)) else Weight.NOTE,
        )


def spread_step(extent: str, topology_key: str, pods: Iterable[Pod], workloads: Sequence[str] = ()) -> str:
    """Advise a constraint for one revision. If its rollout counts the old pods, all new ones can land together."""
    keys = sorted({key for pod in pods for key in pod.metadata.labels if key.endswith(HASH_LABEL)})
    match_label_keys = f", matchLabelKeys: [{', '.join(keys)}]" if keys else ""
    owners = f" of {format_names(workloads, 1)}" if workloads else ""
    return (
        f"Spread the replicas{owners} over at least {extent} with a topology spread constraint on {topology_key} "
        f"(maxSkew: 1, DoNotSchedule, nodeTaintsPolicy: Honor{match_label_keys})"
    )


def _spread_commands(workloads: Collection[WorkloadKey], topology_key: str, result: SimulationResult) -> list[str]:
    """Return the patch for `spread_step`, if it is about one live Deployment that nothing else defines or spreads."""
    key, *others = workloads
    deployment = result.api_state.loaded.ownership.workload(key)
    if others or not isinstance(deployment, Deployment) or key in map(user_facing_key, result.spec.manifests):
        return []
    spec = deployment.spec.template.spec
    if deployment_source(deployment) or spec.topology_spread_constraints or spec.claim_names:
        return []
    constraint = {
        "topologyKey": topology_key,
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule",
        "nodeTaintsPolicy": "Honor",
        "labelSelector": to_builtins(deployment.spec.selector),
        "matchLabelKeys": [HASH_LABEL],
    }
    patch = {"spec": {"template": {"spec": {"topologySpreadConstraints": [constraint]}}}}
    return [kubectl_on("patch", key, "-p", json.dumps(patch, separators=(",", ":")))]


def _is_long_running(pod: Pod) -> bool:
    return pod.spec.restart_policy not in ("Never", "OnFailure")


def _pods_to_note(disruptions: Disruptions) -> list[PodRecord]:
    """Return the displaced pods. If only a change is judged, other workloads must not lead its report."""
    if (reach := disruptions.reach) is None:
        return disruptions.displaced
    workload_of = disruptions.result.api_state.workload_of
    return [
        record
        for record in disruptions.displaced
        if record.pod.source and workload_of(record.pod.source) in reach.changed
    ]


def _replica_nodes(disruptions: Disruptions) -> dict[WorkloadKey, list[Node]]:
    """Map each long-running workload with several replicas to their nodes, highest priority first."""
    api_state = disruptions.result.api_state
    cluster = disruptions.result.session.cluster
    nodes_by_workload: dict[WorkloadKey, list[Node]] = {}
    for record in sorted(
        _pods_to_note(disruptions), key=lambda displaced: (-(displaced.pod.spec.priority or 0), displaced.full_name)
    ):
        pod = record.pod.source
        node = cluster.nodes.objects[int(cluster.pods.node[record.id])]
        is_lost = is_unreachable(node)
        if pod is not None and _is_long_running(pod) and not is_lost:
            nodes_by_workload.setdefault(api_state.workload_of(pod), []).append(node)
    return {workload: nodes for workload, nodes in nodes_by_workload.items() if len(nodes) > 1}
