"""Compare a pod with its own nodes and pools, and return what fails on the closest.

A fault can hide which nodes are the pod's own, as a misspelled label does. So other nodes are compared too, unless
they are bystanders, and one of them leads if it is only a slip away.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain, islice, zip_longest
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.autoscaling.results import NoScaleUpReason
from kschedctl.causes.comparisons import devices, nodes, pods, pools, volumes
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.inherited import FieldSources
from kschedctl.causes.reasons import ReasonGroup
from kschedctl.causes.witnesses import Witnesses
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.mismatch import REPLICAS, Distance, Mismatch, missing_object, total_distance
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.report_object import Setting
from kschedctl.objects.taint_roles import is_status_taint
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.node_edits import has_simulated_cordon
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.daemon_set import pinned_node

COMPARISONS: Final[Mapping[str, Callable[[PodFacts, ReasonGroup, Node], Iterator[Mismatch]]]] = {
    CauseCode.NODE_NAME: nodes.node_fields,
    CauseCode.NODE_SELECTOR: nodes.node_fields,
    CauseCode.NODE_AFFINITY: nodes.node_fields,
    CauseCode.SPREAD_LABEL: nodes.node_fields,
    CauseCode.UNTOLERATED_TAINT: nodes.node_fields,
    CauseCode.CORDONED: nodes.node_fields,
    CauseCode.INSUFFICIENT_RESOURCE: nodes.allocatable,
    CauseCode.TOO_MANY_PODS: nodes.allocatable,
    CauseCode.HOST_PORT: pods.host_port,
    CauseCode.POD_AFFINITY: pods.affinity,
    CauseCode.POD_ANTI_AFFINITY: pods.anti_affinity,
    CauseCode.EXISTING_POD_ANTI_AFFINITY: pods.anti_affinity,
    CauseCode.SPREAD_SKEW: pods.spread,
    CauseCode.SPREAD_MIN_DOMAINS: pods.spread,
    CauseCode.PVC_UNUSABLE: volumes.claims,
    CauseCode.VOLUME_NOT_FOUND: volumes.claims,
    CauseCode.VOLUME_TOPOLOGY: volumes.claims,
    CauseCode.NO_MATCHING_VOLUME: volumes.claims,
    CauseCode.STORAGE_CAPACITY: volumes.claims,
    CauseCode.VOLUME_IN_USE: volumes.claims,
    CauseCode.VOLUME_ATTACH_LIMIT: volumes.csi_node_driver,
    CauseCode.CSI_DRIVER_MISSING: volumes.csi_node_driver,
    CauseCode.DEVICES: devices.resource_claims,
}
"""Find both sides behind a filter's reason. Any other reason has only the field of the pod."""

_SELECTORS: Final = ("/spec/nodeSelector", "/spec/affinity/nodeAffinity")
_ALLOCATABLE: Final = "/status/allocatable/"
_MAX_COMPARED_NODES: Final = 40
_MAX_NAMED_NODES: Final = 5
_TOLERATED_TAINT_BONUS: Final = 3
"""A pod that tolerates a pool's own taint is probably meant for it, even if another pool's label is closer."""


class _Candidate(NamedTuple):
    """A node or a pool, and what fails on it.

    Attributes:
        mismatches: The likeliest fault first.
        taints: Its taints.
        is_eligible: Whether the pod's requirements leave it.
        node: The node, if it exists.
    """

    mismatches: list[Mismatch]
    taints: Sequence[Taint]
    is_eligible: bool
    node: Node | None = None

    @property
    def lasting(self) -> list[Mismatch]:
        return [mismatch for mismatch in self.mismatches if mismatch.distance != Distance.TRANSIENT]

    @property
    def is_only_cordoned(self) -> bool:
        return [mismatch.key for mismatch in self.mismatches] == [CORDON_TAINT]

    @property
    def has_only_slips(self) -> bool:
        return all(mismatch.distance <= Distance.NEAR for mismatch in self.mismatches)


class ClosestNode(NamedTuple):
    """The failed comparisons of a pod, the likeliest fault first, and the closest `node` unless a pool is closer."""

    mismatches: tuple[Mismatch, ...] = ()
    node: str = ""


def compare_with_closest(facts: PodFacts) -> ClosestNode:
    """Compare an unschedulable pod with the node or pool where it belongs, and then with other eligible nodes."""
    mismatches, node = _Search(facts).run()
    source_of = FieldSources(facts.pod.pod, facts.session.cluster.objects).source_of
    traced = (
        replace(mismatch, needs=mismatch.needs and source_of(mismatch.needs), via=tuple(map(source_of, mismatch.via)))
        for mismatch in mismatches
    )
    return ClosestNode(tuple(traced), node)


class _Search:
    def __init__(self, facts: PodFacts) -> None:
        self._facts = facts
        self._narrowing = facts.narrowing
        self._witnesses = Witnesses.of(facts.session)
        self._reasons_by_node = group_pairs((node, reason) for reason in facts.reasons for node in reason.nodes)
        self._main_nodes = set(self._narrowing.obstacles[0][1])
        self._eligible_nodes = set(self._narrowing.nodes)
        pod = facts.pod.pod
        self._pinned_node = pinned_node(pod) if is_daemon_set_pod(pod) else ""
        table = facts.session.cluster.nodes
        names = [self._pinned_node] if self._pinned_node in self._reasons_by_node else self._reasons_by_node
        self._nodes = [table.objects[table.row_of[name]] for name in names if name in table.row_of]

    def run(self) -> ClosestNode:
        candidates = sorted(map(self._compare_node, self._sample()), key=self._rank)
        if not candidates:
            return ClosestNode()
        own = next((candidate for candidate in candidates if candidate.is_eligible), candidates[0])
        best = next(candidate for candidate in candidates if candidate is own or _may_replace(candidate, own))
        pool = self._closer_pool(best)
        first = pool.mismatches if pool else self._changes_on_closed_nodes(best)
        mismatches = (*first, *self._on_existing_nodes(best, candidates))
        return ClosestNode(mismatches, best.node.name if best.node and not pool else "")

    def _on_existing_nodes(self, best: _Candidate, candidates: Sequence[_Candidate]) -> Iterator[Mismatch]:
        kinds = _kinds(best)
        for candidate in islice(
            (candidate for candidate in candidates if candidate is best or _kinds(candidate) == kinds),
            _MAX_NAMED_NODES,
        ):
            yield from candidate.mismatches
        others = (candidate for candidate in candidates if candidate.is_eligible or candidate.is_only_cordoned)
        for first, *_ in group_pairs((_kinds(other), other) for other in others if _kinds(other) != kinds).values():
            yield from first.mismatches
        yield from self._selecting_requirements()

    def _sample(self) -> list[Node]:
        """Return some nodes of each kind. Those that the question itself closes count only if no other is left."""
        kinds = group_pairs((self._kind_of(node), node) for node in self._nodes).values()
        relevant = [group for group in kinds if not self._is_bystander(group[0])]
        staying = [group for group in relevant if not self._is_closed(group[0])]
        groups = sorted(staying or relevant, key=self._order)
        return list(islice(filter(None, chain.from_iterable(zip_longest(*groups))), _MAX_COMPARED_NODES))

    def _is_bystander(self, node: Node) -> bool:
        if node.name in self._eligible_nodes or node.name in self._facts.sibling_nodes:
            return False
        return self._facts.bystanders.includes(node)

    def _is_closed(self, node: Node) -> bool:
        if not node.spec.taints:
            return False
        if has_simulated_cordon(node):
            return True
        loaded = self._facts.loaded.find(Node, node.name) or node
        added = (taint for taint in node.spec.taints if taint not in loaded.spec.taints)
        return any(is_status_taint(taint.key) for taint in added)

    def _kind_of(self, node: Node) -> object:
        reasons = self._reasons_by_node[node.name]
        labels = node.metadata.labels
        values = [(id(reason), labels.get(reason.cause.key)) for reason in reasons]
        return *values, node.spec.taints, len(labels), self._is_closed(node), node.name in self._facts.sibling_nodes

    def _order(self, group: Sequence[Node]) -> tuple[bool, bool, int]:
        name = group[0].name
        return name not in self._facts.sibling_nodes, name not in self._main_nodes, len(self._reasons_by_node[name])

    def _compare_node(self, node: Node) -> _Candidate:
        reasons = sorted(self._reasons_by_node[node.name], key=lambda reason: reason is not self._facts.main)
        compared = (mismatch for reason in reasons for mismatch in self._compare_reason(reason, node))
        judged = (self._witnesses.mark_node_change(mismatch, node) for mismatch in dict.fromkeys(compared))
        mismatches = [self._with_holders(mismatch, node) for mismatch in judged]
        mismatches.sort(
            key=lambda mismatch: (mismatch.distance == Distance.TRANSIENT, mismatch.distance > Distance.NEAR)
        )
        return _Candidate(mismatches, node.spec.taints, node.name in self._eligible_nodes, node)

    def _with_holders(self, mismatch: Mismatch, node: Node) -> Mismatch:
        """Blame a shortage on the workload that holds much of the resource, before the size of the node."""
        has = mismatch.has
        if mismatch.distance != Distance.TRANSIENT or has is None or not has.path.startswith(_ALLOCATABLE):
            return mismatch
        holders = [setting for fact in self._facts.symptom.facts() for setting in fact.settings]
        holders += [has, REPLICAS] if node.name in self._facts.sibling_nodes else [has]
        return replace(mismatch, has=holders[0], via=(*holders[1:], *mismatch.via))

    def _compare_reason(self, reason: ReasonGroup, node: Node) -> list[Mismatch]:
        compare = COMPARISONS.get(reason.cause.code)
        mismatches = list(compare(self._facts, reason, node)) if compare else []
        needs = Setting(path=pointer(*reason.field_path)) if reason.field_path else None
        return mismatches or [Mismatch(needs, key=reason.cause.key)]

    def _distance(self, candidate: _Candidate) -> int:
        """Rank a candidate. Other pods count once, since what holds one resource tends to hold more."""
        if not (lasting := candidate.lasting):
            return Distance.TRANSIENT
        keys = {toleration.key for toleration in self._facts.pod.pod.spec.tolerations}
        failed_keys = {mismatch.key for mismatch in lasting}
        is_tolerated = any(
            taint.is_hard and taint.key in keys - failed_keys and not is_status_taint(taint.key)
            for taint in candidate.taints
        )
        is_full = len(lasting) < len(candidate.mismatches)
        return total_distance(lasting) + is_full - _TOLERATED_TAINT_BONUS * is_tolerated

    def _rank(self, candidate: _Candidate) -> tuple[int, ...]:
        """Order nodes by their distance, and equally close ones by the signs that they are meant for the pod."""
        node = candidate.node
        assert node is not None
        return (
            self._distance(candidate),
            node.name not in self._main_nodes,
            node.name not in self._facts.sibling_nodes,
            not candidate.is_eligible,
            -candidate.mismatches[0].amount,
            not self._facts.demands.singles_out(node),
        )

    def _changes_on_closed_nodes(self, best: _Candidate) -> Iterator[Mismatch]:
        """Yield what a drained node shows to have changed, if the pod fails for the same field elsewhere."""
        fields = {(mismatch.needs, mismatch.key) for mismatch in best.lasting if mismatch.distance != Distance.CHANGED}
        closed = filter(self._is_closed, self._nodes) if fields else ()
        for node in islice(closed, _MAX_NAMED_NODES):
            changed = (
                mismatch for mismatch in self._compare_node(node).mismatches if mismatch.distance == Distance.CHANGED
            )
            yield from (
                mismatch for mismatch in changed if mismatch.needs and (mismatch.needs, mismatch.key) in fields
            )

    def _closer_pool(self, best: _Candidate) -> _Candidate | None:
        """Return the pool that should have added a node, if it is closer than the existing nodes or is theirs."""
        if self._pinned_node or any(mismatch.distance == Distance.CHANGED for mismatch in best.mismatches):
            return None
        session = self._facts.session
        own_node = None if best.lasting else best.node
        if best.lasting and self._facts.main.cause.code == CauseCode.CORDONED:
            own_node = next(filter(self._is_closed, self._facts.nodes), None)
        own_pool = own_node.metadata.labels.get(NODE_POOL) if own_node else None
        if own_pool and session.autoscaling.enabled and session.cluster.objects.find(NodePool, own_pool) is None:
            mismatch = Mismatch(best.mismatches[0].needs, missing_object(NodePool, own_pool))
            return _Candidate([mismatch], (), is_eligible=True)
        # A pool gets as far as its limits only if it suits the pod, so it wins a tie.
        reasons = sorted(self._facts.pool_reasons, key=lambda reason: not reason.limits)
        candidates = filter(None, (self._compare_pool(reason, best, own_node) for reason in reasons))
        for pool in sorted(candidates, key=lambda pool: (not pool.is_eligible, self._distance(pool))):
            if pool.is_eligible and all(map(_needs_other_node, best.lasting)):
                return pool
            if (
                not any(map(_is_unrelated_taint, pool.mismatches))
                and self._distance(pool) < self._distance(best)
                and _may_replace(pool, best)
            ):
                return pool
        return None

    def _compare_pool(self, reason: NoScaleUpReason, best: _Candidate, own_node: Node | None) -> _Candidate | None:
        if not (mismatches := pools.compare_pool(self._facts, reason)):
            return None
        pool = pools.node_pool(self._facts, reason)
        taints = pool.spec.template.spec.taints if pool else ()
        if pool and own_node and own_node.metadata.labels.get(NODE_POOL) == pool.name:
            # A running pod shows what labels and taints its pool gave, but nothing about limits or the node class.
            judged = [
                self._witnesses.mark_pool_change(mismatch, own_node) if _selects_node(mismatch) else mismatch
                for mismatch in mismatches
            ]
            return _Candidate(judged, taints, is_eligible=True)
        if not any(map(_selects_node, mismatches)):
            is_own = reason in (*self._facts.pools.own, *self._facts.pools.near, *self._facts.pools.unknown)
            return _Candidate(mismatches, taints, is_eligible=True) if is_own else None
        # A pool with labels that the pod finds nowhere else is meant for it, whatever its taints.
        is_selected = any(map(_is_label, best.lasting)) and not any(map(_is_label, mismatches))
        return _Candidate(mismatches, taints, is_eligible=is_selected)

    def _selecting_requirements(self) -> Iterator[Mismatch]:
        """Yield what keeps the pod off other nodes. A taint reserves those that it is not meant for."""
        table = self._facts.session.cluster.nodes
        for limit in () if self._pinned_node else reversed(self._narrowing.limits):
            name = limit.nodes[0]
            if (
                limit.cause.code in (CauseCode.UNTOLERATED_TAINT, CauseCode.INSUFFICIENT_RESOURCE)
                or name not in table.row_of
            ):
                continue
            if not self._is_closed(node := table.objects[table.row_of[name]]):
                fields = (mismatch.needs or mismatch.has for mismatch in self._compare_reason(limit, node))
                yield Mismatch(None, via=tuple(filter(None, fields)))


def _kinds(candidate: _Candidate) -> tuple[object, ...]:
    return tuple(
        (mismatch.needs, mismatch.has and mismatch.has.path, mismatch.distance) for mismatch in candidate.mismatches
    )


def _is_taint(mismatch: Mismatch) -> bool:
    return mismatch.has is not None and "/taints/" in mismatch.has.path


def _is_unrelated_taint(mismatch: Mismatch) -> bool:
    return _is_taint(mismatch) and mismatch.distance >= Distance.UNRELATED


def _is_label(mismatch: Mismatch) -> bool:
    return mismatch.needs is not None and mismatch.needs.path.startswith(_SELECTORS)


def _selects_node(mismatch: Mismatch) -> bool:
    return _is_taint(mismatch) or _is_label(mismatch)


def _needs_other_node(mismatch: Mismatch) -> bool:
    """Return whether another kind of node is the plain answer, as it is not to a slip or to a fault in a PV."""
    is_shortage = mismatch.has is not None and mismatch.has.path.startswith(_ALLOCATABLE)
    return mismatch.distance > Distance.NEAR and (is_shortage or _selects_node(mismatch))


def _may_replace(candidate: _Candidate, own: _Candidate) -> bool:
    """Return whether a pod may belong elsewhere than on its `own` node, if that is closer."""
    if not own.lasting:
        return candidate.has_only_slips
    if any(mismatch.distance == Distance.ABSENT for mismatch in own.mismatches):
        return True
    has_slip = any(mismatch.distance <= Distance.NEAR for mismatch in candidate.mismatches)
    return candidate.is_eligible or has_slip
