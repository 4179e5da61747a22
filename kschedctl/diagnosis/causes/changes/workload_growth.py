"""Explain a resource shortage by how the simulated changes have grown the pod's workload.

The scheduler says "Insufficient cpu". Comparing the workload with its version in the input says why: "its replicas
rise from 3 to 10, and the nodes run out of cpu". Each finding is a `Remark` on the cause. A remark's `text` is shown
as a detail, and its `reason` offers a headline.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.replica_bounds import scale_target_key
from kschedctl.control_plane.workloads.utilization import replicas_for_requests
from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.changes.as_loaded import as_loaded, current_workload, desired_replicas
from kschedctl.diagnosis.causes.facts import FailedAttempt, pods_by_owner
from kschedctl.diagnosis.causes.filter_wording import shortage_clause
from kschedctl.diagnosis.causes.naming import NamedNodes
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pods.pod_requests import pod_requests, to_saturated_units
from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import format_request
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler


class _Versions(NamedTuple):
    """A workload as it is in the input, and after the simulated changes."""

    old: Deployment | StatefulSet
    new: Deployment | StatefulSet

    @property
    def has_new_template(self) -> bool:
        """Whether the change starts a rollout."""
        return self.old.spec.template != self.new.spec.template


def growth(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield remarks on how the pod's workload has grown, if all of the pod's nodes are short of one resource.

    The remarks give the higher request, the higher replica count, and whether the shortage outlasts the rollout.
    """
    is_short_everywhere = attempt.is_shortage and len(attempt.nodes) == len(attempt.eligible_nodes)
    # A "DaemonOverhead" remark already says that DaemonSet pods alone keep the pod off the largest node.
    if not is_short_everywhere or any(remark.code == "DaemonOverhead" for remark in attempt.remarks):
        return
    versions = _versions(attempt.owner_of(attempt.decision.pod), attempt.cluster)
    if versions is None:
        return
    resource = attempt.main.cause.key
    old_request = _request(versions.old, resource)
    new_request = _request(versions.new, resource)
    request_grew = old_request < new_request
    count_grew = desired_replicas(versions.old) < desired_replicas(versions.new)
    if request_grew:
        yield _request_remark(old_request, new_request, attempt)
    if count_grew:
        scaling, *explanations = _scaling_remarks(versions.old, versions.new, attempt)
        # `demand` is set if the request comes from a limit, a LimitRange default, or mostly RuntimeClass overhead.
        may_be_pod_size = request_grew or attempt.main.too_large or attempt.origin.demand
        if desired_replicas(versions.old) > 0 and not may_be_pod_size:  # The count alone is the cause.
            headline = f"{scaling.text}, and the nodes run out of {resource}"
            scaling = replace(scaling, reason=headline)
        yield replace(scaling, stated_change="/spec/replicas")
        yield from explanations
    if (request_grew or count_grew) and versions.has_new_template and not attempt.main.too_large:
        yield from _capacity_after_rollout(versions.new, attempt)


def _request_remark(old_request: int, new_request: int, attempt: FailedAttempt) -> Remark:
    """Return the remark that a request rises. It is the headline if the template explains the pod's whole request."""
    resource = attempt.main.cause.key
    new_text, old_text = format_request(resource, new_request, old_request)
    field = pointer("requests", resource)
    rise = f"its {resource} request rises from {old_text} to {new_text}"
    if new_request == attempt.main.needs and not attempt.origin.demand:
        nodes = attempt.origins.named_nodes(attempt.nodes, attempt.narrowing)
        if _exceeds_every_node(attempt):  # naming a zone or a pool would suggest that another one helps
            nodes = NamedNodes(list(attempt.narrowing.all_nodes), scope="")
        headline = shortage_clause(attempt.main, nodes, f"its request rises from {old_text} to")
        return Remark("Growth", rise, reason=headline, stated_change=field)
    return Remark("Growth", rise, stated_change=field)


def _exceeds_every_node(attempt: FailedAttempt) -> bool:
    """Return whether the pod is too large for its own nodes, and the cluster has no larger ones."""
    column = attempt.cluster.resources.column(attempt.main.cause.key)
    if column is None or not attempt.main.too_large:
        return False
    return int(attempt.cluster.nodes.allocatable[:, column].max()) == attempt.main.max_allocatable


def _scaling_remarks(
    old: Deployment | StatefulSet, new: Deployment | StatefulSet, attempt: FailedAttempt
) -> list[Remark]:
    """Return a remark that says how the replicas rise, followed by any further explanation.

    An HPA is named if it would choose the new count: because of the new requests, because the HPA itself was edited,
    or because the count is its minimum or maximum.
    """
    new_count = desired_replicas(new)
    span = f"from {desired_replicas(old)} to {new_count}"
    for autoscaler in attempt.cluster.objects.all(HorizontalPodAutoscaler).values():
        if scale_target_key(autoscaler) != attempt.workload:
            continue
        running_specs = [old.spec.template.spec] * desired_replicas(old)
        demand = replicas_for_requests(autoscaler, running_specs, attempt.spec)
        if min(demand.replicas, autoscaler.spec.max_replicas) == new_count:
            resource = "cpu" if _request(new, "cpu") != _request(old, "cpu") else "memory"
            return [
                Remark("Growth", f"the new {resource} request makes its HPA scale {span} pods"),
                Remark("Growth", "the HPA aims at a percentage of the request, so the same load needs more pods"),
            ]
        autoscaler_as_loaded = as_loaded(attempt.cluster).autoscalers.get(autoscaler.full_name)
        if replicas_for_requests(autoscaler, running_specs, attempt.spec, autoscaler_as_loaded).replicas == new_count:
            return [Remark("Growth", f"at today's load its edited HPA scales {span} pods")]
        if new_count in (autoscaler.spec.min_replicas, autoscaler.spec.max_replicas):
            bound = "maxReplicas" if new_count == autoscaler.spec.max_replicas else "minReplicas"
            return [Remark("Growth", f"it grows {span} pods, the {bound} of its HPA")]
    return [Remark("Growth", f"its replicas rise {span}")]


def _capacity_after_rollout(workload: Deployment | StatefulSet, attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a remark on whether the scarce resource is enough for all new pods once the old pods are gone.

    Other workloads that roll out on the same nodes are counted too. If their pods differ in size or node selection, a
    simple count would be wrong, and nothing is yielded.
    """
    cluster = attempt.cluster
    resource = attempt.main.cause.key
    column = cluster.resources.column(resource)
    if column is None:
        return
    node_rows = [cluster.nodes.row_of[node] for node in attempt.nodes]
    free_by_row = {
        row: int(cluster.nodes.allocatable[row, column] - cluster.usage.requested[row, column]) for row in node_rows
    }
    replicas_by_workload = {attempt.owner_of(attempt.decision.pod): desired_replicas(workload)}
    for owner, records in pods_by_owner(attempt.pods_on(attempt.nodes), cluster).items():
        versions = _versions(owner, cluster)
        if versions is None or not versions.has_new_template:
            continue
        if _request_and_node_selection(versions.new, resource) != _request_and_node_selection(workload, resource):
            return
        replicas_by_workload[owner] = desired_replicas(versions.new)
        for record in records:
            free_by_row[int(cluster.pods.node[record.id])] += record.pod_class.requests.get(resource, 0)

    request = attempt.decision.pod.pod_class.requests[resource]
    fitting_count = sum(max(free, 0) // request for free in free_by_row.values())
    needed_count = sum(replicas_by_workload.values())
    pods_text = plural(needed_count, "new pod")
    if len(replicas_by_workload) > 1:
        pods_text += f" of {len(replicas_by_workload)} workloads"
    if fitting_count < needed_count:
        fitting_text = f"at most {fitting_count} of the {pods_text}" if fitting_count else "no new pod"
        yield Remark("LastingShortage", f"even after the rollout, {fitting_text} would fit")
    else:
        yield Remark("SurgeShortage", f"once the old pods are gone, there is enough {resource} for {pods_text}")


def _request_and_node_selection(workload: Deployment | StatefulSet, resource: str) -> object:
    """Return a key that is equal for workloads whose pods need the same amount of a resource on the same nodes."""
    spec = workload.spec.template.spec
    return _request(workload, resource), spec.node_selector, spec.affinity and spec.affinity.node_affinity


def _request(workload: Deployment | StatefulSet, resource: str) -> int:
    """Return what one pod of the template requests, in the scheduler's units, such as millicores or bytes."""
    quantity = pod_requests(workload.spec.template.spec).get(resource)
    return 0 if quantity is None else to_saturated_units(resource, quantity)


def _versions(key: WorkloadKey, cluster: ClusterState) -> _Versions | None:
    """Return both versions of a Deployment or StatefulSet, or None if it is new, deleted or of another kind."""
    old = as_loaded(cluster).workloads.get(key)
    new = current_workload(key, cluster)
    return _Versions(old, new) if old and new else None
