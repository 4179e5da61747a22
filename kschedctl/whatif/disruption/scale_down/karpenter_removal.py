"""Whether Karpenter could delete or replace one node (upstream `computeConsolidation`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from copy import copy
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.model import SPOT
from kschedctl.control_plane.autoscaling.karpenter.assumptions import cluster_caveats
from kschedctl.control_plane.autoscaling.karpenter.consolidation import (
    MIN_BALANCED_SCORE,
    MIN_SPOT_OPTIONS,
    cheaper_options,
    disruption_cost,
    is_spot_to_spot,
    node_price,
)
from kschedctl.control_plane.autoscaling.karpenter.hosts import PlannedClaim
from kschedctl.control_plane.autoscaling.karpenter.pins import Pin, PinKind
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import is_provisionable, uses_dra
from kschedctl.control_plane.autoscaling.karpenter.provisioner import Provisioner
from kschedctl.objects.karpenter import UNREAD_SETTING, NodePool
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE, NODE_POOL
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.karpenter import KarpenterInputs, node_class_types
from kschedctl.simulation.controllers.node_autoscalers import unschedulable_pods
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.disruption.scale_down.blockers import BlockerCode, Removal, ScaleDownBlocker

_NO_PRICES: Final = "instance prices are unknown; pass a catalogue with prices as --instance-types"
_PARTIAL_TYPES: Final = "assuming that Karpenter has only the instance types of existing nodes; use --instance-types"
_RESPECTS_PREFERENCES: Final = (
    "assuming Karpenter's default PREFERENCE_POLICY=Respect, which treats preferences as rules"
)
_UNLESS_SPOT_TO_SPOT: Final = "unless the SpotToSpotConsolidation feature gate is on"
_UNLESS_IGNORED: Final = "unless Karpenter's PREFERENCE_POLICY, whose value the input lacks, is Ignore"
_UNLESS_CHEAPER: Final = "unless a cheaper node can take the pods"
_IGNORES_DRA: Final = "unless Karpenter sets IGNORE_DRA_REQUESTS=false"


class KarpenterRemovals:
    """Runs a provisioning pass for each node as if it were being deleted."""

    def __init__(self, api_state: ApiState) -> None:
        self._api_state = api_state
        self._inputs = KarpenterInputs(api_state)
        self._pending_pods = _pending_pods(api_state)
        self._totals_by_pool: dict[str, tuple[float | None, float]] = {}

    @cached_property
    def _cluster_assumptions(self) -> list[str]:
        return list(cluster_caveats(self._api_state))

    def simulate(self, node: Node, pool: NodePool | None) -> Removal:
        """Return what keeps a node that is not empty, or the instance type that would replace it.

        `pool` is None if the input has no NodePools, so that only the existing nodes are known.
        """
        if pool is not None and not self._inputs.types_by_pool:
            return Removal([ScaleDownBlocker(BlockerCode.NO_OTHER_NODE, "Karpenter has no usable NodePool")])
        state_nodes = list(self._inputs.nodes)
        for index, state_node in enumerate(state_nodes):
            if state_node.node is not None and state_node.node.name == node.name:
                state_nodes[index] = copy(state_node)
                state_nodes[index].is_deleting = True
        provisioner = self._inputs.provisioner(self._pending_pods, state_nodes)
        provisioner.run(finds_pins=True)
        if pool is None:
            blockers = _unschedulable_pod_blockers(node, provisioner)
            condition = _UNLESS_SPOT_TO_SPOT if node.metadata.labels.get(CAPACITY_TYPE) == SPOT else _UNLESS_CHEAPER
            return Removal([replace(blocker, condition=blocker.condition or condition) for blocker in blockers])
        removal = self._decide(node, pool, provisioner)
        assumptions = [*removal.assumptions, *self._cluster_assumptions]
        if removal.blockers and self._inputs.has_partial_types and _NO_PRICES not in assumptions:
            assumptions.append(_PARTIAL_TYPES)
        if any(blocker.is_preference for blocker in removal.blockers) and not self._inputs.preference_policy:
            assumptions.append(_RESPECTS_PREFERENCES)
        return replace(removal, blockers=list(map(self._with_policy_doubt, removal.blockers)), assumptions=assumptions)

    def _with_policy_doubt(self, blocker: ScaleDownBlocker) -> ScaleDownBlocker:
        if not (blocker.is_preference and self._inputs.preference_policy == UNREAD_SETTING):
            return blocker
        return replace(blocker, condition=", or ".join(filter(None, (blocker.condition, _UNLESS_IGNORED))))

    def _decide(self, node: Node, pool: NodePool, provisioner: Provisioner) -> Removal:
        if blockers := list(_unschedulable_pod_blockers(node, provisioner)):
            return Removal(blockers)
        claims = provisioner.new_claims
        if len(claims) > 1:
            blocker = ScaleDownBlocker(BlockerCode.SEVERAL_NEW_NODES, value=str(len(claims)))
            extra_pods = [pod for claim in claims for pod in claim.pods if pod.full_name in provisioner.claim_pins]
            pods = extra_pods or [claim.pods[0] for claim in claims[1:]]
            return Removal(_by_pin(blocker, node, pods, provisioner.claim_pins))
        price = self._price(node.metadata.labels, pool)
        if not claims:
            return self._check_savings(node, pool, price, Removal())
        return self._replace(node, pool, price, claims[0], provisioner.node_pins)

    def _replace(
        self, node: Node, pool: NodePool, price: float | None, claim: PlannedClaim, pins: Mapping[str, Pin | None]
    ) -> Removal:
        spot_only = is_spot_to_spot(node, claim)
        options = [] if price is None else cheaper_options(claim, price, spot_only=spot_only)
        if spot_only:
            is_hopeless = price is not None and len(options) < MIN_SPOT_OPTIONS
            condition = "" if is_hopeless else _UNLESS_SPOT_TO_SPOT
            blocker = ScaleDownBlocker(BlockerCode.SPOT_TO_SPOT, condition=condition)
        elif price is None:
            blocker = ScaleDownBlocker(BlockerCode.NO_OTHER_NODE, condition=_UNLESS_CHEAPER)
            return Removal(_by_pin(blocker, node, claim.pods, pins), assumptions=[_NO_PRICES])
        elif options:
            index, offering = options[0]
            removal = Removal(replacement=claim.template.table.types[index].name)
            return self._check_savings(node, pool, price - (offering.price or 0), removal)
        else:
            blocker = ScaleDownBlocker(BlockerCode.NO_CHEAPER_NODE)
        return Removal(_by_pin(blocker, node, claim.pods, pins))

    def _check_savings(self, node: Node, pool: NodePool, savings: float | None, removal: Removal) -> Removal:
        """Under the Balanced policy, compare a move's shares of its NodePool's cost and of its disruption cost."""
        if pool.spec.disruption.consolidation_policy != "Balanced":
            return removal
        total_price, total_disruption = self._totals(pool)
        if savings is None or not total_price:
            return replace(removal, assumptions=[_NO_PRICES, "the Balanced policy may find the savings too low"])
        score = (savings / total_price) / (disruption_cost(self._api_state.pods_on([node.name])) / total_disruption)
        if score >= MIN_BALANCED_SCORE:
            return removal
        field = "spec.disruption.consolidationPolicy"
        value = f"{int(score * 100) / 100:g}"
        limit = f"{MIN_BALANCED_SCORE:g}"
        return Removal([ScaleDownBlocker(BlockerCode.LOW_SAVINGS, f"NodePool {pool.name}", field, value, limit)])

    def _totals(self, pool: NodePool) -> tuple[float | None, float]:
        if pool.name not in self._totals_by_pool:
            nodes = [node for node in self._inputs.nodes if node.labels.get(NODE_POOL) == pool.name]
            prices = [price for node in nodes if (price := self._price(node.labels, pool)) is not None]
            self._totals_by_pool[pool.name] = (
                sum(prices) if len(prices) == len(nodes) else None,
                sum(disruption_cost(self._api_state.pods_on([node.name])) for node in nodes),
            )
        return self._totals_by_pool[pool.name]

    def _price(self, labels: Mapping[str, str], pool: NodePool) -> float | None:
        types = self._inputs.types_by_pool.get(pool.name)
        node_class_ref = pool.spec.template.spec.node_class_ref
        return node_price(labels, (types or node_class_types(self._api_state, node_class_ref)).table)


def _pending_pods(api_state: ApiState) -> list[Pod]:
    """Return the pods that the simulation left unschedulable or, if none has run, those that the input shows."""
    assert api_state.session is not None
    if api_state.tracked_by_key:
        records = filter(None, (tracked_pod.record for tracked_pod in unschedulable_pods(api_state)))
        return [Pod(metadata=record.pod.metadata, spec=record.pod.spec) for record in records]
    return [pod for record in api_state.session.pending() if (pod := record.pod.source) and is_provisionable(pod)]


def _unschedulable_pod_blockers(node: Node, provisioner: Provisioner) -> Iterator[ScaleDownBlocker]:
    """Yield the running pods that get no place. A node that is still starting does not count as one."""
    failed_pods = [
        pod for pod, _ in provisioner.batch.pods if pod.spec.node_name and pod.full_name in provisioner.errors
    ]
    blocker = ScaleDownBlocker(BlockerCode.NO_OTHER_NODE)
    yield from _by_pin(blocker, node, [pod for pod in failed_pods if not uses_dra(pod)], provisioner.node_pins)
    if dra_pod_names := tuple(pod.full_name for pod in failed_pods if uses_dra(pod)):
        yield replace(
            blocker, subject="ResourceClaims", field="spec.resourceClaims", condition=_IGNORES_DRA, pods=dra_pod_names
        )
    for host in provisioner.existing_nodes:
        if not host.state.is_initialized and (pods := [pod for pod in host.pods if pod.spec.node_name == node.name]):
            condition = f"until {host.state.name} is initialized"
            yield replace(blocker, condition=condition, pods=tuple(pod.full_name for pod in pods))


def _by_pin(
    blocker: ScaleDownBlocker, node: Node, pods: Iterable[Pod], pins: Mapping[str, Pin | None]
) -> list[ScaleDownBlocker]:
    """Repeat a blocker for each constraint. The pods of other nodes, and pending ones, are in the way only for now."""
    pod_names_by_blocker: dict[ScaleDownBlocker, list[str]] = {}
    for pod in pods:
        if pod.spec.node_name != node.name:
            condition = "while pods that are pending or on a deleting node need capacity too"
            pod_blocker = replace(blocker, condition=condition)
        else:
            pin = pins.get(pod.full_name)
            pod_blocker = (
                blocker
                if pin is None
                else replace(blocker, subject=pin.text, field=pin.field, is_preference=pin.kind is PinKind.PREFERENCE)
            )
        pod_names_by_blocker.setdefault(pod_blocker, []).append(pod.full_name)
    return [replace(blocker, pods=tuple(sorted(names))) for blocker, names in pod_names_by_blocker.items()]
