"""Give a new pod what existing pods received from admission."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator

from msgspec.structs import replace

from kschedctl.admission.tolerations import extended_resource_tolerations
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.platforms import FARGATE_SCHEDULER
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.sidecar_injectors import INJECTORS, Injector
from kschedctl.scheduler.cache.mutation.existing_pods import ExistingPodIndex
from kschedctl.scheduler.cache.mutation.hard_constraints import hard_constraints
from kschedctl.scheduler.cache.mutation.pod_draft import (
    PodDraft,
    container_requests,
    containers_by_name,
    format_requests,
    with_request,
)
from kschedctl.scheduler.cache.mutation.workload_sample import (
    AdmissionAdditions,
    WorkloadSample,
    uses_default_scheduler,
)
from kschedctl.workloads.controllers import is_daemon_set_pod


class MutationLearner:
    """Applies the mutations of a workload's own pods or, for a new workload, those of its namespace."""

    def __init__(self, existing_pods: ExistingPodIndex) -> None:
        self._existing_pods = existing_pods
        self._common_additions_cache: dict[Hashable, tuple[WorkloadSample | None, AdmissionAdditions]] = {}
        self._injected_peers_cache: dict[Hashable, list[WorkloadSample]] = {}

    def apply(
        self,
        draft: PodDraft,
        own_sample: WorkloadSample | None,
        namespace: ObjectMeta,
        vpa_managed: Collection[tuple[str, str]],
    ) -> None:
        """Mutate a draft.

        Args:
            draft: The new pod.
            own_sample: The existing pods of its workload, if any.
            namespace: Its namespace, after any manifests were applied.
            vpa_managed: The containers and resources whose requests come from a VPA.
        """
        pod = draft.pod
        sample, additions = (
            (own_sample, own_sample.additions) if own_sample else self._common_additions(pod, namespace)
        )
        if sample is not None:
            names = additions.containers.difference(_excluded_containers(pod, namespace, sample))
            changes = list(_add_containers(draft, sample, names))
            changes += _set_requests(draft, own_sample, vpa_managed) if own_sample else ()
            _note_changes(draft, sample, [*changes, *_add_constraints(draft, sample, additions)])
            _warn_about_constraints(draft, sample, additions)
        for injector in missing_injectors(draft, namespace):
            if peers := self._injected_peers(pod.namespace, injector):
                peer = min(
                    peers,
                    key=lambda peer: len(
                        _request_overrides(peer.pod, injector).keys()
                        - _request_overrides(pod, injector).keys()
                    ),
                )
                _note_changes(draft, peer, list(_add_containers(draft, peer, injector.containers)))

    def _common_additions(
        self, pod: Pod, namespace: ObjectMeta
    ) -> tuple[WorkloadSample | None, AdmissionAdditions]:
        """Return what every workload in the namespace with the same injection settings received."""
        settings = _injection_settings(pod, namespace)
        if (key := (pod.namespace, settings)) not in self._common_additions_cache:
            first_peer, common = None, AdmissionAdditions()
            for peer in self._existing_pods.samples_in(pod.namespace):
                if peer.template is not None and _injection_settings(peer.pod, peer.namespace) == settings:
                    first_peer, common = (
                        first_peer or peer,
                        common & peer.additions if first_peer else peer.additions,
                    )
                    if common == AdmissionAdditions():
                        break
            self._common_additions_cache[key] = first_peer, common
        return self._common_additions_cache[key]

    def _injected_peers(self, namespace: str, injector: Injector) -> list[WorkloadSample]:
        if (key := (namespace, injector.containers[0])) not in self._injected_peers_cache:
            peers = self._existing_pods.samples_in(namespace)
            self._injected_peers_cache[key] = [peer for peer in peers if key[1] in peer.additions.containers]
        return self._injected_peers_cache[key]


def missing_injectors(draft: PodDraft, namespace: ObjectMeta) -> list[Injector]:
    """Return the injectors that apply to a pod but whose container it lacks."""
    return [
        i
        for i in INJECTORS
        if i.applies(draft.pod, namespace) and i.containers[0] not in containers_by_name(draft.spec)
    ]


def _injection_settings(pod: Pod, namespace: ObjectMeta) -> Hashable:
    return tuple(
        (i.containers, *_request_overrides(pod, i).items()) for i in INJECTORS if i.applies(pod, namespace)
    )


def _request_overrides(pod: Pod, injector: Injector) -> dict[str, str]:
    annotations = pod.metadata.annotations
    return {
        resource: annotations[key]
        for resource, key in injector.request_annotations.items()
        if key in annotations
    }


def _excluded_containers(pod: Pod, namespace: ObjectMeta, sample: WorkloadSample) -> Iterator[str]:
    """Yield the containers of injectors that have already run on the pod, or that no longer apply."""
    for injector in INJECTORS if sample.additions.containers else ():
        applies = injector.applies(pod, namespace)
        was_removed = not applies and injector.applies(sample.pod, sample.namespace)
        if applies is False or was_removed or injector.containers[0] in containers_by_name(pod.spec):
            yield from injector.containers


def _add_containers(draft: PodDraft, sample: WorkloadSample, names: Collection[str]) -> Iterator[str]:
    existing_containers = containers_by_name(draft.spec)
    added = {
        name: _container_with_overrides(draft, sample, name)
        for name in containers_by_name(sample.pod.spec)
        if name in names and name not in existing_containers
    }
    if added:
        draft.spec = _with_containers(draft.spec, sample.pod.spec, added)
    return (f"{name} ({format_requests(container_requests(container))})" for name, container in added.items())


def _with_containers(spec: PodSpec, source: PodSpec, added: dict[str, Container]) -> PodSpec:
    """Keep the source's init container order, because a native sidecar adds to the init containers after it."""
    order, declared = [c.name for c in source.init_containers], containers_by_name(spec)
    split = next((index for index, name in enumerate(order) if name in declared), len(order))
    leading, trailing = (
        [added[name] for name in part if name in added] for part in (order[:split], order[split:])
    )
    regular = (container for name, container in added.items() if name not in order)
    return replace(
        spec,
        init_containers=(*leading, *spec.init_containers, *trailing),
        containers=(*spec.containers, *regular),
    )


def _container_with_overrides(draft: PodDraft, sample: WorkloadSample, name: str) -> Container:
    """Return an injected container with the requests that the new pod's annotations set."""
    container = sample.container(name)
    for injector in (injector for injector in INJECTORS if injector.containers[0] == name):
        overrides = _request_overrides(draft.pod, injector)
        for resource, key in injector.request_annotations.items():
            if resource in overrides:
                try:
                    container = with_request(container, resource, overrides[resource] or "0")
                except QuantityError:
                    draft.warn(f"ignored the annotation {key}, which is not a valid quantity")
            elif key in sample.pod.metadata.annotations:
                draft.warn(
                    f"the default {resource} request of {name} is unknown, because pod {sample.pod.name} sets {key}"
                )
    return container


def _set_requests(
    draft: PodDraft, sample: WorkloadSample, vpa_managed: Collection[tuple[str, str]]
) -> Iterator[str]:
    """Carry over a changed request if it cannot have come from an in-place resize of some replicas."""
    for change in sample.changed_requests:
        name, resource, highest = change.container, change.resource, change.actual[-1]
        container = containers_by_name(draft.spec).get(name)
        if container is None or (name, resource) in vpa_managed:
            continue
        new_request = parse_quantity(container_requests(container).get(resource, "0"))
        if all(parse_quantity(value) == new_request for value in change.actual):
            continue
        # One pod with a lower request is too little evidence to free capacity.
        is_consistent = len(change.actual) == 1 and (
            len(sample.replicas) > 1 or new_request < parse_quantity(highest)
        )
        if is_consistent and new_request == change.declared:
            draft.replace_container(with_request(container, resource, highest))
            yield f"{resource} {highest} for container {name}"
        else:
            actual = " to ".join(map(str, dict.fromkeys((change.actual[0], highest))))
            draft.warn(
                f"container {name} requests {resource} {actual} in existing pods but {change.declared} in "
                f"their template; assuming that new pods request {new_request}"
            )


def _add_constraints(draft: PodDraft, sample: WorkloadSample, additions: AdmissionAdditions) -> Iterator[str]:
    spec = draft.spec
    tolerations = [t for t in sample.pod.spec.tolerations if t in additions.tolerations]
    tolerations += extended_resource_tolerations(spec) if additions.tolerates_extended_resources else ()
    for toleration in tolerations:
        if toleration not in spec.tolerations:
            spec = replace(spec, tolerations=(*spec.tolerations, toleration))
            yield f"a toleration for {toleration.key or 'all taints'}"
    for key, value in sorted(additions.node_selector):
        if key not in (selector := spec.node_selector or {}):
            spec = replace(spec, node_selector=selector | {key: value})
            yield f"nodeSelector {key}={value}"
    name = additions.scheduler_name
    if (
        name
        and uses_default_scheduler(spec)
        and not (name == FARGATE_SCHEDULER and is_daemon_set_pod(draft.pod))
    ):
        spec = replace(spec, scheduler_name=name)
        yield f"schedulerName {name}"
    draft.spec = spec


def _warn_about_constraints(draft: PodDraft, sample: WorkloadSample, additions: AdmissionAdditions) -> None:
    if not additions.constraints:
        return
    missing = sample.injected_constraints - hard_constraints(
        draft.spec, is_pinned=is_daemon_set_pod(draft.pod)
    )
    if names := sorted(additions.constraints.intersection(name for name, _ in missing)):
        draft.warn(
            f"a webhook probably added {', '.join(names)} to pod {sample.pod.name}; "
            "to simulate that for new pods, add the same to the manifest"
        )


def _note_changes(draft: PodDraft, sample: WorkloadSample, changes: list[str]) -> None:
    if changes:
        draft.note(
            f"added {', '.join(changes)}, learned from pod {sample.pod.name}. The template lacks this, so a webhook "
            "probably injects it. The requests in this report include it"
        )
