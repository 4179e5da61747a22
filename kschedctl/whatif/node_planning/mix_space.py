"""What every search for a mix of new nodes knows before its first trial: prices, limits, zones and the pods' needs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import copy
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.autoscaling.results import NoScaleUpCode
from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints
from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.release import Release
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.whatif.node_planning import mix_proposals
from kschedctl.whatif.node_planning.bisection import count_step
from kschedctl.whatif.node_planning.lower_bound import PackingProblem, meets_requirements
from kschedctl.whatif.node_planning.mix_trials import MixTrial, SimulatedMix, pods_only_for_new_nodes
from kschedctl.whatif.node_planning.packing_problem import SampleCluster
from kschedctl.whatif.node_planning.requirements import PlanRequirements
from kschedctl.whatif.node_planning.type_preferences import fewest_types, node_size_ranks

_OWN_MARGINS: Final = 3
_SIZE_TIE_BREAK: Final = 1e-4
"""The most that a node's size adds to its price, as a share, if all types cost the same."""


class MixSpace:
    """The mixes that are open to some `requirements`, whose `baseline` is the simulation without new nodes.

    Attributes:
        full_problem: The relaxation for the `long_running_pods` that fit some node.
        required_coverage: The coverage that every mix must meet.
        flat_price: The price of every node if all cost the same, and otherwise 0.
        prices: The price of each column. Among equal prices, a smaller node is slightly cheaper.
    """

    def __init__(self, requirements: PlanRequirements, sample_cluster: SampleCluster, baseline: SimulatedMix) -> None:
        session = baseline.result.base_session
        self.requirements = requirements
        self.sample_cluster = sample_cluster
        self.autoscales = session.autoscaling.enabled
        zones = [zone_from_labels(node.metadata.labels) for node in sample_cluster.nodes]
        self.zone_names, self.zone_by_column = np.unique(zones, return_inverse=True)
        # Whether a pod is preempted depends on the mix, so replacements are not part of the demand.
        pods = [pod for pod in baseline.trial.pods if requirements.questions or pod.origin is not PodOrigin.PREEMPTED]
        problem, pods_by_class = sample_cluster.packing_problem(pods, use_existing_nodes=not requirements.questions)
        class_fits_somewhere = problem.most.any(axis=1) | (problem.at_home > 0)
        self._unplaceable_keys = {
            self._key(tracked_pod)
            for index in np.flatnonzero(~class_fits_somewhere)
            for tracked_pod in pods_by_class[index]
            if not tracked_pod.placed
            and all(reason.code is not NoScaleUpCode.LIMIT for reason in tracked_pod.no_scale_up_reasons)
        }
        # A hook frees its resources when it ends, so it does not raise the lower bound.
        release = Release(requirements.spec.manifests, session.objects)
        run_once_workloads = {workload_key(obj) for step in release.steps for obj in step.finishing}
        is_long_running = np.array([pods[0].workload not in run_once_workloads for pods in pods_by_class], bool)
        long_running_mask = class_fits_somewhere & is_long_running
        self.full_problem = problem.restrict_to(long_running_mask)
        self.long_running_pods = [pod for index in np.flatnonzero(long_running_mask) for pod in pods_by_class[index]]
        if self.autoscales:  # the relaxation does not know their nodes, so it rules nothing out
            self.required_coverage: Floats = np.zeros((0, len(zones)))
        elif requirements.questions:  # it does not know drains and failures, so only some pods count
            counts = pods_only_for_new_nodes(baseline.result, pods_by_class) * long_running_mask
            self.required_coverage = problem.most[counts > 0] / counts[counts > 0, None]
        else:
            self.required_coverage = self.full_problem.coverage()
        self._limits = fewest_types(problem) if requirements.questions else problem.limit
        self.flat_price = float(problem.price[0]) if len(set(problem.price)) == 1 else 0.0
        size_ranks = node_size_ranks(sample_cluster.nodes, problem.room, session.cluster.nodes.objects)
        self.prices = problem.price + self.flat_price * _SIZE_TIE_BREAK * size_ranks

    def _key(self, tracked_pod: TrackedPod) -> object:
        """Identify a pod across trials. In a drain or a failure, which replica is left over depends on the mix."""
        return tracked_pod.workload if self.requirements.questions else tracked_pod.name

    def is_unplaceable(self, tracked_pod: TrackedPod) -> bool:
        """Return whether a pod fits no node type and no existing node."""
        return self._key(tracked_pod) in self._unplaceable_keys

    def with_types(self, type_indexes: Ints) -> MixSpace:
        """Return the space in which the limits rule out all other types."""
        narrowed = copy(self)
        narrowed._limits = [limit if index in type_indexes else 0 for index, limit in enumerate(self._limits)]
        narrowed.full_problem = replace(self.full_problem, limit=narrowed._limits)
        return narrowed

    def packing_problem(self, tracked_pods: Sequence[TrackedPod]) -> PackingProblem:
        """Return the relaxation for those of some pods that fit a new node."""
        problem, _ = self.sample_cluster.packing_problem(tracked_pods, use_existing_nodes=False)
        problem = problem.restrict_to(problem.most.sum(axis=1) > 0)
        return replace(problem, price=self.prices, limit=self._limits)

    def spread_over_zones(self, node_mix: Ints) -> Ints:
        """Spread a mix over the zones, unless its pods then lack nodes."""
        spread_mix = mix_proposals.spread_over_zones(
            self.full_problem, node_mix, self.zone_by_column, self.requirements.survive_zones
        )
        return spread_mix if meets_requirements(self.required_coverage @ spread_mix) else node_mix

    def doubled(self, node_mix: Ints) -> Ints:
        """Return twice the nodes of a mix, as far as the limits allow."""
        allowance = mix_proposals.remaining_node_allowance(self.full_problem, node_mix) // len(self.zone_names)
        return node_mix + np.minimum(node_mix, allowance)

    def larger_mixes(self, node_mix: Ints, mix_trial: MixTrial, demand_factor: int = 1) -> Iterator[Ints]:
        """Yield ever more generous additions for the pods that a mix leaves unscheduled."""
        unscheduled = mix_trial.worst_case_unscheduled
        problem = self.packing_problem([pod for pod in unscheduled if not pod.blocked_by_quota])
        problem = replace(problem, count=problem.count * demand_factor)
        avoided_zones = np.flatnonzero(np.isin(self.zone_names, mix_trial.failed)).tolist()
        covering_mix = node_mix
        for _ in range(step := count_step(int(node_mix.sum()))):
            if (covering_mix - node_mix).sum() < step:
                covering_mix = mix_proposals.add_covering_nodes(
                    problem, covering_mix, self.zone_by_column, avoided_zones
                )
        yield covering_mix
        # Inter-pod constraints may need a particular zone, or new nodes in all zones at once.
        zone_numbers = range(len(self.zone_names))
        all_zones_mix = node_mix
        for zone in zone_numbers:
            other_zones = [other for other in zone_numbers if other != zone]
            all_zones_mix = mix_proposals.add_covering_nodes(problem, all_zones_mix, self.zone_by_column, other_zones)
        yield all_zones_mix
        allowance_per_zone = mix_proposals.remaining_node_allowance(problem, all_zones_mix) // len(zone_numbers)
        yield all_zones_mix + np.minimum(all_zones_mix, allowance_per_zone)
        yield from self._with_each_kind(node_mix, mix_trial, problem)

    def margins(self, node_mix: Ints, mix_trial: MixTrial) -> Iterator[Ints]:
        """Yield additions for the pods that another order leaves over.

        Other pods often take the smallest node that would hold those. So the mix's own nodes are tried too, the
        largest first, before any generous addition. Without prices, a large node costs no more, and so comes first.
        """
        larger_mixes = self.larger_mixes(node_mix, mix_trial)
        problem = self.packing_problem(mix_trial.worst_case_unscheduled)
        is_open = mix_proposals.remaining_node_allowance(problem, node_mix) > 0
        columns = np.flatnonzero((node_mix > 0) & is_open & problem.most.any(axis=0))
        columns = columns[np.lexsort((node_mix[columns], -self.prices[columns]))][:_OWN_MARGINS]
        own = [node_mix + (np.arange(len(node_mix)) == column) for column in columns]
        covering = next(larger_mixes)
        is_own_first = self.flat_price and own and covering.sum() == own[0].sum()
        yield from (own[0], covering, *own[1:]) if is_own_first else (covering, *own)
        yield from larger_mixes

    def _with_each_kind(self, node_mix: Ints, mix_trial: MixTrial, problem: PackingProblem) -> Iterator[Ints]:
        """Add the largest node of each kind, since the pods may need a label that only some types have."""
        unscheduled = mix_trial.worst_case_unscheduled
        nodes = self.sample_cluster.nodes
        pod_specs_json = msgspec.json.encode([pod.pod.spec for pod in unscheduled]).decode()
        label_keys = {key for node in nodes for key in node.metadata.labels} - {HOSTNAME}
        referenced_labels = sorted(key for key in label_keys if f'"{key}"' in pod_specs_json)
        column_by_kind = {}
        available_counts = mix_proposals.remaining_node_allowance(problem, node_mix)
        for column in np.lexsort((-self.prices, problem.most.sum(axis=0))):
            if available_counts[column] and (mix_trial.blocker or problem.most[:, column].any()):
                labels = nodes[column].metadata.labels
                column_by_kind[self.zone_by_column[column], *map(labels.get, referenced_labels)] = column
        for extra_node_count in (1, max(len(unscheduled), 4)):
            for column in column_by_kind.values():
                yield node_mix + min(extra_node_count, available_counts[column]) * (np.arange(len(node_mix)) == column)
