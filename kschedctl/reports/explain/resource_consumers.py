"""Find the running pods that use a scarce resource on the closest nodes."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.core import Namespace
from kschedctl.objects.phrases import format_devices, plural
from kschedctl.objects.pod_requests import pod_requests, to_resource_units
from kschedctl.objects.units import amount_phrase, format_resource_amount
from kschedctl.reports.explain.closest_node import nearest_nodes
from kschedctl.reports.explain.model import DeviceHolder, Explanation, FailureDetail, Holder, NodeReport
from kschedctl.reports.explain.rejection_reasons import NODE_EXCLUDING_CAUSES, group_by_failures
from kschedctl.reports.explain.request_breakdown import request_parts_text
from kschedctl.reports.sentences import format_duration, join_names
from kschedctl.scheduler.cache.affinity_terms import parse_affinity_terms
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.start_times import parse_start_time
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.volumes.attachments import AttachmentError, attachable_volumes, may_attach
from kschedctl.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.scheduler.volumes.csi_migration import COUNTED_PLUGINS
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod

_CONSUMABLE_CAUSES: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.VOLUME_ATTACH_LIMIT)
_MAX_SHOWN: Final = 2


def resource_consumers(decision: Decision, nodes: Sequence[NodeReport]) -> list[Holder]:
    """List the pods that use each scarce resource on these nodes, largest first."""
    return [holder for node in nodes for holder in _consumers_on_node(decision, node)]


def _consumers_on_node(decision: Decision, node: NodeReport) -> Iterator[Holder]:
    cluster = decision.cluster
    row = cluster.nodes.row_of[node.name]
    records = [cluster.pods.records[pod] for pod in cluster.usage.pods[row]]
    details = [
        detail
        for failure in node.all_failures
        for detail in failure.details
        # Eviction cannot help on a node that is too small.
        if detail.cause.code in _CONSUMABLE_CAUSES
        and detail.needs is not None
        and (detail.total or 0) >= detail.needs
    ]
    affinity_matches = _affinity_matches(decision, records)
    for detail in details:
        if detail.cause.code == CauseCode.VOLUME_ATTACH_LIMIT:
            amounts_by_pod = [(_attached_volume_count(decision, r, detail.cause.key), r) for r in records]
        else:
            amounts_by_pod = [(r.pod_class.requests.get(detail.cause.key, 0), r) for r in records]
        for amount, record in sorted(amounts_by_pod, key=lambda entry: (-entry[0], entry[1].full_name)):
            if amount:
                holder = _consumer_report(decision, node.name, detail, amount, record)
                yield replace(holder, needed_by_affinity=affinity_matches == [holder.pod])


def _affinity_matches(decision: Decision, records: Sequence[PodRecord]) -> list[str]:
    """Name the pods that match all of the pod's required affinity terms, if it has any."""
    terms, names = parse_affinity_terms(decision.pod.pod.spec, decision.pod.namespace).required, []
    for record in records if terms else ():
        namespace = decision.cluster.objects.find(Namespace, record.namespace)
        labels = namespace.metadata.labels if namespace else {}
        if all(term.matches(record.namespace, labels, record.pod.labels) for term in terms):
            names.append(record.full_name)
    return names


def _attached_volume_count(decision: Decision, record: PodRecord, driver: str) -> int:
    """Count a pod's attached volumes for a driver. A shared volume counts for every pod."""
    if not may_attach(record.pod):
        return 0
    catalog = ClusterStorage.of(decision.cluster).catalog
    try:
        attachments = attachable_volumes(record.pod, catalog, COUNTED_PLUGINS, strict=False)
    except AttachmentError:
        return 0
    return sum(attached_driver == driver for attached_driver in attachments.values())


def _consumer_report(
    decision: Decision, node: str, detail: FailureDetail, amount: int, record: PodRecord
) -> Holder:
    owner = record.pod.metadata.controller
    return Holder(
        node=node,
        resource=detail.subject,
        pod=record.full_name,
        amount=amount,
        priority=record.priority,
        owner=f"{owner.kind}/{owner.name}" if owner else None,
        terminating=record.pod.is_terminating,
        terminating_seconds=_terminating_seconds(decision, record),
        stays=is_daemon_set_pod(record.pod) or is_static_pod(record.pod),
        why=_request_breakdown(detail.cause.key, amount, record)
        if detail.cause.code == CauseCode.INSUFFICIENT_RESOURCE
        else "",
    )


def _terminating_seconds(decision: Decision, record: PodRecord) -> int | None:
    deleted_at, now = record.pod.metadata.deletion_timestamp, decision.cluster.looked_at
    if deleted_at is None or now is None:
        return None
    return max(0, (now - parse_start_time(deleted_at)) // 10**9)


def _request_breakdown(resource: str, amount: int, record: PodRecord) -> str:
    """Explain a request that differs from the sum of the pod's containers."""
    spec_request = pod_requests(record.pod.spec).get(resource)
    if spec_request is not None and to_resource_units(resource, spec_request) != amount:
        request_text = format_resource_amount(resource, to_resource_units(resource, spec_request))
        return f"resize pending, spec requests {request_text}"
    return request_parts_text(resource, record.pod.spec)


def blocked_by_rows(report: Explanation) -> Iterator[tuple[str, str]]:
    """Yield a labeled line for each of the largest pods on the closest node."""
    if not report.holders:
        return
    node = report.closest.node if report.closest is not None else report.holders[0].node
    by_pod: dict[str, list[Holder]] = {}
    for holder in report.holders:
        if holder.node == node and not holder.needed_by_affinity:
            by_pod.setdefault(holder.pod, []).append(holder)
    pods = list(by_pod.values())
    if pods[1:] and {g.cause.code for g in report.reasons if node in g.nodes} == {
        CauseCode.VOLUME_ATTACH_LIMIT
    }:
        # Pods can share a volume, so their counts would not add up to the node's.
        yield (
            "blocked by",
            f"The volumes of {join_names(list(by_pod))} on {node} (a shared volume counts once)",
        )
        return
    for i, pod_holdings in enumerate(pods[:_MAX_SHOWN]):
        yield "" if i else "blocked by", _consumer_text(pod_holdings)
    if rest := pods[_MAX_SHOWN:]:
        yield (
            "",
            (
                f"{plural(len(rest), 'more pod')} with "
                f"{_total_amounts_text([holding for pod_holdings in rest for holding in pod_holdings])}"
            ),
        )


def _consumer_text(pod_holdings: Sequence[Holder]) -> str:
    first = pod_holdings[0]
    facts = [f"priority {first.priority}", first.owner or "no controller"]
    facts += dict.fromkeys(text for holder in pod_holdings for text in _consumer_remarks(holder))
    return f"{first.pod} requests {_total_amounts_text(pod_holdings)} ({', '.join(facts)})"


def consumer_remarks_text(holder: Holder) -> str:
    """Note whether a pod is terminating or immovable, and what makes up its request."""
    return ", ".join(_consumer_remarks(holder))


def _consumer_remarks(holder: Holder) -> Iterator[str]:
    if holder.terminating:
        seconds = holder.terminating_seconds
        yield "terminating" if seconds is None else f"terminating for {format_duration(seconds)}"
    if holder.stays:
        yield "cannot move to another node"
    if holder.needed_by_affinity:
        yield "needed by the pod's affinity"
    if holder.why:
        yield holder.why


def _total_amounts_text(pod_holdings: Sequence[Holder]) -> str:
    """Format the pods' total for each resource."""
    total: dict[str, int] = {}
    for holder in pod_holdings:
        total[holder.resource] = total.get(holder.resource, 0) + holder.amount
    return " and ".join(amount_phrase(name, amount) for name, amount in total.items())


def device_consumers(decision: Decision, rejected: Sequence[NodeReport]) -> list[DeviceHolder]:
    """List the ResourceClaims that block the pod, on the closest eligible node that has any."""
    contended: set[str] = set()
    for failures, names in group_by_failures(rejected):
        causes = [detail.cause for failure in failures for detail in failure.details]
        if any(c.code == CauseCode.DEVICES and c.name for c in causes) and all(
            c.code not in NODE_EXCLUDING_CAUSES for c in causes
        ):
            contended.update(names)
    holders: dict[str, DeviceHolder] = {}
    for node in nearest_nodes([node for node in rejected if node.name in contended], 1):
        details = decision.row_details(decision.cluster.nodes.row_of[node.name])
        for held_device in dict.fromkeys(held_device for detail in details for held_device in detail.held):
            claim, pods = (
                f"{held_device.namespace}/{held_device.claim}",
                [f"{held_device.namespace}/{pod}" for pod in held_device.pods],
            )
            holders.setdefault(claim, DeviceHolder(claim=claim, pods=pods, devices=[])).devices.append(
                held_device.device
            )
    return list(holders.values())


def unrequested_devices(decision: Decision) -> list[str]:
    """List the taint keys that name an extended resource, such as a GPU, that the pod does not request."""
    keys = {taint.key for taint in decision.cluster.nodes.taints} & set(decision.cluster.resources.names)
    return sorted(key for key in keys if "/" in key and not decision.pod.pod_class.requests.get(key))


def device_consumer_rows(
    holders: Sequence[DeviceHolder], nodes: Collection[str] = ()
) -> Iterator[tuple[str, str]]:
    """Yield a labeled line for each of the first ResourceClaims that block the pod."""
    for i, holder in enumerate(holders[:_MAX_SHOWN]):
        devices, claim = format_devices(holder.devices, nodes), f"ResourceClaim {holder.claim}"
        noun, verb = ("pods", "use") if holder.pods[1:] else ("pod", "uses")
        text = (
            f"{noun} {join_names(holder.pods)} {verb} {devices} ({claim})"
            if holder.pods
            else f"{claim} holds {devices}"
        )
        yield "" if i else "blocked by", text
    if rest := holders[_MAX_SHOWN:]:
        yield "", plural(len(rest), "more ResourceClaim")
