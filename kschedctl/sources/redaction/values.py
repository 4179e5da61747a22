"""How one name, UID, label or annotation is replaced, and which are kept."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from kschedctl.objects import kueue
from kschedctl.objects.cluster_autoscaler import SAFE_LOCAL_VOLUMES
from kschedctl.objects.kinds import Kind, RedactedName
from kschedctl.objects.nodes import karpenter_labels
from kschedctl.objects.nodes.node_group_members import NODE_GROUP_ANNOTATION
from kschedctl.objects.pods.limit_ranger_annotation import LIMIT_RANGER_ANNOTATION, with_container_names
from kschedctl.products import platforms
from kschedctl.products.operator_budgets import LIFTED_BUDGETS
from kschedctl.products.pod_controllers import GANG_ANNOTATION_KEYS
from kschedctl.products.sidecar_injectors import INJECTION_LABELS
from kschedctl.sources.applied.kept_annotations import NODE_SELECTOR_ANNOTATIONS
from kschedctl.sources.redaction.names import NameCategory, NameMapper

_CATEGORY_BY_KIND: Final = {
    RedactedName.NODE: NameCategory.NODE,
    RedactedName.VOLUME: NameCategory.VOLUME,
    RedactedName.SLICE: NameCategory.SLICE,
}
_KEPT_LABELS: Final = frozenset(
    {
        "apps.kubernetes.io/pod-index",
        "batch.kubernetes.io/job-completion-index",
        "kubernetes.io/arch",
        "kubernetes.io/os",
        "pod-security.kubernetes.io/enforce",
        "pod-security.kubernetes.io/enforce-version",
        "pod-template-generation",
        kueue.PRIORITY_CLASS_LABEL,
        platforms.EKS_COMPUTE_TYPE,
        karpenter_labels.CAPACITY_TYPE,
        karpenter_labels.INITIALIZED,
        karpenter_labels.REGISTERED,
        *INJECTION_LABELS,
        *(key for row in LIFTED_BUDGETS for key in row.labels),
    }
)
_LABELS_WITH_NAMES: Final = frozenset(
    {"batch.kubernetes.io/job-name", "job-name", "statefulset.kubernetes.io/pod-name", kueue.POD_GROUP_LABEL}
)
_UID_LABELS: Final = frozenset({"batch.kubernetes.io/controller-uid", "controller-uid"})
_GENERATED_UID: Final = re.compile(r"[-0-9a-f]{32,36}")
_NAMESPACE_LABEL: Final = "kubernetes.io/metadata.name"
_NODE_ANNOTATION: Final = "volume.kubernetes.io/selected-node"
_POD_CLAIM_ANNOTATION: Final = "resource.kubernetes.io/pod-claim-name"
_DEFAULT_SCHEDULER: Final = "default-scheduler"


class RedactionScope(Struct, frozen=True):
    """The replacements to use and the namespace of the current object, empty if it is cluster-scoped."""

    names: NameMapper
    namespace: str


def object_name(kind: Kind | None, name: str, redaction_scope: RedactionScope) -> str:
    """Return the replacement for an object's name, or for a reference to it. `kind` is None if unsupported."""
    redacted_as = kind.redacted_as if kind else RedactedName.OBJECT
    if redacted_as is RedactedName.KEPT or not name:
        return name
    if redacted_as is RedactedName.LABEL_VALUE:
        return redaction_scope.names.value("", name)
    if redacted_as is RedactedName.QUEUE:
        return label_value(kueue.QUEUE_LABEL, name, redaction_scope)
    if redacted_as is RedactedName.NAMESPACE:
        return redaction_scope.names.namespace(name)
    if redaction_scope.namespace and (kind is None or kind.namespaced):
        return redaction_scope.names.local(redaction_scope.namespace, name)
    return redaction_scope.names.cluster_scoped(_CATEGORY_BY_KIND.get(redacted_as, NameCategory.OTHER), name)


def uid(original_uid: str, redaction_scope: RedactionScope) -> str:
    """Keep a generated UID. Replace a handwritten one, which often contains the object's name."""
    namespace, slash, name = original_uid.partition("/")
    if not slash:
        return original_uid if _GENERATED_UID.fullmatch(original_uid) else redaction_scope.names.text(original_uid)
    return f"{redaction_scope.names.namespace(namespace)}/{redaction_scope.names.local(namespace, name)}"


def label_value(key: str, value: str, redaction_scope: RedactionScope) -> str:
    """Return the replacement for a label value."""
    if key in _KEPT_LABELS or not value:
        return value
    if (key, value) == (kueue.QUEUE_LABEL, kueue.DEFAULT_QUEUE):
        return value
    if key == kueue.POD_SET_LABEL:
        return redaction_scope.names.text(value)
    if key in _UID_LABELS:
        return uid(value, redaction_scope)
    if key == _NAMESPACE_LABEL:
        return redaction_scope.names.namespace(value)
    if key in _LABELS_WITH_NAMES:
        return redaction_scope.names.local(redaction_scope.namespace, value)
    return redaction_scope.names.value(key, value)


def labels(original_labels: Mapping[str, str], redaction_scope: RedactionScope) -> dict[str, str]:
    """Replace the values in a label map or an equality-based selector."""
    return {key: label_value(key, value, redaction_scope) for key, value in original_labels.items()}


def node_name(name: str, redaction_scope: RedactionScope) -> str:
    """Replace a node name."""
    return redaction_scope.names.cluster_scoped(NameCategory.NODE, name)


def annotation_value(key: str, value: str, redaction_scope: RedactionScope) -> str:
    """Replace the names in the value of a kept annotation."""
    if key in NODE_SELECTOR_ANNOTATIONS:
        terms = (term.partition("=") for term in value.split(",") if "=" in term)
        selector = labels({label.strip(): text.strip() for label, _, text in terms}, redaction_scope)
        return ",".join(f"{label}={text}" for label, text in selector.items())
    if key == LIMIT_RANGER_ANNOTATION:
        return with_container_names(value, redaction_scope.names.text)
    if key == SAFE_LOCAL_VOLUMES:
        return ",".join(map(redaction_scope.names.text, value.split(",")))
    if key in (_POD_CLAIM_ANNOTATION, NODE_GROUP_ANNOTATION, *GANG_ANNOTATION_KEYS):
        return redaction_scope.names.text(value)
    return node_name(value, redaction_scope) if key == _NODE_ANNOTATION else value


def scheduler_name(name: str, redaction_scope: RedactionScope) -> str:
    """Replace a scheduler name other than the default one."""
    return name if name == _DEFAULT_SCHEDULER else redaction_scope.names.text(name)
