"""The id of every caveat. Ids are stable: users name them in `--allow-caveat` and `allowCaveats`.

A test checks this table against the source, and generates the one in docs/reference/caveats.md from it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.errors import Place, UsageError

CAVEATS: Final[Mapping[str, str]] = {
    "all-candidates-compared": "kube-scheduler would compare only a sample of the preemption candidates.",
    "all-nodes-scored": "kube-scheduler would score only a sample of the feasible nodes.",
    "annotations-dropped": "A plugin or extender may read annotations that the snapshot dropped.",
    "api-not-served": "A pod group uses an API version that the cluster does not serve.",
    "apply-rejected": "The API server would reject a manifest, for an immutable field, a quota or a LimitRange.",
    "autoscaler-not-modeled": "A node autoscaler uses a feature or setting that is not simulated.",
    "cloud-capacity-unknown": "New nodes are assumed to launch, whatever the cloud's quota and availability.",
    "cluster-changed-by-candidates": "The manifests also add or replace cluster objects, such as nodes.",
    "collection-error": "The dump or support bundle reports an error, so objects may be missing.",
    "custom-fields-ignored": "A custom resource sets fields that affect its pods but are not simulated.",
    "custom-pods": "Pods were derived from a custom resource.",
    "custom-rollout": "A running custom resource was updated without its operator's rollout strategy.",
    "device-texts-kept": "Device attributes were not redacted, because a selector inspects them.",
    "directories-left-out": "Subdirectories with manifests were not read.",
    "drain-blocked-by-pdb": "A PDB would block a drain that was simulated as a change.",
    "drain-stuck-terminating": "kubectl drain would wait for a pod that is stuck terminating.",
    "drain-timeout": "The drain may take longer than `--timeout`.",
    "extender-bind-not-called": "The extender that binds pods was not asked to.",
    "extenders-not-called": "Extenders are configured but were not called.",
    "feature-not-simulated": "An alpha feature that is not simulated is enabled or in use.",
    "gate-not-seen": "A feature gate cannot be detected and is assumed to be off.",
    "gate-shown": "A feature gate is assumed to be on, because objects use its fields.",
    "group-field-dropped": "The API server would drop a pod group field whose feature gate is off.",
    "hooks-not-phased": "A queue replay started Helm hooks together with the release.",
    "job-fails": "A Job would fail instead of replacing its evicted pods.",
    "keda-fallback": "KEDA's fallback would run more replicas than were simulated.",
    "kind-absent": "The input files have no objects of a kind that the result depends on.",
    "kind-missing": "A kind that the result depends on could not be read from the cluster.",
    "kinds-not-evaluated": "The manifests have custom resources whose pods, if any, are not counted.",
    "list-inconsistent": "A list expired during the snapshot, so its later items are newer.",
    "list-restarted": "A list expired during the snapshot and was read again.",
    "list-truncated": "The input holds only part of a list.",
    "made-up-node": "An extender returned a node that does not exist.",
    "manifests-unused": "A gate ignored `-f` or `-k`, because every scenario names its own manifests.",
    "memory-in-millibytes": "A memory request has the suffix m (thousandths of a byte). It counts if it is new.",
    "multi-attach": "A pod's ReadWriteOnce volume is in use on another node.",
    "mutation-unknown": "A webhook or platform probably changes new pods in a way that was not simulated.",
    "namespace-missing": "The pod's namespace does not exist.",
    "namespace-node-selector": "A namespace annotation may add a node selector to new pods.",
    "namespace-only": "The input covers only some namespaces.",
    "no-autoscaler": "Autoscaling was requested, but the input shows no node autoscaler.",
    "no-pods": "The input has nodes but no pods.",
    "node-name-set": "The pod sets `spec.nodeName` and bypasses kube-scheduler.",
    "nodes-gone": "Nodes were deleted during the snapshot.",
    "nodes-listed-again": "Nodes joined during the snapshot, so the nodes were read again.",
    "nodes-without-zone": "Some nodes have no zone label, so no simulated zone failure includes them.",
    "not-judged": "A pod cannot be evaluated, because objects that it needs could not be read.",
    "object-malformed": "A malformed cluster object, such as an autoscaler, was ignored.",
    "other-version": "The cluster runs another Kubernetes version than the simulated one.",
    "platform-scheduler": "A managed platform's scheduler is approximated.",
    "plugins-ignored": "Unknown plugins in the scheduler configuration were ignored.",
    "pod-group-empty": "A pod group has no pods.",
    "pod-groups-dropped": "A pod group was ignored, because its feature gate is off.",
    "pod-groups-not-evaluated": "The pods of a group were evaluated one at a time.",
    "pod-groups-unknown": "A pod group was ignored, because this Kubernetes version lacks its field.",
    "pod-security": "A manifest's pods violate the Pod Security level that their namespace enforces.",
    "pods-mutated": "New pods got sidecars, requests or other changes from existing pods, a VPA or the platform.",
    "pods-not-replaced": "Some pods would not be replaced if their node failed.",
    "pods-on-unknown-nodes": "Pods bound to nodes that are not in the input were ignored.",
    "quota-delay-ignored": "Immediate effects ignored the quota that terminating pods would hold.",
    "quota-exceeded": "A ResourceQuota would reject the pod.",
    "replicas-not-applied": "A requested replica count or autoscaler bound could not be applied.",
    "resize-preempts": "A deferred resize will preempt pods, which the result does not include.",
    "rollout-may-be-stuck": "A rollout would get stuck, and the input does not show whether one starts.",
    "runtime-class-missing": "A replacement pod names a RuntimeClass that no longer exists.",
    "scale-up-unknown": "It is unknown whether an autoscaler adds a node for the pending pods.",
    "scheduler-differs": "The cluster's scheduler reported a reason that the assumed configuration cannot produce.",
    "unknown-fields": "The manifests have fields that the API does not define.",
    "unknown-scheduler": "No profile matches a pod's `schedulerName`.",
    "unknown-version": "The Kubernetes version is not supported, so the nearest one was simulated.",
    "unscheduled-not-counted": "An expectation passed without the pods that the change leaves unscheduled.",
    "upgrade-assumed": "A node pool upgrade was simulated in one node order, and assumes that new nodes start.",
    "upgrade-restricted": "A Karpenter NodePool's limits, status or disruption settings restrict an upgrade.",
    "upgrade-timeout": "A step of a node pool upgrade may outlast the platform's drain timeout.",
    "version-assumed": "The input has no version, and its kubelets run another one than the default.",
    "version-not-read": "Objects in an unsupported API version were ignored.",
    "volume-limits-unknown": "A plan puts pods with PVCs on new nodes whose attachment limits are unknown.",
    "vpa-update-pending": "A VPA may evict or resize running pods to raise their requests.",
    "workload-unfinished": "A rollout or scale-up that is under way in the input would not complete.",
}

CORRECTIONS: Final[Mapping[str, str]] = {
    "memory-in-millibytes": "Correct the unit of the memory requests that end in m",
    "unknown-fields": "Correct or remove the unknown fields",
}
"""The next step in strict mode, instead of `--allow-caveat`, for mistakes in the manifests."""


def check_caveat_id(name: str, place: Place | None = None) -> None:
    """Reject a name that is not a caveat id.

    Raises:
        UsageError: The id is unknown.
    """
    if name in CAVEATS:
        return
    from difflib import get_close_matches

    close = get_close_matches(name, CAVEATS, 1)
    hint = f"Did you mean {close[0]}?" if close else "--strict-caveats prints the id of each caveat."
    raise UsageError(f"unknown caveat id {name!r}", place=place, hint=hint)
