"""The canary and blue-green strategies of an Argo Rollout. Every pause and analysis is assumed to pass."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import replica_count, workload_key
from kschedctl.control_plane.workloads.deployment import resolve_fenceposts
from kschedctl.control_plane.workloads.names import template_hash
from kschedctl.control_plane.workloads.replica_sets import expand_replicas, template_changed
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.objects.apps import Deployment, DeploymentSpec, DeploymentStrategy, ReplicaSet
from kschedctl.objects.constraints import Affinity, PodAffinity, PodAffinityTerm
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.controllers.deployment import DeploymentRollout
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.stages import UnchangedNote
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.state.run_state import AppliedWorkload
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.workloads.operator_updates import replaced_pods
from kschedctl.simulation.workloads.replica_sets import pods_by_replica_set
from kschedctl.simulation.workloads.replicas import create_missing_pods, delete_surplus_pods
from kschedctl.sources.operators.embedded_template import StagedStrategy

_HASH_LABEL: Final = "rollouts-pod-template-hash"


def apply_staged_workload(api_state: ApiState, workload: ReplicaSet, strategy: StagedStrategy) -> None:
    """Store the ReplicaSet that stands for a Rollout, without touching the pods that the Rollout has."""
    key = user_facing_key(workload)
    pods = _active_pods(api_state, workload)
    replica_sets = pods_by_replica_set(api_state, pods)
    if pods and not strategy.has_replicas:  # an autoscaler owns the field
        workload = replace(workload, spec=replace(workload.spec, replicas=max(map(len, replica_sets))))
    current_set, is_certain = _current_replica_set(api_state, workload, strategy, replica_sets)
    is_unchanged = current_set is not None and len(replica_sets) == 1
    if current_set is not None and not is_certain:
        api_state.maybe_changed_workloads.append(key)
        api_state.notes.append(
            f"{key}: assuming no rollout; the cluster input does not show whether env, args or probes changed"
        )
    elif is_unchanged:
        api_state.notes.append(UnchangedNote(f"{key}: no rollout, as its pod template is unchanged"))
    api_state.put(workload)
    api_state.deployed[workload_key(workload)] = AppliedWorkload(RolloutMode.ROLLING, rolls=not is_unchanged)


def start_staged_rollout(api_state: ApiState, workload: ReplicaSet, strategy: StagedStrategy) -> StagedRollout | None:
    """Start the rollout of an applied Rollout. If it is new or its template is unchanged, only scale it."""
    replica_sets = pods_by_replica_set(api_state, _active_pods(api_state, workload))
    current_set = _current_replica_set(api_state, workload, strategy, replica_sets)[0]
    if current_set is not None and len(replica_sets) == 1:
        api_state.drop(workload)
        workload = replace(current_set, spec=replace(current_set.spec, replicas=workload.spec.replicas))
        api_state.put(workload)
    elif replica_sets:
        return StagedRollout(api_state, workload, strategy, replica_sets, current_set)
    delete_surplus_pods(api_state, workload, is_graceful=True)
    create_missing_pods(api_state, workload, None)
    return None


def _active_pods(api_state: ApiState, workload: ReplicaSet) -> list[Pod]:
    return [pod for pod in replaced_pods(api_state, workload) if not pod.is_terminating]


def _current_replica_set(
    api_state: ApiState, workload: ReplicaSet, strategy: StagedStrategy, replica_sets: Sequence[Sequence[Pod]]
) -> tuple[ReplicaSet | None, bool]:
    """Return the active ReplicaSet that has the Rollout's template, and whether the input proves that it has."""
    for pods in replica_sets:
        owner = pods[0].metadata.controller
        if owner is None or (replica_set := api_state.loaded.find(ReplicaSet, owner.name, workload.namespace)) is None:
            continue
        added_labels = (_HASH_LABEL, *strategy.added_labels)
        old_template, template = (_without_labels(obj.spec.template, added_labels) for obj in (replica_set, workload))
        if not (is_changed := template_changed(old_template, template)):
            return replica_set, is_changed is not None
    return None, True


def _without_labels(template: PodTemplateSpec, keys: Sequence[str]) -> PodTemplateSpec:
    labels = {key: value for key, value in template.metadata.labels.items() if key not in keys}
    return replace(template, metadata=replace(template.metadata, labels=labels))


class StagedRollout(DeploymentRollout):
    """Moves the new and the stable ReplicaSet through the sizes of each step. The oldest one is the stable one."""

    def __init__(
        self,
        api_state: ApiState,
        workload: ReplicaSet,
        strategy: StagedStrategy,
        replica_sets: Sequence[Sequence[Pod]],
        current_set: ReplicaSet | None,
    ) -> None:
        replicas = replica_count(workload) or 0
        pods = [pod for pods in replica_sets for pod in pods]
        updated_pods = api_state.pods_of(current_set) if current_set else []
        limits = DeploymentStrategy(rolling_update=strategy.limits)
        deployment = Deployment(
            metadata=workload.metadata, spec=DeploymentSpec(template=workload.spec.template, strategy=limits)
        )
        max_surge, max_unavailable = resolve_fenceposts(deployment, replicas)
        # With traffic routing, only the steps limit the number of pods.
        self._limits = (replicas + max_surge, replicas - max_unavailable) if strategy.limits is not None else None
        self._sizes = [
            sizes
            for sizes in _step_sizes(strategy, replicas, max_surge)
            if sizes[0] >= min(len(updated_pods), replicas)
        ]
        stable_pod = next((pod for pod in pods if pod not in updated_pods), pods[0])
        api_state.put(workload := _new_replica_set(workload, strategy, stable_pod))
        used_names = api_state.pod_names_in(workload.namespace)
        new_pods = expand_replicas(workload, max(new_size for new_size, _ in self._sizes), used_names).pods
        super().__init__(api_state, deployment, new_pods, updated_pods)
        self.key = user_facing_key(workload)
        self._replica_set = workload
        self._old_pod_keys = {pod.name: pod_key(pod) for pod in pods}

    def step(self) -> bool:
        """Resize the ReplicaSets toward the first step that they have not reached."""
        while self._sizes:
            replica_sets = [*pods_by_replica_set(self._api_state, self._old_pods()), self._updated_pods()]
            old_count = sum(map(len, replica_sets[:-1]))
            new_count = len(replica_sets[-1])
            available = len(self._split_by_readiness(replica_sets[-1])[1]) - len(self._attach_conflicts())
            new_size, old_size = self._sizes[0] if old_count else (self._sizes[-1][0], 0)
            if (new_count, old_count) == (new_size, old_size):
                if available < new_size:
                    return False
                self._sizes.pop(0)
                continue
            if self._limits is not None and old_count:
                new_size, old_size = _within_limits(
                    (new_count, old_count), (new_size, old_size), available, *self._limits
                )
            if (missing_count := new_size - new_count - len(self._pods_to_create)) > 0:  # a step had scaled it down
                used_names = {
                    pod.name
                    for pod in (*self._pods_to_create, *(tracked_pod.pod for tracked_pod in self._created_pods))
                }
                self._pods_to_create += expand_replicas(self._replica_set, missing_count, used_names).pods
            old_sizes = [0] * (len(replica_sets) - 1)
            for index, pods in enumerate(replica_sets[:-1]):
                old_sizes[index] = min(len(pods), old_size - sum(old_sizes))
            if old_sizes:
                old_sizes[0] += old_size - sum(old_sizes)
            has_changed = self._manage_replicas(replica_sets, [*old_sizes, new_size])
            self._step_count += has_changed
            return has_changed
        return False


def _new_replica_set(workload: ReplicaSet, strategy: StagedStrategy, stable_pod: Pod) -> ReplicaSet:
    """Add the revision label and, as GenerateReplicaSetAffinity does, anti-affinity to the stable pods."""
    template = workload.spec.template
    labels = {**template.metadata.labels, _HASH_LABEL: template_hash(template)}
    template = replace(template, metadata=replace(template.metadata, labels=labels))
    if strategy.avoids_stable_pods and (stable_hash := stable_pod.metadata.labels.get(_HASH_LABEL)):
        term = PodAffinityTerm(
            label_selector=LabelSelector(match_labels={_HASH_LABEL: stable_hash}), topology_key=HOSTNAME
        )
        affinity = template.spec.affinity or Affinity()
        rules = affinity.pod_anti_affinity or PodAffinity()
        terms = (*rules.required_during_scheduling_ignored_during_execution, term)
        rules = replace(rules, required_during_scheduling_ignored_during_execution=terms)
        template = replace(template, spec=replace(template.spec, affinity=replace(affinity, pod_anti_affinity=rules)))
    return replace(workload, spec=replace(workload.spec, template=template))


def _step_sizes(strategy: StagedStrategy, replicas: int, max_surge: int) -> Iterator[tuple[int, int]]:
    """Yield the sizes of the new and the stable ReplicaSet, in order."""
    max_weight = strategy.max_weight
    stable_size = replicas

    def share(weight: int) -> int:
        count = -(-weight * replicas // max_weight)
        return count and max(count, min(strategy.min_pods, replicas))

    for weight, fixed_size in (*strategy.steps, (max_weight, None)):
        if strategy.limits is not None:
            yield _approximate_weighted_counts(replicas, weight, max_weight, max_surge)
            continue
        # CalculateReplicaCountsForTrafficRoutedCanary: the stable pods stay until their traffic has moved.
        new_size = share(weight) if fixed_size is None else fixed_size
        yield new_size, stable_size
        if strategy.shrinks_stable:
            yield new_size, (stable_size := share(max_weight - weight))
    yield replicas, 0


def _approximate_weighted_counts(replicas: int, weight: int, max_weight: int, max_surge: int) -> tuple[int, int]:
    """Return the sizes closest to a weight, as approximateWeightedCanaryStableReplicaCounts does."""
    if not replicas:
        return 0, 0
    floor = replicas * weight // max_weight
    ceiling = -(-replicas * weight // max_weight)
    allows_zero = weight in (0, max_weight) or (replicas == 1 and not max_surge)
    options = []
    for total in (replicas, replicas + 1) if max_surge else (replicas,):
        if ceiling < total or allows_zero or total > replicas:
            options.append((ceiling, total))
        if (floor or allows_zero) and 2 * (total * weight % max_weight) != max_weight:
            options.append((floor, total))
    canary, total = min(
        options, key=lambda option: abs(option[0] * max_weight / option[1] - weight), default=(0, replicas)
    )
    return canary, total - canary


def _within_limits(
    sizes: tuple[int, int], desired_sizes: tuple[int, int], available: int, max_pods: int, min_available: int
) -> tuple[int, int]:
    """Return the next sizes of the new and the stable ReplicaSet, as CalculateReplicaCountsForBasicCanary does."""
    new_count, old_count = sizes
    new_size, old_size = desired_sizes
    surge = max(max_pods - new_count - old_count, 0)
    spare = max(available + old_count - min_available, 0)
    old_size = min(old_size, old_count + surge) if old_size > old_count else max(old_size, old_count - spare)
    return min(new_size, new_count + surge - max(old_size - old_count, 0)), old_size
