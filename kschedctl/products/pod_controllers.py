"""Controllers outside Kubernetes that own, hold, group or guard pods."""

from __future__ import annotations

from typing import Final

from kschedctl.objects.meta import ObjectMeta, OwnerReference
from kschedctl.products.fact import ProductFact


class NodeAgentKind(ProductFact, frozen=True):
    """A kind whose pod serves one node, and is not recreated on another."""

    group: str
    kind: str


NODE_AGENT_KINDS: Final = (
    NodeAgentKind(
        "longhorn.io",
        "InstanceManager",
        source="longhorn/longhorn-manager v1.12.1: controller/instance_manager_controller.go",
    ),
)


def is_node_agent(owner: OwnerReference) -> bool:
    """Return whether the pods of an owner stay with their node."""
    return any(owner.kind == row.kind and owner.api_version.startswith(f"{row.group}/") for row in NODE_AGENT_KINDS)


class AttemptLabel(ProductFact, frozen=True):
    """A label in which the bare pods for the attempts at one task differ."""

    key: str


ATTEMPT_LABELS: Final = (
    AttemptLabel(
        "try_number",
        source="apache/airflow 0b3d3e9757: providers/cncf/kubernetes/src/airflow/providers/cncf/kubernetes/"
        "pod_generator.py",
    ),
)


def task_labels(pod: ObjectMeta) -> dict[str, str]:
    """Return the labels that the pod of a further attempt would have too."""
    return {key: value for key, value in pod.labels.items() if all(key != row.key for row in ATTEMPT_LABELS)}


class PlatformPods(ProductFact, frozen=True):
    """Pods without a controller that a platform keeps on a node, and creates again when the node is back."""

    namespaces: tuple[str, ...]
    label: str
    values: tuple[str, ...]


PLATFORM_PODS: Final = (
    PlatformPods(
        (
            "openshift-etcd",
            "openshift-kube-apiserver",
            "openshift-kube-controller-manager",
            "openshift-kube-scheduler",
        ),
        "app",
        ("guard", "installer", "pruner"),
        source="openshift/library-go 0e815f6ccd: pkg/operator/staticpod/controller/",
    ),
)


def belongs_to_node(pod: ObjectMeta) -> bool:
    """Return whether a pod is no workload, but a part of its node that something outside Kubernetes maintains."""
    if (owner := pod.controller) is not None:
        return is_node_agent(owner)
    return any(pod.namespace in row.namespaces and pod.labels.get(row.label) in row.values for row in PLATFORM_PODS)


class SimulatedQueue(ProductFact, frozen=True):
    """A queue whose admission is simulated, so that its gates and labels are no sign of foreign control."""

    prefix: str


SIMULATED_QUEUES: Final = (
    SimulatedQueue("kueue.x-k8s.io/", source="kubernetes-sigs/kueue v0.17.8: pkg/controller/constants/constants.go"),
)


def is_simulated_key(key: str) -> bool:
    """Return whether a label key, a scheduling gate or a controller name belongs to a simulated queue."""
    return any(key.startswith(row.prefix) for row in SIMULATED_QUEUES)


class GangAnnotations(ProductFact, frozen=True):
    """The pod annotations that form a group for another scheduler. Snapshots keep them, as they do all labels."""

    keys: tuple[str, ...]


GANG_ANNOTATIONS: Final = (
    GangAnnotations(
        ("scheduling.k8s.io/group-name", "scheduling.volcano.sh/group-name"),
        source="volcano-sh/apis v1.15.0: pkg/apis/scheduling/v1beta1/labels.go",
    ),
    GangAnnotations(
        ("yunikorn.apache.org/task-group-name",),
        source="apache/yunikorn-k8shim v1.9.0: pkg/common/constants/constants.go",
    ),
)
GANG_ANNOTATION_KEYS: Final = tuple(key for row in GANG_ANNOTATIONS for key in row.keys)


class CatchAllWebhook(ProductFact, frozen=True):
    """A policy engine's webhook that registers for every request, whether or not a policy concerns it."""

    name: str


CATCH_ALL_WEBHOOKS: Final = (
    CatchAllWebhook("validation.gatekeeper.sh", source="open-policy-agent/gatekeeper v3.23.0: pkg/webhook/policy.go"),
)


def is_catch_all(webhook_name: str) -> bool:
    """Return whether a webhook's rules say nothing about its intent."""
    return any(webhook_name == row.name for row in CATCH_ALL_WEBHOOKS)
