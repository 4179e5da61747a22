"""Give a new pod what existing pods received from admission."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.tolerations import extended_resource_tolerations
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import ExistingPodIndex
from kschedctl.control_plane.scheduler.cache.mutation.hard_constraints import hard_constraints
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import (
    PodDraft,
    container_requests,
    containers_by_name,
    format_requests,
    with_request,
)
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import (
    AdmissionAdditions,
    WorkloadSample,
    uses_default_scheduler,
)
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.text.units import format_quantity
from kschedctl.products.platforms import FARGATE_SCHEDULER
from kschedctl.products.sidecar_injectors import INJECTORS, Injector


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
            container_names = additions.containers.difference(_excluded_containers(pod, namespace, sample))
            change_descriptions = list(_add_containers(draft, namespace, sample, container_names))
            change_descriptions += _set_requests(draft, own_sample, vpa_managed) if own_sample else ()
            _note_changes(draft, sample, [*change_descriptions, *_add_constraints(draft, sample, additions)])
            _warn_about_constraints(draft, sample, additions)
        for injector in missing_injectors(draft, namespace):
            if peers := self._injected_peers(pod.namespace, injector):
                own_keys = injector.overrides(pod, namespace).keys()
                peer = min(peers, key=lambda peer: len(injector.overrides(peer.pod, peer.namespace).keys() - own_keys))
                _note_changes(draft, peer, list(_add_containers(draft, namespace, peer, injector.containers)))

    def _common_additions(self, pod: Pod, namespace: ObjectMeta) -> tuple[WorkloadSample | None, AdmissionAdditions]:
        """Return what every workload in the namespace with the same injection settings received."""
        settings = injection_settings(pod, namespace)
        if (cache_key := (pod.namespace, settings)) not in self._common_additions_cache:
            first_peer = None
            common_additions = AdmissionAdditions()
            for peer in self._existing_pods.samples_in(pod.namespace):
                if peer.template is not None and injection_settings(peer.pod, peer.namespace) == settings:
                    common_additions = common_additions & peer.additions if first_peer else peer.additions
                    first_peer = first_peer or peer
                    if common_additions == AdmissionAdditions():
                        break
            # Even without its template, a pod that lacks a selector shows that admission does not add it to all.
            for peer in self._existing_pods.samples_in(pod.namespace) if common_additions.node_selector else ():
                selector = common_additions.node_selector.intersection((peer.pod.spec.node_selector or {}).items())
                common_additions = replace(common_additions, node_selector=selector)
            self._common_additions_cache[cache_key] = first_peer, common_additions
        return self._common_additions_cache[cache_key]

    def _injected_peers(self, namespace: str, injector: Injector) -> list[WorkloadSample]:
        if (cache_key := (namespace, injector.containers[0])) not in self._injected_peers_cache:
            peers = self._existing_pods.samples_in(namespace)
            self._injected_peers_cache[cache_key] = [
                peer for peer in peers if cache_key[1] in peer.additions.containers
            ]
        return self._injected_peers_cache[cache_key]


def missing_injectors(draft: PodDraft, namespace: ObjectMeta) -> list[Injector]:
    """Return the injectors that apply to a pod but whose container it lacks."""
    return [
        injector
        for injector in INJECTORS
        if injector.applies(draft.pod, namespace) and injector.containers[0] not in containers_by_name(draft.spec)
    ]


def injection_settings(pod: Pod, namespace: ObjectMeta) -> Hashable:
    """Return a value that is equal for pods which the known injectors treat alike."""
    return tuple(
        (injector.containers, *injector.overrides(pod, namespace).items())
        for injector in INJECTORS
        if injector.applies(pod, namespace)
    )


def _excluded_containers(pod: Pod, namespace: ObjectMeta, sample: WorkloadSample) -> Iterator[str]:
    """Yield the containers of injectors that have already run on the pod, or that no longer apply."""
    for injector in INJECTORS if sample.additions.containers else ():
        injector_applies = injector.applies(pod, namespace)
        was_removed = not injector_applies and injector.applies(sample.pod, sample.namespace)
        if injector_applies is False or was_removed or injector.containers[0] in containers_by_name(pod.spec):
            yield from injector.containers


def _add_containers(
    draft: PodDraft, namespace: ObjectMeta, sample: WorkloadSample, container_names: Collection[str]
) -> Iterator[str]:
    existing_containers = containers_by_name(draft.spec)
    added = {
        name: _container_with_overrides(draft, namespace, sample, name)
        for name in containers_by_name(sample.pod.spec)
        if name in container_names and name not in existing_containers
    }
    if added:
        draft.spec = _with_containers(draft.spec, sample.pod.spec, added)
    return (f"{name} ({format_requests(container_requests(container))})" for name, container in added.items())


def _with_containers(spec: PodSpec, sample_spec: PodSpec, added: dict[str, Container]) -> PodSpec:
    """Keep the source's init container order, because a native sidecar adds to the init containers after it."""
    init_names = [container.name for container in sample_spec.init_containers]
    declared = containers_by_name(spec)
    split_index = next((index for index, name in enumerate(init_names) if name in declared), len(init_names))
    leading = [added[name] for name in init_names[:split_index] if name in added]
    trailing = [added[name] for name in init_names[split_index:] if name in added]
    regular = [container for name, container in added.items() if name not in init_names]
    init_containers = (*leading, *spec.init_containers, *trailing)
    return replace(spec, init_containers=init_containers, containers=(*spec.containers, *regular))


def _container_with_overrides(
    draft: PodDraft, namespace: ObjectMeta, sample: WorkloadSample, container_name: str
) -> Container:
    """Return an injected container with the requests and limits that the new pod's annotations set."""
    container = sample.container(container_name)
    injector = next((injector for injector in INJECTORS if container_name in injector.containers), None)
    if injector is None:
        return container
    overrides = injector.overrides(draft.pod, namespace)
    sample_overrides = injector.overrides(sample.pod, sample.namespace)
    if overrides == sample_overrides:
        return container
    warn = draft.warn if container_name == injector.containers[0] else lambda _: None
    for key, amount in list(overrides.items()):
        try:
            parse_quantity(amount or "0")
        except QuantityError:
            warn(f"ignored the annotation {key}, which is not a valid quantity")
            del overrides[key]
    drops_defaults = injector.drops_defaults and bool(overrides)
    if drops_defaults:
        container = replace(container, resources=ResourceRequirements())
    for resource, request_key in injector.request_annotations.items():
        limit_key = injector.limit_annotations.get(resource, "")
        if request_key in overrides:
            container = with_request(container, resource, overrides[request_key] or "0")
        if limit_key in overrides:
            container = _with_limit(container, resource, overrides[limit_key], request_key in overrides)
        for side, key in (("request", request_key), ("limit", limit_key)):
            if key in sample_overrides and key not in overrides and not drops_defaults:
                setting = f"{resource} {side} of {container_name}"
                warn(f"the default {setting} is unknown, because pod {sample.pod.name} sets {key}")
    return container


def _with_limit(container: Container, resource: str, amount: str, keeps_request: bool) -> Container:
    """Set a limit, or remove it if the amount is empty. A request that equaled it was probably defaulted from it."""
    requests = dict(container.resources.requests)
    limits = dict(container.resources.limits)
    if not keeps_request and requests.get(resource) == limits.get(resource):
        requests.pop(resource, None)
    limits.pop(resource, None)
    limits |= {resource: amount} if amount else {}
    return replace(container, resources=replace(container.resources, requests=requests, limits=limits))


def _set_requests(draft: PodDraft, sample: WorkloadSample, vpa_managed: Collection[tuple[str, str]]) -> Iterator[str]:
    """Carry over a changed request if it cannot have come from an in-place resize of some replicas."""
    for changed_request in sample.changed_requests:
        container_name = changed_request.container
        resource = changed_request.resource
        highest_request = changed_request.actual[-1]
        container = containers_by_name(draft.spec).get(container_name)
        if container is None or (container_name, resource) in vpa_managed:
            continue
        new_request = parse_quantity(container_requests(container).get(resource, "0"))
        if all(parse_quantity(value) == new_request for value in changed_request.actual):
            continue
        # One pod with a lower request is too little evidence to free capacity.
        is_proven = len(sample.replicas) > 1 or new_request < parse_quantity(highest_request)
        is_consistent = len(changed_request.actual) == 1 and is_proven
        if is_consistent and new_request == changed_request.declared:
            draft.replace_container(with_request(container, resource, highest_request))
            yield f"{resource} {format_quantity(resource, highest_request)} for container {container_name}"
        else:
            bounds = (format_quantity(resource, value) for value in (changed_request.actual[0], highest_request))
            actual_range_text = " to ".join(dict.fromkeys(bounds))
            draft.warn(
                f"container {container_name} requests {resource} {actual_range_text} in "
                f"existing pods but {format_quantity(resource, changed_request.declared)} in "
                f"their template; assuming that new pods request {format_quantity(resource, new_request)}"
            )


def _add_constraints(draft: PodDraft, sample: WorkloadSample, additions: AdmissionAdditions) -> Iterator[str]:
    spec = draft.spec
    tolerations = [toleration for toleration in sample.pod.spec.tolerations if toleration in additions.tolerations]
    tolerations += extended_resource_tolerations(spec) if additions.tolerates_extended_resources else ()
    for toleration in tolerations:
        if toleration not in spec.tolerations:
            spec = replace(spec, tolerations=(*spec.tolerations, toleration))
            yield f"a toleration for {toleration.key or 'all taints'}"
    for label_key, label_value in sorted(additions.node_selector):
        if label_key not in (selector := spec.node_selector or {}):
            spec = replace(spec, node_selector=selector | {label_key: label_value})
            yield f"nodeSelector {label_key}={label_value}"
    scheduler_name = additions.scheduler_name
    is_fargate_daemon = scheduler_name == FARGATE_SCHEDULER and is_daemon_set_pod(draft.pod)
    if scheduler_name and uses_default_scheduler(spec) and not is_fargate_daemon:
        spec = replace(spec, scheduler_name=scheduler_name)
        yield f"schedulerName {scheduler_name}"
    draft.spec = spec


def _warn_about_constraints(draft: PodDraft, sample: WorkloadSample, additions: AdmissionAdditions) -> None:
    if not additions.constraints:
        return
    missing = sample.injected_constraints - hard_constraints(draft.spec, is_pinned=is_daemon_set_pod(draft.pod))
    if constraint_names := sorted(additions.constraints.intersection(name for name, _ in missing)):
        draft.warn(
            f"a webhook probably added {', '.join(constraint_names)} to pod {sample.pod.name}; "
            "to simulate that for new pods, add the same to the manifest"
        )


def _note_changes(draft: PodDraft, sample: WorkloadSample, change_descriptions: list[str]) -> None:
    if change_descriptions:
        draft.note(
            f"admission added {', '.join(change_descriptions)}, learned from pod {sample.pod.name}. "
            "The template lacks this, so a webhook probably injects it. The requests in this report include it"
        )
