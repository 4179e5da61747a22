"""Redaction rules: the fields of each type that contain names."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.objects import (
    apps,
    constraints,
    containers,
    core,
    dra,
    events,
    extensions,
    karpenter,
    karpenter_labels,
    platforms,
    pod_groups,
    pod_volumes,
    storage,
    workload_autoscalers,
)
from kschedctl.objects import meta as m
from kschedctl.objects import node as n
from kschedctl.objects import pod as p
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand
from kschedctl.objects.kinds import KIND_BY_TYPE, kind_of
from kschedctl.objects.node_group_members import MACHINE_ANNOTATIONS
from kschedctl.objects.well_known import ZONE
from kschedctl.products.platforms import OPENSHIFT
from kschedctl.products.pod_controllers import is_catch_all
from kschedctl.sources.kept_annotations import KEPT_ANNOTATIONS, NODE_SELECTOR_ANNOTATIONS
from kschedctl.sources.redaction.cluster_autoscaler import redact_command
from kschedctl.sources.redaction.kueue import KUEUE_RULES
from kschedctl.sources.redaction.names import NameCategory
from kschedctl.sources.redaction.rewriting import Rule, rewrite
from kschedctl.sources.redaction.scheduler_configuration import redact_aks_scheduler
from kschedctl.sources.redaction.values import (
    RedactionScope,
    annotation_value,
    label_value,
    labels,
    node_name,
    object_name,
    scheduler_name,
    uid,
)
from kschedctl.sources.typed_decoding import SchemaMismatchError, decode

_DROPPED_ANNOTATIONS: Final = (
    "scheduler.alpha.kubernetes.io/",
    "argocd.argoproj.io/",
    "meta.helm.sh/",
    *MACHINE_ANNOTATIONS,
)
_PUBLIC_COMPONENTS: Final = ("kubelet", "cluster-autoscaler", "karpenter", "kueue-admission")
_PUBLIC_JOB_MANAGERS: Final = ("", "kubernetes.io/job-controller", "kueue.x-k8s.io/multikueue")
_COMPARISONS: Final = ("Gt", "Lt")
_DEFAULT_POOL: Final = "rbd"
_TIME: Final = re.compile(r"[0-9TZ:.+-]*")
_IQN: Final = "iqn.2001-01.example:"
"""The prefix that keeps a redacted iSCSI qualified name valid."""


def rewrite_object(obj: m.TopLevel, redaction_scope: RedactionScope) -> m.TopLevel:
    """Return an object with all names in it replaced."""
    obj = rewrite(obj, redaction_scope, RULES)
    metadata, kind = obj.metadata, KIND_BY_TYPE[type(obj)]
    namespace = redaction_scope.names.namespace(metadata.namespace) if metadata.namespace else ""
    name = object_name(kind, metadata.name, redaction_scope)
    return replace(
        obj, metadata=replace(metadata, name=name, namespace=namespace, uid=uid(metadata.uid, redaction_scope))
    )


def _redact_metadata(metadata: m.ObjectMeta, redaction_scope: RedactionScope) -> m.ObjectMeta:
    annotations = {
        key: annotation_value(key, value, redaction_scope)
        for key, value in metadata.annotations.items()
        if key in NODE_SELECTOR_ANNOTATIONS or (key in KEPT_ANNOTATIONS and not key.startswith(_DROPPED_ANNOTATIONS))
    }
    return replace(metadata, labels=labels(metadata.labels, redaction_scope), annotations=annotations)


def _redact_owner(owner: m.OwnerReference, redaction_scope: RedactionScope) -> m.OwnerReference:
    name = object_name(kind_of(owner.api_version, owner.kind), owner.name, redaction_scope)
    return replace(owner, name=name, uid=uid(owner.uid, redaction_scope))


def _redact_involved(involved: events.InvolvedObject, redaction_scope: RedactionScope) -> events.InvolvedObject:
    kind = kind_of(involved.api_version, involved.kind)
    namespace = "" if kind and not kind.namespaced else involved.namespace or redaction_scope.namespace
    return replace(
        involved,
        namespace=redaction_scope.names.namespace(namespace) if namespace else "",
        name=object_name(kind, involved.name, RedactionScope(redaction_scope.names, namespace)),
        uid=uid(involved.uid, redaction_scope),
    )


def _redact_event(event: events.CoreEvent, redaction_scope: RedactionScope) -> events.CoreEvent:
    component = event.component
    return replace(
        event,
        message="",
        source=events.EventSource(
            component if component in _PUBLIC_COMPONENTS else scheduler_name(component, redaction_scope)
        ),
        reporting_component="",
    )


def _label_selector(selector: m.LabelSelector, redaction_scope: RedactionScope) -> m.LabelSelector:
    expressions = tuple(
        replace(
            label_requirement,
            values=tuple(
                label_value(label_requirement.key, value, redaction_scope) for value in label_requirement.values
            ),
        )
        for label_requirement in selector.match_expressions
    )
    return replace(
        selector, match_labels=labels(selector.match_labels, redaction_scope), match_expressions=expressions
    )


def _node_selector_term(term: m.NodeSelectorTerm, redaction_scope: RedactionScope) -> m.NodeSelectorTerm:
    for expression in term.match_expressions:
        if expression.operator in _COMPARISONS:
            redaction_scope.names.record_numeric_label(expression.key)
    expressions = tuple(
        replace(
            label_requirement,
            values=tuple(
                label_value(label_requirement.key, value, redaction_scope) for value in label_requirement.values
            ),
        )
        for label_requirement in term.match_expressions
    )
    match_fields = tuple(
        replace(
            field_requirement, values=tuple(node_name(value, redaction_scope) for value in field_requirement.values)
        )
        for field_requirement in term.match_fields
    )
    return replace(term, match_expressions=expressions, match_fields=match_fields)


def _node_claim_requirement(
    requirement: karpenter.NodeClaimRequirement, redaction_scope: RedactionScope
) -> karpenter.NodeClaimRequirement:
    if requirement.operator in karpenter_labels.BOUND_OPERATORS:
        redaction_scope.names.record_numeric_label(requirement.key)
    return replace(
        requirement, values=tuple(label_value(requirement.key, v, redaction_scope) for v in requirement.values)
    )


def _toleration(toleration: constraints.Toleration, redaction_scope: RedactionScope) -> constraints.Toleration:
    if toleration.operator in _COMPARISONS:
        redaction_scope.names.record_numeric_label(toleration.key)
    return replace(toleration, value=redaction_scope.names.value(toleration.key, toleration.value))


def _taint(taint: Any, redaction_scope: RedactionScope) -> Any:
    return replace(taint, value=redaction_scope.names.value(taint.key, taint.value)) if taint.value else taint


def _pod_spec(spec: p.PodSpec, redaction_scope: RedactionScope) -> p.PodSpec:
    selector = spec.node_selector
    return replace(
        spec,
        node_name=node_name(spec.node_name, redaction_scope),
        node_selector=None if selector is None else labels(selector, redaction_scope),
        scheduler_name=scheduler_name(spec.scheduler_name, redaction_scope),
        hostname="",
        subdomain="",
    )


def _workload_reference(reference: p.WorkloadReference, redaction_scope: RedactionScope) -> p.WorkloadReference:
    name, group = (
        redaction_scope.names.local(redaction_scope.namespace, n) for n in (reference.name, reference.pod_group)
    )
    return replace(reference, name=name, pod_group=group, pod_group_replica_key="")


def _template_reference(
    reference: pod_groups.WorkloadTemplateReference, redaction_scope: RedactionScope
) -> pod_groups.WorkloadTemplateReference:
    name = redaction_scope.names.local(redaction_scope.namespace, reference.workload_name)
    return replace(reference, workload_name=name, template_name="", pod_group_template_name="")


def _workload_pod_group(
    group: pod_groups.WorkloadPodGroup, redaction_scope: RedactionScope
) -> pod_groups.WorkloadPodGroup:
    return replace(group, name=redaction_scope.names.local(redaction_scope.namespace, group.name))


def _redact_ephemeral_volume(
    source: pod_volumes.EphemeralVolumeSource, redaction_scope: RedactionScope
) -> pod_volumes.EphemeralVolumeSource:
    """Redact an ephemeral volume's claim template, or drop it if it is not a valid PVC."""
    try:
        claim = decode(source.volume_claim_template, storage.PersistentVolumeClaim)
    except SchemaMismatchError:
        return pod_volumes.EphemeralVolumeSource()
    redacted_claim_json = msgspec.json.encode(
        _clear_template_identity(rewrite(claim, redaction_scope, RULES), redaction_scope)
    )
    return replace(source, volume_claim_template=msgspec.json.decode(redacted_claim_json))


def _images(image_names: Iterable[str], redaction_scope: RedactionScope) -> tuple[str, ...]:
    return tuple(redaction_scope.names.image(image_name) for image_name in image_names)


def _affinity_term(term: constraints.PodAffinityTerm, redaction_scope: RedactionScope) -> constraints.PodAffinityTerm:
    return replace(term, namespaces=tuple(map(redaction_scope.names.namespace, term.namespaces)))


def _claim_reference(reference: storage.ObjectReference, redaction_scope: RedactionScope) -> storage.ObjectReference:
    claim_scope = RedactionScope(redaction_scope.names, reference.namespace or "default")
    return replace(
        reference,
        namespace=redaction_scope.names.namespace(reference.namespace),
        name=object_name(kind_of("v1", reference.kind or "PersistentVolumeClaim"), reference.name, claim_scope),
        uid=uid(reference.uid, redaction_scope),
    )


def _redact_consumer(
    consumer: dra.ResourceClaimConsumer, redaction_scope: RedactionScope
) -> dra.ResourceClaimConsumer:
    name = redaction_scope.names.local(redaction_scope.namespace, consumer.name)
    return replace(consumer, name=name, uid=uid(consumer.uid, redaction_scope))


def _redact_pool(pool: str, redaction_scope: RedactionScope) -> str:
    return redaction_scope.names.cluster_scoped(NameCategory.POOL, pool)


def _taint_selector(selector: dra.DeviceTaintSelector, redaction_scope: RedactionScope) -> dra.DeviceTaintSelector:
    return selector if selector.pool is None else replace(selector, pool=_redact_pool(selector.pool, redaction_scope))


def _volume_id(disk: Any, redaction_scope: RedactionScope) -> Any:
    return replace(disk, volume_id=redaction_scope.names.volume_handle(disk.volume_id))


def _iqn(name: str, redaction_scope: RedactionScope) -> str:
    return f"{_IQN}{redaction_scope.names.text(name)}" if name else ""


def _redact_expression(expression_holder: Any, redaction_scope: RedactionScope) -> Any:
    return replace(expression_holder, expression=redaction_scope.names.selector(expression_holder.expression))


def _redact_attribute(attribute: dra.DeviceAttribute, redaction_scope: RedactionScope) -> dra.DeviceAttribute:
    string_value, string_values = attribute.string_value, attribute.string_values
    return replace(
        attribute,
        string_value=None if string_value is None else redaction_scope.names.device_text(string_value),
        string_values=None if string_values is None else tuple(map(redaction_scope.names.device_text, string_values)),
    )


def _clear_template_identity(template: Any, _: RedactionScope) -> Any:
    """Clear a template's identity, which the objects created from it do not inherit."""
    return replace(template, metadata=replace(template.metadata, name="", namespace="", uid=""))


def _pod_template(template: p.PodTemplateSpec, redaction_scope: RedactionScope) -> Any:
    """Also drop the digest, which could confirm a guess about the original template."""
    return _clear_template_identity(replace(template, kschedctl_digest=""), redaction_scope)


def _job(spec: apps.JobSpec, redaction_scope: RedactionScope) -> apps.JobSpec:
    if spec.managed_by in _PUBLIC_JOB_MANAGERS:
        return spec
    return replace(spec, managed_by=redaction_scope.names.text(spec.managed_by))


def _stateful_set(spec: apps.StatefulSetSpec, redaction_scope: RedactionScope) -> apps.StatefulSetSpec:
    """Replace the name of a claim template like that of a volume, because it becomes one."""
    claims = tuple(
        replace(
            claim, metadata=replace(claim.metadata, name=redaction_scope.names.text(claim.name), namespace="", uid="")
        )
        for claim in spec.volume_claim_templates
    )
    return replace(spec, service_name="", volume_claim_templates=claims)


RULES: Final[dict[type, Rule]] = {
    m.ObjectMeta: _redact_metadata,
    m.OwnerReference: _redact_owner,
    m.LabelSelector: _label_selector,
    m.NodeSelectorTerm: _node_selector_term,
    m.Condition: lambda condition, _: replace(condition, message=""),
    m.TimedCondition: lambda condition, _: replace(condition, message=""),
    events.CoreEvent: _redact_event,
    events.InvolvedObject: _redact_involved,
    extensions.Webhook: lambda webhook, redaction_scope: replace(
        webhook, name=webhook.name if is_catch_all(webhook.name) else redaction_scope.names.text(webhook.name)
    ),
    extensions.WebhookService: lambda service, redaction_scope: extensions.WebhookService(
        redaction_scope.names.namespace(service.namespace),
        redaction_scope.names.local(service.namespace, service.name),
    ),
    n.Taint: _taint,
    n.ContainerImage: lambda image, redaction_scope: replace(image, names=_images(image.names, redaction_scope)),
    p.PodSpec: _pod_spec,
    containers.Container: lambda container, redaction_scope: replace(
        container, image=redaction_scope.names.image(container.image)
    ),
    pod_volumes.ImageVolumeSource: lambda source, redaction_scope: replace(
        source, reference=redaction_scope.names.image(source.reference)
    ),
    constraints.Toleration: _toleration,
    constraints.PodAffinityTerm: _affinity_term,
    p.WorkloadReference: _workload_reference,
    pod_volumes.EphemeralVolumeSource: _redact_ephemeral_volume,
    core.ServiceSpec: lambda spec, redaction_scope: replace(
        spec, selector=None if spec.selector is None else labels(spec.selector, redaction_scope)
    ),
    core.RuntimeClassScheduling: lambda scheduling, redaction_scope: replace(
        scheduling, node_selector=labels(scheduling.node_selector, redaction_scope)
    ),
    core.PodDisruptionBudgetStatus: lambda status, redaction_scope: replace(
        status,
        disrupted_pods={
            redaction_scope.names.local(redaction_scope.namespace, name): time if _TIME.fullmatch(time) else ""
            for name, time in status.disrupted_pods.items()
        },
    ),
    apps.ReplicationControllerSpec: lambda spec, redaction_scope: replace(
        spec, selector=None if spec.selector is None else labels(spec.selector, redaction_scope)
    ),
    apps.StatefulSetSpec: _stateful_set,
    apps.JobSpec: _job,
    p.PodTemplateSpec: _pod_template,
    apps.JobTemplateSpec: _clear_template_identity,
    dra.ResourceClaimTemplateSpec: _clear_template_identity,
    storage.ObjectReference: _claim_reference,
    storage.CsiPersistentVolumeSource: lambda source, redaction_scope: replace(
        source, volume_handle=redaction_scope.names.volume_handle(source.volume_handle)
    ),
    storage.TopologySelectorLabelRequirement: lambda requirement, redaction_scope: replace(
        requirement, values=tuple(label_value(requirement.key, value, redaction_scope) for value in requirement.values)
    ),
    storage.CsiNodeDriver: lambda driver, _: replace(driver, node_id=""),
    dra.ResourcePool: lambda pool, redaction_scope: replace(pool, name=_redact_pool(pool.name, redaction_scope)),
    dra.DeviceTaint: _taint,
    dra.DeviceTaintSelector: _taint_selector,
    dra.DeviceAllocationResult: lambda allocation_result, redaction_scope: replace(
        allocation_result, pool=_redact_pool(allocation_result.pool, redaction_scope)
    ),
    dra.AllocatedDeviceStatus: lambda status, redaction_scope: replace(
        status, pool=_redact_pool(status.pool, redaction_scope)
    ),
    dra.ResourceClaimConsumer: _redact_consumer,
    pod_groups.WorkloadTemplateReference: _template_reference,
    pod_groups.WorkloadPodGroup: _workload_pod_group,
    containers.ContainerPort: lambda port, redaction_scope: replace(
        port, host_ip=redaction_scope.names.address(port.host_ip)
    ),
    pod_volumes.GcePersistentDisk: lambda disk, redaction_scope: replace(
        disk, pd_name=redaction_scope.names.volume_handle(disk.pd_name)
    ),
    pod_volumes.AwsElasticBlockStore: _volume_id,
    pod_volumes.AzureDisk: lambda disk, redaction_scope: replace(
        disk, disk_uri=redaction_scope.names.volume_handle(disk.disk_uri)
    ),
    pod_volumes.Cinder: _volume_id,
    pod_volumes.PortworxVolume: _volume_id,
    pod_volumes.Iscsi: lambda disk, redaction_scope: replace(disk, iqn=_iqn(disk.iqn, redaction_scope)),
    pod_volumes.Rbd: lambda disk, redaction_scope: replace(
        disk, pool=disk.pool if disk.pool == _DEFAULT_POOL else redaction_scope.names.text(disk.pool)
    ),
    dra.CelSelector: _redact_expression,
    dra.DerivedAttribute: _redact_expression,
    dra.DeviceAttribute: _redact_attribute,
    apps.StatefulSetStatus: lambda status, redaction_scope: replace(
        status, update_revision=label_value("controller-revision-hash", status.update_revision, redaction_scope)
    ),
    workload_autoscalers.AutoscalerTarget: lambda target, redaction_scope: replace(
        target, name=redaction_scope.names.local(redaction_scope.namespace, target.name)
    ),
    platforms.OpenShiftSchedulerSpec: lambda spec, redaction_scope: replace(
        spec,
        default_node_selector=annotation_value(
            OPENSHIFT.selector_annotation, spec.default_node_selector, redaction_scope
        ),
    ),
    AutoscalerCommand: redact_command,
    platforms.AksSchedulerSpec: redact_aks_scheduler,
    karpenter.NodeClaimTemplate: _clear_template_identity,
    karpenter.NodeClaimRequirement: _node_claim_requirement,
    karpenter.Ec2Subnet: lambda subnet, redaction_scope: replace(
        subnet,
        zone=label_value(ZONE, subnet.zone, redaction_scope),
        zone_id=label_value(karpenter_labels.ZONE_ID, subnet.zone_id, redaction_scope),
    ),
    **KUEUE_RULES,
}
"""The redaction rule for each type."""
