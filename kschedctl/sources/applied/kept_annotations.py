"""Choose which annotations a snapshot keeps. Most are dropped, because they can hold secrets."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Final

from kschedctl.objects.cluster_autoscaler import DAEMON_SET_POD, SAFE_LOCAL_VOLUMES, SAFE_TO_EVICT, SCALE_DOWN_DISABLED
from kschedctl.objects.kueue import MIN_PARALLELISM, POD_GROUP_SIZE, TOPOLOGY_ANNOTATIONS
from kschedctl.objects.nodes.node_group_members import MACHINE_ANNOTATIONS, NODE_GROUP_ANNOTATION
from kschedctl.objects.pods.limit_ranger_annotation import LIMIT_RANGER_ANNOTATION
from kschedctl.objects.well_known import ACCEPT_RISKS
from kschedctl.objects.workload_autoscalers import KEDA_PAUSED_REPLICAS
from kschedctl.products.deploy_tools import LIVE_ANNOTATIONS, RELEASE_NAME, RELEASE_NAMESPACE
from kschedctl.products.platforms import AUTOPILOT_ANNOTATION
from kschedctl.products.pod_controllers import GANG_ANNOTATION_KEYS
from kschedctl.products.rollout_controllers import REVISION_ANNOTATIONS
from kschedctl.products.scaling_annotations import SCALING_SWITCHES
from kschedctl.products.sidecar_injectors import INJECTION_ANNOTATIONS

ALL_ANNOTATIONS: Final = "*"
NODE_SELECTOR_ANNOTATIONS: Final = ("scheduler.alpha.kubernetes.io/node-selector", "openshift.io/node-selector")
KEPT_ANNOTATIONS = frozenset(
    {
        "argocd.argoproj.io/tracking-id",
        *LIVE_ANNOTATIONS,
        "batch.kubernetes.io/job-completion-index",
        *(DAEMON_SET_POD, SAFE_LOCAL_VOLUMES, SAFE_TO_EVICT, SCALE_DOWN_DISABLED),
        *(NODE_GROUP_ANNOTATION, *MACHINE_ANNOTATIONS),
        "controller.kubernetes.io/pod-deletion-cost",
        *("deployment.kubernetes.io/revision", *REVISION_ANNOTATIONS),
        "deprecated.daemonset.template.generation",
        "helm.sh/hook",
        "karpenter.sh/disruption-cost",
        "karpenter.sh/do-not-disrupt",
        ACCEPT_RISKS,
        "kubectl.kubernetes.io/restartedAt",
        "kubernetes.io/config.mirror",
        LIMIT_RANGER_ANNOTATION,
        *(RELEASE_NAME, RELEASE_NAMESPACE),
        "pv.kubernetes.io/bind-completed",
        "pv.kubernetes.io/bound-by-controller",
        "resource.kubernetes.io/extended-resource-claim",
        "resource.kubernetes.io/pod-claim-name",
        "scheduler.alpha.kubernetes.io/defaultTolerations",
        *NODE_SELECTOR_ANNOTATIONS,
        *INJECTION_ANNOTATIONS,
        *GANG_ANNOTATION_KEYS,
        AUTOPILOT_ANNOTATION,
        *(MIN_PARALLELISM, POD_GROUP_SIZE, *TOPOLOGY_ANNOTATIONS),
        *(switch.key for switch in SCALING_SWITCHES),
        KEDA_PAUSED_REPLICAS,
        "scheduler.alpha.kubernetes.io/tolerationsWhitelist",
        "storage.alpha.kubernetes.io/migrated-plugins",
        "storageclass.beta.kubernetes.io/is-default-class",
        "storageclass.kubernetes.io/is-default-class",
        "volume.beta.kubernetes.io/storage-class",
        "volume.kubernetes.io/selected-node",
    }
)
"""Annotations that kschedctl itself reads."""
_RECORDS: Final = (
    "argocd.argoproj.io/tracking-id",
    *("deployment.kubernetes.io/revision", *REVISION_ANNOTATIONS),
    "deprecated.daemonset.template.generation",
    "helm.sh/hook",
    "kubectl.kubernetes.io/restartedAt",
    *(RELEASE_NAME, RELEASE_NAMESPACE, *LIVE_ANNOTATIONS),
)
SETTING_ANNOTATIONS: Final = KEPT_ANNOTATIONS.difference(_RECORDS)
"""Those that configure an object. The others are a deploy tool's or a controller's, and are read from the live one."""

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


def is_kept_annotation(annotation_key: str, patterns: Iterable[str]) -> bool:
    """Return whether a snapshot taken with these `--keep-annotation` patterns keeps a key."""
    if annotation_key == LAST_APPLIED:  # a copy of the whole manifest, including env, so wildcards skip it
        return annotation_key in patterns
    return annotation_key in KEPT_ANNOTATIONS or matches_pattern(annotation_key, patterns)


def matches_pattern(annotation_key: str, patterns: Iterable[str]) -> bool:
    """Return whether one of the `--keep-annotation` patterns matches a key."""
    return any(fnmatchcase(annotation_key, pattern) for pattern in patterns)


def common_patterns(first_patterns: Sequence[str], second_patterns: Sequence[str]) -> tuple[str, ...]:
    """Return the patterns that survive filtering by both lists."""
    kept_by_first = {key for key in (*first_patterns, *second_patterns) if is_kept_annotation(key, first_patterns)}
    return tuple(sorted(key for key in kept_by_first if is_kept_annotation(key, second_patterns)))


class AnnotationFilter:
    """Keeps the annotations that kschedctl reads and those that match extra patterns."""

    def __init__(self, patterns: Sequence[str] = ()) -> None:
        self._patterns = tuple(patterns)
        self._has_dropped = False

    def __call__(self, annotations: Mapping[str, str]) -> dict[str, str]:
        """Return the annotations to keep, sorted by key."""
        kept_keys = annotations.keys() & KEPT_ANNOTATIONS
        if self._patterns:
            kept_keys = {
                annotation_key for annotation_key in annotations if is_kept_annotation(annotation_key, self._patterns)
            }
        self._has_dropped |= len(kept_keys) < len(annotations)
        return {annotation_key: annotations[annotation_key] for annotation_key in sorted(kept_keys)}

    @property
    def intact_patterns(self) -> tuple[str, ...]:
        """Patterns for the annotations that have not been dropped so far."""
        return self._patterns if self._has_dropped else (ALL_ANNOTATIONS,)
