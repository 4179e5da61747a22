"""Choose the node or pool that an unschedulable pod was meant for, and return what fails there.

Every node rejects the pod, but most rejections are uninteresting. Suppose that a pod selects `pool=batch`, 50 nodes
have `pool=web`, and 2 have `pool=bach`. The useful answer is about those 2 nodes.

The search compares the pod with a sample of the nodes. Each failed comparison is a `Mismatch` between a field that
`needs` something and a field that `has` something else. Its `Distance` is, in rising order: CHANGED (the fields once
matched), NEAR (a typo), TRANSIENT (only other pods are in the way), DIFFERENT, UNRELATED, or ABSENT (no such hardware
or disk).

The *eligible* nodes are the ones to which the pod's selectors, tolerations and volumes narrow the cluster. A fault can
hide the right nodes, so a closer node that is not eligible can win. So can an autoscaler's pool that should have added
a node.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice, zip_longest
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import NoScaleUpReason
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set import pinned_node
from kschedctl.diagnosis.causes.comparisons import devices, nodes, pods, pools, volumes
from kschedctl.diagnosis.causes.comparisons.witnesses import Witnesses
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.inherited import FieldSources
from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.mismatch import REPLICAS, Distance, Mismatch, missing_object, total_distance
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.simulation.nodes.node_edits import has_simulated_cordon

COMPARISONS: Final[Mapping[str, Callable[[PodFacts, ReasonGroup, Node], Iterator[Mismatch]]]] = {
    CauseCode.NODE_NAME: nodes.compare_node_fields,
    CauseCode.NODE_SELECTOR: nodes.compare_node_fields,
    CauseCode.NODE_AFFINITY: nodes.compare_node_fields,
    CauseCode.SPREAD_LABEL: nodes.compare_node_fields,
    CauseCode.UNTOLERATED_TAINT: nodes.compare_node_fields,
    CauseCode.CORDONED: nodes.compare_node_fields,
    CauseCode.INSUFFICIENT_RESOURCE: nodes.compare_allocatable,
    CauseCode.TOO_MANY_PODS: nodes.compare_allocatable,
    CauseCode.HOST_PORT: pods.compare_host_port,
    CauseCode.POD_AFFINITY: pods.compare_affinity,
    CauseCode.POD_ANTI_AFFINITY: pods.compare_anti_affinity,
    CauseCode.EXISTING_POD_ANTI_AFFINITY: pods.compare_anti_affinity,
    CauseCode.SPREAD_SKEW: pods.compare_spread,
    CauseCode.SPREAD_MIN_DOMAINS: pods.compare_spread,
    CauseCode.PVC_UNUSABLE: volumes.compare_claims,
    CauseCode.VOLUME_NOT_FOUND: volumes.compare_claims,
    CauseCode.VOLUME_TOPOLOGY: volumes.compare_claims,
    CauseCode.NO_MATCHING_VOLUME: volumes.compare_claims,
    CauseCode.STORAGE_CAPACITY: volumes.compare_claims,
    CauseCode.VOLUME_IN_USE: volumes.compare_claims,
    CauseCode.VOLUME_ATTACH_LIMIT: volumes.compare_csi_node,
    CauseCode.CSI_DRIVER_MISSING: volumes.compare_csi_node,
    CauseCode.DEVICES: devices.compare_resource_claims,
}
"""The function that finds both fields behind each filter reason. For other reasons, only the pod's field is known."""

_SELECTORS: Final = ("/spec/nodeSelector", "/spec/affinity/nodeAffinity")
_ALLOCATABLE: Final = "/status/allocatable/"
_MAX_COMPARED_NODES: Final = 40
_MAX_NAMED_NODES: Final = 5
_TOLERATED_TAINT_BONUS: Final = 3
"""A pod that tolerates a pool's own taint is probably meant for it, even if another pool's label is closer."""


class _Candidate(NamedTuple):
    """A node or a pool that the pod may be meant for.

    Attributes:
        mismatches: Why the candidate rejects the pod, the likeliest fault first.
        taints: The taints of the node, or of the pool's new nodes.
        is_eligible: Whether the pod's own requirements point to the candidate.
        node: The node. None for a pool.
    """

    mismatches: list[Mismatch]
    taints: Sequence[Taint]
    is_eligible: bool
    node: Node | None = None

    @property
    def lasting(self) -> list[Mismatch]:
        """The mismatches that would remain even if all other pods were gone."""
        return [mismatch for mismatch in self.mismatches if mismatch.distance != Distance.TRANSIENT]

    @property
    def is_only_cordoned(self) -> bool:
        return [mismatch.key for mismatch in self.mismatches] == [CORDON_TAINT]

    @property
    def has_only_likely_mistakes(self) -> bool:
        """Whether every mismatch is a typo, or a field that is known to have changed."""
        return all(mismatch.distance <= Distance.NEAR for mismatch in self.mismatches)


class ClosestNode(NamedTuple):
    """The failed comparisons of a pod, the likeliest fault first, and the closest `node` unless a pool is closer."""

    mismatches: tuple[Mismatch, ...] = ()
    node: str = ""


def compare_with_closest(facts: PodFacts) -> ClosestNode:
    """Compare an unschedulable pod with the node or pool where it belongs, and then with other eligible nodes.

    A field that the pod inherits, such as a LimitRange's default request, is reported in the object that sets it.
    """
    mismatches, node = _Search(facts).run()
    source_of = FieldSources(facts.pod.pod, facts.session.cluster.objects).source_of
    traced = (
        replace(mismatch, needs=mismatch.needs and source_of(mismatch.needs), via=tuple(map(source_of, mismatch.via)))
        for mismatch in mismatches
    )
    return ClosestNode(tuple(traced), node)


class _Search:
    """The trial for one pod's closest node or pool. A DaemonSet pod is compared only with its own node."""

    def __init__(self, facts: PodFacts) -> None:
        self._facts = facts
        self._narrowing = facts.narrowing
        self._witnesses = Witnesses.of(facts.session)
        self._reasons_by_node = group_pairs((node, reason) for reason in facts.reasons for node in reason.nodes)
        _, nodes_with_easiest_obstacle = self._narrowing.obstacles[0]
        self._nodes_with_easiest_obstacle = set(nodes_with_easiest_obstacle)
        self._eligible_nodes = set(self._narrowing.nodes)
        pod = facts.pod.pod
        self._pinned_node = pinned_node(pod) if is_daemon_set_pod(pod) else ""
        table = facts.session.cluster.nodes
        names = [self._pinned_node] if self._pinned_node in self._reasons_by_node else self._reasons_by_node
        self._nodes = [table.objects[table.row_of[name]] for name in names if name in table.row_of]

    def run(self) -> ClosestNode:
        """Choose the best node and return the mismatches to report, led by a pool's if a pool is closer."""
        candidates = sorted(map(self._compare_node, self._sample_nodes()), key=self._rank)
        if not candidates:
            return ClosestNode()
        best = _best_node(candidates)
        pool = self._closer_pool(best)
        if pool is not None:
            return ClosestNode((*pool.mismatches, *self._node_mismatches(best, candidates)))
        mismatches = (*self._changes_on_unavailable_nodes(best), *self._node_mismatches(best, candidates))
        return ClosestNode(mismatches, best.node.name if best.node else "")

    def _node_mismatches(self, best: _Candidate, candidates: Sequence[_Candidate]) -> Iterator[Mismatch]:
        """Yield the mismatches of existing nodes that are worth reporting, the most relevant first.

        A few nodes that fail like `best` come first. One example follows for each other way in which an eligible or
        merely cordoned node fails. The requirements that exclude the remaining nodes come last.
        """
        best_pattern = _failure_pattern(best)
        failing_like_best = (candidate for candidate in candidates if _failure_pattern(candidate) == best_pattern)
        for candidate in islice(failing_like_best, _MAX_NAMED_NODES):
            yield from candidate.mismatches
        reported_patterns = {best_pattern}
        for candidate in (candidate for candidate in candidates if not _only_adds_changes(candidate, best)):
            pattern = _failure_pattern(candidate)
            if (candidate.is_eligible or candidate.is_only_cordoned) and pattern not in reported_patterns:
                reported_patterns.add(pattern)
                yield from candidate.mismatches
        yield from self._narrowing_requirements()

    def _sample_nodes(self) -> list[Node]:
        """Return a limited number of nodes to compare, taken in turn from each group of similar nodes.

        Nodes that the simulation has drained or failed are used only if there are no others.
        """
        all_groups = group_pairs((self._similarity_key(node), node) for node in self._nodes).values()
        relevant_groups = [group for group in all_groups if not self._is_bystander(group[0])]
        available_groups = [group for group in relevant_groups if not self._is_simulated_outage(group[0])]
        groups = sorted(available_groups or relevant_groups, key=self._sampling_order)
        in_turn = (node for one_per_group in zip_longest(*groups) for node in one_per_group if node is not None)
        return list(islice(in_turn, _MAX_COMPARED_NODES))

    def _is_bystander(self, node: Node) -> bool:
        """Return whether a node is tainted for other pods, like a control plane node, and unrelated to this pod."""
        if node.name in self._eligible_nodes or node.name in self._facts.sibling_nodes:
            return False
        return self._facts.bystanders.includes(node)

    def _is_simulated_outage(self, node: Node) -> bool:
        """Return whether the simulation has cordoned a node, or given it a status taint such as `unreachable`."""
        if not node.spec.taints:
            return False
        if has_simulated_cordon(node):
            return True
        loaded = self._facts.loaded.find(Node, node.name) or node
        added = (taint for taint in node.spec.taints if taint not in loaded.spec.taints)
        return any(is_status_taint(taint.key) for taint in added)

    def _similarity_key(self, node: Node) -> object:
        """Return a cheap key that is equal for nodes whose comparison will probably give the same result."""
        labels = node.metadata.labels
        reasons_with_label_values = tuple(
            (id(reason), labels.get(reason.cause.key)) for reason in self._reasons_by_node[node.name]
        )
        runs_same_workload = node.name in self._facts.sibling_nodes
        return (
            reasons_with_label_values,
            node.spec.taints,
            len(labels),
            self._is_simulated_outage(node),
            runs_same_workload,
        )

    def _sampling_order(self, group: Sequence[Node]) -> tuple[bool, bool, int]:
        """Return a sort key that prefers nodes with the same workload, the easiest obstacle, and fewer reasons."""
        name = group[0].name
        return (
            name not in self._facts.sibling_nodes,
            name not in self._nodes_with_easiest_obstacle,
            len(self._reasons_by_node[name]),
        )

    def _compare_node(self, node: Node) -> _Candidate:
        """Find the mismatches behind all of a node's reasons, ordered from likely mistakes to pods in the way."""
        main_reason_first = sorted(self._reasons_by_node[node.name], key=lambda reason: reason is not self._facts.main)
        compared = (mismatch for reason in main_reason_first for mismatch in self._compare_reason(reason, node))
        mismatches = []
        for mismatch in dict.fromkeys(compared):
            marked = self._witnesses.mark_node_change(mismatch, node)
            mismatches.append(self._with_resource_holders(marked, node))
        mismatches.sort(
            key=lambda mismatch: (mismatch.distance == Distance.TRANSIENT, mismatch.distance > Distance.NEAR)
        )
        return _Candidate(mismatches, node.spec.taints, is_eligible=node.name in self._eligible_nodes, node=node)

    def _with_resource_holders(self, mismatch: Mismatch, node: Node) -> Mismatch:
        """Point the mismatch of a full node at the workload that holds much of the resource, if one is known.

        The node's allocatable amount then becomes a secondary field in `via`. Any other mismatch is returned
        unchanged.
        """
        has = mismatch.has
        if mismatch.distance != Distance.TRANSIENT or has is None or not has.path.startswith(_ALLOCATABLE):
            return mismatch
        holder_fields = [setting for fact in self._facts.symptom.facts() for setting in fact.settings]
        main_field, *other_fields = [*holder_fields, has]
        if node.name in self._facts.sibling_nodes:  # The workload's own replicas help to fill the node.
            other_fields.append(REPLICAS)
        return replace(mismatch, has=main_field, via=(*other_fields, *mismatch.via))

    def _compare_reason(self, reason: ReasonGroup, node: Node) -> list[Mismatch]:
        """Return the mismatches behind one reason. If none is found, return one that names only the pod's field."""
        compare = COMPARISONS.get(reason.cause.code)
        mismatches = list(compare(self._facts, reason, node)) if compare else []
        needs = Setting(path=pointer(*reason.field_path)) if reason.field_path else None
        return mismatches or [Mismatch(needs, key=reason.cause.key)]

    def _distance(self, candidate: _Candidate) -> int:
        """Return how far a candidate is from accepting the pod. Lower is closer.

        All mismatches that other pods cause count as one, since a node that is short of one resource often lacks
        several.
        """
        lasting = candidate.lasting
        if not lasting:
            return Distance.TRANSIENT
        distance = total_distance(lasting)
        if len(lasting) < len(candidate.mismatches):  # Other pods are in the way too, which only breaks a tie.
            distance += 1
        failed_keys = {mismatch.key for mismatch in lasting}
        tolerated_keys = {toleration.key for toleration in self._facts.pod.pod.spec.tolerations} - failed_keys
        reserving_taints = (taint for taint in candidate.taints if taint.is_hard and not is_status_taint(taint.key))
        if any(taint.key in tolerated_keys for taint in reserving_taints):
            distance -= _TOLERATED_TAINT_BONUS
        return distance

    def _rank(self, candidate: _Candidate) -> tuple[int, ...]:
        """Order nodes by their distance, and equally close ones by the signs that they are meant for the pod."""
        node = candidate.node
        assert node is not None
        return (
            self._distance(candidate),
            node.name not in self._nodes_with_easiest_obstacle,
            node.name not in self._facts.sibling_nodes,
            not candidate.is_eligible,
            -candidate.mismatches[0].amount,  # Of nodes that are too small, the largest is the closest.
            not self._facts.demands.singles_out(node),
        )

    def _changes_on_unavailable_nodes(self, best: _Candidate) -> Iterator[Mismatch]:
        """Yield the proven changes on drained or failed nodes, for requirements that also fail on `best`.

        If a whole pool has lost a label, the only pod that proves the loss may have run on the drained node.
        """
        unexplained = {
            (mismatch.needs, mismatch.key) for mismatch in best.lasting if mismatch.distance != Distance.CHANGED
        }
        if not unexplained:
            return
        for node in islice(filter(self._is_simulated_outage, self._nodes), _MAX_NAMED_NODES):
            for mismatch in self._compare_node(node).mismatches:
                has_changed = mismatch.distance == Distance.CHANGED
                if has_changed and mismatch.needs and (mismatch.needs, mismatch.key) in unexplained:
                    yield mismatch

    def _closer_pool(self, best: _Candidate) -> _Candidate | None:
        """Return the pool whose failure to add a node explains more than the `best` existing node does, if any.

        No pool is blamed for a DaemonSet pod, or if the best node is known to have changed.
        """
        if self._pinned_node or any(mismatch.distance == Distance.CHANGED for mismatch in best.mismatches):
            return None
        session = self._facts.session
        suitable_node = self._suitable_node(best)
        pool_name = suitable_node.metadata.labels.get(NODE_POOL) if suitable_node else None
        if pool_name and session.autoscaling.enabled and session.cluster.objects.find(NodePool, pool_name) is None:
            deleted_pool = Mismatch(best.mismatches[0].needs, missing_object(NodePool, pool_name))
            return _Candidate([deleted_pool], taints=(), is_eligible=True)
        # A pool's limits are checked only if the pool suits the pod, so a pool at its limits wins a tie.
        reasons = sorted(self._facts.pool_reasons, key=lambda reason: not reason.limits)
        candidates = filter(None, (self._compare_pool(reason, best, suitable_node) for reason in reasons))
        for pool in sorted(candidates, key=lambda pool: (not pool.is_eligible, self._distance(pool))):
            if pool.is_eligible and all(map(_needs_other_node, best.lasting)):
                return pool
            is_reserved_for_others = any(map(_is_unrelated_taint, pool.mismatches))
            if not is_reserved_for_others and self._distance(pool) < self._distance(best) and _may_replace(pool, best):
                return pool
        return None

    def _suitable_node(self, best: _Candidate) -> Node | None:
        """Return a node that is only full or drained, and so shows which pool the pod belongs in, or None."""
        if not best.lasting:
            return best.node
        if self._facts.main.cause.code == CauseCode.CORDONED:
            return next(filter(self._is_simulated_outage, self._facts.nodes), None)
        return None

    def _compare_pool(
        self, reason: NoScaleUpReason, best: _Candidate, suitable_node: Node | None
    ) -> _Candidate | None:
        """Return the pool that `reason` is about as a candidate, or None if it has no mismatch or is irrelevant.

        The pool is eligible if it launched the `suitable_node`, if it may be the pod's own and its labels and taints
        fit, or if it has the labels that the `best` node lacks.
        """
        if not (mismatches := pools.compare_pool(self._facts, reason)):
            return None
        pool = pools.node_pool(self._facts, reason)
        taints = pool.spec.template.spec.taints if pool else ()
        if pool and suitable_node and suitable_node.metadata.labels.get(NODE_POOL) == pool.name:
            # A running pod shows what labels and taints its pool gave, but nothing about limits or the node class.
            marked = [
                self._witnesses.mark_pool_change(mismatch, suitable_node) if _is_label_or_taint(mismatch) else mismatch
                for mismatch in mismatches
            ]
            return _Candidate(marked, taints, is_eligible=True)
        if not any(map(_is_label_or_taint, mismatches)):
            is_own = reason in (*self._facts.pools.own, *self._facts.pools.near, *self._facts.pools.unknown)
            return _Candidate(mismatches, taints, is_eligible=True) if is_own else None
        # A pool with labels that the pod finds nowhere else is meant for it, whatever its taints.
        is_selected = any(map(_is_label, best.lasting)) and not any(map(_is_label, mismatches))
        return _Candidate(mismatches, taints, is_eligible=is_selected)

    def _narrowing_requirements(self) -> Iterator[Mismatch]:
        """Yield the requirements that confine the pod to its eligible nodes, such as a nodeSelector that works.

        These fields are context and no fault, so each mismatch has them only in `via`. Taints and node sizes are left
        out, because they exclude nodes that the pod was never meant for.
        """
        if self._pinned_node:
            return
        table = self._facts.session.cluster.nodes
        for reason in reversed(self._narrowing.limits):
            if reason.cause.code in (CauseCode.UNTOLERATED_TAINT, CauseCode.INSUFFICIENT_RESOURCE):
                continue
            if reason.nodes[0] not in table.row_of:
                continue
            example_node = table.objects[table.row_of[reason.nodes[0]]]
            if not self._is_simulated_outage(example_node):
                fields = (mismatch.needs or mismatch.has for mismatch in self._compare_reason(reason, example_node))
                yield Mismatch(needs=None, via=tuple(filter(None, fields)))


def _failure_pattern(candidate: _Candidate) -> tuple[object, ...]:
    """Return a key that is equal for candidates that fail on the same fields at the same distances."""
    return tuple(
        (mismatch.needs, mismatch.has and mismatch.has.path, mismatch.distance) for mismatch in candidate.mismatches
    )


def _only_adds_changes(candidate: _Candidate, other: _Candidate) -> bool:
    """Return whether a candidate would fail permanently, as `other` does, if its known changes were undone.

    Those changes, such as a new cordon, then have no say in why the pod is pending.
    """
    unchanged = [mismatch for mismatch in candidate.mismatches if mismatch.distance != Distance.CHANGED]
    if not other.lasting or len(unchanged) == len(candidate.mismatches):
        return False
    return _failure_pattern(candidate._replace(mismatches=unchanged)) == _failure_pattern(other)


def _is_taint(mismatch: Mismatch) -> bool:
    return mismatch.has is not None and "/taints/" in mismatch.has.path


def _is_unrelated_taint(mismatch: Mismatch) -> bool:
    """Return whether a mismatch is a taint that none of the pod's tolerations comes close to."""
    return _is_taint(mismatch) and mismatch.distance >= Distance.UNRELATED


def _is_label(mismatch: Mismatch) -> bool:
    """Return whether a mismatch comes from the pod's nodeSelector or node affinity."""
    return mismatch.needs is not None and mismatch.needs.path.startswith(_SELECTORS)


def _is_label_or_taint(mismatch: Mismatch) -> bool:
    return _is_taint(mismatch) or _is_label(mismatch)


def _needs_other_node(mismatch: Mismatch) -> bool:
    """Return whether a mismatch calls for a node of another size, or with other labels or taints.

    A typo or a fault in a PV does not: it should be corrected, and no pool is to blame.
    """
    is_shortage = mismatch.has is not None and mismatch.has.path.startswith(_ALLOCATABLE)
    return mismatch.distance > Distance.NEAR and (is_shortage or _is_label_or_taint(mismatch))


def _best_node(candidates: Sequence[_Candidate]) -> _Candidate:
    """Choose among nodes that are sorted by distance: the first eligible one, unless a closer one may replace it."""
    default = next((candidate for candidate in candidates if candidate.is_eligible), candidates[0])
    return next(candidate for candidate in candidates if candidate is default or _may_replace(candidate, default))


def _may_replace(closer: _Candidate, default: _Candidate) -> bool:
    """Return whether the pod may be meant for a `closer` candidate instead of the `default` node."""
    if not default.lasting:  # The default node suits the pod and is only full.
        return closer.has_only_likely_mistakes
    if any(mismatch.distance == Distance.ABSENT for mismatch in default.mismatches):
        return True  # No edit gives the default node the hardware or disk that it lacks.
    has_likely_mistake = any(mismatch.distance <= Distance.NEAR for mismatch in closer.mismatches)
    return closer.is_eligible or has_likely_mistake
