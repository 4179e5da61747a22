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
from kschedctl.findings.subjects import (
    AppliedRelease,
    CreatedPods,
    NodeAutoscaling,
    SettledCluster,
    adds_nodes,
)
from kschedctl.findings.unread_kinds import why_inspected
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.groups import PodGroup
from kschedctl.objects.kind_names import kind_named
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.options import ChangeSet, SimulationOptions
from kschedctl.questions.prepared import PreparedSimulation, checked_scale_up
from kschedctl.reports.capacity.build import capacity_report, target_report
from kschedctl.reports.capacity.model import AutoscalerReach, Capacity
from kschedctl.reports.model import Caveat
from kschedctl.reports.simulate.build import explainer
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.controllers.horizontal_autoscaler import autoscaled, scale_target
from kschedctl.simulation.pod_groups import schedules_groups
from kschedctl.simulation.world import World
from kschedctl.whatif.capacity.capacity import MOST_SETS, FillingQuestion, RepeatedFilling
from kschedctl.whatif.capacity.capacity import CapacityResult as Filled
from kschedctl.whatif.capacity.headroom import Headroom, check_resources
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.changes.replicas import WantedPods
from kschedctl.whatif.changes.targets import find_object
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WORKLOADS, Workload, key_of, replicas_of
from kschedctl.workloads.helm_hooks import ignored_hooks
from kschedctl.workloads.replica_bounds import Autoscaler, target_of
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
    limit: int = MOST_SETS
    target: int | None = None
    shapes: Sequence[tuple[str, AddNode]] = ()
    headroom: Sequence[Headroom] = ()
    place_pending: bool = False


def capacity(
    cluster: Cluster,
    question: CapacityQuestion,
    *,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> Capacity:
    """Count how many more pods fit, and report what limits each node and how many nodes a target needs.

    Raises:
        UsageError: No pod is given, a reference is not found, no node has a headroom resource, or the target
            is below 1.
        InputError: The manifests are invalid.
    """
    target, changes = question.target, question.changes
    if target is not None and target < 1:
        raise UsageError(f"the target must be at least 1, got {target}")
    prepared = PreparedSimulation.read(cluster, SimulationOptions.of(question), stdin, observer)
    release, head = prepared.release, prepared.head
    ignored = ignored_hooks(release.objects, cluster.objects, finished=True)
    lasting = replace(release, objects=tuple(obj for obj in release.objects if id(obj) not in ignored))
    wanted = _wanted(cluster, lasting, question)
    multiplied = {id(ask.source) for ask in wanted}
    filling = FillingQuestion(
        wanted=wanted,
        limit=question.limit,
        past_room=target is not None,
        headroom=question.headroom,
        place_pending=question.place_pending,
        changes=changes,
        companions=[obj for obj in lasting.objects if id(obj) not in multiplied],
        target=target,
    )
    explain, of_changes = explainer(head, every_failure=True), list[Caveat]()

    def check_changes(result: SimulationResult) -> None:
        of_changes.extend(cluster.caveats(SettledCluster(cluster.input, result, is_preparation=True)))

    fillings = RepeatedFilling(cluster.session, prepared.scheduling, lambda session: explain)
    found = fillings.capacity(filling, check_changes)
    nodes = [shape for _, shape in question.shapes]
    templates = [shape.template for shape in nodes if shape.template is not None]
    check_resources(question.headroom, [*found.session.cluster.nodes.objects, *templates])
    reaches = list(_reaches(wanted, found))
    if target is None and len(wanted) == 1 and reaches and any(map(_is_autoscaler, question.references)):
        target = max(math.ceil((reaches[0].maximum - reaches[0].running) / wanted[0].share), 0)
    report = None
    if target is not None:
        now = found.filling.sets
        missing = None
        if now < target and nodes:
            missing = fillings.missing_nodes(filling, target, nodes, now, observer)
        for shape in nodes if now >= target else ():  # report an unknown node name even if no node is needed
            shape.apply(World(found.session.objects))
        report = target_report(target, now, [name for name, _ in question.shapes], missing)
    groups = _groups_of(wanted, cluster, release)
    group = next(iter(groups)) if len(groups) == 1 and all(map(_names_group, wanted)) else None
    copies = CreatedPods(
        cluster.input,
        found.session,
        found.session.entered,
        Effects(new_nodes=adds_nodes([*changes, *nodes])),
        unevaluated=_unevaluated(cluster, filling, found),
        manifests=lasting.objects,
        with_groups=schedules_groups(cluster.session) and not any(map(_is_nested, groups.values())),
    )
    summary = cluster.checked(
        with_caveats(head.cluster, *of_changes), AppliedRelease(cluster.input, release), copies
    )
    if cluster.autoscales and found.world is not None:
        enough = found.filling.sets >= (1 if target is None else target)
        outcome = ScaleUpOutcome(found.world.scale_up, unscheduled=found.no_node, succeeds=enough)
        summary = checked_scale_up(cluster, summary, outcome, counted=True, session=found.session)
    elif found.session.has_autoscaler:
        skipped = "the cluster has a node autoscaler; use --autoscale to count the nodes that it can add"
        summary = cluster.checked(summary, NodeAutoscaling(found.session, skipped=skipped))
    head, texts = replace(head, cluster=summary), prepared.change_texts
    result = capacity_report(
        filling, found, head, changes=texts, target=report, group=None if group is None else "/".join(group)
    )
    return replace(result, autoscalers=reaches)


def _is_autoscaler(reference: str) -> bool:
    kind = kind_named(reference.split("/")[-2])
    return kind is not None and issubclass(kind.type, Autoscaler)


def _reaches(wanted: Sequence[WantedPods], filled: Filled) -> Iterator[AutoscalerReach]:
    """Compare the count of each autoscaled workload with its maximum."""
    if (world := filled.world) is None:
        return
    targets = autoscaled(world)
    for ask in wanted:
        if bounds := targets.get(key_of(ask.source)) or targets.get(ask.key):
            pods = world.pods_under(target_of(bounds.source))
            running = sum(bool(pod.spec.node_name) and not pod.is_terminating for pod in pods)
            yield AutoscalerReach(
                workload=str(ask.key),
                autoscaler=str(key_of(bounds.source)),
                running=running,
                reachable=running + filled.filling.sets * ask.share,
                maximum=bounds.maximum,
                default_maximum=bounds.default_maximum,
            )


def _wanted(cluster: Cluster, release: Release, question: CapacityQuestion) -> list[WantedPods]:
    """Return the pods and workloads to count, from the manifests and the cluster."""
    sources: list[tuple[Pod | Workload, bool]] = [
        (obj, False) for obj in release.objects if isinstance(obj, (Pod, *WORKLOADS))
    ]
    world = World(cluster.objects)
    for reference in question.references:
        found = find_object(world, reference, question.namespace or "default")
        if isinstance(found, Autoscaler):
            if (scaled := scale_target(world, target_of(found))) is None:
                raise UsageError(f"the target of {reference}, {target_of(found)}, is not in the input")
            found = scaled
        if not isinstance(found, (Pod, *WORKLOADS)):
            raise UsageError(f"{reference} is neither a pod nor a workload")
        sources.append((found, isinstance(found, Pod)))
    daemon_sets = [obj for obj, _ in sources if isinstance(obj, DaemonSet)]
    # DaemonSets are not counted. Their pods are placed on the nodes first.
    sources = [source for source in sources if not isinstance(source[0], DaemonSet)]
    if daemon_sets and not sources:
        raise _runs_once(daemon_sets[0], question)
    if not sources:
        raise UsageError(
            "no pod or workload to count", hint="Pass a file with a pod or workload, or KIND/NAME."
        )
    if question.by_replicas:
        shares = [1 if isinstance(obj, Pod) else (replicas_of(obj) or 0) for obj, _ in sources]
    else:
        shares = list(question.proportions) or [_share(obj, cluster, release) for obj, _ in sources]
    if len(shares) != len(sources):
        raise UsageError(f"expected one proportion per pod or workload ({len(sources)}), got {len(shares)}")
    counted = zip(sources, shares, strict=True)
    wanted = [WantedPods(obj, share, running) for (obj, running), share in counted if share]
    if not wanted:
        raise UsageError(
            "all workloads have 0 replicas", hint="Set the ratio, for example --proportions 3:1."
        )
    return wanted


def _runs_once(daemon_set: DaemonSet, question: CapacityQuestion) -> UsageError:
    """Return the error for counting a DaemonSet, whose pod count depends only on the nodes."""
    if question.manifests:
        files = " ".join(f"-f {path}" for path in question.manifests)
        hint = f"Use kschedctl simulate {files} to see which nodes can run it."
    else:
        hint = "Name another workload. The count already accounts for DaemonSet pods."
    return UsageError(f"cannot count replicas of {key_of(daemon_set)}: it runs one pod per node", hint=hint)


def _share(source: Pod | Workload, cluster: Cluster, release: Release) -> int:
    """Return the default number of pods per set: minCount for a gang workload, otherwise 1."""
    if isinstance(source, Pod):
        return 1
    groups = _groups_of([WantedPods(source)], cluster, release)
    return max((group.spec.min_count or 1 for group in groups.values()), default=1)


def _groups_of(
    wanted: Sequence[WantedPods], cluster: Cluster, release: Release
) -> dict[tuple[str, str], PodGroup]:
    """Return the existing PodGroups of the pods, if group scheduling is enabled."""
    if not schedules_groups(cluster.session):
        return {}
    there = {
        (o.namespace, o.name): o for o in (*cluster.objects, *release.objects) if isinstance(o, PodGroup)
    }
    named = [key for ask in wanted for key in groups_named_by(ask.source)]
    return {key: there[key] for key in named if key in there}


def _names_group(ask: WantedPods) -> bool:
    return any(True for _ in groups_named_by(ask.source))


def _is_nested(group: PodGroup) -> bool:
    """Return whether a group is part of a CompositePodGroup, which is not counted as a unit."""
    return group.spec.parent_composite_pod_group_name is not None


def _unevaluated(cluster: Cluster, question: FillingQuestion, filled: Filled) -> dict[str, str]:
    """Return the cause if the first unschedulable pod depends on kinds that could not be read."""
    if filled.filling.blocking is None:
        return {}
    cause = why_inspected(cluster.gaps, filled.session, filled.session.entered, filled.filling.inspected)
    return {str(question.wanted[filled.filling.blocking].key): cause} if cause else {}
