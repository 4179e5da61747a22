"""Decide, before any simulation, which pending pods a question is not about. Each command picks one rule."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.facts.ages import stuck_age
from kschedctl.reports.model import Blocked
from kschedctl.reports.recency import Staleness, is_elsewhere
from kschedctl.simulation.background import Background
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.simulation.recorded.records import Records
from kschedctl.whatif.changes.changes import Change, Cordon, DrainNodes, FailDomain, RemoveNode, TaintNodes
from kschedctl.whatif.changes.growth import Grow
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.targets import find_object_or_none
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, build_api_state, pods_scheduled_today

if TYPE_CHECKING:
    from kschedctl.whatif.node_planning.node_type_catalog import NodeType
    from kschedctl.whatif.scenarios.values import Expectations


def for_simulation(prepared: PreparedSimulation) -> Background:
    """Leave out the long pending workloads, if the question is about other workloads or about less capacity.

    Any other question, such as one that adds a node, may well be about them.
    """
    options = prepared.options
    if options.spares_others:
        is_for_release = prepared.cluster.session.autoscaling.is_implied and not options.changes
        return _outside_release(prepared, _namespaces(prepared.release.objects) if is_for_release else None)
    has_change = bool(prepared.release.objects or options.changes)
    if not (has_change and prepared.cluster.session.pending()):
        return Background()
    changed = changed_workloads(prepared, prepared.plan())
    if not (changed or any(map(_removes_capacity, options.changes))):
        return Background()
    return Background(workloads=forgotten_workloads(prepared.cluster.records) - changed, is_for_change=True)


def for_scenario(prepared: PreparedSimulation, expectations: Expectations, base: Sequence[TopLevel]) -> Background:
    """Leave out what is in neither revision or abandoned in both, unless an expectation is about all pending pods."""
    if expectations.is_about_all_pods and not prepared.options.spares_others:
        return Background()
    abandoned = _abandoned_in_both_revisions(prepared) if base else frozenset()
    own = [obj for obj in prepared.release.objects if user_facing_key(obj) not in abandoned]
    if expectations.depends_on_all_new_nodes(is_requested=prepared.cluster.session.autoscaling.is_requested):
        namespaces = None
    else:
        namespaces = _awaited_by_drains(prepared, own) if expectations.evicts_pods else _namespaces(own)
    references = () if isinstance(expectations.schedulable, str) else expectations.schedulable
    named = _named_workloads(references, prepared.cluster.records)
    subject = _keys([*prepared.release.objects, *base]) - abandoned
    subject = subject.union(_keys(prepared.release.restarted), named)
    if namespaces is None or expectations.evicts_pods:  # a PDB waits even for a forgotten pod
        return Background(subject, scale_up_namespaces=namespaces)
    unawaited = forgotten_workloads(prepared.cluster.records) if prepared.cluster.autoscales else frozenset()
    # The manifest of a bare pod takes the place of the pending one, and would count as a new pod.
    bare_pods = frozenset(key for key in abandoned - subject if key.kind == "Pod")
    return Background(subject, bare_pods, scale_up_namespaces=namespaces, unawaited=unawaited)


def for_drain(prepared: PreparedSimulation) -> Background:
    """Leave out what the manifests do not have. The drain itself counts the pods that a PDB waits for."""
    return _outside_release(prepared, _awaited_by_drains(prepared, prepared.release.objects))


def for_selection(records: Records, is_selected: Callable[[Pod], bool]) -> Background:
    """Leave out the pending pods of the workloads that a namespace or a selector does not select."""
    selected = filter(is_selected, records.store.pods_on([""]))
    return Background(subject=frozenset(map(records.store.workload_of, selected)), scale_up_namespaces=frozenset())


def for_plan(
    prepared: PreparedSimulation, spec: SimulationSpec, today: SimulationResult, offered: Sequence[NodeType] = ()
) -> Background:
    """Leave out the pending pods that neither the cluster's node types nor the `offered` ones help.

    `today` is the simulation before any growth. A workload that the question names or changes always counts, and so
    does a pod that gets a node only without the manifests and changes.
    """
    from kschedctl.whatif.beyond_help import pending_beyond_help  # only a plan needs them
    from kschedctl.whatif.node_planning.own_node_types import one_node_of_each_type

    if not prepared.cluster.session.pending():
        return Background()
    names = pending_beyond_help(today.simulator, one_node_of_each_type(today.simulator, offered))
    has_change = bool(today.spec.manifests or today.spec.changes or today.spec.pruned)
    lost_places = names & pods_scheduled_today(prepared.cluster.session) if names and has_change else frozenset()
    background = Background(beyond_help=names - lost_places, is_for_change=bool(lost_places))
    if not background.beyond_help:
        return background
    # A workload that has only such pods does not grow, so they must be set aside to see what the question changes.
    changed = changed_workloads(prepared.with_background(background), spec)
    own_pods = (pod for pod in today.api_state.pods_on([""]) if today.api_state.ownership.belongs_to_any(pod, changed))
    return replace(background, beyond_help=background.beyond_help.difference(pod.full_name for pod in own_pods))


def less_urgent_workloads(
    blocked: Sequence[Blocked], asked_namespaces: Sequence[str], result: SimulationResult
) -> frozenset[WorkloadKey]:
    """Return what is background while fixes are sought for the rest, if the question is about all pending pods.

    Those are the workloads in other namespaces than the asked ones, the forgotten ones, and after a loss of capacity
    those that were already pending, unless nothing else is blocked.
    """
    asked = [entry for entry in blocked if not is_elsewhere(entry, asked_namespaces)] or blocked
    leading = [entry for entry in asked if not Staleness.of(entry).is_forgotten] or asked
    changed = {pod.workload for pod in result.unscheduled if not pod.was_pending}
    if any(map(_removes_capacity, result.spec.changes)):
        earlier = {pod.workload for pod in result.unscheduled} - changed
        leading = [entry for entry in leading if key_of_named(entry.workload) not in earlier] or leading
    related = {entry.workload for entry in leading} | {entry.root.workload for entry in leading if entry.root}
    return frozenset(key_of_named(entry.workload) for entry in blocked if entry.workload not in related) - changed


def changed_workloads(prepared: PreparedSimulation, spec: SimulationSpec) -> set[WorkloadKey]:
    """Return the workloads that the manifests have, or that the changes name, scale or update."""
    keys = {user_facing_key(obj) for obj in spec.manifests if isinstance(obj, (Pod, *WORKLOAD_TYPES))}
    if not (changes := [change for change in spec.changes if not isinstance(change, ReplacePool)]):
        return keys
    session = prepared.cluster.session
    api_state = build_api_state(session.objects, replace(spec, changes=changes), runs_in_phases=False, session=session)
    under_way = {*spec.resumed, *session.autoscaling.loaded.unfinished}
    keys.update(api_state.scaled_workloads)
    keys.update(
        key for key, applied in api_state.deployed.items() if applied.scaled or applied.rolls or key not in under_way
    )
    if any(isinstance(change, Grow) and change.workloads for change in changes):
        keys.update(api_state.grown)
    if api_state.replica_mode is not ReplicaMode.CURRENT:
        keys.update(replica_bounds_by_workload(api_state))
    return keys


def _outside_release(prepared: PreparedSimulation, scale_up_namespaces: frozenset[str] | None) -> Background:
    subject = _keys([*prepared.release.objects, *prepared.release.restarted])
    return Background(subject, scale_up_namespaces=scale_up_namespaces)


def _abandoned_in_both_revisions(prepared: PreparedSimulation) -> frozenset[WorkloadKey]:
    """Return the forgotten workloads that both revisions have alike. Helm would wait even for those."""
    release = prepared.release
    cluster = prepared.cluster
    if not (forgotten := forgotten_workloads(cluster.records) & _keys(release.objects)):
        return frozenset()
    from kschedctl.whatif.base_revision import keys_as_in_base  # only a gate needs them
    from kschedctl.whatif.scenarios.release_scope import ReleaseScope

    if ReleaseScope(release, (), set(forgotten), cluster.objects).is_helm:
        return frozenset()
    return forgotten & keys_as_in_base(release)


def _keys(objects: Iterable[TopLevel]) -> frozenset[WorkloadKey]:
    return frozenset(map(user_facing_key, objects))


def _namespaces(objects: Iterable[TopLevel]) -> frozenset[str]:
    return frozenset(obj.namespace for obj in objects)


def _awaited_by_drains(prepared: PreparedSimulation, manifests: Sequence[TopLevel]) -> frozenset[str] | None:
    """Return the namespaces in which a PDB or a release may need a pending pod. A drain under way needs any."""
    if not prepared.cluster.autoscales or any(node.spec.unschedulable for node in prepared.changed.loaded.nodes):
        return None
    return _namespaces([*manifests, *prepared.changed.all(PodDisruptionBudget)])


def _named_workloads(references: Sequence[str], records: Records) -> set[WorkloadKey]:
    """Resolve the references that can have pending pods in the input. The input may lack the owner of one."""
    store = records.store
    pending = {str(key): key for key in map(store.workload_of, store.pods_on([""]) if references else ())}
    objects = filter(None, (find_object_or_none(store, reference) for reference in references))
    keys = {store.workload_of(obj) if isinstance(obj, Pod) else workload_key(obj) for obj in objects}
    return keys.union(pending[reference] for reference in references if reference in pending)


def forgotten_workloads(records: Records) -> frozenset[WorkloadKey]:
    """Return the workloads whose pods have been pending for so long that they count as abandoned."""
    pending = set(map(records.store.workload_of, records.store.pods_on([""])))
    return frozenset(key for key in pending if _is_forgotten(key, records))


def _is_forgotten(key: WorkloadKey, records: Records) -> bool:
    age = stuck_age(key, records)
    return Staleness.of_age(key.kind, age.seconds, never_started=age.never_started).is_forgotten


def _removes_capacity(change: Change) -> bool:
    if isinstance(change, Cordon):
        return change.cordoned
    if isinstance(change, TaintNodes):
        return not change.remove
    return isinstance(change, DrainNodes | FailDomain | RemoveNode)
