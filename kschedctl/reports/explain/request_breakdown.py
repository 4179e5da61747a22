"""Break down a pod request that is not simply the sum of its containers."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.diagnosis.causes.resources.request_parts import (
    contributing_containers,
    quantity_text,
    request_parts,
    sum_requests,
)
from kschedctl.objects.pods.pod_requests import pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO
from kschedctl.reports.explain.model import NodeReport

_FIT_PLUGIN: Final = NodeResourcesFit.spec.name


def request_breakdowns(pod: AdmittedPod, nodes: Sequence[NodeReport]) -> list[str]:
    """Explain each unmet request that is not obvious: `cpu 1.2: containers 0.7, sidecars 0.5`."""
    unmet_requests = sorted(_unmet_requests(nodes).items())
    texts = (_breakdown_text(resource, amount, pod) for resource, amount in unmet_requests)
    return [text for text in texts if text is not None]


def _unmet_requests(nodes: Sequence[NodeReport]) -> dict[str, int]:
    """Map each insufficient resource to the pod's request."""
    failure_lists = {id(node.all_failures): node.all_failures for node in nodes}.values()
    fit_failures = (failure for failures in failure_lists for failure in failures if failure.plugin == _FIT_PLUGIN)
    details = (detail for failure in fit_failures for detail in failure.details)
    return {detail.cause.key: detail.needs for detail in details if detail.needs is not None}


def _breakdown_text(resource: str, requested_amount: int, pod: AdmittedPod) -> str | None:
    total_request = pod_requests(pod.spec).get(resource)
    if total_request is None or to_resource_units(resource, total_request) != requested_amount:
        return None  # during a resize, the request comes from the status
    parts = list(request_parts(resource, pod.spec))
    defaulting_notes = list(_defaulting_notes(resource, pod))
    if not defaulting_notes and [part_label for part_label, _ in parts] in ([], ["containers"]):
        return None
    part_texts = [f"{part_label} {quantity_text(resource, quantity)}" for part_label, quantity in parts]
    return f"{resource} {quantity_text(resource, total_request)}: {', '.join([*part_texts, *defaulting_notes])}"


def _defaulting_notes(resource: str, pod: AdmittedPod) -> Iterator[str]:
    """Describe the requests that were defaulted from a limit or a LimitRange."""
    if pod.source is None or pod.mutations:  # the mutation has its own line in the report
        return
    original_spec = pod.source.spec
    contributing_names = {container.name for container in contributing_containers(resource, pod.spec)}
    for container in original_spec.all_containers:
        if resource in container.resources.requests or container.name not in contributing_names:
            continue
        if resource in container.resources.limits:
            yield f"{container.name} sets no request, so its limit applies"
        elif (
            sum_requests(
                resource,
                [
                    named_container
                    for named_container in pod.spec.all_containers
                    if named_container.name == container.name
                ],
            )
            != ZERO
        ):
            yield f"{container.name} sets no request, so the LimitRange default applies"
