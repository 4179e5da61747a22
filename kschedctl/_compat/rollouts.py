"""Released functions that inspected the old pods of a rollout."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl._compat.runners import Runner
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.manifest_spec import with_pod_spec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.workloads import Workload, WorkloadKey, workload_key
from kschedctl.workloads.daemon_set import pinned_node
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.replica_sets import HASH_LABEL
from kschedctl.workloads.stateful_set import creates_in_order, desired_ordinals, pod_ordinal
from kschedctl.workloads.stateful_set_sync import Replica, Sync, SyncRules, update_stateful_set
from kschedctl.workloads.stateful_set_update import is_deleted_by_update
from kschedctl.workloads.workload import uses_on_delete_strategy


class OldPod(Struct, frozen=True):
    """A pod of the old revision. `id` is its record id, and `anew` its replacement if it was preempted."""

    id: int
    name: str
    node: str
    bound: bool = True
    ready: bool = True
    anew: TrackedPod | None = None


def old_pods(runner: Runner, pods: Iterable[Pod]) -> list[OldPod]:
    """Describe the loaded pods that are still running or pending."""
    result = []
    for pod in pods:
        record = runner.session.find(pod.namespace, pod.name)
        if record is not None and ((bound := runner.runs(record.id)) or not pod.spec.node_name):
            ready = bound and (is_ready(pod) or not pod.spec.node_name)
            result.append(OldPod(record.id, pod.name, pinned_node(pod), bound, ready))
    return result


def still_there(runner: Runner, pods: Iterable[OldPod]) -> list[OldPod]:
    """Return the current state of the pods that still exist or were recreated."""
    result = []
    for pod in pods:
        if task := pod.anew or runner.successor(pod.id):
            result.append(OldPod(pod.id, pod.name, task.node or "", task.placed, task.placed, task))
        elif runner.runs(pod.id):
            result.append(pod if pod.bound else replace(pod, bound=True, ready=True))
        elif not pod.bound:
            result.append(pod)
    return result


def take_away(runner: Runner, pods: Iterable[OldPod]) -> None:
    """Delete old pods without replacements."""
    for pod in pods:
        if pod.anew is None:
            runner.take_off(pod.id)
        else:
            runner.withdraw(pod.anew)


def stuck_text(tasks: Iterable[TrackedPod]) -> str:
    """Name the first pod without a node and its reason, or return an empty string."""
    return next((f"{task.name}: {task.unbound_reason}" for task in tasks if not task.placed), "")


def takes_away_pending(workload: Workload, pod: Pod) -> bool:
    """Return whether a rollout deletes an old pending pod instead of waiting for it."""
    if isinstance(workload, StatefulSet):
        return not creates_in_order(workload) and is_deleted_by_update(workload, pod_ordinal(pod.name))
    return not (isinstance(workload, DaemonSet) and uses_on_delete_strategy(workload))


def in_turn(
    workload: StatefulSet, new: Sequence[TrackedPod], old: Sequence[OldPod]
) -> list[tuple[OldPod, TrackedPod | None]]:
    """Return the surplus replicas, then the updated ones with their new pods, each from the highest ordinal."""
    tasks = {task.pod.name: task for task in new}
    pods = sorted(old, key=lambda pod: -pod_ordinal(pod.name))
    surplus = [(pod, None) for pod in pods if pod_ordinal(pod.name) not in desired_ordinals(workload)]
    return [*surplus, *((pod, tasks[pod.name]) for pod in pods if pod.name in tasks)]


def replaced(workload: Workload, new: Sequence[TrackedPod], old: Sequence[OldPod]) -> list[OldPod]:
    """Return the old pods that would not be recreated from the old template during a rollout."""
    if isinstance(workload, StatefulSet):
        return [pod for pod, _ in in_turn(workload, new, old)]
    if isinstance(workload, Deployment):
        return list(old) if workload.spec.strategy and workload.spec.strategy.type == "Recreate" else []
    return [] if isinstance(workload, DaemonSet) and uses_on_delete_strategy(workload) else list(old)


def with_spread_per_revision(objects: Sequence[TopLevel], workloads: Sequence[WorkloadKey]) -> list[TopLevel]:
    """Add `pod-template-hash` to `matchLabelKeys` in the spread constraints of some Deployments."""
    return [
        _with_hash_match_label_key(obj) if isinstance(obj, Deployment) and workload_key(obj) in workloads else obj
        for obj in objects
    ]


def _with_hash_match_label_key(workload: Deployment) -> Deployment:
    template = workload.spec.template
    constraints = tuple(
        constraint
        if HASH_LABEL in constraint.match_label_keys
        else replace(constraint, match_label_keys=(*constraint.match_label_keys, HASH_LABEL))
        for constraint in template.spec.topology_spread_constraints
    )
    return with_pod_spec(workload, replace(template.spec, topology_spread_constraints=constraints))


def condemned_to_delete(
    stateful_set: StatefulSet, condemned: Collection[int], unavailable: Collection[int]
) -> list[int]:
    """Return the surplus ordinals that a scale-down deletes without waiting for a pod to become ready."""
    remaining = set(condemned)
    while deleted := _sync(stateful_set, remaining, (), unavailable, SyncRules()).condemned:
        remaining.difference_update(deleted)
    return sorted(set(condemned) - remaining, reverse=True)


def replicas_to_update(
    stateful_set: StatefulSet, outdated: Collection[int], unavailable: Collection[int], *, has_max_unavailable: bool
) -> list[int]:
    """Return the `outdated` ordinals to replace now."""
    rules = SyncRules(has_max_unavailable, updates_unavailable_first=True)
    return _sync(stateful_set, (), outdated, unavailable, rules).outdated


def _sync(
    stateful_set: StatefulSet,
    condemned: Collection[int],
    outdated: Collection[int],
    unavailable: Collection[int],
    rules: SyncRules,
) -> Sync:
    pods = {
        ordinal: Replica(is_available=ordinal not in unavailable, is_outdated=ordinal in outdated)
        for ordinal in (*desired_ordinals(stateful_set), *condemned)
    }
    return update_stateful_set(stateful_set, pods, rules)
