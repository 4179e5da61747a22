"""Redaction rules: the fields of each type that contain names."""

from __future__ import annotations

import re
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.objects import (
    apps,
    constraints,
    core,
    dra,
    events,
    extensions,
    karpenter,
    leases,
    platforms,
    pod_volumes,
    storage,
)
from kschedctl.objects import meta as m
from kschedctl.objects import node as n
from kschedctl.objects import pod as p
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.cluster_autoscaler import AutoscalerCommand
from kschedctl.objects.karpenter_controller import has_karpenter_label
from kschedctl.objects.kinds import KIND_BY_TYPE, kind_of
from kschedctl.objects.nodes import karpenter_labels
from kschedctl.objects.nodes.node_group_members import MACHINE_ANNOTATIONS
from kschedctl.objects.references import ObjectNames
from kschedctl.products.controller_flags import CONTROLLER_FLAGS
from kschedctl.sources.applied.kept_annotations import KEPT_ANNOTATIONS, NODE_SELECTOR_ANNOTATIONS
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode
from kschedctl.sources.redaction.cluster_autoscaler import redact_command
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

_DROPPED_ANNOTATIONS: Final = (
    "scheduler.alpha.kubernetes.io/",
    "argocd.argoproj.io/",
    "meta.helm.sh/",
    *MACHINE_ANNOTATIONS,
)
_PUBLIC_COMPONENTS: Final = ("kubelet", "cluster-autoscaler", "karpenter", "kueue-admission")
_COMPARISONS: Final = ("Gt", "Lt")
_TIME: Final = re.compile(r"[0-9TZ:.+-]*")


def rewrite_object(obj: m.TopLevel, redaction_scope: RedactionScope) -> m.TopLevel:
    """Return an object with all names in it replaced."""
    if type(obj) is Deployment and has_karpenter_label(obj):
        obj = replace(obj, kschedctl_had_karpenter_label=True)
    if isinstance(obj, Deployment | StatefulSet) and obj.kschedctl_flags:
        name_flags = {flag.name for flag in CONTROLLER_FLAGS if flag.takes_names}
        amounts = {name: value for name, value in obj.kschedctl_flags.items() if name not in name_flags}
        obj = replace(obj, kschedctl_flags=amounts or None)
    obj = rewrite(obj, redaction_scope, RULES)
    metadata = obj.metadata
    kind = KIND_BY_TYPE[type(obj)]
    namespace = redaction_scope.names.namespace(metadata.namespace) if metadata.namespace else ""
    name = object_name(kind, metadata.name, redaction_scope)
    metadata = replace(metadata, name=name, namespace=namespace, uid=uid(metadata.uid, redaction_scope))
    return replace(obj, metadata=metadata)


def _redact_metadata(metadata: m.ObjectMeta, redaction_scope: RedactionScope) -> m.ObjectMeta:
    annotations = {
        key: annotation_value(key, value, redaction_scope)
        for key, value in metadata.annotations.items()
        if key in NODE_SELECTOR_ANNOTATIONS or (key in KEPT_ANNOTATIONS and not key.startswith(_DROPPED_ANNOTATIONS))
    }
    # A digest could confirm a guess about a value.
    metadata = replace(metadata, kschedctl_digests=None, kschedctl_ownership=None)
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


def _label_requirement(requirement: Any, redaction_scope: RedactionScope) -> Any:
    values = tuple(label_value(requirement.key, value, redaction_scope) for value in requirement.values)
    return replace(requirement, values=values)


def _node_selector_term(term: m.NodeSelectorTerm, redaction_scope: RedactionScope) -> m.NodeSelectorTerm:
    for expression in term.match_expressions:
        if expression.operator in _COMPARISONS:
            redaction_scope.names.record_numeric_label(expression.key)
    expressions = tuple(_label_requirement(expression, redaction_scope) for expression in term.match_expressions)
    match_fields = tuple(
        replace(field, values=tuple(node_name(value, redaction_scope) for value in field.values))
        for field in term.match_fields
    )
    return replace(term, match_expressions=expressions, match_fields=match_fields)


def _node_claim_requirement(requirement: karpenter.NodeClaimRequirement, redaction_scope: RedactionScope) -> Any:
    if requirement.operator in karpenter_labels.BOUND_OPERATORS:
        redaction_scope.names.record_numeric_label(requirement.key)
    return _label_requirement(requirement, redaction_scope)


def _toleration(toleration: constraints.Toleration, redaction_scope: RedactionScope) -> constraints.Toleration:
    if toleration.operator in _COMPARISONS:
        redaction_scope.names.record_numeric_label(toleration.key)
    return replace(toleration, value=redaction_scope.names.value(toleration.key, toleration.value))


def _taint(taint: Any, redaction_scope: RedactionScope) -> Any:
    return replace(taint, value=redaction_scope.names.value(taint.key, taint.value)) if taint.value else taint


def _redact_ephemeral_volume(
    source: pod_volumes.EphemeralVolumeSource, redaction_scope: RedactionScope
) -> pod_volumes.EphemeralVolumeSource:
    """Redact an ephemeral volume's claim template, or drop it if it is not a valid PVC."""
    try:
        claim = decode(source.volume_claim_template, storage.PersistentVolumeClaim)
    except SchemaMismatchError:
        return pod_volumes.EphemeralVolumeSource()
    redacted_claim = _clear_template_identity(rewrite(claim, redaction_scope, RULES), redaction_scope)
    return replace(source, volume_claim_template=msgspec.json.decode(msgspec.json.encode(redacted_claim)))


def _claim_reference(reference: storage.ObjectReference, redaction_scope: RedactionScope) -> storage.ObjectReference:
    claim_scope = RedactionScope(redaction_scope.names, reference.namespace or "default")
    return replace(
        reference,
        namespace=redaction_scope.names.namespace(reference.namespace),
        name=object_name(kind_of("v1", reference.kind or "PersistentVolumeClaim"), reference.name, claim_scope),
        uid=uid(reference.uid, redaction_scope),
    )


def _clear_template_identity(template: Any, _: RedactionScope) -> Any:
    """Clear a template's identity, which the objects created from it do not inherit."""
    return replace(template, metadata=replace(template.metadata, name="", namespace="", uid=""))


def _pod_template(template: p.PodTemplateSpec, redaction_scope: RedactionScope) -> Any:
    """Also drop the digest, which could confirm a guess about the original template."""
    return _clear_template_identity(replace(template, kschedctl_digest=""), redaction_scope)


def _stateful_set(spec: apps.StatefulSetSpec, redaction_scope: RedactionScope) -> apps.StatefulSetSpec:
    """Replace the name of a claim template like that of a volume, because it becomes one."""
    claims = tuple(
        replace(
            claim, metadata=replace(claim.metadata, name=redaction_scope.names.text(claim.name), namespace="", uid="")
        )
        for claim in spec.volume_claim_templates
    )
    return replace(spec, volume_claim_templates=claims)


RULES: Final[dict[type, Rule]] = {
    m.ObjectMeta: _redact_metadata,
    m.OwnerReference: _redact_owner,
    m.LabelSelectorRequirement: _label_requirement,
    m.NodeSelectorTerm: _node_selector_term,
    events.CoreEvent: _redact_event,
    # A Lease in a redacted namespace would not be read again.
    leases.Lease: lambda lease, _: replace(lease, metadata=replace(lease.metadata, namespace="kube-system")),
    events.InvolvedObject: _redact_involved,
    extensions.WebhookService: lambda service, redaction_scope: extensions.WebhookService(
        redaction_scope.names.namespace(service.namespace),
        redaction_scope.names.local(service.namespace, service.name),
    ),
    n.Taint: _taint,
    constraints.Toleration: _toleration,
    pod_volumes.EphemeralVolumeSource: _redact_ephemeral_volume,
    core.PodDisruptionBudgetStatus: lambda status, redaction_scope: replace(
        status,
        disrupted_pods={
            redaction_scope.names.local(redaction_scope.namespace, name): time if _TIME.fullmatch(time) else ""
            for name, time in status.disrupted_pods.items()
        },
    ),
    apps.StatefulSetSpec: _stateful_set,
    p.PodTemplateSpec: _pod_template,
    apps.JobTemplateSpec: _clear_template_identity,
    dra.ResourceClaimTemplateSpec: _clear_template_identity,
    storage.ObjectReference: _claim_reference,
    storage.TopologySelectorLabelRequirement: _label_requirement,
    dra.DeviceTaint: _taint,
    AutoscalerCommand: redact_command,
    platforms.AksSchedulerSpec: redact_aks_scheduler,
    karpenter.NodeClaimTemplate: _clear_template_identity,
    karpenter.NodeClaimRequirement: _node_claim_requirement,
    ObjectNames: lambda names, _: replace(names, managed_by_helm={}, helm_owners={}, foreign_keys={}),
}
"""The rule for each type that needs more than `field_policy.FIELD_RULES`."""
