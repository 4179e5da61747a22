"""Redaction rules: the fields of each type that contain names."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.objects import (
    apps,
    autoscaling,
    constraints,
    containers,
    core,
    groups,
    karpenter,
    karpenter_labels,
    platforms,
    pod_volumes,
    resource,
    storage,
)
from kschedctl.objects import meta as m
from kschedctl.objects import node as n
from kschedctl.objects import pod as p
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand
from kschedctl.objects.kinds import BY_TYPE, kind_of
from kschedctl.objects.node_group_members import MACHINE_ANNOTATIONS
from kschedctl.objects.well_known import ZONE
from kschedctl.sources.kept_annotations import KEPT_ANNOTATIONS, NODE_SELECTOR_ANNOTATIONS
from kschedctl.sources.redaction.cluster_autoscaler import redact_command
from kschedctl.sources.redaction.names import Sort
from kschedctl.sources.redaction.rewriting import Rule, rewrite
from kschedctl.sources.redaction.scheduler_configuration import redact_aks_scheduler
from kschedctl.sources.redaction.values import (
    Scope,
    annotation_value,
    label_value,
    labels,
    node_name,
    object_name,
    scheduler_name,
    uid,
)
from kschedctl.sources.shape import ShapeError, decode

_DROPPED_ANNOTATIONS: Final = (
    "scheduler.alpha.kubernetes.io/",
    "argocd.argoproj.io/",
    "meta.helm.sh/",
    *MACHINE_ANNOTATIONS,
)
_COMPARISONS: Final = ("Gt", "Lt")
_DEFAULT_POOL: Final = "rbd"
_TIME: Final = re.compile(r"[0-9TZ:.+-]*")
_IQN: Final = "iqn.2001-01.example:"
"""The prefix that keeps a redacted iSCSI qualified name valid."""


def rewrite_object(obj: m.TopLevel, scope: Scope) -> m.TopLevel:
    """Return an object with all names in it replaced."""
    obj = rewrite(obj, scope, RULES)
    meta, kind = obj.metadata, BY_TYPE[type(obj)]
    namespace = scope.names.namespace(meta.namespace) if meta.namespace else ""
    name = object_name(kind, meta.name, scope)
    return replace(obj, metadata=replace(meta, name=name, namespace=namespace, uid=uid(meta.uid, scope)))


def _metadata(meta: m.ObjectMeta, scope: Scope) -> m.ObjectMeta:
    annotations = {
        key: annotation_value(key, value, scope)
        for key, value in meta.annotations.items()
        if key in NODE_SELECTOR_ANNOTATIONS
        or (key in KEPT_ANNOTATIONS and not key.startswith(_DROPPED_ANNOTATIONS))
    }
    return replace(meta, labels=labels(meta.labels, scope), annotations=annotations)


def _owner(owner: m.OwnerReference, scope: Scope) -> m.OwnerReference:
    name = object_name(kind_of(owner.api_version, owner.kind), owner.name, scope)
    return replace(owner, name=name, uid=uid(owner.uid, scope))


def _label_selector(selector: m.LabelSelector, scope: Scope) -> m.LabelSelector:
    expressions = tuple(
        replace(e, values=tuple(label_value(e.key, value, scope) for value in e.values))
        for e in selector.match_expressions
    )
    return replace(selector, match_labels=labels(selector.match_labels, scope), match_expressions=expressions)


def _node_selector_term(term: m.NodeSelectorTerm, scope: Scope) -> m.NodeSelectorTerm:
    for expression in term.match_expressions:
        if expression.operator in _COMPARISONS:
            scope.names.compared(expression.key)
    expressions = tuple(
        replace(e, values=tuple(label_value(e.key, value, scope) for value in e.values))
        for e in term.match_expressions
    )
    fields = tuple(
        replace(f, values=tuple(node_name(value, scope) for value in f.values)) for f in term.match_fields
    )
    return replace(term, match_expressions=expressions, match_fields=fields)


def _node_claim_requirement(
    requirement: karpenter.NodeClaimRequirement, scope: Scope
) -> karpenter.NodeClaimRequirement:
    if requirement.operator in karpenter_labels.BOUNDS:
        scope.names.compared(requirement.key)
    return replace(
        requirement, values=tuple(label_value(requirement.key, v, scope) for v in requirement.values)
    )


def _toleration(toleration: constraints.Toleration, scope: Scope) -> constraints.Toleration:
    if toleration.operator in _COMPARISONS:
        scope.names.compared(toleration.key)
    return replace(toleration, value=scope.names.value(toleration.key, toleration.value))


def _taint(taint: Any, scope: Scope) -> Any:
    return replace(taint, value=scope.names.value(taint.key, taint.value)) if taint.value else taint


def _pod_spec(spec: p.PodSpec, scope: Scope) -> p.PodSpec:
    selector = spec.node_selector
    return replace(
        spec,
        node_name=node_name(spec.node_name, scope),
        node_selector=None if selector is None else labels(selector, scope),
        scheduler_name=scheduler_name(spec.scheduler_name, scope),
        hostname="",
        subdomain="",
    )


def _workload_reference(reference: p.WorkloadReference, scope: Scope) -> p.WorkloadReference:
    name, group = (scope.names.local(scope.namespace, n) for n in (reference.name, reference.pod_group))
    return replace(reference, name=name, pod_group=group, pod_group_replica_key="")


def _template_reference(
    reference: groups.WorkloadTemplateReference, scope: Scope
) -> groups.WorkloadTemplateReference:
    name = scope.names.local(scope.namespace, reference.workload_name)
    return replace(reference, workload_name=name, template_name="", pod_group_template_name="")


def _workload_pod_group(group: groups.WorkloadPodGroup, scope: Scope) -> groups.WorkloadPodGroup:
    return replace(group, name=scope.names.local(scope.namespace, group.name))


def _ephemeral(source: pod_volumes.EphemeralVolumeSource, scope: Scope) -> pod_volumes.EphemeralVolumeSource:
    """Redact an ephemeral volume's claim template, or drop it if it is not a valid PVC."""
    try:
        claim = decode(source.volume_claim_template, storage.PersistentVolumeClaim)
    except ShapeError:
        return pod_volumes.EphemeralVolumeSource()
    rewritten = msgspec.json.encode(_template(rewrite(claim, scope, RULES), scope))
    return replace(source, volume_claim_template=msgspec.json.decode(rewritten))


def _images(names: Iterable[str], scope: Scope) -> tuple[str, ...]:
    return tuple(scope.names.image(name) for name in names)


def _affinity_term(term: constraints.PodAffinityTerm, scope: Scope) -> constraints.PodAffinityTerm:
    return replace(term, namespaces=tuple(map(scope.names.namespace, term.namespaces)))


def _claim_reference(reference: storage.ObjectReference, scope: Scope) -> storage.ObjectReference:
    inside = Scope(scope.names, reference.namespace or "default")
    return replace(
        reference,
        namespace=scope.names.namespace(reference.namespace),
        name=object_name(kind_of("v1", reference.kind or "PersistentVolumeClaim"), reference.name, inside),
        uid=uid(reference.uid, scope),
    )


def _consumer(consumer: resource.ResourceClaimConsumer, scope: Scope) -> resource.ResourceClaimConsumer:
    name = scope.names.local(scope.namespace, consumer.name)
    return replace(consumer, name=name, uid=uid(consumer.uid, scope))


def _pool(pool: str, scope: Scope) -> str:
    return scope.names.plain(Sort.POOL, pool)


def _taint_selector(selector: resource.DeviceTaintSelector, scope: Scope) -> resource.DeviceTaintSelector:
    return selector if selector.pool is None else replace(selector, pool=_pool(selector.pool, scope))


def _volume_id(disk: Any, scope: Scope) -> Any:
    return replace(disk, volume_id=scope.names.handle(disk.volume_id))


def _iqn(name: str, scope: Scope) -> str:
    return f"{_IQN}{scope.names.text(name)}" if name else ""


def _expression(value: Any, scope: Scope) -> Any:
    return replace(value, expression=scope.names.selector(value.expression))


def _attribute(attribute: resource.DeviceAttribute, scope: Scope) -> resource.DeviceAttribute:
    one, several = attribute.string_value, attribute.string_values
    return replace(
        attribute,
        string_value=None if one is None else scope.names.device_text(one),
        string_values=None if several is None else tuple(map(scope.names.device_text, several)),
    )


def _template(template: Any, _: Scope) -> Any:
    """Clear a template's identity, which the objects created from it do not inherit."""
    return replace(template, metadata=replace(template.metadata, name="", namespace="", uid=""))


def _pod_template(template: p.PodTemplateSpec, scope: Scope) -> Any:
    """Also drop the digest, which could confirm a guess about the original template."""
    return _template(replace(template, kschedctl_digest=""), scope)


def _stateful_set(spec: apps.StatefulSetSpec, scope: Scope) -> apps.StatefulSetSpec:
    """Replace the name of a claim template like that of a volume, because it becomes one."""
    claims = tuple(
        replace(
            claim, metadata=replace(claim.metadata, name=scope.names.text(claim.name), namespace="", uid="")
        )
        for claim in spec.volume_claim_templates
    )
    return replace(spec, service_name="", volume_claim_templates=claims)


RULES: Final[dict[type, Rule]] = {
    m.ObjectMeta: _metadata,
    m.OwnerReference: _owner,
    m.LabelSelector: _label_selector,
    m.NodeSelectorTerm: _node_selector_term,
    m.Condition: lambda condition, _: replace(condition, message=""),
    n.Taint: _taint,
    n.ContainerImage: lambda image, scope: replace(image, names=_images(image.names, scope)),
    p.PodSpec: _pod_spec,
    containers.Container: lambda container, scope: replace(
        container, image=scope.names.image(container.image)
    ),
    pod_volumes.ImageVolumeSource: lambda source, scope: replace(
        source, reference=scope.names.image(source.reference)
    ),
    constraints.Toleration: _toleration,
    constraints.PodAffinityTerm: _affinity_term,
    p.WorkloadReference: _workload_reference,
    pod_volumes.EphemeralVolumeSource: _ephemeral,
    core.ServiceSpec: lambda spec, scope: replace(
        spec, selector=None if spec.selector is None else labels(spec.selector, scope)
    ),
    core.RuntimeClassScheduling: lambda scheduling, scope: replace(
        scheduling, node_selector=labels(scheduling.node_selector, scope)
    ),
    core.PodDisruptionBudgetStatus: lambda status, scope: replace(
        status,
        disrupted_pods={
            scope.names.local(scope.namespace, name): time if _TIME.fullmatch(time) else ""
            for name, time in status.disrupted_pods.items()
        },
    ),
    apps.ReplicationControllerSpec: lambda spec, scope: replace(
        spec, selector=None if spec.selector is None else labels(spec.selector, scope)
    ),
    apps.StatefulSetSpec: _stateful_set,
    p.PodTemplateSpec: _pod_template,
    apps.JobTemplateSpec: _template,
    resource.ResourceClaimTemplateSpec: _template,
    storage.ObjectReference: _claim_reference,
    storage.CsiPersistentVolumeSource: lambda source, scope: replace(
        source, volume_handle=scope.names.handle(source.volume_handle)
    ),
    storage.TopologySelectorLabelRequirement: lambda requirement, scope: replace(
        requirement,
        values=tuple(label_value(requirement.key, value, scope) for value in requirement.values),
    ),
    storage.CsiNodeDriver: lambda driver, _: replace(driver, node_id=""),
    resource.ResourcePool: lambda pool, scope: replace(pool, name=_pool(pool.name, scope)),
    resource.DeviceTaint: _taint,
    resource.DeviceTaintSelector: _taint_selector,
    resource.DeviceAllocationResult: lambda result, scope: replace(result, pool=_pool(result.pool, scope)),
    resource.AllocatedDeviceStatus: lambda status, scope: replace(status, pool=_pool(status.pool, scope)),
    resource.ResourceClaimConsumer: _consumer,
    groups.WorkloadTemplateReference: _template_reference,
    groups.WorkloadPodGroup: _workload_pod_group,
    containers.ContainerPort: lambda port, scope: replace(port, host_ip=scope.names.address(port.host_ip)),
    pod_volumes.GcePersistentDisk: lambda disk, scope: replace(
        disk, pd_name=scope.names.handle(disk.pd_name)
    ),
    pod_volumes.AwsElasticBlockStore: _volume_id,
    pod_volumes.AzureDisk: lambda disk, scope: replace(disk, disk_uri=scope.names.handle(disk.disk_uri)),
    pod_volumes.Cinder: _volume_id,
    pod_volumes.PortworxVolume: _volume_id,
    pod_volumes.Iscsi: lambda disk, scope: replace(disk, iqn=_iqn(disk.iqn, scope)),
    pod_volumes.Rbd: lambda disk, scope: replace(
        disk, pool=disk.pool if disk.pool == _DEFAULT_POOL else scope.names.text(disk.pool)
    ),
    resource.CelSelector: _expression,
    resource.DerivedAttribute: _expression,
    resource.DeviceAttribute: _attribute,
    apps.StatefulSetStatus: lambda status, scope: replace(
        status, update_revision=label_value("controller-revision-hash", status.update_revision, scope)
    ),
    autoscaling.AutoscalerTarget: lambda target, scope: replace(
        target, name=scope.names.local(scope.namespace, target.name)
    ),
    platforms.OpenShiftSchedulerSpec: lambda spec, scope: replace(
        spec,
        default_node_selector=annotation_value(
            platforms.OPENSHIFT.selector_annotation, spec.default_node_selector, scope
        ),
    ),
    AutoscalerCommand: redact_command,
    platforms.AksSchedulerSpec: redact_aks_scheduler,
    karpenter.NodeClaimTemplate: _template,
    karpenter.NodeClaimRequirement: _node_claim_requirement,
    karpenter.Ec2Subnet: lambda subnet, scope: replace(
        subnet,
        zone=label_value(ZONE, subnet.zone, scope),
        zone_id=label_value(karpenter_labels.ZONE_ID, subnet.zone_id, scope),
    ),
}
"""The redaction rule for each type."""
