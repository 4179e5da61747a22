"""Compare the cluster with its input: zones that were lost, and workloads that grew."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.autoscaling.settings import LoadedCluster
from kschedctl.causes.base import ComparisonCause, Remark
from kschedctl.causes.facts import FailedAttempt, Origin, bound_pods_of, pods_by_owner
from kschedctl.causes.filter_wording import shortage_clause
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import count_of_total, format_names, plural
from kschedctl.objects.pod_requests import pod_requests, to_saturated_units
from kschedctl.objects.units import format_request
from kschedctl.objects.well_known import BETA_ZONE, HOSTNAME, UNREACHABLE_TAINT, ZONE
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.whatif.own_nodes import SELECTING_CAUSES, own_nodes
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.replica_bounds import scale_target_key
from kschedctl.workloads.utilization import replicas_for_requests

_ZONE_KEYS = (ZONE, BETA_ZONE)


class LostZone(ComparisonCause, frozen=True, kw_only=True):
    """All nodes that the pod could use were in zones that have none left. A `pin` is decisive."""

    zones: str
    origin: Origin

    def text(self) -> str:
        """See `BlockCause.text`."""
        if self.origin.bound_claim:
            return f"the volume of PVC {self.origin.bound_claim} is in {self.zones}, which has no node left"
        if self.is_decisive:
            return f"{self.origin.demand or self.origin.requirement}, and that zone has no node left"
        return f"no node is left that matches {self.origin.requirement}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        if not self.is_decisive:
            yield Remark("LostZone", f"no node outside {self.zones} matches")

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        if self.origin.bound_claim:
            return (
                "Run a replica with its own volume in another zone, or use regional storage. The volume cannot move, "
                "and deleting its PVC can delete the data"
            )
        if self.is_decisive:
            requirement = self.origin.requirement
            return f"Replace {requirement} with a preferred node affinity, or allow more zones"
        return f"Add a node that matches {self.origin.requirement} in another zone"


def lost_zone(attempt: FailedAttempt) -> LostZone | None:
    """Detect a pod whose nodes were all in a lost zone."""
    zones, lost_count, total = _own_nodes_in_lost_zones(attempt)
    origins = attempt.origins.by_cause
    selecting = [
        reason for reason in attempt.reasons if reason.cause.code in SELECTING_CAUSES and reason.cause in origins
    ]
    needs_one_node = any(reason.cause.key == HOSTNAME for reason in selecting)
    if not 0 < lost_count == total or needs_one_node or not selecting:
        return None
    pins = [reason for reason in selecting if reason.cause.code == CauseCode.VOLUME_TOPOLOGY]
    pins = pins or [reason for reason in selecting if reason.cause.key in _ZONE_KEYS]
    reason = (pins or selecting)[0]
    origin = origins[reason.cause]
    return LostZone(
        code=reason.cause.code,
        owner=origin.owner,
        field=origin.field or ".".join(map(str, reason.field_path)),
        is_decisive=bool(pins),
        after_hint=attempt.origins.after_template_change if origin.owner is None else "",
        remarks=tuple(_remaining_replicas(attempt)),
        zones=zones,
        origin=origin,
    )


def zone_share(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield how many of the pod's nodes a lost zone had."""
    if attempt.origins.daemon_set or attempt.remarks:
        return
    zones, lost_count, total = _own_nodes_in_lost_zones(attempt)
    if 0 < lost_count < total:
        were = "was" if lost_count == 1 else "were"
        yield Remark("LostZone", f"{lost_count} of the {total} nodes it can use {were} in {zones}, where none is left")


def growth(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield how the pod's workload grew, and whether its nodes lack the resource even without its old pods."""
    is_sole_shortage = attempt.is_shortage and len(attempt.nodes) == len(attempt.eligible_nodes)
    if not is_sole_shortage or any(remark.code == "DaemonOverhead" for remark in attempt.remarks):
        return
    if (versions := _versions(attempt.owner_of(attempt.decision.pod), attempt.cluster)) is None:
        return
    resource = attempt.main.cause.key
    old_request, new_request = (_request(version, resource) for version in versions)
    old_count, new_count = map(_replicas, versions)
    if old_request < new_request:
        new_text, old_text = format_request(resource, new_request, old_request)
        text = f"its {resource} request rises from {old_text} to {new_text}"
        field = pointer("requests", resource)
        if new_request == attempt.main.needs and not attempt.origin.demand:
            nodes = attempt.origins.named_nodes(attempt.nodes, attempt.narrowing)
            reason = shortage_clause(attempt.main, nodes, f"its request rises from {old_text} to")
            yield Remark("Growth", "", reason=reason, covers_symptom=True, stated_change=field)
        else:
            yield Remark("Growth", text, stated_change=field)
    if old_count < new_count:
        scaling, *explanations = _scaling_remarks(versions[0], versions[1], attempt)
        is_about_count = (
            not (attempt.main.too_large or attempt.origin.demand) and old_count > 0 and old_request >= new_request
        )
        if is_about_count:
            scaling = replace(scaling, text="", reason=f"{scaling.text}, and the nodes run out of {resource}")
        yield replace(scaling, stated_change="/spec/replicas")
        yield from explanations
    if (old_request < new_request or old_count < new_count) and _is_updated(*versions) and not attempt.main.too_large:
        yield from _outlook(versions[1], attempt)


def _scaling_remarks(
    old: Deployment | StatefulSet, new: Deployment | StatefulSet, attempt: FailedAttempt
) -> list[Remark]:
    """Say how the replicas rise. An HPA is named if the new count is one that it would choose."""
    count = _replicas(new)
    span = f"from {_replicas(old)} to {count}"
    for autoscaler in attempt.cluster.objects.all(HorizontalPodAutoscaler).values():
        if scale_target_key(autoscaler) != attempt.workload:
            continue
        running = [old.spec.template.spec] * _replicas(old)
        demand = replicas_for_requests(autoscaler, running, attempt.spec)
        if min(demand.replicas, autoscaler.spec.max_replicas) == count:
            resource = "cpu" if _request(new, "cpu") != _request(old, "cpu") else "memory"
            return [
                Remark("Growth", f"the new {resource} request makes its HPA scale {span} pods"),
                Remark("Growth", "the HPA aims at a percentage of the request, so the same load needs more pods"),
            ]
        earlier = _baseline(attempt.cluster).autoscalers.get(autoscaler.full_name)
        if replicas_for_requests(autoscaler, running, attempt.spec, earlier).replicas == count:
            return [Remark("Growth", f"at today's load its edited HPA scales {span} pods")]
        if count in (autoscaler.spec.min_replicas, autoscaler.spec.max_replicas):
            bound = "maxReplicas" if count == autoscaler.spec.max_replicas else "minReplicas"
            return [Remark("Growth", f"it grows {span} pods, the {bound} of its HPA")]
    return [Remark("Growth", f"its replicas rise {span}")]


def _outlook(workload: Deployment | StatefulSet, attempt: FailedAttempt) -> Iterator[Remark]:
    """Count the new pods that fit without old ones. Say nothing if workloads of another size change there too."""
    cluster = attempt.cluster
    resource = attempt.main.cause.key
    if (column := cluster.resources.column(resource)) is None:
        return
    rows = [cluster.nodes.row_of[node] for node in attempt.nodes]
    free = {row: int(cluster.nodes.allocatable[row, column] - cluster.usage.requested[row, column]) for row in rows}
    replicas = {attempt.owner_of(attempt.decision.pod): _replicas(workload)}
    for owner, records in pods_by_owner(attempt.pods_on(attempt.nodes), cluster).items():
        if (versions := _versions(owner, cluster)) and _is_updated(*versions):
            if _demand(versions[1], resource) != _demand(workload, resource):
                return
            replicas[owner] = _replicas(versions[1])
            for record in records:
                free[int(cluster.pods.node[record.id])] += record.pod_class.requests.get(resource, 0)
    needs = attempt.decision.pod.pod_class.requests[resource]
    slots = sum(max(amount, 0) // needs for amount in free.values())
    total = sum(replicas.values())
    pods = plural(total, "new pod") + f" of {len(replicas)} workloads" * (len(replicas) > 1)
    if slots < total:
        fitting = f"at most {slots} of the {pods}" if slots else "no new pod"
        yield Remark("LastingShortage", f"even after the rollout, {fitting} would fit")
    else:
        text = f"once the old pods are gone, there is enough {resource} for {pods}"
        yield Remark("SurgeShortage", text)


def _demand(workload: Deployment | StatefulSet, resource: str) -> object:
    spec = workload.spec.template.spec
    return _request(workload, resource), spec.node_selector, spec.affinity and spec.affinity.node_affinity


def _request(workload: Deployment | StatefulSet, resource: str) -> int:
    quantity = pod_requests(workload.spec.template.spec).get(resource)
    return 0 if quantity is None else to_saturated_units(resource, quantity)


def _replicas(workload: Deployment | StatefulSet) -> int:
    return 1 if workload.spec.replicas is None else workload.spec.replicas


def _is_updated(old: Deployment | StatefulSet, new: Deployment | StatefulSet) -> bool:
    return old.spec.template != new.spec.template


class _Baseline:
    """The nodes that were up in the input, and its workloads and HPAs."""

    def __init__(self, objects: Sequence[TopLevel]) -> None:
        self.nodes = [obj for obj in objects if isinstance(obj, Node) and _is_up(obj)]
        self.zones = {node.metadata.first_label(_ZONE_KEYS) for node in self.nodes}
        self.autoscalers = {obj.full_name: obj for obj in objects if isinstance(obj, HorizontalPodAutoscaler)}
        self.workloads = {
            WorkloadKey(type(obj).__name__, obj.namespace, obj.name): obj
            for obj in objects
            if isinstance(obj, Deployment | StatefulSet)
        }


def _baseline(cluster: ClusterState) -> _Baseline:
    if not isinstance(loaded := cluster.baseline, LoadedCluster):
        return _Baseline(())
    return loaded.cached(_Baseline, lambda: _Baseline(loaded.objects))


def _current(key: WorkloadKey, cluster: ClusterState) -> Deployment | StatefulSet | None:
    if key.kind == "Deployment":
        return cluster.objects.find(Deployment, key.name, key.namespace)
    return cluster.objects.find(StatefulSet, key.name, key.namespace) if key.kind == "StatefulSet" else None


def _versions(key: WorkloadKey, cluster: ClusterState) -> list[Deployment | StatefulSet] | None:
    """Return a workload as it was loaded and as it is now."""
    old = _baseline(cluster).workloads.get(key)
    new = _current(key, cluster)
    return [old, new] if old and new else None


def _is_up(node: Node) -> bool:
    return all(taint.key != UNREACHABLE_TAINT for taint in node.spec.taints)


def _lost_zones(cluster: ClusterState) -> set[str | None]:
    zones = _baseline(cluster).zones - {None}
    for row, node in enumerate(cluster.nodes.objects):
        if cluster.present.mask[row] and _is_up(node):
            zones.discard(node.metadata.first_label(_ZONE_KEYS))
        if not zones:  # usually after a few nodes, because zones take turns
            break
    return zones


def _own_nodes_in_lost_zones(attempt: FailedAttempt) -> tuple[str, int, int]:
    """Name the zones that lost all nodes. Count the nodes that the pod could use there, and in the whole input."""
    cluster = attempt.cluster
    if not (lost_zones := _lost_zones(cluster)):
        return "", 0, 0
    nodes = own_nodes(attempt.decision.pod.pod, _baseline(cluster).nodes, cluster.objects.find).nodes
    zones = [zone for node in nodes if (zone := node.metadata.first_label(_ZONE_KEYS)) and zone in lost_zones]
    return f"zone {format_names(sorted(set(zones)))}", len(zones), len(nodes)


def _remaining_replicas(attempt: FailedAttempt) -> Iterator[Remark]:
    cluster = attempt.cluster
    owner = attempt.owner_of(attempt.decision.pod)
    if (workload := _current(owner, cluster)) is None:
        return
    rows = (cluster.pods.node[pod.id] for pod in bound_pods_of(owner, cluster) if not cluster.pods.terminating[pod.id])
    running = sum(bool(cluster.present.mask[row] and _is_up(cluster.nodes.objects[row])) for row in rows)
    total = _replicas(workload)
    is_minority = owner.kind == "StatefulSet" and 0 < running <= total / 2
    text = (
        f"{owner.kind} {owner.name} keeps {count_of_total(running, total, 'replica')}"
        + ", which is not a majority" * is_minority
    )
    yield Remark("RemainingReplicas", text if running else f"no replica of {owner.kind} {owner.name} would be running")
