"""Detect edits to classes and namespace rules, by comparing what running pods got with what new pods would get.

Suppose that a template sets no cpu request, its running pods request `100m`, and the LimitRange's default is `100`.
The default must have been `100m` when those pods were admitted.

Each finding is a `Mismatch` whose `has` is the edited field, here in the LimitRange, and whose `needs` is the pod's
field, if one is involved. `required` is the earlier value, or None if the field did not exist.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from typing import Any, Final

from msgspec import to_builtins

from kschedctl.control_plane.admission.defaults import DEFAULT_CLASS_ANNOTATION
from kschedctl.control_plane.admission.quota import missing_required_resources
from kschedctl.control_plane.admission.refused_fields import containers_by_path
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name
from kschedctl.control_plane.workloads.replacement_pods import controller_template_spec
from kschedctl.diagnosis.causes.comparisons.volumes import compare_allowed_topologies
from kschedctl.diagnosis.causes.inherited import inherited_fields
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.core import LimitRange, PriorityClass, ResourceQuota, RuntimeClass
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import to_document, value_at
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.reporting.mismatch import POD_SPEC, Mismatch, field_of, missing_object
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.store import Store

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
    """Yield the fields of the RuntimeClass and LimitRanges that no longer give what a running pod got from them."""
    pod_document = to_document(pod)
    inherited_today = {field.path: field for field in inherited_fields(template, pod.namespace, cluster)}
    # Paths address containers by index, so they are not comparable if admission has injected a container.
    template_containers = [container.name for container in template.all_containers]
    has_same_containers = [container.name for container in pod.spec.all_containers] == template_containers
    for path, field in reversed(inherited_today.items()):
        pod_value = value_at(pod_document, path)
        is_from_limit_range = "/resources/" in path
        if is_from_limit_range and (pod_value is None or not has_same_containers):
            continue
        if not _is_same_value(pod_value, field.value):
            yield Mismatch(Setting(path=path), field.usual_source or field.source, required=pod_value)
    if has_same_containers:
        yield from _lost_defaults(pod, template, inherited_today.keys(), cluster)
    runtime_class = cluster.find(RuntimeClass, template.runtime_class_name or "")
    if runtime_class is not None:
        yield from _lost_tolerations(pod, template, runtime_class)
        yield from _renamed_selector_keys(pod, template, runtime_class)


def _renamed_selector_keys(pod: Pod, template: PodSpec, runtime_class: RuntimeClass) -> Iterator[Mismatch]:
    """Yield the nodeSelector entries that a RuntimeClass seems to have had before one of its keys was renamed.

    The sign is that the class has a key that the pod lacks, while the pod has keys that neither the class nor the
    template explains.
    """
    class_keys = set(runtime_class.scheduling.node_selector if runtime_class.scheduling else ())
    pod_selector = pod.spec.node_selector or {}
    if class_keys.issubset(pod_selector):
        return
    unexplained_keys = set(pod_selector) - class_keys - set(template.node_selector or ())
    for key in sorted(unexplained_keys):
        has = field_of(runtime_class, "scheduling", "nodeSelector", key)
        yield Mismatch(field_of(POD_SPEC, "nodeSelector", key), has, key, required=pod_selector[key])


def _lost_tolerations(pod: Pod, template: PodSpec, runtime_class: RuntimeClass) -> Iterator[Mismatch]:
    """Yield a RuntimeClass's earlier list of tolerations, if a running pod has one that nothing explains today."""
    if runtime_class.scheduling is None:
        return
    class_tolerations = runtime_class.scheduling.tolerations
    # Admission adds tolerations for the extended resources that a pod requests, and for node conditions.
    explained_keys = {toleration.key for toleration in template.tolerations}.union(pod_requests(pod.spec))
    from_class = []
    for toleration in pod.spec.tolerations:
        has_other_source = toleration.key in explained_keys or toleration.key.startswith("node.kubernetes.io/")
        if toleration in class_tolerations or not has_other_source:
            from_class.append(toleration)
    if any(toleration not in class_tolerations for toleration in from_class):
        has = field_of(runtime_class, "scheduling", "tolerations")
        yield Mismatch(field_of(POD_SPEC, "tolerations"), has, required=to_builtins(from_class))


def _lost_defaults(pod: Pod, template: PodSpec, inherited_paths: Container[str], cluster: Store) -> Iterator[Mismatch]:
    """Yield the defaults that a LimitRange gave a running pod, and no longer has.

    They are the pod's requests and limits that are neither in its template nor among today's `inherited_paths`.
    """
    limit_ranges = [limit_range for limit_range in cluster.all(LimitRange) if limit_range.namespace == pod.namespace]
    if len(limit_ranges) != 1:  # Nothing shows which of several LimitRanges had the default.
        return
    items_field = field_of(limit_ranges[0], "spec", "limits")
    item_types = [item.type for item in limit_ranges[0].spec.limits]
    pod_containers = containers_by_path(pod.spec).values()
    for (path, written), admitted in zip(containers_by_path(template).items(), pod_containers, strict=False):
        for section, default_name in (("limits", "default"), ("requests", "defaultRequest")):
            # A written limit also explains a request, because the request defaults to the limit.
            written_resources = {*written.resources.limits, *getattr(written.resources, section)}
            for resource, amount in getattr(admitted.resources, section).items():
                needs = field_of(Setting(path=path), "resources", section, resource)
                if resource in written_resources or needs.path in inherited_paths:
                    continue
                if "Container" in item_types:
                    has = field_of(items_field, item_types.index("Container"), default_name, resource)
                    yield Mismatch(needs, has, resource, required=amount)
                else:
                    yield Mismatch(needs, items_field, resource)


def _is_same_value(value: Any, other: Any) -> bool:
    """Return whether two values are equal, also as quantities: the API server rewrites `0.5` as `500m`."""
    try:
        return bool(value == other or (value is not None and parse_quantity(value) == parse_quantity(other)))
    except QuantityError:
        return False


def _compare_quotas(pod: Pod, cluster: Store) -> Iterator[Mismatch]:
    """Yield the ResourceQuota entries that must be new, since they require a request or limit that the pod lacks."""
    for quota in (quota for quota in cluster.all(ResourceQuota) if quota.namespace == pod.namespace):
        for entry, _ in missing_required_resources(quota, pod.spec):
            yield Mismatch(None, field_of(quota, "spec", "hard", entry), entry, required=None)


def _compare_priority_class(pods: Sequence[Pod], template: PodSpec, cluster: Store) -> Iterator[Mismatch]:
    """If the template's PriorityClass was deleted, yield a mismatch with its manifest, rebuilt from a running pod."""
    name = template.priority_class_name
    existing_names = [priority_class.name for priority_class in cluster.all(PriorityClass)]
    # Every cluster has the system classes. Without them, the input may simply omit PriorityClasses.
    is_list_complete = any(existing_name.startswith("system-") for existing_name in existing_names)
    if not name or name in existing_names or not is_list_complete:
        return
    pod = next((pod for pod in pods if pod.spec.priority_class_name == name), None)
    if pod is None or pod.spec.priority is None:
        return
    manifest = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": pod.spec.priority,
    }
    if pod.spec.preemption_policy is not None:
        manifest["preemptionPolicy"] = pod.spec.preemption_policy
    yield Mismatch(field_of(POD_SPEC, "priorityClassName"), missing_object(PriorityClass, name), required=manifest)


def _compare_storage_classes(pods: Sequence[Pod], workload: TopLevel, cluster: Store) -> Iterator[Mismatch]:
    """Yield the edits to StorageClasses that the PVCs of a StatefulSet's running pods reveal.

    A class has lost its default annotation if a PVC got the class without naming it, and no class is the default now.
    Its allowedTopologies have changed if they exclude a node on which one of the pods runs.
    """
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
    """Yield how an allowedTopologies `rule` for the label `key` must have read to allow the `nodes` of running pods.

    If the nodes have the rule's values only under another label, the rule's key was edited. Otherwise, the nodes'
    values were removed from the rule.
    """
    node_values = sorted(filter(None, (node.metadata.labels.get(key) for node in nodes)))
    if not node_values:  # The nodes may have lost the label, and then the class is not at fault.
        return
    values_field = field_of(rule, "values")
    allowed = value_at(to_document(storage_class), values_field.path) or ()
    matching_keys = {name for node in nodes for name, value in node.metadata.labels.items() if value in allowed}
    if matching_keys and key not in matching_keys:
        earlier_key = ZONE if ZONE in matching_keys else min(matching_keys)
        yield Mismatch(None, field_of(rule, "key"), key, required=earlier_key)
    else:
        yield Mismatch(None, values_field, key, required=list(dict.fromkeys([*allowed, *node_values])))
