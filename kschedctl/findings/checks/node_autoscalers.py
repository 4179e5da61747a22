"""Checks for what is not known about Karpenter and Cluster Autoscaler."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.autoscaling.results import AutoscalerName, ScaleUp
from kschedctl.findings.finding import Finding, Weight, unknown_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import Disruptions, NodeAutoscaling, SettledCluster, SinglePod
from kschedctl.findings.unread_kinds import Gaps
from kschedctl.objects.apps import Deployment
from kschedctl.objects.karpenter import Ec2NodeClass, NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.phrases import format_names, plural
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage

AUTOSCALER_NOT_MODELED = register(
    "autoscaler-not-modeled",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A node autoscaler uses a feature or setting that is not simulated. A note unless new nodes count.",
    "the scale-up rests on an assumption",
)
SCALE_UP_UNKNOWN = register(
    "scale-up-unknown",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "It is unknown whether an autoscaler adds a node for the pending pods. A note unless new nodes count.",
    "an autoscaler may add nodes",
)
NO_AUTOSCALER = register(
    "no-autoscaler",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Autoscaling was requested, but the input shows no node autoscaler. A note if the pods fit.",
    "the input has no autoscaler",
)
AUTOSCALER_DISRUPTS_NODES = register(
    "autoscaler-disrupts-nodes",
    Stage.EVICT,
    Weight.UNKNOWN,
    "A changed NodePool, node class or autoscaler lets it remove or replace running nodes, which is not simulated.",
    "the autoscaler starts to evict running pods",
    "If these pods must not move now, keep the old setting. Otherwise, check the nodes with kschedctl drain",
)
CLOUD_CAPACITY_UNKNOWN = register(
    "cloud-capacity-unknown",
    Stage.SCHEDULE,
    Weight.NOTE,
    "New nodes are assumed to launch, whatever the cloud's quota and availability.",
)

_HOLD_KARPENTER: Final = (
    'If these pods must not move now, first add a NodePool budget with nodes: "0" for these hours. '
    "Otherwise, check the nodes with kschedctl drain"
)
_MAY_SCALE_UP: Final = SCALE_UP_UNKNOWN.finding(
    "the pending pods count as unschedulable, although an autoscaler may add a node for them"
)
_CLOUD_CAPACITY: Final = CLOUD_CAPACITY_UNKNOWN.finding(
    "cloud quota and instance availability are unknown; assuming that new nodes launch"
)


@runs_on(NodeAutoscaling)
def scale_up(autoscaling: NodeAutoscaling) -> Iterator[Finding]:
    """Report what a scale-up assumes, or why there is none."""
    scale_up_outcome = autoscaling.outcome
    if autoscaling.ignored:
        yield AUTOSCALER_NOT_MODELED.finding(autoscaling.ignored, weight=Weight.NOTE)
    if autoscaling.skipped:
        yield SCALE_UP_UNKNOWN.finding(autoscaling.skipped, weight=Weight.NOTE)
    if scale_up_outcome is None:
        return
    if not autoscaling.session.has_autoscaler:
        yield NO_AUTOSCALER.finding(
            "no node autoscaler in the input, so no nodes were added; include karpenter.sh/v1 NodePools or the "
            "cluster-autoscaler-status ConfigMap, or pass --node-groups",
            weight=unknown_if(not scale_up_outcome.succeeds),
        )
        return
    yield from _unmodeled_findings(scale_up_outcome.scale_up, counts_new_nodes=autoscaling.counted)
    if autoscaling.counted and scale_up_outcome.is_unknown:
        yield _MAY_SCALE_UP
    if scale_up_outcome.scale_up.nodes:
        yield _CLOUD_CAPACITY


def _unmodeled_findings(scale_up_result: ScaleUp, *, counts_new_nodes: bool = True) -> Iterator[Finding]:
    for message in scale_up_result.unmodeled:
        yield AUTOSCALER_NOT_MODELED.finding(message, weight=unknown_if(counts_new_nodes))


@runs_on(SettledCluster)
def autoscalers_of_simulation(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Report the settings that the simulation ignored, and NodePools that might have helped."""
    result = settled_cluster.result
    yield from _unmodeled_findings(result.api_state.scale_up)
    from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome

    if result.api_state.autoscaling.enabled and ScaleUpOutcome.from_simulation(result).is_unknown:
        yield _MAY_SCALE_UP
    if result.pending:
        yield from _missing_node_pools(result.session, settled_cluster.cluster.gaps)


@runs_on(SettledCluster)
def disruptions_by_new_settings(settled_cluster: SettledCluster) -> Iterator[Finding]:
    """Report the running nodes that an autoscaler disrupts once the release has changed its settings."""
    spec = settled_cluster.result.spec
    cluster = settled_cluster.cluster
    if not any(
        isinstance(obj, NodePool | Ec2NodeClass) or (type(obj) is Deployment and obj.kschedctl_autoscaler is not None)
        for obj in (*spec.manifests, *spec.pruned)
    ):
        return
    from kschedctl.whatif.disruption.scale_down.release_effects import disrupted_by_release
    from kschedctl.whatif.simulate import SimulationSpec

    release = SimulationSpec(
        manifests=spec.manifests, pruned=spec.pruned, release=spec.release, count_excess_pods=True
    )
    for group in disrupted_by_release(cluster.session, cluster.options, release):
        nodes = format_names(group.nodes, 4)
        if group.needed_count:
            nodes = f"up to {len(group.nodes) - group.needed_count} of {nodes}"
        yield AUTOSCALER_DISRUPTS_NODES.finding(
            f"after this change, {group.autoscaler} {group.action} {nodes} and evict "
            f"{'some of ' * bool(group.needed_count)}{plural(len(group.pods), 'pod')} "
            f"({format_names(group.pods, 3)}): {group.cause}",
            next_step=_HOLD_KARPENTER if group.autoscaler is AutoscalerName.KARPENTER else "",
        )


@runs_on(SinglePod)
def autoscalers_of_pod(single_pod: SinglePod) -> Iterator[Finding]:
    """Report NodePools that might have helped an unschedulable pod."""
    if single_pod.decision is not None and single_pod.decision.outcome is Outcome.UNSCHEDULABLE:
        yield from _missing_node_pools(single_pod.cluster.session, single_pod.cluster.gaps)


@runs_on(Disruptions)
def autoscalers_of_disruptions(disruptions: Disruptions) -> Iterator[Finding]:
    """Report that a failure or drain may rely on new nodes, and the settings that those trials ignored."""
    session = disruptions.result.session
    yield from _unmodeled_findings(disruptions.result.api_state.scale_up)
    has_trials = disruptions.survival.is_required or disruptions.drains
    if has_trials and session.autoscaling.enabled and session.has_autoscaler:
        yield _CLOUD_CAPACITY


def _missing_node_pools(session: Session, gaps: Gaps) -> Iterator[Finding]:
    """Report an input that has Karpenter's nodes but not its NodePools."""
    cluster = session.cluster
    gap = gaps.get(NodePool)
    if gap is not None and (gap.text or gap.reason == "OtherVersion"):
        cause = f"its NodePools were not read: {gap.text or gap.detail or 'only karpenter.sh/v1 is supported'}"
    elif cluster.objects.all(NodePool) or not any(NODE_POOL in node.metadata.labels for node in cluster.nodes.objects):
        return
    elif gap is not None:
        cause = f"its NodePools could not be read: {gap.reason} (see snapshot rbac)"
    else:
        cause = "the input has no NodePool (kubectl get nodepools)"
    yield SCALE_UP_UNKNOWN.finding(
        f"Karpenter may add nodes, but {cause}", weight=unknown_if(session.autoscaling.enabled)
    )
