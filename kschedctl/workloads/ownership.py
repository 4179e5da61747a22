"""Mapping of existing pods to workloads through their controller references."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from itertools import groupby
from operator import attrgetter

from kschedctl.objects.apps import CronJob, Job, ReplicationController
from kschedctl.objects.meta import LabelSelector, TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import Selector, SelectorError, parse_label_selector
from kschedctl.workloads.replica_sets import HASH_LABEL
from kschedctl.workloads.workload import WORKLOAD_TYPES, Workload, WorkloadKey, workload_key

_OWNERS_AND_LABELS = attrgetter("metadata.namespace", "metadata.owner_references", "metadata.labels")


class Ownership:
    """A cluster's workloads, and the owner chains of its pods.

    Owners are resolved by name for as long as their objects are known. If a ReplicaSet is missing from the
    input, its Deployment is inferred from the template hash in its name.
    """

    def __init__(self, objects: Iterable[TopLevel]) -> None:
        self._workloads: dict[WorkloadKey, Workload] = {
            workload_key(obj): obj for obj in objects if isinstance(obj, WORKLOAD_TYPES)
        }
        self._chains: dict[object, tuple[WorkloadKey, ...]] = {}
        self.revision = 0
        """Increases whenever a workload changes."""

    def workload(self, key: WorkloadKey) -> Workload | None:
        """Look up a workload by key."""
        return self._workloads.get(key)

    def root_owner(self, pod: Pod) -> WorkloadKey:
        """Return the pod's top-level owner, or the pod's own key if it has no controller."""
        return self.owner_chain(pod)[-1]

    def owner_chain(self, pod: Pod) -> tuple[WorkloadKey, ...]:
        """Return the pod's controllers, nearest first, or only the pod's own key if it has none."""
        metadata = pod.metadata
        key = metadata.namespace, metadata.owner_references, metadata.labels.get(HASH_LABEL)
        if (chain := self._chains.get(key)) is not None:
            return chain
        owner = metadata.controller
        if owner is None:
            return (WorkloadKey("Pod", pod.namespace, pod.name),)
        links = [WorkloadKey(owner.kind, pod.namespace, owner.name)]
        for _ in range(8):  # real chains have two or three links, but hand-written input may have a cycle
            parent = self._parent_owner(links[-1], pod)
            if parent is None:
                break
            links.append(parent)
        return self._chains.setdefault(key, tuple(links))

    def _parent_owner(self, key: WorkloadKey, pod: Pod) -> WorkloadKey | None:
        workload = self._workloads.get(key)
        if workload is not None:
            owner = workload.metadata.controller
            return None if owner is None else WorkloadKey(owner.kind, key.namespace, owner.name)
        pod_hash = pod.metadata.labels.get(HASH_LABEL)
        if key.kind == "ReplicaSet" and pod_hash and key.name.endswith(f"-{pod_hash}"):
            return WorkloadKey("Deployment", key.namespace, key.name.removesuffix(f"-{pod_hash}"))
        return None

    def scale_owner(self, pod: Pod) -> WorkloadKey:
        """Return the workload whose replica count a PodDisruptionBudget uses for this pod.

        This is the nearest known owner, skipping a Deployment's ReplicaSet. If none is known, it is the root.
        """
        chain = self.owner_chain(pod)
        loaded_owners = [key for key in chain if key in self._workloads]
        if len(loaded_owners) > 1 and (loaded_owners[0].kind, loaded_owners[1].kind) == (
            "ReplicaSet",
            "Deployment",
        ):
            return loaded_owners[1]
        return loaded_owners[0] if loaded_owners else chain[-1]

    def put(self, workload: Workload) -> None:
        """Add or update a workload."""
        self._workloads[workload_key(workload)] = workload
        self._chains.clear()
        self.revision += 1

    def remove(self, workload: Workload) -> None:
        """Remove a workload."""
        self._workloads.pop(workload_key(workload), None)
        self._chains.clear()
        self.revision += 1


class PodsByWorkload:
    """An incrementally updated index of pods by workload. Ownership must not change while it is in use.

    A pod is indexed under every owner in its chain, so intermediate owners list their pods too.
    """

    def __init__(self, ownership: Ownership, pods: Iterable[Pod]) -> None:
        self._ownership = ownership
        self._owned: dict[WorkloadKey, dict[str, Pod]] = defaultdict(dict)
        self._orphans: dict[str, dict[str, Pod]] = defaultdict(dict)
        for _, replicas in groupby(pods, _OWNERS_AND_LABELS):
            by_name = {pod.metadata.name: pod for pod in replicas}
            for bucket in self._buckets(next(iter(by_name.values()))):
                bucket.update(by_name)

    def put(self, pod: Pod) -> None:
        """Add or update a pod."""
        for bucket in self._buckets(pod):
            bucket[pod.metadata.name] = pod

    def remove(self, pod: Pod) -> None:
        """Remove a pod."""
        for bucket in self._buckets(pod):
            bucket.pop(pod.metadata.name, None)

    def pods_for(self, workload: Workload) -> list[Pod]:
        """Return the pods that a workload owns and the orphans that it selects, sorted by name."""
        pods = list(self._owned[workload_key(workload)].values())
        selector = workload_selector(workload)
        if selector is not None:
            orphans = self._orphans[workload.namespace].values()
            pods += [pod for pod in orphans if selector.matches(pod.metadata.labels)]
        return sorted(pods, key=lambda pod: pod.name)

    def pods_owned_by(self, key: WorkloadKey) -> list[Pod]:
        """Return the pods that have `key` in their owner chain, sorted by name."""
        return sorted(self._owned.get(key, {}).values(), key=lambda pod: pod.name)

    def _buckets(self, pod: Pod) -> list[dict[str, Pod]]:
        if pod.metadata.controller is None:
            return [self._orphans[pod.namespace]]
        return [self._owned[key] for key in self._ownership.owner_chain(pod)]


def would_adopt(workload: Workload, pod: Pod) -> bool:
    """Return whether the pod has no controller and matches the workload's selector."""
    if pod.metadata.controller is not None or pod.namespace != workload.namespace:
        return False
    selector = workload_selector(workload)
    return selector is not None and selector.matches(pod.metadata.labels)


def workload_selector(workload: Workload) -> Selector | None:
    """Return a workload's pod selector, or None if it is generated (Jobs), invalid, or matches everything."""
    match workload:
        case Job() | CronJob():
            return None
        case ReplicationController():
            labels = workload.spec.selector or workload.spec.template.metadata.labels
            raw: LabelSelector | None = LabelSelector(match_labels=labels)
        case _:
            raw = workload.spec.selector
    try:
        selector = parse_label_selector(raw)
    except SelectorError:
        return None
    return None if selector.matches_nothing or selector.matches_everything else selector
