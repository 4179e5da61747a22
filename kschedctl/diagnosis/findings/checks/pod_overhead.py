"""Check for the RuntimeClass overhead that some versions count twice once a pod runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.control_plane.scheduler.cache.pod_demand import PodDemand
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.diagnosis.findings.wording import listed, titles_of
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.grouping import group_pairs, sum_by_key
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.pod import PodStatus
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage

OVERHEAD_COUNTED_TWICE = register(
    "overhead-counted-twice",
    Stage.START,
    Weight.UNKNOWN,
    "Kubernetes 1.37 counts the RuntimeClass overhead of a running pod twice, and 1.36 does so with pod-level "
    "resources. New pods share a node that is then too small.",
    "the overhead of {} counts twice",
    "Leave room for twice the overhead of each pod, or upgrade to Kubernetes 1.38",
    can_change="yes",
    excuse=Excuse.SHARED,
)


@runs_on(CreatedPods)
def doubled_overhead(created: CreatedPods) -> Iterator[Finding]:
    """Report the nodes that hold their new pods only if none of them runs before the last one is admitted."""
    cluster = created.session.cluster
    node_rows = cluster.pods.node
    pods_by_row = group_pairs(
        (int(node_rows[pod.id]), pod)
        for pod in created.pods
        if pod.pod.spec.overhead and pod.id < len(node_rows) and node_rows[pod.id] >= 0
    )
    overfull = {row: pods for row, pods in pods_by_row.items() if _is_overfull(created.session, row, pods)}
    if overfull:
        workloads = list(dict.fromkeys(created.workload_of(pod.pod) for pods in overfull.values() for pod in pods))
        nodes = listed(cluster.nodes.names[row] for row in overfull)
        yield OVERHEAD_COUNTED_TWICE.finding(
            f"the pods of {titles_of(workloads)} may not all fit on {nodes}",
            workloads,
            evidence=["This Kubernetes version counts a pod's RuntimeClass overhead twice once the pod runs."],
        )


def _is_overfull(session: Session, row: int, pods: Sequence[PodRecord]) -> bool:
    """Return whether a node runs out of a resource. The last pod is admitted before its own overhead doubles."""
    cluster = session.cluster
    growth = sum_by_key(_growth_when_running(pod.pod_class.demand) for pod in pods[:-1])
    free = cluster.nodes.allocatable[row] - cluster.usage.requested[row]
    columns = {name: cluster.resources.find(name) for name, amount in growth.items() if amount > 0}
    return any(column is not None and growth[name] > free[column] for name, column in columns.items())


def _growth_when_running(demand: PodDemand) -> dict[str, int]:
    """Return what a pod's requests gain from the kubelet's status, whose totals already include the overhead."""
    totals: ResourceList = {name: str(quantity) for name, quantity in demand.quantities.items()}
    status = PodStatus(allocated_resources=totals, resources=ResourceRequirements(requests=totals))
    running = PodDemand(demand.spec, status, demand.rules)
    return {name: amount - demand.requests.get(name, 0) for name, amount in running.requests.items()}
