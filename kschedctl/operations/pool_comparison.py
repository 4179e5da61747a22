"""Turn the result for each node type into a row of the comparison.

Volumes can stop every move, whatever the type: they are local, or the input lacks them. That says nothing about a
type, so its row names the obstacle and has a size that is computed from the requests.
"""

from __future__ import annotations

from typing import Final

from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.reports.plan.model import PoolOption, SizeByRequests, VolumeObstacle
from kschedctl.reports.plan_safety import named_workloads
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.attachments import uses_local_volume
from kschedctl.whatif.node_planning.pool_options import PoolOptions
from kschedctl.whatif.node_planning.replacement_check import PoolProblem
from kschedctl.whatif.node_planning.replacement_search import ReplacementSearch, TypeResult

_LIMIT_BY_REASON: Final = {
    "Too many pods": "pod limit",
    "max volume count": "attach limit",
    "anti-affinity": "anti-affinity",
    "free ports": "host ports",
    "topology spread": "topology spread",
    "PersistentVolume": "volumes",
    "volume": "volumes",
    "affinity/selector": "node selector",
    "taint": "taints",
}
"""By a part of kube-scheduler's own message, since the trials inspect no decision."""


def compared_option(result: TypeResult, search: ReplacementSearch) -> PoolOption:
    """Return the row for one result of a search."""
    limited_by = ""
    if result.limit:
        limited_by = _limit_name(result.limit, "failure" if search.survival.zones else "node loss")
    elif search.options.request.count is None:
        limited_by = "minimum size" if result.count == 1 else "one node per zone"
    return PoolOption(
        node_type=result.change.node_type,
        count=result.count,
        fits=result.fits,
        cost=result.cost,
        limited_by=limited_by,
        reason=result.limit.text if result.limit else "",
        uncertain=result.doubt,
        estimated=list(result.pool_type.estimates),
        verified=result.is_verified,
        by_requests=_size_by_requests(result, search),
        obstacle=_volume_obstacle(result.limit, search.options) if result.limit else None,
    )


def _size_by_requests(result: TypeResult, search: ReplacementSearch) -> SizeByRequests | None:
    options = search.options
    pool_type = result.pool_type
    if not result.change.node_type or options.is_too_small(pool_type):
        return None
    filled = options.count_by_requests(pool_type)
    lowest = options.min_count(pool_type)
    count = max(filled + search.survival.nodes, lowest)
    cost = None if pool_type.price is None else round(pool_type.price * count, 6)
    return SizeByRequests(minimum=max(filled, lowest), count=count, cost=cost)


def _volume_obstacle(problem: PoolProblem, options: PoolOptions) -> VolumeObstacle | None:
    """Return the obstacle if volumes explain all pods that a move leaves pending."""
    if problem.failed or not problem.pods:
        return None
    today = options.before.api_state
    pods = options.pool.movable_pods(options.members)
    unread = {today.workload_of(pod) for pod in pods if _lacks_claim(pod, today)}
    local = {today.workload_of(pod) for pod in pods if uses_local_volume(pod, pod.spec.node_name, today)}
    pending = {task.workload for task in problem.pods}
    if pending <= unread:
        return VolumeObstacle(kind="not-collected", workloads=named_workloads(unread))
    return VolumeObstacle(kind="local", workloads=named_workloads(local)) if pending <= local else None


def _lacks_claim(pod: Pod, today: ApiState) -> bool:
    """Return whether the input lacks a PVC of a scheduled pod. The cluster cannot delete one that is in use."""
    names = (source.claim_name for volume in pod.spec.volumes if (source := volume.persistent_volume_claim))
    return not all(today.find(PersistentVolumeClaim, name, pod.namespace) for name in names)


def _limit_name(problem: PoolProblem, failure_name: str) -> str:
    if problem.restart is not None:
        workload = problem.restart.workload
        return f"{'next run' if workload.kind == 'CronJob' else 'restart'} of {workload.name}"
    if not problem.pods:
        return problem.text
    pod = next((pod for pod in problem.pods if pod.event_reasons), problem.pods[0])
    reasons = pod.event_reasons
    limits = [reason.removeprefix("Insufficient ") for reason in reasons if reason.startswith("Insufficient ")]
    others = [name for part, name in _LIMIT_BY_REASON.items() if any(part in reason for reason in reasons)]
    # Selectors, taints and volumes also rule out the nodes of other pools and zones, so they count only alone.
    limits += (name for name in others if name not in ("volumes", "node selector", "taints"))
    limits = limits or others[:1]
    if problem.failed:
        return f"{failure_name}: {limits[-1] if limits else 'room'} for {pod.workload.name}"
    return f"{', '.join(limits) or 'pods'} for {pod.workload.name}"
