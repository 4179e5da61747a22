"""Propose lower requests for a pod that NodeResourcesFit rejects.

If a pod requests 4 cpu and the emptiest node has 3100m free, the candidate is "Lower the cpu request to 3100m". If
that node also lacks memory, both requests are lowered together. If that leaves other replicas pending, the search asks
the candidate for the amount with which all of them fit.

Amounts are in the scheduler's units: millicores for cpu, and bytes for memory. A node is identified by its row in the
scheduler's node table.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import partial
from typing import Any, NamedTuple

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set import pinned_node
from kschedctl.diagnosis.causes.inherited import written_spec
from kschedctl.diagnosis.causes.resources.equal_shares import equal_shares
from kschedctl.diagnosis.causes.resources.node_setting_fixes import node_setting_fixes
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import PodPatch
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk, risk_of_reduction
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.patches.json_patch import Operation, add_op, fitted_patch
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import is_pod_level_resource, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.text.units import amount_phrase

_BINARY_UNITS = ((2**30, "Gi"), (2**20, "Mi"), (2**10, "Ki"))
_HUGEPAGES_PREFIXES = ("hugepages-",)


class _RequestCut(NamedTuple):
    """One lowered request. `owner` is a container's name, or "the pod" for a pod-level request."""

    owner: str
    old_amount: int
    new_amount: int


def resource_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Yield changes to node settings, and then groups of request cuts that each make the pod fit on one node.

    A group has one cut for each resource that the node lacks. The group is dropped if any cut is impossible.
    """
    yield from node_setting_fixes(context, node_rows)
    for short_resources, node_row in _closest_node_per_shortage(context, node_rows):
        rows_to_fit = [node_row, *_rows_of_pending_daemon_set_pods(context)]
        steps: list[CandidateStep | None] = []
        leaves_share = False
        for resource_name in short_resources:
            max_request = int(_max_offered_request(context, resource_name)[rows_to_fit].min())
            is_last = resource_name == short_resources[-1]
            step = lower_request_step(context, resource_name, max_request, is_last=is_last)
            leaves_share |= bool(max_request < context.free(resource_name)[rows_to_fit].min())
            if step is not None and leaves_share and is_last:
                step = replace(step, consequence=f"{step.consequence} It leaves 10% of the node for system pods.")
            if step is not None and not is_daemon_set_pod(context.record.pod):
                resize = partial(_step_for_replicas, context, node_rows, short_resources, resource_name, max_request)
                step = replace(step, with_pod_count=resize)
            steps.append(step)
        if all(steps):
            yield tuple(filter(None, steps))


def _step_for_replicas(
    context: FixContext,
    node_rows: Ints,
    short_resources: tuple[str, ...],
    resource_name: str,
    max_request: int,
    pod_count: int,
) -> CandidateStep | None:
    """Return the cut of one of the `short_resources` with which `pod_count` replicas fit, or None if there is none."""
    shares = equal_shares(context, node_rows, short_resources, pod_count)
    if shares is None:
        return None
    is_last = resource_name == short_resources[-1]
    return lower_request_step(context, resource_name, min(max_request, shares[resource_name]), is_last=is_last)


def _rows_of_pending_daemon_set_pods(context: FixContext) -> Iterator[int]:
    """Yield the nodes on which the pod's DaemonSet, if any, has pending pods. One request must fit all these nodes."""
    pod = context.record.pod
    if not is_daemon_set_pod(pod):
        return
    pods = context.cluster.pods
    for pod_id in (pods.node < 0).nonzero()[0].tolist():
        unbound_pod = pods.records[pod_id].pod.source
        if unbound_pod and (unbound_pod.namespace, unbound_pod.metadata.controller) == (
            pod.namespace,
            pod.metadata.controller,
        ):
            row = context.cluster.nodes.row_of.get(pinned_node(unbound_pod) or "")
            if row is not None and not unbound_pod.spec.node_name:
                yield row


def _max_offered_request(context: FixContext, resource_name: str) -> Ints:
    """Return the largest request to suggest for each node: its free amount, but at most 90% of its allocatable.

    The other 10% is left for system pods. A pod may take all of an extended resource or of the huge pages.
    """
    max_per_pod = context.allocatable(resource_name)
    if not _request_must_equal_limit(resource_name):
        tenth_rounded_up = -(max_per_pod // -10)
        max_per_pod = max_per_pod - tenth_rounded_up
    return context.free(resource_name).clip(0, max_per_pod)


def lower_request_step(
    context: FixContext, resource_name: str, max_request: int, *, is_last: bool = True
) -> CandidateStep | None:
    """Return the candidate that lowers the pod's total request for a resource to at most `max_request`.

    Return None if no edit of the manifest achieves that, or if a container's request would drop to zero. Of several
    cuts that are made together, only the one that `is_last` has the warning that applies to all.
    """
    if resource_name in ("memory", "ephemeral-storage"):
        max_request -= max_request % 2**20  # Round down to whole mebibytes.
    spec = context.spec
    request = context.requests[resource_name]
    new_spec = _with_lower_request(spec, resource_name, max_request) if max_request else None
    operations = _patch_towards(new_spec, spec, context.document, resource_name)
    if new_spec is None or not operations:
        return None

    cuts = list(_request_cuts(spec, new_spec, resource_name))
    must_name_owner = len(cuts) > 1 or len(spec.containers) + len(spec.init_containers) > 1
    new_requests_text = " and ".join(
        quantity_text(resource_name, cut.new_amount) + (f" for {cut.owner}" if must_name_owner else "") for cut in cuts
    )
    deepest_cut = min(cuts, key=lambda cut: cut.new_amount / cut.old_amount)
    old_amount = deepest_cut.old_amount
    new_amount = deepest_cut.new_amount
    percent = max(1, round(100 * (1 - new_amount / old_amount)))
    warning = ", so check actual usage" if is_last else ""
    written = written_spec(context.pod, context.session.cluster.objects)
    is_set = written.resources or any(resource_name in entry.resources.requests for entry in written.all_containers)
    return CandidateStep(
        FixKind.REQUEST,
        f"{'Lower' if is_set else 'Set'} the {resource_name} request to {new_requests_text}",
        (PodPatch(operations),),
        cost_factor=round(0.5 + 1.5 * (1 - max_request / request), 2),
        consequence=f"That is {percent}% less than {amount_phrase(resource_name, old_amount)}{warning}.",
        dedup_key=resource_name,
        kept_share=max_request / request,
        risk=_risk_of_cut(context, resource_name, old_amount, new_amount),
    )


def lower_request_patch(spec: PodSpec, document: Any, resource_name: str, max_request: int) -> Sequence[Operation]:
    """Return the patch of the `document` behind a pod's `spec` that lowers its total request. It may be empty."""
    return _patch_towards(_with_lower_request(spec, resource_name, max_request), spec, document, resource_name)


def _patch_towards(
    new_spec: PodSpec | None, spec: PodSpec, document: Any, resource_name: str
) -> tuple[Operation, ...]:
    """Return the patch for a lower request, or nothing if no edit achieves it, or a request would drop to zero."""
    if new_spec is None:
        return ()
    for json_field, container, _ in _changed_containers(spec, new_spec):
        if _container_index(document, json_field, container.name) is None:
            return ()  # A webhook injects this container, so the user cannot edit it in the manifest.
    operations = tuple(fitted_patch(document, _resource_patch_operations(spec, new_spec, document, resource_name)))
    return () if any(operation["value"] == "0" for operation in operations) else operations


def _request_cuts(old_spec: PodSpec, new_spec: PodSpec, resource_name: str) -> Iterator[_RequestCut]:
    """Yield each request that differs between two versions of a pod, the pod-level request first."""
    amount_in = partial(_requested_amount, resource_name)
    if old_spec.resources and new_spec.resources and old_spec.resources != new_spec.resources:
        yield _RequestCut("the pod", amount_in(old_spec.resources), amount_in(new_spec.resources))
    for _, old, new in _changed_containers(old_spec, new_spec):
        yield _RequestCut(old.name, amount_in(old.resources), amount_in(new.resources))


def _risk_of_cut(context: FixContext, resource_name: str, old_amount: int, new_amount: int) -> Risk:
    """Rate a lower request. A cut in devices or huge pages is always disruptive, because the limit drops too."""
    if _request_must_equal_limit(resource_name):
        return Risk.DISRUPTIVE
    # No new node helps a DaemonSet pod, and too little cpu only slows it, so up to half may go.
    if resource_name == "cpu" and is_daemon_set_pod(context.record.pod) and 2 * new_amount >= old_amount:
        return Risk.TRADE_OFF
    return risk_of_reduction(old_amount, new_amount)


def _closest_node_per_shortage(context: FixContext, node_rows: Ints) -> Iterator[tuple[tuple[str, ...], int]]:
    """Group nodes by the resources that they lack, and yield those resources with the row that needs the least cut.

    For example, yield `(("cpu",), 7)` and then `(("cpu", "memory"), 2)`. Nodes at their pod limit are skipped, because
    no lower request helps there.
    """
    cluster = context.cluster
    has_pod_slot = context.rows.pod_count[node_rows] < cluster.nodes.allowed_pods[node_rows]
    node_rows = node_rows[has_pod_slot]
    resource_names = list(context.requests)
    is_short = np.array([context.free(name)[node_rows] < context.requests[name] for name in resource_names], bool)
    missing_fractions = [
        1 - _max_offered_request(context, name)[node_rows] / context.requests[name] for name in resource_names
    ]
    # The arrays above are indexed by resource and then by node. A node's shortfall sums the fractions that it lacks.
    shortfall = (np.array(missing_fractions) * is_short).sum(axis=0)
    best_indexes: dict[tuple[str, ...], int] = {}
    for index in range(len(node_rows)):
        short_resources = tuple(name for name, mask in zip(resource_names, is_short, strict=True) if mask[index])
        if not short_resources:
            continue
        best_index = best_indexes.get(short_resources)
        if best_index is None or shortfall[index] < shortfall[best_index]:
            best_indexes[short_resources] = index

    def size_of_cut(resources: tuple[str, ...]) -> tuple[int, float]:
        return len(resources), shortfall[best_indexes[resources]]

    for short_resources in sorted(best_indexes, key=size_of_cut):
        yield short_resources, int(node_rows[best_indexes[short_resources]])


def _with_lower_request(spec: PodSpec, resource: str, max_request: int) -> PodSpec | None:
    """Return a copy of a spec that requests at most `max_request` in total, or None if that is impossible."""
    if spec.resources is None or resource not in spec.resources.requests or not is_pod_level_resource(resource):
        return _with_lower_container_requests(spec, resource, max_request)
    excess = _pod_request(resource, spec) - max_request
    pod_level_request = _requested_amount(resource, spec.resources) - excess
    if pod_level_request < 0:
        return None
    # The API server rejects a pod whose containers request more than its pod-level request.
    only_containers = replace(spec, resources=None, overhead={})
    lowered = _with_lower_container_requests(only_containers, resource, pod_level_request)
    if lowered is None:
        return None
    pod_level_resources = _with_request(spec.resources, resource, pod_level_request)
    return replace(lowered, resources=pod_level_resources, overhead=spec.overhead)


def _with_lower_container_requests(spec: PodSpec, resource: str, max_request: int) -> PodSpec | None:
    """Return a copy of a spec in which the containers that run at the same time never exceed `max_request`.

    The largest container is cut first. Return None if even requests of zero are too much, as with a large overhead.
    """
    containers = [*spec.init_containers, *spec.containers]
    init_count = len(spec.init_containers)

    def spec_with_only(indexes: Collection[int]) -> PodSpec:
        init_containers = tuple(containers[index] for index in range(init_count) if index in indexes)
        app_containers = tuple(containers[index] for index in indexes if index >= init_count)
        return replace(spec, init_containers=init_containers, containers=app_containers)

    def request_of(index: int) -> int:
        return _requested_amount(resource, containers[index].resources)

    for running_indexes in _concurrent_containers(spec):
        while (excess := _pod_request(resource, spec_with_only(running_indexes)) - max_request) > 0:
            largest = max(running_indexes, key=request_of)
            amount = request_of(largest)
            if amount <= 0:
                return None
            resources = _with_request(containers[largest].resources, resource, max(amount - excess, 0))
            containers[largest] = replace(containers[largest], resources=resources)
    return spec_with_only(range(len(containers)))


def _concurrent_containers(spec: PodSpec) -> Iterator[list[int]]:
    """Yield each group of containers that run at the same time, as indexes into `[*init_containers, *containers]`.

    Each init container runs with the sidecars before it, and the app containers run with all sidecars.
    """
    started_sidecars = []
    for index, container in enumerate(spec.init_containers):
        if container.is_sidecar:
            started_sidecars.append(index)
        else:
            yield [index, *started_sidecars]
    init_count = len(spec.init_containers)
    yield [*range(init_count, init_count + len(spec.containers)), *started_sidecars]


def _pod_request(resource_name: str, spec: PodSpec) -> int:
    """Return the total that the scheduler counts for a pod, including init containers and overhead."""
    return to_resource_units(resource_name, pod_requests(spec).get(resource_name, ZERO))


def _requested_amount(resource_name: str, resources: ResourceRequirements) -> int:
    return to_resource_units(resource_name, parse_quantity(resources.requests.get(resource_name, 0)))


def _with_request(resources: ResourceRequirements, resource_name: str, amount: int) -> ResourceRequirements:
    """Return a copy with a new request. The limit changes too if Kubernetes requires the two to be equal."""
    amount_text = quantity_text(resource_name, amount)
    updated_resources = replace(resources, requests={**resources.requests, resource_name: amount_text})
    if resource_name in resources.limits and _request_must_equal_limit(resource_name):
        updated_resources = replace(updated_resources, limits={**resources.limits, resource_name: amount_text})
    return updated_resources


def _request_must_equal_limit(resource_name: str) -> bool:
    """Return whether a resource cannot be overcommitted, which is true of extended resources and huge pages."""
    return "/" in resource_name or resource_name.startswith(_HUGEPAGES_PREFIXES)


def quantity_text(resource_name: str, amount: int) -> str:
    """Format an exact quantity, such as `3100m` or `1536Mi`."""
    if resource_name == "cpu" and amount:
        return f"{amount}m" if amount % 1000 else str(amount // 1000)
    if resource_name in ("memory", "ephemeral-storage") or resource_name.startswith(_HUGEPAGES_PREFIXES):
        for unit_bytes, suffix in _BINARY_UNITS:
            if amount and amount % unit_bytes == 0:
                return f"{amount // unit_bytes}{suffix}"
    return str(amount)


def _container_index(document: dict[str, Any], json_field: str, name: str) -> int | None:
    """Return a container's position in the pod's manifest, or None for a container that a webhook injects."""
    names = [container.get("name", "") for container in document["spec"].get(json_field) or ()]
    return names.index(name) if name in names else None


def _changed_containers(old_spec: PodSpec, new_spec: PodSpec) -> Iterator[tuple[str, Container, Container]]:
    """Yield "containers" or "initContainers", the old version and the new version of each changed container."""
    for attribute, json_field in (("containers", "containers"), ("init_containers", "initContainers")):
        container_pairs = zip(getattr(old_spec, attribute), getattr(new_spec, attribute), strict=True)
        yield from ((json_field, old, new) for old, new in container_pairs if old != new)


def _resource_patch_operations(
    old_spec: PodSpec, new_spec: PodSpec, document: dict[str, Any], resource_name: str
) -> Iterator[Operation]:
    """Yield the patch operations for one resource's changed requests and limits."""
    if old_spec.resources != new_spec.resources and new_spec.resources is not None:
        yield add_op(new_spec.resources.requests[resource_name], "spec", "resources", "requests", resource_name)
    for json_field, old_container, new_container in _changed_containers(old_spec, new_spec):
        index = _container_index(document, json_field, old_container.name)
        assert index is not None
        for resources_field in ("requests", "limits"):
            amount = getattr(new_container.resources, resources_field).get(resource_name)
            if amount != getattr(old_container.resources, resources_field).get(resource_name):
                yield add_op(amount, "spec", json_field, index, "resources", resources_field, resource_name)
