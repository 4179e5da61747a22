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
from kschedctl.workloads.replicated import HASH_LABEL
from kschedctl.workloads.workload import WORKLOADS, Workload, WorkloadKey, key_of

_OWNERS_AND_LABELS = attrgetter("metadata.namespace", "metadata.owner_references", "metadata.labels")


class Ownership:
    """A cluster's workloads, and the owner chains of its pods.

    Owners are resolved by name for as long as their objects are known. If a ReplicaSet is missing from the
    input, its Deployment is inferred from the template hash in its name.
    """

    def __init__(self, objects: Iterable[TopLevel]) -> None:
        self._known: dict[WorkloadKey, Workload] = {
            key_of(obj): obj for obj in objects if isinstance(obj, WORKLOADS)
        }
        self._chains: dict[object, tuple[WorkloadKey, ...]] = {}
        self.revision = 0
        """Increases whenever a workload changes."""

    def workload(self, key: WorkloadKey) -> Workload | None:
        """Look up a workload by key."""
        return self._known.get(key)

    def root(self, pod: Pod) -> WorkloadKey:
        """Return the pod's top-level owner, or the pod's own key if it has no controller."""
        return self.chain(pod)[-1]

    def chain(self, pod: Pod) -> tuple[WorkloadKey, ...]:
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
            above = self._above(links[-1], pod)
            if above is None:
                break
            links.append(above)
        return self._chains.setdefault(key, tuple(links))

    def _above(self, key: WorkloadKey, pod: Pod) -> WorkloadKey | None:
        known = self._known.get(key)
        if known is not None:
            owner = known.metadata.controller
            return None if owner is None else WorkloadKey(owner.kind, key.namespace, owner.name)
        hashed = pod.metadata.labels.get(HASH_LABEL)
        if key.kind == "ReplicaSet" and hashed and key.name.endswith(f"-{hashed}"):
            return WorkloadKey("Deployment", key.namespace, key.name.removesuffix(f"-{hashed}"))
        return None

    def scaled_by(self, pod: Pod) -> WorkloadKey:
        """Return the workload whose replica count a PodDisruptionBudget uses for this pod.

        This is the nearest known owner, skipping a Deployment's ReplicaSet. If none is known, it is the root.
        """
        chain = self.chain(pod)
        known = [key for key in chain if key in self._known]
        if len(known) > 1 and (known[0].kind, known[1].kind) == ("ReplicaSet", "Deployment"):
            return known[1]
        return known[0] if known else chain[-1]

    def put(self, workload: Workload) -> None:
        """Add or update a workload."""
        self._known[key_of(workload)] = workload
        self._chains.clear()
        self.revision += 1

    def drop(self, workload: Workload) -> None:
        """Remove a workload."""
        self._known.pop(key_of(workload), None)
        self._chains.clear()
        self.revision += 1


class PodGroups:
    """An incrementally updated index of pods by workload. Ownership must not change while it is in use.

    A pod is indexed under every owner in its chain, so intermediate owners list their pods too.
    """

    def __init__(self, ownership: Ownership, pods: Iterable[Pod]) -> None:
        self._ownership = ownership
        self._owned: dict[WorkloadKey, dict[str, Pod]] = defaultdict(dict)
        self._orphans: dict[str, dict[str, Pod]] = defaultdict(dict)
        for _, replicas in groupby(pods, _OWNERS_AND_LABELS):
            by_name = {pod.metadata.name: pod for pod in replicas}
            for group in self._groups(next(iter(by_name.values()))):
                group.update(by_name)

    def put(self, pod: Pod) -> None:
        """Add or update a pod."""
        for group in self._groups(pod):
            group[pod.metadata.name] = pod

    def drop(self, pod: Pod) -> None:
        """Remove a pod."""
        for group in self._groups(pod):
            group.pop(pod.metadata.name, None)

    def of(self, workload: Workload) -> list[Pod]:
        """Return the pods that a workload owns and the orphans that it selects, sorted by name."""
        found = list(self._owned[key_of(workload)].values())
        selector = selector_of(workload)
        if selector is not None:
            orphans = self._orphans[workload.namespace].values()
            found += [pod for pod in orphans if selector.matches(pod.metadata.labels)]
        return sorted(found, key=lambda pod: pod.name)

    def under(self, key: WorkloadKey) -> list[Pod]:
        """Return the pods that have `key` in their owner chain, sorted by name."""
        return sorted(self._owned.get(key, {}).values(), key=lambda pod: pod.name)

    def _groups(self, pod: Pod) -> list[dict[str, Pod]]:
        if pod.metadata.controller is None:
            return [self._orphans[pod.namespace]]
        return [self._owned[key] for key in self._ownership.chain(pod)]


def adopts(workload: Workload, pod: Pod) -> bool:
    """Return whether the pod has no controller and matches the workload's selector."""
    if pod.metadata.controller is not None or pod.namespace != workload.namespace:
        return False
    selector = selector_of(workload)
    return selector is not None and selector.matches(pod.metadata.labels)


def selector_of(workload: Workload) -> Selector | None:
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
    return None if selector.nothing or selector.everything else selector
