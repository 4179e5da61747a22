"""Find the settings of a pod that the scheduler ignores, but that a kubelet may refuse.

No API object shows a kubelet's configuration, so only a running pod proves that its node pool supports a setting.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from kschedctl.control_plane.admission.sysctls import dotted_sysctl, host_namespace_field, safe_sysctls
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.workloads import Workload, WorkloadKey
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.stateful_set import REVISION_LABEL
from kschedctl.control_plane.workloads.workload import is_status_outdated, pod_template
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.digests.security_fields import security_template
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.patches.json_patch import remove_op
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.times import epoch_seconds
from kschedctl.products.kubelet_rejections import KUBELET_REJECTIONS
from kschedctl.simulation.recorded.records import created_after
from kschedctl.simulation.store import Store
from kschedctl.whatif.template_proposals import template_proposals


class KubeletDemand(NamedTuple):
    """A setting as a noun phrase, a sentence on when it fails, the step, and whether it fails on every node.

    `sysctl` is the name of the sysctl, if the setting is one.
    """

    setting: str
    rule: str
    next_step: str
    always_fails: bool = False
    sysctl: str = ""


_STRICT_GROUPS: Final = KubeletDemand(
    "supplementalGroupsPolicy: Strict",
    "A kubelet rejects such pods unless its container runtime supports that policy.",
    KUBELET_REJECTIONS["SupplementalGroupsPolicyNotSupported"].next_step,
)
_LOCAL_SECCOMP: Final = KubeletDemand(
    "a Localhost seccomp profile",
    "Its containers cannot be created unless the profile's file is on the node.",
    "Install the profile on the nodes, or set seccompProfile.type to RuntimeDefault",
)
_ROOT_AS_NON_ROOT: Final = KubeletDemand(
    "runAsUser: 0 with runAsNonRoot: true",
    "The container stays in CreateContainerConfigError.",
    "Set another runAsUser, or runAsNonRoot: false on the container that needs root",
    always_fails=True,
)


def kubelet_demands(template: Mapping[str, Any], minor: int) -> Iterator[KubeletDemand]:
    """Yield the demands of a pod or template, given as JSON-like data, in a minor version of Kubernetes."""
    spec = Field("", template)["spec"]
    pod_context = spec["securityContext"]
    for sysctl in pod_context["sysctls"].items:
        if (name := dotted_sysctl(sysctl["name"].text)) not in safe_sysctls(minor):
            yield _sysctl_demand(name)
    if pod_context["supplementalGroupsPolicy"].text == "Strict":
        yield _STRICT_GROUPS
    for container in (*spec["initContainers"].items, *spec["containers"].items):
        own = {name: value for name, value in container["securityContext"].mapping.items() if value is not None}
        context = Field("", pod_context.mapping | own)
        if context["runAsNonRoot"].is_true and context["runAsUser"].is_set and context["runAsUser"].number == 0:
            yield _ROOT_AS_NON_ROOT
        if context.at("seccompProfile.type").text == "Localhost" and not context["privileged"].is_true:
            yield _LOCAL_SECCOMP
        if (profile := context.at("appArmorProfile.type").text) not in ("", "Unconfined"):
            rule = "A kubelet rejects such pods unless its host has AppArmor enabled."
            yield KubeletDemand(f"a {profile} AppArmor profile", rule, KUBELET_REJECTIONS["AppArmor"].next_step)


def _sysctl_demand(name: str) -> KubeletDemand:
    if host_namespace_field(name):
        rule = "A kubelet rejects such pods with SysctlForbidden, unless it is configured to allow that sysctl."
        step = f"Remove {name} from securityContext.sysctls, or list it in the kubelets' allowedUnsafeSysctls"
        return KubeletDemand(f"the unsafe sysctl {name}", rule, step, sysctl=name)
    return KubeletDemand(
        f"the node-level sysctl {name}",
        "The pods fail with SysctlForbidden, and allowedUnsafeSysctls accepts only namespaced sysctls.",
        f"Remove {name} from securityContext.sysctls, and set it in the nodes' operating system",
        always_fails=True,
        sysctl=name,
    )


def sysctl_removal(key: WorkloadKey, template: Mapping[str, Any], name: str) -> list[Proposal]:
    """Propose to remove a sysctl from a workload, if its `template` has one of that name."""
    pod_context = Field("", template).at("spec.securityContext")
    names = [dotted_sysctl(sysctl["name"].text) for sysctl in pod_context["sysctls"].items]
    if name not in names:
        return []
    consequence = "If the pods need it, first set it in the nodes' operating system."
    if host_namespace_field(name):
        consequence = "If the pods need it, list it in the kubelets' allowedUnsafeSysctls instead."
    # The edit leaves no empty list or mapping behind.
    if len(names) > 1:
        removal = remove_op("spec", "securityContext", "sysctls", names.index(name))
    elif len(pod_context.mapping) > 1:
        removal = remove_op("spec", "securityContext", "sysctls")
    else:
        removal = remove_op("spec", "securityContext")
    return template_proposals(key, f"Remove the sysctl {name}", consequence, removal)


def proven_pools(store: Store, workloads: list[Workload], minor: int) -> dict[KubeletDemand, set[str | None]]:
    """Return for each demand the node pools in which a ready pod has it. Nodes without a pool count as one."""
    pools: dict[KubeletDemand, set[str | None]] = {}
    for workload in workloads:
        for demand in kubelet_demands(security_template(pod_template(workload)) or {}, minor):
            nodes = (store.find(Node, pod.spec.node_name) for pod in _ready_pods_of_template(store, workload))
            pools.setdefault(demand, set()).update(node_pool(node) for node in nodes if node is not None)
    return pools


def _ready_pods_of_template(store: Store, workload: Workload) -> list[Pod]:
    """Only templates keep their security settings in a snapshot, so a pod of an older one proves nothing."""
    if is_status_outdated(workload) or (isinstance(workload, Deployment) and store.replica_sets_of(workload)):
        return []
    pods = list(filter(is_ready, store.pods_of(workload)))
    if isinstance(workload, StatefulSet) and (latest := workload.status.update_revision):
        return [pod for pod in pods if pod.metadata.labels.get(REVISION_LABEL, latest) == latest]
    if isinstance(workload, DaemonSet):  # its status names no revision, and it deletes its rejected pods
        all_pods = store.pods_of(workload)
        revisions = {pod.metadata.labels.get(REVISION_LABEL) for pod in all_pods}
        if len(revisions) > 1 or len(all_pods) < workload.status.desired_number_scheduled:
            changed_at = workload.status.kschedctl_changed_at
            return [pod for pod in pods if created_after([pod], epoch_seconds(changed_at))]
    return pods
