"""Check whether a container or a label that a webhook adds to other pods would stop the new ones."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.quota import matches_scopes, missing_required_resources, pod_usage
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import containers_by_name
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import selecting_webhooks
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.replica_sets import template_changed
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.findings.checks.mutations import MUTATION_UNKNOWN
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.subjects import ClusterInput, CreatedPods
from kschedctl.diagnosis.findings.wording import listed, title_of
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.extensions import MutatingWebhookConfiguration
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.manifest_spec import dry_run_of
from kschedctl.objects.pods.pod_requests import CPU, MEMORY, pod_requests
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.selectors import Selector, lenient_selector
from kschedctl.products.sidecar_injectors import INJECTED_CONTAINERS
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.store import Store

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.mutation.injected_containers import Injection
    from kschedctl.objects.constraints import PodAffinityTerm
    from kschedctl.objects.pod import Pod, PodSpec, PodTemplateSpec
    from kschedctl.simulation.session import Session


@runs_on(CreatedPods)
def possible_injections(created: CreatedPods) -> Iterator[Finding]:
    """Name each webhook that receives a new pod and whose container, seen on another pod, would not be accepted."""
    session = created.session
    store = created.session.cluster.objects
    if not (created.pods and store.all(MutatingWebhookConfiguration)):
        return
    counts = Counter(record.pod_class.index for record in created.pods)
    for record in {record.pod_class.index: record for record in created.pods}.values():
        pod = record.pod
        source = record.pod.source
        if source is None or pod.metadata.creation_timestamp or dry_run_of(source.spec):
            continue
        webhooks = {configuration for configuration, _ in selecting_webhooks(store, pod.namespace, pod.labels)}
        for injection in created.cluster.cached(_injections) if webhooks else ():
            if injection.container.name in containers_by_name(pod.spec) or not webhooks.issuperset(injection.webhooks):
                continue
            workload = root_owner(pod, store)
            obstacle = _obstacle(session, pod, source, injection, counts[record.pod_class.index])
            if obstacle and not _has_uninjected_pods(created, workload):
                yield MUTATION_UNKNOWN.finding(
                    f"webhook {' or '.join(injection.webhooks)} may add container {injection.container.name} to "
                    f"the pods of {title_of(workload)}",
                    [workload],
                    evidence=[
                        f"It receives these pods, and injected that container into {injection.pod.full_name}.",
                        f"If it does so here, {obstacle}.",
                    ],
                )


@runs_on(CreatedPods)
def injected_labels(created: CreatedPods) -> Iterator[Finding]:
    """Name the new pods that a hard rule would select only by a label which a webhook gave to their predecessors."""
    objects = created.session.cluster.objects
    if not (created.pods and objects.all(MutatingWebhookConfiguration)):
        return
    loaded = loaded_records(created.session.autoscaling.loaded).store
    for pod in {record.pod_class.index: record.pod for record in created.pods}.values():
        workload = root_owner(pod, objects)
        if not (added := _added_labels(loaded, workload, pod)):
            continue
        selectors = (*created.cluster.cached(_anti_affinities).get(pod.namespace, ()), *_hard_selectors(pod.spec))
        for selector in selectors:
            if selector.matches(added | dict(pod.labels)) and not selector.matches(pod.labels):
                keys = listed(sorted(added.keys() & {each.key for each in selector.requirements}))
                yield MUTATION_UNKNOWN.finding(
                    f"a webhook may add the label {keys} to the pods of {title_of(workload)}",
                    [workload],
                    evidence=["Its running pods have it, and an anti-affinity or a spread constraint selects it."],
                )
                break


def _added_labels(loaded: Store, key: WorkloadKey, pod: AdmittedPod) -> dict[str, str]:
    """Return the labels that all running pods of a workload have, but neither their template nor the new pod."""
    running = loaded.descendant_pods(key)
    if not running or (owner := loaded.ownership.workload(loaded.ownership.owner_chain(running[0])[0])) is None:
        return {}
    known_keys = {*pod_template(owner).metadata.labels, *pod.labels}
    labels = (item for item in running[0].metadata.labels.items() if item[0] not in known_keys)
    return {name: value for name, value in labels if all(each.metadata.labels.get(name) == value for each in running)}


def _anti_affinities(cluster: ClusterInput) -> dict[str, list[Selector]]:
    specs = ((obj.namespace, obj.spec.template.spec) for obj in cluster.objects if isinstance(obj, ROLLOUT_KINDS))
    pairs = (
        (each, lenient_selector(term.label_selector))
        for namespace, spec in specs
        for term in _anti_affinity_terms(spec)
        for each in term.namespaces or (namespace,)
    )
    return group_pairs(pairs)


def _anti_affinity_terms(spec: PodSpec) -> tuple[PodAffinityTerm, ...]:
    return spec.affinity.pod_anti_affinity.required if spec.affinity and spec.affinity.pod_anti_affinity else ()


def _hard_selectors(spec: PodSpec) -> list[Selector]:
    spreads = (each for each in spec.topology_spread_constraints if each.when_unsatisfiable == "DoNotSchedule")
    selectors = [term.label_selector for term in _anti_affinity_terms(spec)]
    return list(map(lenient_selector, (*selectors, *(each.label_selector for each in spreads))))


def _injections(cluster: ClusterInput) -> list[Injection]:
    """Leave out the well-known injectors, for which labels and annotations show whether they apply."""
    from kschedctl.control_plane.scheduler.cache.mutation.injected_containers import observed_injections

    return [
        injection
        for injection in observed_injections(cluster.objects)
        if injection.container.name not in INJECTED_CONTAINERS
    ]


def _has_uninjected_pods(created: CreatedPods, workload: WorkloadKey) -> bool:
    """Return whether the webhook has already let pods of this template pass, whatever their images."""
    loaded = created.session.autoscaling.loaded
    store = loaded.cached(Store, lambda: Store(loaded.objects))
    for manifest in created.manifests:
        if isinstance(manifest, ROLLOUT_KINDS) and workload_key(manifest) == workload:
            live = store.find(type(manifest), manifest.name, manifest.namespace)
            if live is None or template_changed(
                *(_without_images(revision.spec.template) for revision in (live, manifest))
            ):
                return False
    return bool(store.descendant_pods(workload))


def _without_images(template: PodTemplateSpec) -> PodTemplateSpec:
    containers = tuple(replace(container, image="") for container in template.spec.containers)
    return replace(template, spec=replace(template.spec, containers=containers))


def _obstacle(session: Session, pod: AdmittedPod, source: Pod, injection: Injection, count: int) -> str:
    """Say what would stop `count` such pods if they had the container, or return ""."""
    container = injection.container
    spec = source.spec
    if container in injection.pod.spec.init_containers:
        spec = replace(spec, init_containers=(*spec.init_containers, container))
    else:
        spec = replace(spec, containers=(*spec.containers, container))
    injected = session.admit_for_evaluation(replace(source, spec=spec))
    if not isinstance(injected, AdmittedPod):
        return f"admission rejects them: {injected}"
    for quota in session.quotas.quotas_in(pod.namespace):
        if not matches_scopes(quota, injected):
            continue
        if missing := [entry for entry, _ in missing_required_resources(quota, injected.spec)]:
            return f"ResourceQuota {quota.name} rejects them, as that container lacks {', '.join(missing)}"
        used = session.quotas.used(quota)
        for entry, hard in quota.spec.hard.items():
            extra = (pod_usage(entry, injected.spec) - pod_usage(entry, pod.spec)).nano
            if extra > 0 and used[entry].nano + extra * count > parse_quantity(hard).nano:
                return f"they exceed {entry} of ResourceQuota {quota.name}"
    state = session.cluster
    before = pod_requests(pod.spec)
    after = pod_requests(injected.spec)
    for resource in (CPU, MEMORY):
        extra_amount = after.get(resource, ZERO) - before.get(resource, ZERO)
        if extra := extra_amount.nano // (10**6 if resource == CPU else 10**9):
            column = list(state.resources.names).index(resource)
            free = (state.nodes.allocatable[:, column] - state.usage.requested[:, column]).clip(0)
            if int((free // extra).sum()) < count:
                return f"the nodes lack the {resource} for it"
    return ""
