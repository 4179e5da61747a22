"""The Python API of `capacity`: how many more pods fit, and how many nodes a target needs.

    from kschedctl import CapacityQuestion, Cluster, capacity

    answer = capacity(Cluster.load("prod.json.gz"), CapacityQuestion(manifests=["release/"], target=20))
    print(answer.sets, answer.target.missing)

The result is a `kschedctl.reports.capacity.model.Capacity`, the model that `-o json` prints.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import BinaryIO

from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import AppliedRelease, CreatedPods, NodeAutoscaling, SettledCluster, adds_nodes
from kschedctl.findings.unread_kinds import why_inspected
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import PodGroup
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.fix_reports import node_fixes
from kschedctl.operations.options import ChangeSet, SimulationOptions
from kschedctl.operations.prepared import PreparedSimulation, checked_scale_up
from kschedctl.reports.capacity.build import capacity_report, target_report
from kschedctl.reports.capacity.model import AutoscalerReach, Capacity
from kschedctl.reports.model import Caveat
from kschedctl.reports.simulate.build import make_explainer
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload, scale_target
from kschedctl.simulation.pod_groups import schedules_groups
from kschedctl.simulation.store import Store
from kschedctl.whatif.capacity.fill_cluster import DEFAULT_MAX_SETS, CapacityCounter, FillRequest, in_rotation
from kschedctl.whatif.capacity.fill_cluster import CapacityResult as Filled
from kschedctl.whatif.capacity.headroom import Headroom, check_resources
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.object_changes import cluster_changes
from kschedctl.whatif.changes.replicas import ReplicaSource
from kschedctl.whatif.changes.targets import find_object
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WORKLOAD_TYPES, Workload, replica_count, workload_key
from kschedctl.workloads.release import ignored_hooks
from kschedctl.workloads.replica_bounds import Autoscaler, scale_target_key
from kschedctl.workloads.workload import groups_named_by


class CapacityQuestion(ChangeSet, frozen=True, kw_only=True):
    """Options for `capacity`, in addition to those of `ChangeSet`.

    It counts sets, each with a fixed number of pods from every workload. The pods and workloads of the manifests are
    counted, and their other objects are applied first.

    Attributes:
        references: Pods and workloads in the cluster to count, as KIND/NAME.
        proportions: Pods per set for each workload. The default is 1, or minCount for a gang.
        by_replicas: Use replica counts as proportions, skipping workloads with 0 replicas.
        limit: The maximum number of sets to count.
        target: The number of sets that must fit.
        shapes: Node types to add in rotation until the target fits, each with a display name.
        headroom: Resources to keep free on every node.
        place_pending: Schedule the cluster's pending pods first.
    """

    references: Sequence[str] = ()
    proportions: Sequence[int] = ()
    by_replicas: bool = False
    limit: int = DEFAULT_MAX_SETS
    target: int | None = None
    shapes: Sequence[tuple[str, AddNode]] = ()
    headroom: Sequence[Headroom] = ()
    place_pending: bool = False


def capacity(
    cluster: Cluster, question: CapacityQuestion, *, stdin: BinaryIO | None = None, observer: Observer = SILENT
) -> Capacity:
    """Count how many more pods fit, and report what limits each node and how many nodes a target needs.

    Raises:
        UsageError: No pod is given, a reference is not found, no node has a headroom resource, or the target
            is below 1.
        InputError: The manifests are invalid.
    """
    target_sets, changes = question.target, question.changes
    if target_sets is not None and target_sets < 1:
        raise UsageError(f"the target must be at least 1, got {target_sets}")
    cluster = cluster.with_autoscaler_changes(question.changes)
    prepared_simulation = PreparedSimulation.read(cluster, SimulationOptions.of(question), stdin, observer)
    manifest_set, report_header = prepared_simulation.release, prepared_simulation.head
    ignored_hook_ids = ignored_hooks(manifest_set.objects, cluster.objects, finished=True)
    long_running_manifests = replace(
        manifest_set,
        objects=tuple(api_object for api_object in manifest_set.objects if id(api_object) not in ignored_hook_ids),
    )
    replica_sources = _replica_sources(cluster, long_running_manifests, question)
    counted_ids = {id(replica_source.source) for replica_source in replica_sources}
    fill_request = FillRequest(
        wanted=replica_sources,
        max_sets=question.limit,
        past_room=target_sets is not None,
        headroom=question.headroom,
        place_pending=question.place_pending,
        changes=cluster_changes(manifest_set.objects, changes),
        other_objects=[
            api_object for api_object in long_running_manifests.objects if id(api_object) not in counted_ids
        ],
        target_sets=target_sets,
    )
    explain_decision, change_caveats = make_explainer(report_header, every_failure=True), list[Caveat]()

    def check_changes(result: SimulationResult) -> None:
        change_caveats.extend(cluster.caveats(SettledCluster(cluster.input, result, is_preparation=True)))

    capacity_counter = CapacityCounter(
        cluster.session, prepared_simulation.scheduling, lambda session: explain_decision
    )
    capacity_result = capacity_counter.count_capacity(fill_request, check_changes)
    node_additions = [node_type for _, node_type in question.shapes]
    node_templates = [node_type.template for node_type in node_additions if node_type.template is not None]
    check_resources(question.headroom, [*capacity_result.session.cluster.nodes.objects, *node_templates])
    autoscaler_reaches = list(_autoscaler_reaches(replica_sources, capacity_result))
    if (
        target_sets is None
        and len(replica_sources) == 1
        and autoscaler_reaches
        and any(map(_is_autoscaler, question.references))
    ):
        target_sets = max(
            math.ceil(
                (autoscaler_reaches[0].maximum - autoscaler_reaches[0].running) / replica_sources[0].pods_per_set
            ),
            0,
        )
    target_result, additions = None, list[AddNode]()
    if target_sets is not None:
        current_sets = capacity_result.fill_result.sets
        missing_nodes = None
        if current_sets < target_sets and node_additions:
            missing_nodes = capacity_counter.find_missing_nodes(
                fill_request, target_sets, node_additions, current_sets, observer
            )
            additions = in_rotation(node_additions, missing_nodes.nodes or 0)
        for node_type in (
            node_additions if current_sets >= target_sets else ()
        ):  # report an unknown node name even if no node is needed
            node_type.apply(ApiState(capacity_result.session.objects))
        target_result = target_report(target_sets, current_sets, [name for name, _ in question.shapes], missing_nodes)
    pod_groups = _existing_pod_groups(replica_sources, cluster, manifest_set)
    pod_group = (
        next(iter(pod_groups)) if len(pod_groups) == 1 and all(map(_references_pod_group, replica_sources)) else None
    )
    created_pods = CreatedPods(
        cluster.input,
        capacity_result.session,
        capacity_result.session.added_pods,
        Effects(new_nodes=adds_nodes([*changes, *node_additions])),
        unevaluated=_unevaluated_workloads(cluster, fill_request, capacity_result),
        manifests=long_running_manifests.objects,
        release=manifest_set,
        with_groups=schedules_groups(cluster.session) and not any(map(_is_nested, pod_groups.values())),
    )
    cluster_summary = cluster.checked(
        with_caveats(report_header.cluster, *change_caveats), AppliedRelease(cluster.input, manifest_set), created_pods
    )
    if cluster.autoscales and capacity_result.api_state is not None:
        meets_target = capacity_result.fill_result.sets >= (1 if target_sets is None else target_sets)
        scale_up_outcome = ScaleUpOutcome(
            capacity_result.api_state.scale_up,
            unscheduled=capacity_result.pods_without_new_node,
            succeeds=meets_target,
        )
        cluster_summary = checked_scale_up(
            cluster, cluster_summary, scale_up_outcome, counts_new_nodes=True, session=capacity_result.session
        )
    elif capacity_result.session.has_autoscaler:
        skip_reason = "the cluster has a node autoscaler; use --autoscale to count the nodes that it can add"
        cluster_summary = cluster.checked(
            cluster_summary, NodeAutoscaling(capacity_result.session, skipped=skip_reason)
        )
    report_header, change_texts = (replace(report_header, cluster=cluster_summary), prepared_simulation.change_texts)
    result = capacity_report(
        fill_request,
        capacity_result,
        report_header,
        changes=change_texts,
        target=target_result,
        group=None if pod_group is None else "/".join(pod_group),
    )
    fixes = node_fixes(additions, (each.key for each in replica_sources), cluster_summary.caveats, Store(()))
    return replace(result, autoscalers=autoscaler_reaches, fixes=fixes)


def _is_autoscaler(reference: str) -> bool:
    kind = find_kind(reference.split("/")[-2])
    return kind is not None and issubclass(kind.type, Autoscaler)


def _autoscaler_reaches(
    replica_sources: Sequence[ReplicaSource], capacity_result: Filled
) -> Iterator[AutoscalerReach]:
    """Compare the count of each autoscaled workload with its maximum."""
    if (api_state := capacity_result.api_state) is None:
        return
    bounds_by_workload = replica_bounds_by_workload(api_state)
    for replica_source in replica_sources:
        if replica_bounds := bounds_by_workload.get(workload_key(replica_source.source)) or bounds_by_workload.get(
            replica_source.key
        ):
            pods = api_state.descendant_pods(scale_target_key(replica_bounds.source))
            running_pod_count = sum(bool(pod.spec.node_name) and not pod.is_terminating for pod in pods)
            yield AutoscalerReach(
                workload=str(replica_source.key),
                autoscaler=str(workload_key(replica_bounds.source)),
                running=running_pod_count,
                reachable=running_pod_count + capacity_result.fill_result.sets * replica_source.pods_per_set,
                maximum=replica_bounds.maximum,
                default_maximum=replica_bounds.has_default_maximum,
            )


def _replica_sources(cluster: Cluster, manifest_set: ManifestSet, request: CapacityQuestion) -> list[ReplicaSource]:
    """Return the pods and workloads to count, from the manifests and the cluster."""
    counted_sources: list[tuple[Pod | Workload, bool]] = [
        (api_object, False) for api_object in manifest_set.objects if isinstance(api_object, (Pod, *WORKLOAD_TYPES))
    ]
    api_state = ApiState(cluster.objects)
    for reference in request.references:
        referenced_object = find_object(api_state, reference, request.namespace or "default")
        if isinstance(referenced_object, Autoscaler):
            if (scaled_workload := scale_target(api_state, scale_target_key(referenced_object))) is None:
                raise UsageError(
                    f"the target of {reference}, {scale_target_key(referenced_object)}, is not in the input"
                )
            referenced_object = scaled_workload
        if not isinstance(referenced_object, (Pod, *WORKLOAD_TYPES)):
            raise UsageError(f"{reference} is neither a pod nor a workload")
        counted_sources.append((referenced_object, isinstance(referenced_object, Pod)))
    daemon_sets = [api_object for api_object, _ in counted_sources if isinstance(api_object, DaemonSet)]
    # DaemonSets are not counted. Their pods are placed on the nodes first.
    counted_sources = [source for source in counted_sources if not isinstance(source[0], DaemonSet)]
    if daemon_sets and not counted_sources:
        raise _daemon_set_error(daemon_sets[0], request)
    if not counted_sources:
        raise UsageError("no pod or workload to count", hint="Pass a file with a pod or workload, or KIND/NAME.")
    if request.by_replicas:
        pods_per_set_shares = [
            1 if isinstance(api_object, Pod) else (replica_count(api_object) or 0) for api_object, _ in counted_sources
        ]
    else:
        pods_per_set_shares = list(request.proportions) or [
            _default_pods_per_set(api_object, cluster, manifest_set) for api_object, _ in counted_sources
        ]
    if len(pods_per_set_shares) != len(counted_sources):
        raise UsageError(
            f"expected one proportion per pod or workload ({len(counted_sources)}), got {len(pods_per_set_shares)}"
        )
    sources_with_shares = zip(counted_sources, pods_per_set_shares, strict=True)
    replica_sources = [
        ReplicaSource(api_object, pods_per_set, is_admitted)
        for (api_object, is_admitted), pods_per_set in sources_with_shares
        if pods_per_set
    ]
    if not replica_sources:
        raise UsageError("all workloads have 0 replicas", hint="Set the ratio, for example --proportions 3:1.")
    return replica_sources


def _daemon_set_error(daemon_set: DaemonSet, request: CapacityQuestion) -> UsageError:
    """Return the error for counting a DaemonSet, whose pod count depends only on the nodes."""
    if request.manifests:
        filename_flags = " ".join(f"-f {path}" for path in request.manifests)
        hint = f"Use kschedctl simulate {filename_flags} to see which nodes can run it."
    else:
        hint = "Name another workload. The count already accounts for DaemonSet pods."
    return UsageError(f"cannot count replicas of {workload_key(daemon_set)}: it runs one pod per node", hint=hint)


def _default_pods_per_set(source: Pod | Workload, cluster: Cluster, manifest_set: ManifestSet) -> int:
    """Return the default number of pods per set: minCount for a gang workload, otherwise 1."""
    if isinstance(source, Pod):
        return 1
    pod_groups = _existing_pod_groups([ReplicaSource(source)], cluster, manifest_set)
    return max((pod_group.spec.min_count or 1 for pod_group in pod_groups.values()), default=1)


def _existing_pod_groups(
    replica_sources: Sequence[ReplicaSource], cluster: Cluster, manifest_set: ManifestSet
) -> dict[tuple[str, str], PodGroup]:
    """Return the existing PodGroups of the pods, if group scheduling is enabled."""
    if not schedules_groups(cluster.session):
        return {}
    pod_groups_by_key = {
        (api_object.namespace, api_object.name): api_object
        for api_object in (*cluster.objects, *manifest_set.objects)
        if isinstance(api_object, PodGroup)
    }
    referenced_group_keys = [
        group_key for replica_source in replica_sources for group_key in groups_named_by(replica_source.source)
    ]
    return {
        group_key: pod_groups_by_key[group_key]
        for group_key in referenced_group_keys
        if group_key in pod_groups_by_key
    }


def _references_pod_group(replica_source: ReplicaSource) -> bool:
    return any(True for _ in groups_named_by(replica_source.source))


def _is_nested(pod_group: PodGroup) -> bool:
    """Return whether a group is part of a CompositePodGroup, which is not counted as a unit."""
    return pod_group.spec.parent_composite_pod_group_name is not None


def _unevaluated_workloads(cluster: Cluster, fill_request: FillRequest, capacity_result: Filled) -> dict[str, str]:
    """Return the cause if the first unschedulable pod depends on kinds that could not be read."""
    if capacity_result.fill_result.blocking_supply is None:
        return {}
    unevaluated_reason = why_inspected(
        cluster.gaps,
        capacity_result.session,
        capacity_result.session.added_pods,
        capacity_result.fill_result.inspected,
    )
    return (
        {str(fill_request.wanted[capacity_result.fill_result.blocking_supply].key): unevaluated_reason}
        if unevaluated_reason
        else {}
    )
