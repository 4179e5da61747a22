"""Both sides of what keeps a workload waiting, from its queue label through the queues to a flavor."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import UNSET, UnsetType

from kschedctl.control_plane.admission.refused_fields import resource_setting
from kschedctl.control_plane.kueue.manager import QueueManager
from kschedctl.control_plane.kueue.waiting import FlavorMismatch, Shortage, WaitCode
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.objects.core import Namespace
from kschedctl.objects.kueue import QUEUE_LABEL, ClusterQueue, LocalQueue, ResourceFlavor
from kschedctl.objects.patches.json_patch import to_document, value_at
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.reporting.mismatch import (
    REPLICAS,
    Labels,
    Mismatch,
    compare_node_selection,
    compare_taints,
    field_of,
    missing_object,
    total_distance,
)
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.text.similar_names import is_similar


def wait_mismatches(manager: QueueManager, workload: WorkloadInfo, labels: Setting) -> Iterator[Mismatch]:
    """Yield the comparisons that a waiting workload fails. `labels` is the field that holds its queue label."""
    source = workload.source
    label = field_of(labels, QUEUE_LABEL)
    code = workload.waiting.code
    if code is WaitCode.DEACTIVATED:
        yield Mismatch(None, field_of(source, "spec", "active"))
    elif (local_queue := manager.local_queue(source)) is None:
        yield Mismatch(label, missing_object(LocalQueue, source.spec.queue_name, source.namespace))
    elif code is WaitCode.LOCAL_QUEUE_INACTIVE:
        yield Mismatch(label, field_of(local_queue, "spec", "stopPolicy"), required="None")
    elif (queue := manager.objects.find(ClusterQueue, workload.cluster_queue)) is None:
        yield Mismatch(
            field_of(local_queue, "spec", "clusterQueue"), missing_object(ClusterQueue, workload.cluster_queue)
        )
    elif code is WaitCode.CLUSTER_QUEUE_INACTIVE:
        yield from _inactive_queue(manager, queue)
    elif code is WaitCode.NAMESPACE_MISMATCH:
        namespace = manager.objects.find(Namespace, source.namespace)
        values = {**(namespace.metadata.labels if namespace else {}), "kubernetes.io/metadata.name": source.namespace}
        has = Labels(values, field_of(missing_object(Namespace, source.namespace), "metadata", "labels"))
        yield from has.compare_selector(queue.spec.namespace_selector, field_of(queue, "spec", "namespaceSelector"))
    elif code is WaitCode.BEHIND_HEAD:
        yield Mismatch(label, field_of(queue, "spec", "queueingStrategy"))
    elif code is WaitCode.ENDLESS_PREEMPTION:
        yield Mismatch(label, field_of(queue, "spec", "preemption"))
    else:
        yield from _pod_set_mismatches(manager, workload, queue)


def _inactive_queue(manager: QueueManager, queue: ClusterQueue) -> Iterator[Mismatch]:
    if queue.spec.stop_policy != "None":
        yield Mismatch(None, field_of(queue, "spec", "stopPolicy"), required="None")
    for index, group in enumerate(queue.spec.resource_groups):
        for position, flavor in enumerate(group.flavors):
            if flavor.name not in manager.flavors:
                needs = field_of(queue, "spec", "resourceGroups", index, "flavors", position, "name")
                yield Mismatch(needs, missing_object(ResourceFlavor, flavor.name))


def _pod_set_mismatches(manager: QueueManager, workload: WorkloadInfo, queue: ClusterQueue) -> Iterator[Mismatch]:
    waiting = workload.waiting
    pod_set = next((pod_set for pod_set in workload.pod_sets if pod_set.name == waiting.pod_set), None)
    if pod_set is None:
        return
    spec = pod_set.spec
    if waiting.code is WaitCode.UNCOVERED_RESOURCE:
        groups = queue.spec.resource_groups
        similar = (
            i
            for i, group in enumerate(groups)
            if any(is_similar(resource, waiting.detail) for resource in group.covered_resources)
        )
        index = next(similar, 0 if len(groups) == 1 else None)
        has = field_of(queue, "spec", "resourceGroups", *(() if index is None else (index, "coveredResources")))
        total = sum(other.requests.get(waiting.detail, 0) * other.count for other in workload.pod_sets)
        yield Mismatch(_request(spec, waiting.detail), has, waiting.detail, demand=_quantity(waiting.detail, total))
    shortages = [problem for problem in waiting.problems if isinstance(problem, Shortage)]
    for shortage in sorted(shortages, key=lambda shortage: shortage.is_maximum):
        fields = [] if shortage.resource == "pods" else [_request(spec, shortage.resource)]
        fits_one_pod = pod_set.requests.get(shortage.resource, 1) <= shortage.available
        needs, *via = [REPLICAS, *fields] if fits_one_pod else [*fields, REPLICAS]
        has, *limits = _quota_fields(queue, shortage)
        required = _sufficient_quota(queue, has, shortage)
        is_divisible = waiting.code is WaitCode.EXCEEDS_MAXIMUM and shortage.is_maximum and len(workload.pod_sets) <= 1
        fitting = shortage.available * pod_set.count // shortage.requested if is_divisible else 0
        yield Mismatch(needs, has, shortage.resource, required=required, via=(*via, *limits), fitting_pods=fitting)
        for limit in limits:
            yield Mismatch(needs, limit, shortage.resource, required=_sufficient_quota(queue, limit, shortage))
    unfit = (manager.flavors[problem.flavor] for problem in waiting.problems if isinstance(problem, FlavorMismatch))
    for mismatches in sorted((_compare_flavor(spec, flavor) for flavor in unfit), key=total_distance):
        yield from mismatches


def _quantity(resource: str, amount: int) -> str:
    if resource == "cpu":
        return str(parse_quantity(f"{amount}m"))
    return str(parse_quantity(amount if amount % 2**20 else f"{amount // 2**20}Mi"))


def _sufficient_quota(queue: ClusterQueue, field: Setting, shortage: Shortage) -> str | UnsetType:
    if not field.path.endswith(("/nominalQuota", "/borrowingLimit")):
        return UNSET
    quota = parse_quantity(value_at(to_document(queue), field.path) or 0)
    lacking = shortage.requested - shortage.available
    if shortage.resource == "cpu":
        return str(quota + parse_quantity(f"{lacking}m"))
    return str(quota + parse_quantity(lacking) if quota == parse_quantity(quota.value()) else quota.value() + lacking)


def _request(spec: PodSpec, resource: str) -> Setting:
    has_request = any(resource in container.resources.requests for container in spec.all_containers)
    has_limit = any(resource in container.resources.limits for container in spec.all_containers)
    return resource_setting(
        spec, "limits" if has_limit and ("/" in resource or not has_request) else "requests", resource
    )


def _quota_fields(queue: ClusterQueue, shortage: Shortage) -> list[Setting]:
    """Return the quota of a flavor and a resource, and what limits borrowing more."""
    for index, group in enumerate(queue.spec.resource_groups):
        for position, flavor in enumerate(group.flavors):
            if flavor.name != shortage.flavor or shortage.resource not in group.covered_resources:
                continue
            resources = field_of(queue, "spec", "resourceGroups", index, "flavors", position, "resources")
            for entry, quota in enumerate(flavor.resources):
                if quota.name == shortage.resource:
                    names = ["nominalQuota", *["borrowingLimit"] * (quota.borrowing_limit is not None)]
                    return [field_of(resources, entry, name) for name in names]
            return [resources]
    return [field_of(queue, "spec", "resourceGroups")]


class _FlavorLabels(Labels, frozen=True):
    """A flavor's node labels. Kueue ignores requirements on other keys."""

    def compare(self, requirement: Requirement, needs: Setting) -> Iterator[Mismatch]:
        if requirement.key in self.values:
            yield from Labels.compare(self, requirement, needs)


def _compare_flavor(spec: PodSpec, flavor: ResourceFlavor) -> list[Mismatch]:
    taints_field = field_of(flavor, "spec", "nodeTaints")
    return [
        *compare_taints(flavor.spec.node_taints, taints_field, (*spec.tolerations, *flavor.spec.tolerations)),
        *compare_node_selection(spec, _FlavorLabels(flavor.spec.node_labels, field_of(flavor, "spec", "nodeLabels"))),
    ]
