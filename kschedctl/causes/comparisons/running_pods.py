"""Compare what a running pod got from its classes and its namespace with what those give today."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from typing import Any, Final

from msgspec import to_builtins

from kschedctl.admission.defaults import DEFAULT_CLASS_ANNOTATION
from kschedctl.admission.quota import missing_required_resources
from kschedctl.admission.refused_fields import containers_by_path
from kschedctl.causes.comparisons.volumes import compare_allowed_topologies
from kschedctl.causes.inherited import inherited_fields
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.core import LimitRange, PriorityClass, ResourceQuota, RuntimeClass
from kschedctl.objects.json_patch import to_document, value_at
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.mismatch import POD_SPEC, Mismatch, field_of, missing_object
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_requests import pod_requests
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.report_object import Setting
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import ZONE
from kschedctl.scheduler.volumes.claims import claim_class_name
from kschedctl.simulation.store import Store
from kschedctl.workloads.replacement_pods import controller_template_spec

_MAX_WITNESSES: Final = 20
"""The pods of one workload differ only in their nodes and PVCs."""


def compare_running_pods(
    running: Sequence[Pod], workload: TopLevel, template: PodSpec, cluster: Store
) -> list[Mismatch]:
    """Return the comparisons with classes and namespace rules that the `running` pods of a workload fail."""
    pods = running[:_MAX_WITNESSES]
    if not pods:
        return []
    return [
        *_compare_storage_classes(pods, workload, cluster),
        *_compare_inherited(pods[0], controller_template_spec(pods[0], cluster.find) or template, cluster),
        *_compare_quotas(pods[0], cluster),
        *_compare_priority_class(pods, template, cluster),
    ]


def _compare_inherited(pod: Pod, template: PodSpec, cluster: Store) -> Iterator[Mismatch]:
    """Compare what a pod got from its RuntimeClass and LimitRanges with what they give today."""
    document = to_document(pod)
    fields = list(inherited_fields(template, pod.namespace, cluster))
    names = [container.name for container in template.all_containers]
    has_same_containers = [container.name for container in pod.spec.all_containers] == names
    for field in {field.path: field for field in reversed(fields)}.values():
        value = value_at(document, field.path)
        is_default = "/resources/" in field.path
        if not (_is_same(value, field.value) or (is_default and (value is None or not has_same_containers))):
            yield Mismatch(Setting(path=field.path), field.usual_source or field.source, required=value)
    if has_same_containers:
        yield from _lost_defaults(pod, template, {field.path for field in fields}, cluster)
    runtime_class = cluster.find(RuntimeClass, template.runtime_class_name or "")
    today = runtime_class.scheduling.node_selector if runtime_class and runtime_class.scheduling else {}
    selector = pod.spec.node_selector or {}
    if runtime_class:
        yield from _lost_tolerations(pod, template, runtime_class)
    if runtime_class and not today.keys() <= selector.keys():  # a key may have been renamed
        for key in sorted(selector.keys() - today.keys() - (template.node_selector or {}).keys()):
            has = field_of(runtime_class, "scheduling", "nodeSelector", key)
            yield Mismatch(field_of(POD_SPEC, "nodeSelector", key), has, key, required=selector[key])


def _lost_tolerations(pod: Pod, template: PodSpec, runtime_class: RuntimeClass) -> Iterator[Mismatch]:
    """Yield the tolerations of a RuntimeClass, if a pod has others than it and the template explain."""
    if runtime_class.scheduling is None:
        return
    explained = {toleration.key for toleration in template.tolerations}.union(pod_requests(pod.spec))
    added = [
        toleration
        for toleration in pod.spec.tolerations
        if toleration in runtime_class.scheduling.tolerations
        or not (toleration.key in explained or toleration.key.startswith("node.kubernetes.io/"))
    ]
    if any(toleration not in runtime_class.scheduling.tolerations for toleration in added):
        has = field_of(runtime_class, "scheduling", "tolerations")
        yield Mismatch(field_of(POD_SPEC, "tolerations"), has, required=to_builtins(added))


def _lost_defaults(pod: Pod, template: PodSpec, inherited_paths: Container[str], cluster: Store) -> Iterator[Mismatch]:
    """Yield the requests and limits that a LimitRange gave a pod, and no longer gives."""
    limit_ranges = [limit_range for limit_range in cluster.all(LimitRange) if limit_range.namespace == pod.namespace]
    if len(limit_ranges) != 1:  # nothing tells which one did
        return
    items = limit_ranges[0].spec.limits
    index = next((index for index, item in enumerate(items) if item.type == "Container"), None)
    pairs = zip(containers_by_path(template).items(), containers_by_path(pod.spec).values(), strict=False)
    for (path, written), container in pairs:
        for side, field in (("limits", "default"), ("requests", "defaultRequest")):
            for name, amount in getattr(container.resources, side).items():
                needs = field_of(Setting(path=path), "resources", side, name)
                is_written = name in written.resources.limits or name in getattr(written.resources, side)
                if is_written or needs.path in inherited_paths:
                    continue
                if index is None:
                    yield Mismatch(needs, field_of(limit_ranges[0], "spec", "limits"), name)
                else:
                    has = field_of(limit_ranges[0], "spec", "limits", index, field, name)
                    yield Mismatch(needs, has, name, required=amount)


def _is_same(value: Any, other: Any) -> bool:
    """The API server rewrites quantities in their canonical form."""
    try:
        return bool(value == other or (value is not None and parse_quantity(value) == parse_quantity(other)))
    except QuantityError:
        return False


def _compare_quotas(pod: Pod, cluster: Store) -> Iterator[Mismatch]:
    for quota in (quota for quota in cluster.all(ResourceQuota) if quota.namespace == pod.namespace):
        for entry, _ in missing_required_resources(quota, pod.spec):
            yield Mismatch(None, field_of(quota, "spec", "hard", entry), entry, required=None)


def _compare_priority_class(pods: Sequence[Pod], template: PodSpec, cluster: Store) -> Iterator[Mismatch]:
    name = template.priority_class_name
    pod = next((pod for pod in pods if pod.spec.priority_class_name == name), None)
    known = [priority_class.name for priority_class in cluster.all(PriorityClass)]
    is_whole_list = any(known_name.startswith("system-") for known_name in known)  # every cluster has those
    if name and pod and pod.spec.priority is not None and is_whole_list and name not in known:
        fields = {"value": pod.spec.priority, "preemptionPolicy": pod.spec.preemption_policy}
        header = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": name}}
        manifest = {**header, **{key: value for key, value in fields.items() if value is not None}}
        yield Mismatch(field_of(POD_SPEC, "priorityClassName"), missing_object(PriorityClass, name), required=manifest)


def _compare_storage_classes(pods: Sequence[Pod], workload: TopLevel, cluster: Store) -> Iterator[Mismatch]:
    """Compare the classes of a StatefulSet's PVCs with the default, and with the nodes of their pods."""
    templates = workload.spec.volume_claim_templates if isinstance(workload, StatefulSet) else ()
    classes = cluster.all(StorageClass)
    has_default = any(other.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION) == "true" for other in classes)
    for template in templates:
        claims = (cluster.find(PersistentVolumeClaim, f"{template.name}-{pod.name}", pod.namespace) for pod in pods)
        storage_class = next((cluster.find(StorageClass, claim_class_name(claim)) for claim in claims if claim), None)
        if storage_class is None:
            continue
        if template.spec.storage_class_name is None and not has_default:
            has = field_of(storage_class, "metadata", "annotations", DEFAULT_CLASS_ANNOTATION)
            yield Mismatch(None, has, required="true")
        nodes = list(filter(None, (cluster.find(Node, pod.spec.node_name) for pod in pods)))
        failed = (mismatch for node in nodes for mismatch in compare_allowed_topologies(storage_class, node))
        for rule, key in dict.fromkeys((mismatch.needs, mismatch.key) for mismatch in failed):
            if rule is not None:
                yield from _earlier_topology(storage_class, rule, key, nodes)


def _earlier_topology(
    storage_class: StorageClass, rule: Setting, key: str, nodes: Sequence[Node]
) -> Iterator[Mismatch]:
    """Yield the key or the values with which a rule of allowedTopologies allowed the `nodes` of running pods."""
    values = sorted(filter(None, (node.metadata.labels.get(key) for node in nodes)))
    if not values:  # the nodes may have lost the label
        return
    has = field_of(rule, "values")
    allowed = value_at(to_document(storage_class), has.path) or ()
    keys = {name for node in nodes for name, value in node.metadata.labels.items() if value in allowed}
    if keys and key not in keys:  # the values are those of another label
        yield Mismatch(None, field_of(rule, "key"), key, required=ZONE if ZONE in keys else min(keys))
    else:
        yield Mismatch(None, has, key, required=list(dict.fromkeys([*allowed, *values])))
