"""Find the pods and workloads that `capacity` counts, and how many pods of each make a set."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, replica_count, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import ignored_hooks
from kschedctl.control_plane.workloads.replica_bounds import Autoscaler, scale_target_key
from kschedctl.control_plane.workloads.workload import groups_named_by
from kschedctl.errors import UsageError
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import PodGroup
from kschedctl.operations.capacity.question import CapacityQuestion
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.inputs.priority_overrides import with_priority_overrides
from kschedctl.simulation.controllers.horizontal_autoscaler import scale_target
from kschedctl.simulation.scheduler.pod_groups import schedules_groups
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.sources.operators.embedded_template import is_placeholder
from kschedctl.whatif.changes.changes import Prioritize
from kschedctl.whatif.changes.manifest_edits import manifest_edits, without_manifest_targets
from kschedctl.whatif.changes.object_changes import with_patches
from kschedctl.whatif.changes.replicas import ReplicaSource
from kschedctl.whatif.changes.targets import find_object
from kschedctl.whatif.evaluation.references import resolve_reference


def with_changed_manifests(prepared: PreparedSimulation) -> PreparedSimulation:
    """Make the changes in the counted manifests too. Those are never applied, so no change would find them."""
    cluster = prepared.cluster
    changes = prepared.options.changes
    counted = [obj for obj in prepared.release.objects if _is_countable(obj)]
    if not (counted and changes):
        return prepared
    release = with_patches(prepared.release, manifest_edits(changes, counted, cluster.objects), cluster.pod_templates)
    priorities = tuple(change for change in changes if isinstance(change, Prioritize))
    release = with_priority_overrides(release, cluster.with_question(priorities=priorities))
    live_changes = without_manifest_targets(changes, counted, cluster.objects)
    options = replace(prepared.options, changes=live_changes, change_texts=prepared.change_texts)
    return PreparedSimulation(cluster, options, release)


def _is_countable(obj: TopLevel) -> bool:
    """Return whether an object can have more replicas. A DaemonSet's pods are placed on the nodes first."""
    return isinstance(obj, (Pod, *WORKLOAD_TYPES)) and not isinstance(obj, DaemonSet)


def without_finished_hooks(release: ManifestSet, cluster: Cluster) -> ManifestSet:
    """Return the release without the hooks that have ended by the time it runs."""
    hook_ids = ignored_hooks(release.objects, cluster.objects, finished=True)
    return replace(release, objects=tuple(obj for obj in release.objects if id(obj) not in hook_ids))


def counted_sources(
    prepared: PreparedSimulation, manifest_set: ManifestSet, request: CapacityQuestion
) -> list[ReplicaSource]:
    """Return the pods and workloads to count, from the manifests and the cluster."""
    cluster = prepared.cluster
    counted = _counted_objects(prepared, manifest_set, request)
    if request.by_replicas:
        shares = [1 if isinstance(obj, Pod) else (replica_count(obj) or 0) for obj, _ in counted]
    else:
        shares = list(request.proportions) or [_default_pods_per_set(obj, cluster, manifest_set) for obj, _ in counted]
    if len(shares) != len(counted):
        raise UsageError(f"expected one proportion per pod or workload ({len(counted)}), got {len(shares)}")
    replica_sources = [
        ReplicaSource(obj, share, is_admitted)
        for (obj, is_admitted), share in zip(counted, shares, strict=True)
        if share
    ]
    if not replica_sources:
        raise UsageError("all workloads have 0 replicas", hint="Set the ratio, for example --proportions 3:1.")
    return replica_sources


def _counted_objects(
    prepared: PreparedSimulation, manifest_set: ManifestSet, request: CapacityQuestion
) -> list[tuple[Pod | Workload, bool]]:
    """Return each pod or workload to count, and whether it has passed admission already."""
    counted: list[tuple[Pod | Workload, bool]] = [
        (obj, False)
        for obj in manifest_set.objects
        if isinstance(obj, (Pod, *WORKLOAD_TYPES)) and not is_placeholder(obj)
    ]
    for reference in request.references:
        named = _referenced_workload(prepared, reference, request.namespace or "default")
        if any(workload_key(obj) == workload_key(named) for obj in manifest_set.objects):
            continue  # its manifest is counted
        counted.append((named, isinstance(named, Pod)))
    daemon_sets = [obj for obj, _ in counted if isinstance(obj, DaemonSet)]
    # DaemonSets are not counted. Their pods are placed on the nodes first.
    counted = [source for source in counted if not isinstance(source[0], DaemonSet)]
    if daemon_sets and not counted:
        raise _daemon_set_error(daemon_sets[0], request)
    if not counted:
        raise UsageError("no pod or workload to count", hint="Pass a file with a pod or workload, or KIND/NAME.")
    return counted


def _referenced_workload(prepared: PreparedSimulation, reference: str, namespace: str) -> Pod | Workload:
    """Look up a name in the changed cluster. An autoscaler stands for its target."""
    api_state = prepared.changed
    resolved = resolve_reference([*api_state.objects, *_replaced_pods(api_state)], reference, namespace)
    is_pod = find_kind(resolved.kind) is find_kind("pod")
    if is_pod and api_state.pod((resolved.namespace, resolved.name)) is None:
        return _successor(api_state, find_object(api_state.loaded, str(resolved)))
    named = find_object(api_state, str(resolved))
    if isinstance(named, Autoscaler):
        target = scale_target_key(named)
        if (scaled_workload := scale_target(api_state, target)) is None:
            raise UsageError(f"the target of {reference}, {target}, is not in the input")
        named = scaled_workload
    if not isinstance(named, (Pod, *WORKLOAD_TYPES)):
        raise UsageError(f"{reference} is neither a pod nor a workload")
    return named


def _replaced_pods(changed: ApiState) -> Iterator[Pod]:
    return (pod for pod in changed.loaded.pods if changed.pod((pod.namespace, pod.name)) is None)


def _successor(changed: ApiState, old_pod: TopLevel) -> Pod | Workload:
    """Return what to count for a pod that the changes remove: its workload, whose template may have changed."""
    assert isinstance(old_pod, Pod)
    return changed.ownership.workload(changed.loaded.workload_of(old_pod)) or old_pod


def _daemon_set_error(daemon_set: DaemonSet, request: CapacityQuestion) -> UsageError:
    """Return the error for counting a DaemonSet, whose pod count depends only on the nodes."""
    if request.manifests:
        hint = "To see which nodes can run it, repeat this command with simulate."
    else:
        hint = "Name another workload. The count already accounts for DaemonSet pods."
    return UsageError(f"cannot count replicas of {workload_key(daemon_set)}: it runs one pod per node", hint=hint)


def _default_pods_per_set(source: Pod | Workload, cluster: Cluster, manifest_set: ManifestSet) -> int:
    """Return the default number of pods per set: minCount for a gang workload, otherwise 1."""
    if isinstance(source, Pod):
        return 1
    pod_groups = existing_pod_groups([ReplicaSource(source)], cluster, manifest_set)
    return max((pod_group.spec.min_count or 1 for pod_group in pod_groups.values()), default=1)


def existing_pod_groups(
    replica_sources: Sequence[ReplicaSource], cluster: Cluster, manifest_set: ManifestSet
) -> dict[tuple[str, str], PodGroup]:
    """Return the existing PodGroups of the pods, if group scheduling is enabled."""
    if not schedules_groups(cluster.session):
        return {}
    objects = (*cluster.objects, *manifest_set.objects)
    pod_groups = {(obj.namespace, obj.name): obj for obj in objects if isinstance(obj, PodGroup)}
    keys = [key for source in replica_sources for key in groups_named_by(source.source)]
    return {key: pod_groups[key] for key in keys if key in pod_groups}


def common_pod_group(sources: Sequence[ReplicaSource], group_keys: Sequence[tuple[str, str]]) -> str | None:
    """Return NAMESPACE/NAME if all counted pods are in one PodGroup."""
    return "/".join(group_keys[0]) if len(group_keys) == 1 and all(map(_references_pod_group, sources)) else None


def _references_pod_group(replica_source: ReplicaSource) -> bool:
    return any(True for _ in groups_named_by(replica_source.source))


def is_nested(pod_group: PodGroup) -> bool:
    """Return whether a group is part of a CompositePodGroup, which is not counted as a unit."""
    return pod_group.spec.parent_composite_pod_group_name is not None
