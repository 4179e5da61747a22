"""A pod's own or default topology spread constraints, prepared for counting."""

from __future__ import annotations

import math
from collections.abc import Hashable, Mapping, Sequence
from typing import Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.cluster.bounded_cache import MIB, BoundedCache
from kschedctl.cluster.counts import PodCount
from kschedctl.cluster.domains import domain_sums
from kschedctl.cluster.labels import LabelColumn
from kschedctl.cluster.nodes import NodeTable
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.present_nodes import PresentNodes
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.configuration.args import SYSTEM_DEFAULTING, PodTopologySpreadArgs
from kschedctl.framework.plugin import PluginContext
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.selectors import Requirement, Selector, parse_label_selector
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.plugins.default_selector import default_selector
from kschedctl.plugins.node_affinity import required_node_mask

Mask = npt.NDArray[np.bool_]
Ints = npt.NDArray[np.int64]

HARD: Final = "DoNotSchedule"
SOFT: Final = "ScheduleAnyway"

_MAX_BYTES: Final = 16 * MIB
_SYSTEM_DEFAULTS: Final = (
    TopologySpreadConstraint(max_skew=3, topology_key=HOSTNAME, when_unsatisfiable=SOFT),
    TopologySpreadConstraint(max_skew=5, topology_key=ZONE, when_unsatisfiable=SOFT),
)


class SpreadConstraint(Struct, frozen=True):
    """One constraint, resolved against a cluster's nodes.

    Attributes:
        key: The topology key.
        max_skew: The largest allowed skew.
        min_domains: With fewer eligible domains than this, the global minimum is 0.
        selector: Selects the pods to count.
        column: The topology label's column.
        included: bool (N,), nodes that the node inclusion policies accept for this pod.
        honors: The names of the honored policies, for reports.
        empty_selector_counts: Whether the selector `{}` counts existing pods in this version.
    """

    key: str
    max_skew: int
    min_domains: int
    selector: Selector
    column: LabelColumn
    included: Mask
    honors: tuple[str, ...]
    empty_selector_counts: bool = False

    @property
    def counts_nothing(self) -> bool:
        """Whether the selector is `{}` and existing pods are not counted for it, although it matches every pod."""
        return self.selector.everything and not self.empty_selector_counts

    def pods(self, pod: PodRecord, cluster: ClusterState) -> PodCount:
        """Return the pods of the candidate's namespace that the selector matches and that are not terminating."""
        namespace, selector = pod.namespace, self.selector

        def weigh(start: int) -> dict[int, int]:
            return dict.fromkeys(cluster.pods.classes.selected(selector, (namespace,), start), 1)

        return cluster.counts.count(("spread", namespace, selector), weigh, live_only=True)


class Ground(Struct, frozen=True, eq=False):
    """The node-dependent part of a pod's DoNotSchedule constraints, which placing pods does not change.

    Attributes:
        constraints: The constraints.
        nodes: The present nodes.
        labelled: bool (N,), nodes that have every constraint's topology key.
        eligible: For each constraint, the nodes whose pods count, bool (N,).
        domains: For each constraint, the domains with an eligible node, bool (D,).
    """

    constraints: tuple[SpreadConstraint, ...]
    nodes: PresentNodes
    labelled: Mask
    eligible: tuple[Mask, ...]
    domains: tuple[Mask, ...]

    @classmethod
    def of(cls, constraints: tuple[SpreadConstraint, ...], nodes: PresentNodes) -> Ground:
        """Compute the eligible nodes and domains."""
        labelled = carry_all(constraints, len(nodes.mask))
        eligible = tuple(labelled & c.included & nodes.mask for c in constraints)
        domains = tuple(
            domain_sums(c.column, mask.astype(np.int64)) > 0
            for c, mask in zip(constraints, eligible, strict=True)
        )
        return cls(constraints, nodes, labelled, eligible, domains)


class ScoringGround(Struct, eq=False):
    """The node-dependent part of a pod's ScheduleAnyway constraints, which placing pods does not change.

    Attributes:
        constraints: The constraints.
        ignored: bool (N,), nodes that are not scored, since they lack a key.
        ignores: Whether there are any.
        counted: Per constraint bool (N,), nodes whose pods count in their domain.
    """

    constraints: tuple[SpreadConstraint, ...]
    ignored: Mask
    ignores: bool
    counted: tuple[Mask, ...]
    _weights: dict[bytes, tuple[float, ...]] = field(default_factory=dict)

    @classmethod
    def of(cls, constraints: tuple[SpreadConstraint, ...], nodes: int, *, strict: bool) -> ScoringGround:
        """Compute the counted nodes. With `strict`, a node needs all topology keys to be scored."""
        labelled = carry_all(constraints, nodes) if strict else np.ones(nodes, bool)
        counted = tuple(labelled & c.included for c in constraints)
        return cls(constraints, ~labelled, not labelled.all(), counted)

    def weights(self, feasible: Ints) -> tuple[float, ...]:
        """Weight each constraint by its domain count among `feasible`, int64 (F,). The last result is cached."""
        if (key := feasible.tobytes()) not in self._weights:
            scored = feasible[~self.ignored[feasible]] if self.ignores else feasible
            self._weights.clear()
            self._weights[key] = tuple(math.log(_domains(c, scored) + 2) for c in self.constraints)
        return self._weights[key]


def _domains(constraint: SpreadConstraint, rows: Ints) -> int:
    """Count the domains of `rows`, int64 (n,), or the nodes themselves for the hostname key."""
    if constraint.key == HOSTNAME:
        met = np.zeros(len(constraint.included), bool)
        met[rows] = True
        return int(np.count_nonzero(met))
    column = constraint.column
    seen = np.zeros(len(column.values) + 1, bool)
    seen[column.codes[rows]] = True
    if seen[-1]:  # a missing label is treated as the empty value, which may be its own domain
        seen[column.code_of.get("", -1)] = True
        seen[-1] = "" not in column.code_of
    return int(np.count_nonzero(seen))


def carry_all(constraints: Sequence[SpreadConstraint], nodes: int) -> Mask:
    """Return the nodes that carry the key of every constraint, bool (N,)."""
    labelled = np.ones(nodes, bool)
    for constraint in constraints:
        labelled &= constraint.column.codes >= 0
    return labelled


class _ResolvedConstraints(Struct, frozen=True):
    """A pod's constraints.

    Attributes:
        constraints: The constraints.
        topology: A key shared by constraints with the same topology keys and included nodes.
        taints: The taint column that they were built from, or None if they ignore taints.
    """

    constraints: tuple[SpreadConstraint, ...]
    topology: Hashable
    taints: object


class _Kept:
    """Cached constraints, valid until node labels change.

    Attributes:
        by_class: Constraints by `(builder, pod class, action)`.
        included: Interned masks of included nodes, with their bytes.
        grounds: The latest `Ground` or `ScoringGround` of each topology. Most workloads share a few.
    """

    def __init__(self, cluster: ClusterState) -> None:
        self._labels = cluster.nodes.label_columns
        self.by_class: dict[tuple[ConstraintBuilder, int, str], _ResolvedConstraints] = {}
        self.included: BoundedCache[bytes, tuple[bytes, Mask]] = BoundedCache(_MAX_BYTES)
        self.grounds: BoundedCache[Hashable, Ground | ScoringGround] = BoundedCache(_MAX_BYTES)

    def of(self, nodes: NodeTable) -> _Kept:
        """Return this cache, cleared if node labels have changed."""
        if nodes.label_columns is not self._labels:
            self._labels, self.by_class = nodes.label_columns, {}
            self.grounds.clear()
        return self

    def intern(self, mask: Mask) -> tuple[bytes, Mask]:
        key = mask.tobytes()
        if (known := self.included.get(key)) is None:
            self.included.put(key, known := (key, mask), 2 * len(key))
        return known


class ConstraintBuilder:
    """Builds the constraints that apply to a pod, based on the plugin's arguments and feature gates."""

    def __init__(self, context: PluginContext) -> None:
        args: PodTopologySpreadArgs = context.args
        self.system_defaults = args.defaulting_type == SYSTEM_DEFAULTING
        self._defaults = _SYSTEM_DEFAULTS if self.system_defaults else args.default_constraints
        self._match_label_keys = context.gates.enabled("MatchLabelKeysInPodTopologySpread")
        self._empty_selector_counts = context.facts.empty_spread_selector_counts
        self._comparison = context.gates.enabled("TaintTolerationComparisonOperators")

    def may_apply(self, pod: PodRecord) -> bool:
        """Return whether the pod has constraints or the profile has default ones."""
        return bool(pod.pod.spec.topology_spread_constraints or self._defaults)

    def build(self, pod: PodRecord, cluster: ClusterState, action: str) -> tuple[SpreadConstraint, ...]:
        """Return the pod's HARD or SOFT constraints in order, or the defaults if it has none of either.

        The result is cached per pod class, since it does not depend on other pods.

        Raises:
            SelectorError: A selector cannot be parsed.
        """
        return self._resolved(pod, cluster, action).constraints

    def _resolved(self, pod: PodRecord, cluster: ClusterState, action: str) -> _ResolvedConstraints:
        kept = cluster.extension(_Kept, _Kept).of(cluster.nodes)
        key = (self, pod.pod_class.index, action)
        known = kept.by_class.get(key)
        if known is None or not (known.taints is None or known.taints is cluster.nodes.taint_counts):
            known = kept.by_class[key] = self._over_nodes(pod, cluster, *self.applying(pod, cluster, action))
        return known

    def ground(self, pod: PodRecord, cluster: ClusterState) -> Ground | None:
        """Return the eligible nodes and domains for the pod's hard constraints, if it has any.

        Raises:
            SelectorError: A selector cannot be parsed.
        """
        resolved = self._resolved(pod, cluster, HARD)
        if not resolved.constraints:
            return None
        grounds = cluster.extension(_Kept, _Kept).grounds
        known = grounds.get(resolved.topology)
        if not isinstance(known, Ground) or known.nodes is not cluster.present:
            known = Ground.of(resolved.constraints, cluster.present)
            grounds.put(resolved.topology, known, 2 * cluster.nodes.rows.nbytes)
        return replace(known, constraints=resolved.constraints)

    def scoring_ground(self, pod: PodRecord, cluster: ClusterState) -> ScoringGround | None:
        """Return the counted nodes for the pod's soft constraints, if it has any.

        Raises:
            SelectorError: A selector cannot be parsed.
        """
        resolved = self._resolved(pod, cluster, SOFT)
        if not resolved.constraints:
            return None
        grounds = cluster.extension(_Kept, _Kept).grounds
        strict = bool(pod.pod.spec.topology_spread_constraints) or not self.system_defaults
        known = grounds.get(key := (resolved.topology, strict))
        if not isinstance(known, ScoringGround):
            known = ScoringGround.of(resolved.constraints, cluster.nodes.count, strict=strict)
            grounds.put(key, known, 2 * cluster.nodes.rows.nbytes)
        return replace(known, constraints=resolved.constraints)

    def applying(
        self, pod: PodRecord, cluster: ClusterState, action: str
    ) -> tuple[Sequence[TopologySpreadConstraint], tuple[Selector, ...]]:
        """Return the constraints of the pod, or the defaults, with what each selects."""
        own = pod.pod.spec.topology_spread_constraints
        if own:
            wanted = [c for c in own if c.when_unsatisfiable == action]
            return wanted, tuple(self._selector(c, pod.pod.labels) for c in wanted)
        wanted = [c for c in self._defaults if c.when_unsatisfiable == action]
        default = default_selector(pod, cluster) if wanted else Selector()
        return ([], ()) if default.everything else (wanted, (default,) * len(wanted))

    def _selector(self, constraint: TopologySpreadConstraint, labels: Mapping[str, str]) -> Selector:
        selector = parse_label_selector(constraint.label_selector)
        if not self._match_label_keys or selector.nothing:
            return selector
        added = tuple(
            Requirement(key, "In", (labels[key],)) for key in constraint.match_label_keys if key in labels
        )
        return Selector((*selector.requirements, *added))

    def _over_nodes(
        self,
        pod: PodRecord,
        cluster: ClusterState,
        wanted: Sequence[TopologySpreadConstraint],
        selectors: Sequence[Selector],
    ) -> _ResolvedConstraints:
        if not wanted:
            return _ResolvedConstraints((), (), None)
        everywhere = np.ones(cluster.nodes.count, bool)
        affine = any(c.node_affinity_policy != "Ignore" for c in wanted)
        matching = required_node_mask(pod.pod.spec, cluster) if affine else everywhere
        tainted = any(c.node_taints_policy == "Honor" for c in wanted)
        tolerated = self.tolerated(pod, cluster) if tainted else everywhere
        built, topology, intern = [], [], cluster.extension(_Kept, _Kept).intern
        for constraint, selector in zip(wanted, selectors, strict=True):
            affinity = constraint.node_affinity_policy != "Ignore"
            taints = constraint.node_taints_policy == "Honor"
            key, included = intern(
                (matching if affinity else everywhere) & (tolerated if taints else everywhere)
            )
            topology.append((constraint.topology_key, key))
            built.append(
                SpreadConstraint(
                    key=constraint.topology_key,
                    max_skew=constraint.max_skew,
                    min_domains=constraint.min_domains if constraint.min_domains is not None else 1,
                    selector=selector,
                    column=cluster.nodes.column(constraint.topology_key),
                    included=included,
                    honors=("nodeAffinity",) * affinity + ("nodeTaints",) * taints,
                    empty_selector_counts=self._empty_selector_counts,
                )
            )
        return _ResolvedConstraints(
            tuple(built), tuple(topology), cluster.nodes.taint_counts if tainted else None
        )

    def tolerated(self, pod: PodRecord, cluster: ClusterState) -> Mask:
        """Return the nodes whose NoSchedule and NoExecute taints the pod tolerates, bool (N,)."""
        tolerations = pod.pod.spec.tolerations
        refused = [
            taint.is_hard and not is_tolerated(tolerations, taint, comparison=self._comparison)
            for taint in cluster.nodes.taints
        ]
        carried = cluster.nodes.taint_counts[:, np.array(refused, bool)]
        return np.asarray(~carried.any(axis=1))
