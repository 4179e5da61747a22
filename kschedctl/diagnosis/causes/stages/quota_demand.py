"""Work out how much quota a workload needs until its rollout ends. This takes no simulation, and so no Nodes.

For example, three pods of 1Gi are replaced by pods of 5Gi, and no pod may be unavailable. The first new pod needs 5Gi
more than is used now. When the third is created, only two old pods are gone, so the peak is 3 x 5Gi - 2 x 1Gi = 13Gi.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.quota import QuotaShortage, matches_scopes, pod_usage
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.workloads import Workload, replica_count
from kschedctl.control_plane.workloads.deployment import resolve_fenceposts
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.simulation.quota import ExceededLimit, multiply
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store


class QuotaDemand(Struct, frozen=True):
    """The pods that a workload has yet to create, and the old pods that they replace.

    Attributes:
        new_pod: One of the new pods.
        new_pod_count: How many of them do not exist yet.
        old_pods: The pods of earlier revisions. There are none outside a rollout.
        max_unavailable: How many old pods may stop before their replacements exist.
        unexplained_usage: By quota entry, what the API server charged beyond `new_pod`, as for an injected sidecar.
    """

    new_pod: AdmittedPod
    new_pod_count: int
    old_pods: tuple[AdmittedPod, ...]
    max_unavailable: int
    unexplained_usage: dict[str, Quantity]

    def usage_per_pod(self, quota: ResourceQuota, entry: str) -> Quantity:
        """Return what one new pod is charged under a quota entry, such as `limits.memory`."""
        if not matches_scopes(quota, self.new_pod):
            return ZERO
        return pod_usage(entry, self.new_pod.spec) + self.unexplained_usage.get(entry, ZERO)

    def steps(self, quota: ResourceQuota, entry: str) -> Iterator[tuple[int, Quantity]]:
        """Yield the number of each new pod, from 1, with the quota that old pods have freed before it is created."""
        usages = [pod_usage(entry, pod.spec) if matches_scopes(quota, pod) else ZERO for pod in self.old_pods]
        usages.sort(reverse=True)  # In the worst case, the smallest old pods stop first.
        freed = ZERO
        for created_count in range(self.new_pod_count):
            kept_count = max(self.new_pod_count - created_count - self.max_unavailable, 0)
            while len(usages) > kept_count:
                freed += usages.pop()
            yield created_count + 1, freed

    def peak(self, quota: ResourceQuota, entry: str) -> Quantity:
        """Return the most that the workload needs under a quota entry at any step, in addition to its usage now."""
        per_pod = self.usage_per_pod(quota, entry)
        return max([ZERO, *(multiply(per_pod, count) - freed for count, freed in self.steps(quota, entry))])


def quota_demand(
    workload: Workload,
    pod: Pod,
    refused_count: int,
    shortages: Sequence[QuotaShortage],
    store: Store,
    session: Session,
) -> QuotaDemand | None:
    """Return the demand of a workload whose `pod` a quota refuses for `shortages`, or None if the pod is invalid.

    `store` must hold only pods that exist. Outside a rollout, the demand is that of the `refused_count` pods.
    """
    new_pod = session.admit(pod)
    if isinstance(new_pod, AdmissionRejection):
        return None
    unexplained_usage = {}
    for shortage in shortages:
        known_usage = pod_usage(shortage.name, new_pod.spec)
        if ZERO < known_usage < shortage.requested:
            unexplained_usage[shortage.name] = shortage.requested - known_usage
    outdated = outdated_pods(workload, store.replica_sets_of(workload), store.pods_of)
    old_pods = tuple(session.admission.admit_existing(old) for old in outdated if not old.is_terminal)
    new_pod_count = refused_count + len(old_pods)
    if old_pods and isinstance(workload, Deployment | StatefulSet):
        active_count = sum(not (own.is_terminal or own.is_terminating) for own in store.pods_of(workload))
        updated_count = active_count - len(old_pods)
        new_pod_count = (replica_count(workload) or 0) - updated_count
    return QuotaDemand(new_pod, new_pod_count, old_pods, max_unavailable_pods(workload), unexplained_usage)


def max_unavailable_pods(workload: Workload) -> int:
    """Return how many old pods a rollout stops before it needs a new one. Other kinds than Deployment count as 1."""
    _, max_unavailable = surge_limits(workload)
    return 1 if max_unavailable is None else max_unavailable


def surge_limits(workload: Workload | None) -> tuple[int | None, int | None]:
    """Return a Deployment's maxSurge and maxUnavailable as numbers of pods. Both are None for other kinds."""
    if not isinstance(workload, Deployment):
        return None, None
    replicas = replica_count(workload) or 0
    strategy = workload.spec.strategy
    return (0, replicas) if strategy and strategy.type == "Recreate" else resolve_fenceposts(workload, replicas)


def limits_exceeded_at_peak(demands: Sequence[QuotaDemand], session: Session) -> Iterator[ExceededLimit]:
    """Yield each quota limit that is too low for the peaks of one or more workloads of the same namespace."""
    for quota in session.quotas.quotas_in(demands[0].new_pod.namespace):
        for entry, used in session.quotas.used(quota).items():
            hard = parse_quantity(quota.spec.hard[entry])
            peak = sum((demand.peak(quota, entry) for demand in demands), ZERO)
            if peak > ZERO and used + peak > hard:
                yield quota, QuotaShortage(entry, hard, used, peak)
