"""Checks for webhooks and operators that have a say in what happens to evicted pods."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.webhook_rules import WEBHOOK_CONFIGURATIONS, intercepts_pod_create, may_select
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import Disruptions, SettledCluster
from kschedctl.diagnosis.findings.wording import agreeing, listed, titles_of
from kschedctl.objects.core import Namespace, PodDisruptionBudget
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.products.operator_budgets import LIFTED_BUDGETS, LiftedBudget
from kschedctl.products.pod_controllers import is_catch_all, is_node_agent
from kschedctl.simulation.eviction.operator_budgets import has_standby, lifting_rule
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import pod_key
from kschedctl.whatif.changes.changes import DrainNodes

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState

EVICTION_WEBHOOK = register(
    "eviction-webhook",
    Stage.EVICT,
    Weight.UNKNOWN,
    "An admission webhook can deny evictions. A note for a policy engine that receives every request.",
    "a webhook can deny evictions",
    "Ask the webhook with a dry run of the drain, which evicts nothing",
    excuse=Excuse.SHARED,
)
PDB_LIFTED = register(
    "pdb-lifted",
    Stage.EVICT,
    Weight.UNKNOWN,
    "An operator is assumed to lift its PDB after the cordon. A note if the input shows that it can.",
    "an operator must lift its PDB",
    "Check that the operator runs, and that it can move these pods",
    excuse=Excuse.SHARED,
)
PDB_NOT_LIFTED = register(
    "pdb-not-lifted",
    Stage.EVICT,
    Weight.BLOCKER,
    "An operator keeps its PDB although the node is already cordoned and has no other pod to evict.",
    "the drain is blocked by a PDB that its operator has not lifted",
    "Read in the operator's logs why it keeps the PDB",
    excuse=Excuse.SHARED,
)
UNKNOWN_CONTROLLER = register(
    "unknown-controller",
    Stage.CREATE,
    Weight.UNKNOWN,
    "An unknown controller owns an evicted pod, and is assumed to recreate it unchanged.",
    "{} may not replace its pods",
    "Check in that operator's documentation whether it replaces an evicted pod on another node",
    excuse=Excuse.SHARED,
)


@runs_on(SettledCluster)
def simulated_evictions(settled: SettledCluster) -> Iterator[Finding]:
    """Check the pods that a drain or a failure displaced."""
    result = settled.result
    api_state = settled.result.api_state
    displaced = [task.pod for task in result.tasks if task.running_on and task.origin is PodOrigin.DISPLACED]
    yield from _unknown_controllers(displaced)
    has_drain = any(isinstance(change, DrainNodes) for change in result.spec.changes)
    if has_drain or api_state.pool_moves or (settled.further.drains and settled.further.changes):
        # Pods that get no replacement have no task.
        nodes = {node.name for node in api_state.nodes if not node.spec.unschedulable}
        nodes = {node.name for node in api_state.loaded.nodes} - nodes
        nodes |= {task.running_on for task in result.tasks if task.running_on and task.origin is PodOrigin.DISPLACED}
        gone = [pod for pod in api_state.loaded.pods_on(sorted(nodes)) if api_state.pod(pod_key(pod)) is not pod]
        yield from _eviction_findings(api_state, [*displaced, *gone])


@runs_on(Disruptions)
def tried_evictions(disruptions: Disruptions) -> Iterator[Finding]:
    """Check the pods that one of the expected drains or failures would displace."""
    api_state = disruptions.result.api_state
    if disruptions.survival.is_required or disruptions.drains:
        yield from _unknown_controllers(record.pod for record in disruptions.displaced)
    if disruptions.drains:
        nodes = disruptions.drained_nodes
        yield from _eviction_findings(api_state, api_state.pods_on(node.name for node in nodes))


def _eviction_findings(api_state: ApiState, pods: Sequence[Pod]) -> Iterator[Finding]:
    pods = [pod for pod in pods if not (is_daemon_set_pod(pod) or is_static_pod(pod) or pod.is_terminating)]
    yield from _eviction_webhooks(api_state, pods)
    yield from _lifted_budgets(api_state, pods)


def _eviction_webhooks(api_state: ApiState, pods: Sequence[Pod]) -> Iterator[Finding]:
    namespaces = sorted({pod.namespace for pod in pods})
    for configuration in (obj for kind in WEBHOOK_CONFIGURATIONS for obj in api_state.all(kind)):
        for webhook in configuration.webhooks:
            if not intercepts_pod_create(webhook, "eviction"):
                continue
            # The objectSelector applies to the Eviction, which has no labels.
            selected = [name for name in namespaces if may_select(webhook, name, api_state.find(Namespace, name), {})]
            if selected:
                nodes = sorted(
                    {
                        pod.spec.node_name
                        for pod in pods
                        if pod.namespace in selected and api_state.loaded.find(Node, pod.spec.node_name)
                    }
                )
                yield EVICTION_WEBHOOK.finding(
                    f"webhook {webhook.name} can deny or delay evictions in {listed(selected)}",
                    [WorkloadKey(type(configuration).__name__, "", configuration.name)],
                    evidence=["This result assumes that it allows them."],
                    commands=[
                        f"kubectl drain {shlex.quote(node)} --ignore-daemonsets --dry-run=server" for node in nodes[:1]
                    ],
                    weight=unknown_if(not is_catch_all(webhook.name)),
                )


def _lifted_budgets(api_state: ApiState, pods: Sequence[Pod]) -> Iterator[Finding]:
    rules: dict[str, tuple[LiftedBudget, list[WorkloadKey]]] = {}
    kept: dict[tuple[str, str], tuple[LiftedBudget, list[WorkloadKey]]] = {}
    for pdb in api_state.all(PodDisruptionBudget):
        if (rule := lifting_rule(pdb)) is None or pdb.spec.selector is None or not has_standby(api_state, pdb):
            continue
        labels = pdb.spec.selector.match_labels.items()
        protected = [pod for pod in pods if pod.namespace == pdb.namespace and pod.metadata.labels.items() >= labels]
        if node := next((pod.spec.node_name for pod in protected if _is_left_behind(api_state, pdb, pod)), None):
            kept.setdefault((rule.operator, node), (rule, []))[1].append(workload_key(pdb))
        elif protected:
            rules.setdefault(rule.operator, (rule, []))[1].append(workload_key(pdb))
    for (_, node), (rule, pdbs) in kept.items():
        yield _kept_budgets(api_state, rule, pdbs, node)
    for rule, pdbs in rules.values():
        if rule.condition and len(api_state.nodes) == 1:
            yield _budgets_on_only_node(rule, pdbs, next(iter(api_state.nodes)).name)
            continue
        yield replace(PDB_LIFTED, next_step=rule.next_step).finding(
            f"{_budget_names(pdbs)} {agreeing(pdbs, 'allows', 'allow')} no eviction "
            f"until {rule.operator} {rule.action}",
            pdbs,
            evidence=[
                "This result assumes that it does so after the cordon.",
                f"That happens only if {rule.condition}." if rule.condition else "",
            ],
            commands=rule.commands,
            weight=unknown_if(bool(rule.condition)),
        )


def _budget_names(pdbs: Sequence[WorkloadKey]) -> str:
    return f"{agreeing(pdbs, 'PDB', 'PDBs')} {listed(pdb.full_name for pdb in pdbs)}"


def _bypass_step(node: str) -> str:
    """Word the way to drain a cluster's only node, from which an operator can move nothing."""
    return (
        "Accept an outage, and stop the workloads that use its volumes, so that they lose no writes. "
        f"Then drain with --disable-eviction. The other pods return after you uncordon {node}"
    )


def _budgets_on_only_node(rule: LiftedBudget, pdbs: Sequence[WorkloadKey], node: str) -> Finding:
    """Return the finding for PDBs whose operator has no other node to move anything to."""
    return replace(PDB_LIFTED, next_step=_bypass_step(node), alternative=_bypass_step(node)).finding(
        f"{rule.operator}'s {agreeing(pdbs, 'PDB', 'PDBs')} may block the drain of {node}, the cluster's only node",
        pdbs,
        evidence=[
            f"{_budget_names(pdbs)} {agreeing(pdbs, 'allows', 'allow')} no eviction.",
            f"{rule.operator} {rule.action} only if {rule.condition}.",
        ],
    )


def _kept_budgets(api_state: ApiState, rule: LiftedBudget, pdbs: Sequence[WorkloadKey], node: str) -> Finding:
    """Return one finding for all the PDBs that an operator keeps on a node."""
    budgets = f"{len(pdbs)} PDBs that allow" if len(pdbs) > 1 else f"{_budget_names(pdbs)}, which allows"
    message = f"{rule.operator} keeps {budgets} no eviction"
    evidence = [
        f"They are {listed(pdb.full_name for pdb in pdbs)}." if len(pdbs) > 1 else "",
        f"{rule.operator} {rule.action} only if {rule.condition}." if rule.condition else "",
    ]
    if len(api_state.nodes) > 1:
        evidence.append(f"Node {node} is cordoned, and its other pods have already left.")
        return PDB_NOT_LIFTED.finding(
            message, pdbs, evidence=evidence, next_step=rule.next_step, commands=rule.commands
        )
    return PDB_NOT_LIFTED.finding(
        f"{message} from the cluster's only node",
        pdbs,
        evidence=evidence,
        next_step=_bypass_step(node),
    )


def _is_left_behind(api_state: ApiState, pdb: PodDisruptionBudget, pod: Pod) -> bool:
    """Return whether the input shows a drain that has only operators' protected pods left."""
    loaded = api_state.loaded
    node = loaded.find(Node, pod.spec.node_name)
    if node is None or not node.spec.unschedulable or (pdb.status and pdb.status.disruptions_allowed):
        return False
    return all(
        is_daemon_set_pod(other)
        or is_static_pod(other)
        or other.is_terminal
        or any(other.metadata.labels.items() >= row.labels.items() for row in LIFTED_BUDGETS)
        for other in loaded.pods_on([node.name])
    )


def _unknown_controllers(pods: Iterable[Pod | AdmittedPod]) -> Iterator[Finding]:
    owners_by_kind: dict[tuple[str, str], set[WorkloadKey]] = {}
    for pod in pods:
        owner = pod.metadata.controller
        if owner and not is_upstream_group(owner.api_version) and not is_node_agent(owner):
            group_kind = owner.api_version.rpartition("/")[0], owner.kind
            owners_by_kind.setdefault(group_kind, set()).add(WorkloadKey(owner.kind, pod.namespace, owner.name))
    for (group, kind), owners in sorted(owners_by_kind.items()):
        from kschedctl.sources.operators.custom_workloads import built_in_rules

        if (group, kind) not in built_in_rules():
            yield UNKNOWN_CONTROLLER.finding(
                f"an unknown operator decides whether the pods of {titles_of(sorted(owners))} are replaced",
                sorted(owners),
                evidence=[
                    f"This result assumes that the controller of {group} recreates them unchanged, on any node "
                    "that fits."
                ],
            )
