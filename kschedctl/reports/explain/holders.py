"""Find the running pods that use a scarce resource on the closest nodes."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.cluster.affinity_terms import affinity_terms
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.start_times import start_of
from kschedctl.framework.cause import CauseCode
from kschedctl.objects.core import Namespace
from kschedctl.objects.phrases import devices_text, plural
from kschedctl.objects.pod_requests import pod_requests, to_resource_units
from kschedctl.objects.units import amount_phrase, amount_text
from kschedctl.reports.explain.closest import nearest_nodes
from kschedctl.reports.explain.model import DeviceHolder, Explanation, FailureDetail, Holder, NodeReport
from kschedctl.reports.explain.reasons import EXCLUDING, refused_alike
from kschedctl.reports.explain.requests import parts_text
from kschedctl.reports.sentences import duration, listed
from kschedctl.scheduling.decision import Decision
from kschedctl.volumes.attachments import AttachmentError, attachments_of, may_attach
from kschedctl.volumes.cluster_storage import ClusterStorage
from kschedctl.volumes.in_tree import COUNTED_PLUGINS
from kschedctl.workloads.controllers import is_daemon, is_static

_HELD: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.VOLUME_ATTACH_LIMIT)
_SHOWN: Final = 2


def holders_of(decision: Decision, nodes: Sequence[NodeReport]) -> list[Holder]:
    """List the pods that use each scarce resource on these nodes, largest first."""
    return [holder for node in nodes for holder in _on(decision, node)]


def _on(decision: Decision, node: NodeReport) -> Iterator[Holder]:
    cluster = decision.cluster
    row = cluster.nodes.row_of[node.name]
    records = [cluster.pods.records[pod] for pod in cluster.usage.pods[row]]
    details = [
        detail
        for failure in node.all_failures
        for detail in failure.details
        # Eviction cannot help on a node that is too small.
        if detail.cause.code in _HELD and detail.needs is not None and (detail.total or 0) >= detail.needs
    ]
    partners = _affinity_matches(decision, records)
    for detail in details:
        if detail.cause.code == CauseCode.VOLUME_ATTACH_LIMIT:
            held = [(_attached(decision, r, detail.cause.key), r) for r in records]
        else:
            held = [(r.pod_class.requests.get(detail.cause.key, 0), r) for r in records]
        for amount, record in sorted(held, key=lambda one: (-one[0], one[1].full_name)):
            if amount:
                holder = _holder(decision, node.name, detail, amount, record)
                yield replace(holder, needed_by_affinity=partners == [holder.pod])


def _affinity_matches(decision: Decision, records: Sequence[PodRecord]) -> list[str]:
    """Name the pods that match all of the pod's required affinity terms, if it has any."""
    terms, names = affinity_terms(decision.pod.pod.spec, decision.pod.namespace).required, []
    for record in records if terms else ():
        namespace = decision.cluster.objects.find(Namespace, record.namespace)
        labels = namespace.metadata.labels if namespace else {}
        if all(term.matches(record.namespace, labels, record.pod.labels) for term in terms):
            names.append(record.full_name)
    return names


def _attached(decision: Decision, record: PodRecord, driver: str) -> int:
    """Count a pod's attached volumes for a driver. A shared volume counts for every pod."""
    if not may_attach(record.pod):
        return 0
    catalog = ClusterStorage.of(decision.cluster).catalog
    try:
        found = attachments_of(record.pod, catalog, COUNTED_PLUGINS, strict=False)
    except AttachmentError:
        return 0
    return sum(one == driver for one in found.values())


def _holder(decision: Decision, node: str, detail: FailureDetail, amount: int, record: PodRecord) -> Holder:
    owner = record.pod.metadata.controller
    return Holder(
        node=node,
        resource=detail.subject,
        pod=record.full_name,
        amount=amount,
        priority=record.priority,
        owner=f"{owner.kind}/{owner.name}" if owner else None,
        terminating=record.pod.is_terminating,
        terminating_seconds=_ending_for(decision, record),
        stays=is_daemon(record.pod) or is_static(record.pod),
        why=_why(detail.cause.key, amount, record)
        if detail.cause.code == CauseCode.INSUFFICIENT_RESOURCE
        else "",
    )


def _ending_for(decision: Decision, record: PodRecord) -> int | None:
    began, now = record.pod.metadata.deletion_timestamp, decision.cluster.looked_at
    if began is None or now is None:
        return None
    return max(0, (now - start_of(began)) // 10**9)


def _why(resource: str, amount: int, record: PodRecord) -> str:
    """Explain a request that differs from the sum of the pod's containers."""
    wanted = pod_requests(record.pod.spec).get(resource)
    if wanted is not None and to_resource_units(resource, wanted) != amount:
        asked = amount_text(resource, to_resource_units(resource, wanted))
        return f"resize pending, spec requests {asked}"
    return parts_text(resource, record.pod.spec)


def in_the_way(report: Explanation) -> Iterator[tuple[str, str]]:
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
        yield "blocked by", f"The volumes of {listed(list(by_pod))} on {node} (a shared volume counts once)"
        return
    for i, held in enumerate(pods[:_SHOWN]):
        yield "" if i else "blocked by", _told(held)
    if rest := pods[_SHOWN:]:
        yield "", f"{plural(len(rest), 'more pod')} with {_amounts([one for held in rest for one in held])}"


def _told(held: Sequence[Holder]) -> str:
    first = held[0]
    facts = [f"priority {first.priority}", first.owner or "no controller"]
    facts += dict.fromkeys(text for holder in held for text in _facts(holder))
    return f"{first.pod} requests {_amounts(held)} ({', '.join(facts)})"


def remarks(holder: Holder) -> str:
    """Note whether a pod is terminating or immovable, and what makes up its request."""
    return ", ".join(_facts(holder))


def _facts(holder: Holder) -> Iterator[str]:
    if holder.terminating:
        seconds = holder.terminating_seconds
        yield "terminating" if seconds is None else f"terminating for {duration(seconds)}"
    if holder.stays:
        yield "cannot move to another node"
    if holder.needed_by_affinity:
        yield "needed by the pod's affinity"
    if holder.why:
        yield holder.why


def _amounts(held: Sequence[Holder]) -> str:
    """Format the pods' total for each resource."""
    total: dict[str, int] = {}
    for holder in held:
        total[holder.resource] = total.get(holder.resource, 0) + holder.amount
    return " and ".join(amount_phrase(name, amount) for name, amount in total.items())


def device_holders_of(decision: Decision, rejected: Sequence[NodeReport]) -> list[DeviceHolder]:
    """List the ResourceClaims that block the pod, on the closest eligible node that has any."""
    contended: set[str] = set()
    for failures, names in refused_alike(rejected):
        causes = [detail.cause for failure in failures for detail in failure.details]
        if any(c.code == CauseCode.DEVICES and c.name for c in causes) and all(
            c.code not in EXCLUDING for c in causes
        ):
            contended.update(names)
    holders: dict[str, DeviceHolder] = {}
    for node in nearest_nodes([node for node in rejected if node.name in contended], 1):
        details = decision.details_of(decision.cluster.nodes.row_of[node.name])
        for held in dict.fromkeys(held for detail in details for held in detail.held):
            claim, pods = f"{held.namespace}/{held.claim}", [f"{held.namespace}/{pod}" for pod in held.pods]
            holders.setdefault(claim, DeviceHolder(claim=claim, pods=pods, devices=[])).devices.append(
                held.device
            )
    return list(holders.values())


def unrequested_devices(decision: Decision) -> list[str]:
    """List the taint keys that name an extended resource, such as a GPU, that the pod does not request."""
    keys = {taint.key for taint in decision.cluster.nodes.taints} & set(decision.cluster.resources.names)
    return sorted(key for key in keys if "/" in key and not decision.pod.pod_class.requests.get(key))


def device_holder_notes(
    holders: Sequence[DeviceHolder], nodes: Collection[str] = ()
) -> Iterator[tuple[str, str]]:
    """Yield a labeled line for each of the first ResourceClaims that block the pod."""
    for i, holder in enumerate(holders[:_SHOWN]):
        devices, claim = devices_text(holder.devices, nodes), f"ResourceClaim {holder.claim}"
        noun, verb = ("pods", "use") if holder.pods[1:] else ("pod", "uses")
        text = (
            f"{noun} {listed(holder.pods)} {verb} {devices} ({claim})"
            if holder.pods
            else f"{claim} holds {devices}"
        )
        yield "" if i else "blocked by", text
    if rest := holders[_SHOWN:]:
        yield "", plural(len(rest), "more ResourceClaim")
