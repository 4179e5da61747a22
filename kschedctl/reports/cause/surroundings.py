"""Add what the reasons of single nodes do not show: idle nodes, and the workloads that are in the way."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from textwrap import shorten
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.lost_groups import retired_pools
from kschedctl.causes.near_misses import closest_name
from kschedctl.objects.core import Namespace
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.storage import PersistentVolume
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.units import format_resource_amount
from kschedctl.objects.well_known import HOSTNAME, NOT_READY_TAINT, ZONE
from kschedctl.reports.cause.changes import growth, pinned_cause, zone_share
from kschedctl.reports.cause.cordon_deadlock import cordon_deadlock
from kschedctl.reports.cause.diagnosis import SELECTING_CAUSES, DiagnosedOrigins, narrow, root_cause
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.cause.node_agents import STARTUP_TAINT_SUFFIX, agent_cause
from kschedctl.reports.cause.origins import Origin, Origins
from kschedctl.reports.cause.spread import emptiest_domains
from kschedctl.reports.cause.wording import STATUS_TAINTS
from kschedctl.reports.explain.model import ReasonGroup
from kschedctl.reports.model import NamedObject, Setting
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.scheduler.cache.affinity_terms import AffinityTerm
from kschedctl.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.node_edits import has_simulated_cordon
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.node_planning.shared_faults import shared_faults
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod

_RESERVING_TAINTS: Final = (*STATUS_TAINTS, "node-role.", "CriticalAddonsOnly")
"""Nodes with these taints are no spare capacity, however empty."""
_MAX_QUOTE_LENGTH: Final = 200
_MIN_SHARE_OF_ONE_NODE: Final = 0.25
_MIN_FRAGMENTED_SHARE: Final = 0.25
"""Every full pool has leftovers. They are the cause only if this much of the pool is free."""


def with_surroundings(
    origins: Origins, reasons: Sequence[ReasonGroup], decision: Decision, *, with_cordons: bool = True
) -> Origins:
    """Extend the origin of the main reason. This reads the pods of the cluster, so call it before that changes.

    Turn off `with_cordons` if `root_cause` is going to name the cordoned nodes.
    """
    _, eligible_nodes, _, obstacles = narrow(reasons)
    if not obstacles:
        return origins
    if not origins.daemon_set and (
        cause := pinned_cause(reasons, origins, decision)
        or _wrong_effect(reasons, decision)
        or _unready_nodes(reasons, obstacles[0][0], origins, decision)
        or _stuck_drain(*obstacles[0], reasons, decision)
    ):
        return DiagnosedOrigins(origins.by_cause, outlives_template=origins.outlives_template, cause=cause)
    reason, nodes = obstacles[0]
    origin = _with_lost_node(origins.by_cause.get(reason.cause, Origin()), decision)
    origin = _with_lost_zone(origin, decision)
    if reason.cause.code in SELECTING_CAUSES and reason.cause.key == ZONE:
        origin = replace(origin, zones=_open_zones(nodes, reasons, decision))
    is_minor_shortage = reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE and len(nodes) < len(eligible_nodes)
    is_shortage = reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE and not origins.daemon_set
    additions = list(_shared_fault(reason, nodes, decision))
    if not origins.daemon_set:
        additions += list(emptiest_domains(reason, reasons, decision)) or zone_share(reasons, decision)
    additions += growth(reason.cause.key, eligible_nodes, decision) if is_shortage and not obstacles[1:] else []
    if not (is_minor_shortage or (is_shortage and additions)):
        additions += _other_pods(reason, nodes, decision)
    if not (is_minor_shortage or origins.daemon_set):
        # If the pod fits no empty node, the other workloads are not what is in its way.
        additions = list(_daemon_overhead(reason, nodes, decision)) or additions
    is_drained = reason.cause.code == CauseCode.CORDONED and all(_is_departing(node, decision) for node in nodes)
    if is_drained:
        origin = replace(origin, clause="every node that the pod can use is being drained or cordoned")
        fewer = "Drain fewer nodes at once, or add" if nodes[1:] else "Before draining, add"
        origin = replace(origin, next_step=f"{fewer} a node like {nodes[0]}")
    elif reason.cause.code == CauseCode.CORDONED and not any(
        each.is_on_one_host for each in origins.by_cause.values()
    ):
        additions += _retired_pool(nodes, reasons, decision)
    # Most selectors are deliberate, so used nodes of other pools matter only if nothing else explains a shortage.
    with_used = is_drained or (is_shortage and not additions)
    idle = (
        None
        if origins.daemon_set
        else next(_idle_nodes(reasons, reason, origins, decision, is_drained=is_drained, with_used=with_used), None)
    )
    if idle and idle.requirement == "a cordon" and not with_cordons:
        idle = replace(idle, remark="")
    for addition in (*additions, *filter(None, [idle])):
        remark = "; ".join(filter(None, (origin.remark, addition.remark)))
        origin = replace(origin, remark=remark, next_step=addition.next_step or origin.next_step)
        origin = replace(origin, settings=(*origin.settings, *addition.settings))
    return replace(
        origins,
        extended={reason.cause: origin},
        has_mislabeled_nodes=bool(idle and idle.field and reason.cause.code != CauseCode.NODE_SELECTOR),
    )


def _open_zones(nodes: Sequence[str], reasons: Sequence[ReasonGroup], decision: Decision) -> tuple[str, ...]:
    """Return the zones of those `nodes` that no taint or cordon closes to the pod."""
    table, closing = decision.cluster.nodes, (CauseCode.UNTOLERATED_TAINT, CauseCode.CORDONED)
    closed = {node for each in reasons if each.cause.code in closing for node in each.nodes}
    zones = {table.labels(table.row_of[node]).get(ZONE, "") for node in nodes if node not in closed}
    return tuple(sorted(zones - {""}))


def _shared_fault(reason: ReasonGroup, nodes: Sequence[str], decision: Decision) -> Iterator[Origin]:
    """Quote the reason for which all of the pod's nodes are NotReady."""
    faults = shared_faults(decision.cluster.nodes.objects) if reason.cause.key == NOT_READY_TAINT else {}
    if all(node in faults for node in nodes):
        message = shorten(faults[nodes[0]], _MAX_QUOTE_LENGTH, placeholder="...")
        yield Origin(
            remark=f'{"their kubelets report" if nodes[1:] else "its kubelet reports"} "{message}"',
            next_step=f"Repair that fault (kubectl describe node {nodes[0]}). A new node would be NotReady too",
        )


def _stuck_drain(
    main: ReasonGroup, nodes: Sequence[str], reasons: Sequence[ReasonGroup], decision: Decision
) -> RootCause | None:
    """Detect a drain that was stuck before the question. A pool that is being replaced needs new nodes instead."""
    if main.cause.code != CauseCode.CORDONED:
        return None
    if any(_is_departing(node, decision) for node in nodes) and not _was_rejected(decision):
        return None
    table = decision.cluster.nodes
    retired = retired_pools(table.objects)
    rejected = {node for each in reasons if each.cause.code != CauseCode.CORDONED for node in each.nodes}
    usable = [node for node in nodes if node not in rejected]
    if any(node_pool(table.objects[table.row_of[node]]) in retired for node in usable):
        return None
    return cordon_deadlock(usable, decision)


def _was_rejected(decision: Decision) -> bool:
    """Return whether the cluster's own scheduler has failed to place the pod."""
    source = decision.pod.pod.source
    conditions = source.status.conditions if source else ()
    return any((each.type, each.status) == ("PodScheduled", "False") for each in conditions)


def _unready_nodes(
    reasons: Sequence[ReasonGroup], main: ReasonGroup, origins: Origins, decision: Decision
) -> RootCause | None:
    """Detect nodes that would take the pod if a faulty agent had removed its startup taint."""
    table = decision.cluster.nodes
    for reason in (each for each in reasons if each.cause.code == CauseCode.UNTOLERATED_TAINT and each is not main):
        if not reason.cause.key.endswith(STARTUP_TAINT_SUFFIX):
            continue
        rejected = {node for each in reasons if each is not reason for node in each.nodes}
        nodes = [table.objects[table.row_of[node]] for node in reason.nodes if node not in rejected]
        cause = agent_cause(decision.cluster, decision.pod.pod.spec, reason, nodes) if nodes else None
        if cause and (rest := root_cause(reasons, origins)):
            return replace(cause, text=f"{cause.text}. The pod would fit there. Without them: {rest.text}")
    return None


def _with_lost_node(origin: Origin, decision: Decision) -> Origin:
    """Say that the node of a local volume is gone, if the cluster has rejected the pod too."""
    table = decision.cluster.nodes
    if not (origin.is_on_one_host and origin.owner):
        return origin
    if not _was_rejected(decision):
        return origin  # the question may have removed the node, and then its data can still be copied
    hosts = _volume_domains(origin.owner.name, HOSTNAME, decision)
    if not hosts or any(node.metadata.labels.get(HOSTNAME) in hosts for node in table.objects):
        return origin
    return replace(
        origin,
        remark=f"node {format_names(hosts, 2)} no longer exists",
        next_step="Restore that node if its disk still exists. Otherwise, confirm that another replica or a backup "
        f"has the data, then delete PVC {origin.bound_claim} and the pod, and rebuild the data on a new volume",
    )


def _with_lost_zone(origin: Origin, decision: Decision) -> Origin:
    """Say how to do without the zone of a bound volume, if that zone has no node."""
    if origin.is_on_one_host or not (origin.bound_claim and origin.owner):
        return origin
    zones = _volume_domains(origin.owner.name, "/zone", decision)
    if not zones or any(
        node.metadata.first_label(ZONE_KEYS) in (None, *zones) for node in decision.cluster.nodes.objects
    ):
        return origin  # a node without a zone label may be there
    step = f"If {format_names(zones)} stays down, restore PVC {origin.bound_claim} from a backup in another zone"
    if (owner := decision.pod.pod.metadata.controller) and owner.kind == "StatefulSet":
        step += (
            f". If another replica has the data, you can instead delete PVC {origin.bound_claim} and then the pod, "
            "which loses this replica's data"
        )
    return replace(origin, next_step=step)


def _volume_domains(name: str, key_suffix: str, decision: Decision) -> list[str]:
    """Return the values that a PV's node affinity allows for the labels with this suffix."""
    volume = decision.cluster.objects.find(PersistentVolume, name)
    required = volume.spec.node_affinity.required if volume and volume.spec.node_affinity else None
    terms = required.node_selector_terms if required else ()
    expressions = (each for term in terms for each in term.match_expressions if each.operator == "In")
    return sorted({value for each in expressions if each.key.endswith(key_suffix) for value in each.values})


def _wrong_effect(reasons: Sequence[ReasonGroup], decision: Decision) -> RootCause | None:
    """Detect a toleration that names a taint but not its effect, if nothing else keeps the pod off those nodes."""
    table, tolerations = decision.cluster.nodes, decision.pod.pod.spec.tolerations
    for reason in reasons:
        key = reason.cause.key
        named = [each for each in tolerations if each.key == key and each.effect]
        if reason.cause.code != CauseCode.UNTOLERATED_TAINT or not named or key.startswith(_RESERVING_TAINTS):
            continue
        rejected = {node for each in reasons if each is not reason for node in each.nodes}
        corrected, nodes = [*tolerations, *(replace(each, effect="") for each in named)], {}
        for node in (node for node in reason.nodes if node not in rejected):
            taints = [each for each in table.objects[table.row_of[node]].spec.taints if each.is_hard]
            if taints and all(is_tolerated(corrected, each) for each in taints):
                nodes[node] = next((each for each in taints if each.key == key), taints[0])
        for taint in nodes.values():
            summary = f"the toleration for {key} has effect {named[0].effect}, but the taint is {taint}"
            return RootCause(
                code=reason.cause.code,
                summary=summary,
                text=f"{summary}. Only that keeps the pod off {nodes_phrase(list(nodes))}",
                next_step=f"Tolerate {key} with effect {taint.effect}, or omit the effect of the toleration",
                field="spec.tolerations",
                settings=[Setting(path="/spec/tolerations")],
                decisive=True,
            )
    return None


def _daemon_overhead(reason: ReasonGroup, nodes: Sequence[str], decision: Decision) -> Iterator[Origin]:
    """Name the DaemonSet pods if they alone keep the pod off the largest node, and so off a copy of it."""
    from kschedctl.autoscaling.cluster_autoscaler.node_groups import node_allocatable
    from kschedctl.autoscaling.daemon_overhead import overhead_shortage

    if reason.cause.code != CauseCode.INSUFFICIENT_RESOURCE:
        return
    cluster, resource = decision.cluster, reason.cause.key
    table = cluster.nodes
    largest = max(nodes, key=lambda node: node_allocatable(table.objects[table.row_of[node]]).get(resource, 0))
    if NODE_POOL in table.objects[table.row_of[largest]].metadata.labels and cluster.objects.has_any(NodePool):
        return  # the NodePool's own reason names them
    if text := overhead_shortage(cluster, largest, {resource: decision.pod.pod_class.requests.get(resource, 0)}):
        yield Origin(
            remark=f"another node like {largest} does not help, because {text}",
            next_step=f"Lower the {resource} request of the pod or of those DaemonSets, or add larger nodes",
        )


def _retired_pool(nodes: Sequence[str], reasons: Sequence[ReasonGroup], decision: Decision) -> Iterator[Origin]:
    """Point to the pool that replaces the cordoned nodes, if it only lacks a node near the pod's volume."""
    table = decision.cluster.nodes
    cordoned = [table.objects[table.row_of[node]] for node in nodes]
    pool, zone = node_pool(cordoned[0]) or "", cordoned[0].metadata.labels.get(ZONE)
    successor = retired_pools(table.objects).get(pool)
    if not (successor and zone) or any(node_pool(node) != pool for node in cordoned):
        return
    new_nodes = {node.name for node in table.objects if node_pool(node) == successor}
    if {each.cause.code for each in reasons if not new_nodes.isdisjoint(each.nodes)} == {CauseCode.VOLUME_TOPOLOGY}:
        yield Origin(
            remark=f"all of pool {pool} is cordoned, and {successor} has no node in {zone}",
            next_step=f"Add a node to pool {successor} in {zone}",
        )


def _is_departing(node: str, decision: Decision) -> bool:
    return has_simulated_cordon(decision.cluster.nodes.objects[decision.cluster.nodes.row_of[node]])


def _pods_on(nodes: Sequence[str], decision: Decision) -> Iterator[PodRecord]:
    cluster = decision.cluster
    return (cluster.pods.records[pod] for node in nodes for pod in cluster.usage.pods[cluster.nodes.row_of[node]])


def _is_movable(record: PodRecord) -> bool:
    return not (is_daemon_set_pod(record.pod) or is_static_pod(record.pod))


def _idle_nodes(
    reasons: Sequence[ReasonGroup],
    main: ReasonGroup,
    origins: Origins,
    decision: Decision,
    *,
    is_drained: bool,
    with_used: bool,
) -> Iterator[Origin]:
    """Yield the nodes that fail only one check, the likeliest oversight first. Only a label counts on used nodes.

    If the pod's own nodes are drained, a node counts as empty although other replacement pods have moved there.
    """

    def is_occupant(record: PodRecord) -> bool:
        source = record.pod.source
        return _is_movable(record) and not (is_drained and source and not source.spec.node_name)

    failure_counts = Counter(node for reason in reasons for node in reason.nodes)
    used: list[tuple[int, Origin]] = []
    for code in (CauseCode.CORDONED, CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY, CauseCode.UNTOLERATED_TAINT):
        for reason in (each for each in reasons if each.cause.code == code and each.cause.key != HOSTNAME):
            if code == CauseCode.UNTOLERATED_TAINT and reason.cause.key.startswith(_RESERVING_TAINTS):
                continue
            fitting = [
                each for each in reason.nodes if failure_counts[each] == 1 and not _is_departing(each, decision)
            ]
            idle = [node for node in fitting if not any(map(is_occupant, _pods_on([node], decision)))]
            if code == CauseCode.NODE_SELECTOR and (mislabeled := _mislabeled(reason, fitting, idle, decision)):
                yield mislabeled
            elif idle and reason is not main:
                check, step = origins.by_cause.get(reason.cause, Origin()).requirement, ""
                if code == CauseCode.CORDONED:
                    check, step = "a cordon", f"Uncordon {nodes_phrase(idle)}, unless work on them is unfinished"
                elif code == CauseCode.UNTOLERATED_TAINT:
                    check = f"taint {reason.cause.key}"
                remark = f"only {check or 'its node affinity'} keeps the pod off {_empty_text(idle)}"
                yield Origin(check, remark, next_step=step)
            elif fitting and code in SELECTING_CAUSES and main.cause.code not in SELECTING_CAUSES:
                check = origins.by_cause.get(reason.cause, Origin()).requirement or "its node affinity"
                remark = f"only {check} keeps the pod off {plural(len(fitting), 'node')} with enough free capacity"
                step = f"Change {check} to allow nodes that stay, before draining" * is_drained
                used.append((len(fitting), Origin(check, remark, next_step=step)))
    if used and with_used:
        yield max(used, key=lambda each: each[0])[1]


def _empty_text(nodes: Sequence[str]) -> str:
    return f"{plural(len(nodes), 'empty node')} ({'such as ' * (len(nodes) > 1)}{nodes[0]})"


def _mislabeled(reason: ReasonGroup, fitting: Sequence[str], idle: Sequence[str], decision: Decision) -> Origin | None:
    """Describe the nodes that have nearly the selected label. A used node with a similar value is another pool."""
    table, key = decision.cluster.nodes, reason.cause.key
    value = (decision.pod.pod.spec.node_selector or {}).get(key, "")
    candidates = dict.fromkeys([*idle, *(node for node in fitting if key not in table.labels(table.row_of[node]))])
    near_labels = {node: _near_label(key, value, table.labels(table.row_of[node])) for node in candidates}
    if not (label := next(filter(None, near_labels.values()), "")):
        return None
    nodes = [node for node in candidates if near_labels[node] == label]
    count = plural(len(nodes), "empty node" if set(idle).issuperset(nodes) else "node")
    return Origin(
        remark=f"{count} ({'such as ' * (len(nodes) > 1)}{nodes[0]}) would fit it, but the label there is {label}, "
        f"not {key}={value}",
        field="metadata.labels",
        next_step=f"Set {key}={value} on the {count} and in the node pool's labels, "
        f"or change the nodeSelector to {label}",
    )


def _near_label(key: str, value: str, labels: Mapping[str, str]) -> str:
    if key in labels:
        return f"{key}={labels[key]}" if closest_name(labels[key], [value]) else ""
    name = key.rpartition("/")[2].lower()
    for other_key in (each for each in labels if labels[each] == value):
        other_name = other_key.rpartition("/")[2].lower()
        if name in other_name or other_name in name or closest_name(other_name, [name]):
            return f"{other_key}={value}"
    return ""


def _other_pods(reason: ReasonGroup, nodes: Sequence[str], decision: Decision) -> Iterator[Origin]:
    match reason.cause.code:
        case CauseCode.INSUFFICIENT_RESOURCE if not reason.too_large:
            yield from _largest_consumer(reason.cause.key, nodes, decision)
        case CauseCode.EXISTING_POD_ANTI_AFFINITY:
            yield from _repelling_workloads(decision)
        case CauseCode.HOST_PORT if not reason.cause.name:
            yield from _port_daemon_set(reason.cause.key, nodes, decision)
        case CauseCode.POD_AFFINITY:
            yield from _matches_in_other_namespaces(decision)


def _owner(record: PodRecord, decision: Decision) -> WorkloadKey:
    return root_owner(record.pod, decision.cluster.objects)


def _largest_consumer(resource: str, nodes: Sequence[str], decision: Decision) -> Iterator[Origin]:
    """Yield the workload that fragments the resource or requests most of it, or much of it on the only node."""
    amounts, pod_counts, owners = Counter[WorkloadKey](), Counter[WorkloadKey](), dict[object, WorkloadKey]()
    movable_by_node: dict[str, list[int]] = {}
    for node, record in ((name, each) for name in nodes for each in _pods_on([name], decision)):
        if (amount := record.pod_class.requests.get(resource, 0)) and _is_movable(record):
            controller = record.pod.metadata.controller
            key = (record.namespace, controller.kind, controller.name) if controller else record.id
            owner = owners.get(key) or owners.setdefault(key, _owner(record, decision))
            amounts[owner] += amount
            pod_counts[owner] += 1
            movable_by_node.setdefault(node, []).append(amount)
    table = decision.cluster.nodes
    column = decision.cluster.resources.names.index(resource)
    total = sum(table.allocatable[[table.row_of[node] for node in nodes], column].tolist())
    rows = [table.row_of[node] for node in nodes]
    free = (table.allocatable[rows, column] - decision.cluster.usage.requested[rows, column]).clip(0).tolist()
    request = decision.pod.pod_class.requests[resource]
    is_fragmented = sum(free) >= max(request, total * _MIN_FRAGMENTED_SHARE) and _repacking_may_help(
        request, free, [movable_by_node.get(node, []) for node in nodes]
    )
    for owner, amount in amounts.most_common(1):
        if is_fragmented and nodes[1:] and pod_counts[owner] > 1:
            in_total, allocatable, largest = (
                format_resource_amount(resource, n) for n in (sum(free), total, max(free))
            )
            yield Origin(
                remark=f"{resource} is fragmented: {in_total} of {allocatable} are free, but at most {largest} on one "
                f"node, and {owner} holds the most ({plural(pod_counts[owner], 'pod')})"
            )
        elif amount > total * (0.5 if nodes[1:] else _MIN_SHARE_OF_ONE_NODE):
            used, allocatable = (format_resource_amount(resource, each) for each in (amount, total))
            pods = plural(pod_counts[owner], "pod")
            replicas = Setting(
                object=NamedObject(kind=owner.kind, namespace=owner.namespace, name=owner.name), path="/spec/replicas"
            )
            settings = (replicas,) if pod_counts[owner] > 1 and owner.kind in ("Deployment", "StatefulSet") else ()
            yield Origin(remark=f"{owner} holds {used} of the {allocatable} there ({pods})", settings=settings)


def _repacking_may_help(request: int, free: Sequence[int], movable: Sequence[Sequence[int]]) -> bool:
    """Return whether a node would fit the request without those of its pods that are small enough for another node."""
    most, second_most, *_ = sorted([*free, 0], reverse=True)
    return any(
        own_free + sum(amount for amount in amounts if amount <= (second_most if own_free == most else most))
        >= request
        for own_free, amounts in zip(free, movable, strict=True)
    )


def _port_daemon_set(port: str, nodes: Sequence[str], decision: Decision) -> Iterator[Origin]:
    """Yield the DaemonSet that holds a host port, unless the pod is its own."""
    for record in (each for each in _pods_on(nodes[:1], decision) if is_daemon_set_pod(each.pod)):
        ports = (each for container in record.pod.spec.containers for each in container.ports)
        if any(f"{each.host_port}/{each.protocol or 'TCP'}" == port for each in ports):
            if not is_daemon_set_pod(decision.pod.pod):
                yield Origin(
                    remark=f"{_owner(record, decision)} holds it, and would on new nodes too",
                    next_step="Remove hostPort and expose the pod through a Service. If it needs a host port, use "
                    "another one",
                )
            return


def _selects(term: AffinityTerm, record: PodRecord, decision: Decision) -> bool:
    namespace = decision.cluster.objects.find(Namespace, record.namespace)
    return term.matches(record.namespace, namespace.metadata.labels if namespace else {}, record.pod.labels)


def _repelling_workloads(decision: Decision) -> Iterator[Origin]:
    owners, keys = set[str](), set[str]()
    for record in _pods_on(decision.cluster.nodes.names, decision):
        for term in record.pod_class.terms.required_anti:
            if _selects(term, decision.pod, decision):
                owners.add(str(_owner(record, decision)))
                keys.update(requirement.key for requirement in term.selector.requirements)
    if owners := owners - {str(_owner(decision.pod, decision))}:
        names, labels = format_names(sorted(owners), 2), decision.pod.pod.labels
        selected = ", ".join(f"{key}={labels[key]}" for key in sorted(keys) if key in labels)
        yield Origin(
            remark=f"the podAntiAffinity of {names} selects this pod" + f" by its label {selected}" * bool(selected),
            next_step=f"Narrow the podAntiAffinity of {names} if it is not meant for this pod, or add a node",
        )


def _matches_in_other_namespaces(decision: Decision) -> Iterator[Origin]:
    for term in decision.pod.pod_class.terms.required:
        records = _pods_on(decision.cluster.nodes.names, decision)
        matches = [record for record in records if term.selector.matches(record.pod.labels)]
        if matches and not any(_selects(term, record, decision) for record in matches):
            names = format_names(sorted({record.namespace for record in matches}), 3)
            yield Origin(
                remark=f"the matching pods run in namespace {names}, which the affinity term does not search",
                next_step=f"Add {names} to the namespaces of the podAffinity term",
            )
            return
