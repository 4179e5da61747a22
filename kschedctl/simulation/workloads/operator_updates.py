"""Update the running pods of a custom resource as its operator does."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.workloads import Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.replica_sets import CHANGED_DIGEST
from kschedctl.control_plane.workloads.workload import pod_template, user_facing_key
from kschedctl.objects.apps import ReplicaSet, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.state.run_state import AppliedWorkload
from kschedctl.simulation.store import Store
from kschedctl.sources.operators.embedded_template import running_pods, staged_strategy

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState


def replaced_pods(api_state: Store, workload: Workload) -> list[Pod]:
    """Return the pods that a template replaces. If the template of each is unknown, return all of the resource."""
    if (running := running_pods(workload)) is None:
        pods = api_state.descendant_pods(user_facing_key(workload))
    else:
        pods = _named_pods(api_state, workload, (*running.names, *running.surplus))
    return list({pod.name: pod for pod in (*pods, *api_state.descendant_pods(workload_key(workload)))}.values())


def earlier_pods(store: Store, manifests: Iterable[TopLevel]) -> dict[WorkloadKey, list[Pod]]:
    """Return the pods that ran for each custom resource of a release. Their owners may not lead to it."""
    pods: dict[WorkloadKey, dict[str, Pod]] = {}
    for obj in manifests:
        if running := running_pods(obj):
            for pod in _named_pods(store, obj, (*running.names, *running.surplus)):
                pods.setdefault(user_facing_key(obj), {})[pod.name] = pod
    return {key: list(pods_by_name.values()) for key, pods_by_name in pods.items()}


def delete_obsolete_budgets(api_state: ApiState, manifest: TopLevel) -> None:
    """Delete the PDBs that the operator of a custom resource no longer wants."""
    for name in running.deleted_budgets if (running := running_pods(manifest)) else ():
        if (budget := api_state.find(PodDisruptionBudget, name, manifest.namespace)) is not None:
            api_state.drop(budget)


def apply_running_resource(api_state: ApiState, workload: Workload) -> bool:
    """Apply a template whose running pods are kept or replaced gradually, and return whether it is one."""
    running = running_pods(workload)
    if running is None or not running.names or replica_count(workload) == 0:
        return False
    for pod in _named_pods(api_state, workload, running.surplus):
        api_state.remove(pod)
    pods = replaced_pods(api_state, workload)
    rolls = not running.is_current or pod_template(workload).kschedctl_digest == CHANGED_DIGEST
    if not pods or (rolls and _is_recreated(workload, pods, is_instance=running.is_instance)):
        return False
    key = workload_key(workload)
    before = api_state.ownership.workload(key)
    if before is not None:
        workload = replace(workload, metadata=replace(workload.metadata, uid=before.metadata.uid))
    if not (rolls or running.is_compared):
        api_state.maybe_changed_workloads += [key, user_facing_key(workload)]
        note = f"{user_facing_key(workload)}: assuming no restart of pods with the same image, size and placement"
        if note not in api_state.notes:
            api_state.notes.append(note)
    if not rolls and isinstance(workload, ReplicaSet):
        workload = _for_missing_pods(api_state, workload, pods)
    api_state.put(workload)
    old_pods = tuple(pods) if rolls else ()
    template = pod_template(workload)
    api_state.deployed[key] = AppliedWorkload(RolloutMode.ROLLING, before, old_pods, rolls, template=template)
    return True


def _is_recreated(workload: Workload, pods: list[Pod], *, is_instance: bool) -> bool:
    """An operator that restarts pods itself does not wait for those that have no node."""
    strategy = workload.spec.update_strategy if isinstance(workload, StatefulSet) else None
    if is_instance or (strategy is not None and not strategy.type):
        return not all(pod.spec.node_name for pod in pods)
    return isinstance(workload, ReplicaSet) and staged_strategy(workload) is None


def _for_missing_pods(api_state: ApiState, workload: ReplicaSet, pods: list[Pod]) -> ReplicaSet:
    """Leave the running pods with their owner, and return a ReplicaSet for the remaining replicas."""
    replicas = replica_count(workload) or 0
    own_names = {pod.name for pod in api_state.pods_of(workload)}
    others = [pod for pod in pods if pod.name not in own_names and not pod.is_terminating]
    others.sort(key=lambda pod: not pod.spec.node_name)
    kept = [pod for pod in others[:replicas] if pod.spec.node_name]
    for pod in others[len(kept) :]:
        api_state.remove(pod)
    return replace(workload, spec=replace(workload.spec, replicas=replicas - len(kept)))


def _named_pods(store: Store, workload: TopLevel, names: Iterable[str]) -> list[Pod]:
    return [pod for name in names if (pod := store.find(Pod, name, workload.namespace)) is not None]
