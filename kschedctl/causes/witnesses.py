"""Running pods as witnesses. Each once passed every comparison, so if it fails one now, the other side has changed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, chain
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from kschedctl.causes.base import BlockedWorkload, named
from kschedctl.causes.comparisons.nodes import compare_labels, compare_tolerations, compare_topology_keys
from kschedctl.causes.comparisons.running_pods import compare_running_pods
from kschedctl.causes.inherited import FieldSources
from kschedctl.causes.owners import in_workload
from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.suspect import WITNESSES, value_text
from kschedctl.objects.json_patch import to_document, value_at
from kschedctl.objects.mismatch import Distance, Mismatch
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_requests import pod_requests
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.report_object import Setting
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.taint_roles import is_status_taint
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.simulation.records import loaded_records
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.controllers import is_static_pod
from kschedctl.workloads.replacement_pods import template_node_name
from kschedctl.workloads.revisions import outdated_pods
from kschedctl.workloads.stateful_set import REVISION_LABEL
from kschedctl.workloads.workload import pod_template


class Witnesses:
    """The pods that ran in a cluster before any change.

    A typed `nodeName` proves nothing, so it counts only `with_handwritten`, for a guess that a trial then tests.
    """

    def __init__(self, store: Store, *, with_handwritten: bool = False) -> None:
        self.store = store
        self._with_handwritten = with_handwritten
        self._overcommitted: dict[tuple[str, str, object], bool] = {}

    @staticmethod
    def of(session: Session, *, with_handwritten: bool = False) -> Witnesses:
        """Return those of a session's input."""
        loaded = session.autoscaling.loaded
        store = loaded_records(loaded).store
        return loaded.cached(
            (Witnesses, with_handwritten), lambda: Witnesses(store, with_handwritten=with_handwritten)
        )

    def _counts(self, pod: Pod) -> bool:
        """Return whether admission and a scheduler have checked a pod."""
        if not pod.spec.node_name or (pod.metadata.is_handwritten and not self._with_handwritten):
            return False
        return not (is_static_pod(pod) or template_node_name(pod, self.store.find))

    def failing_alike(self, mismatch: Mismatch, node: Node) -> Mismatch | None:
        """Return how a pod on a node fails the same comparison with it, if one does."""
        if (has := mismatch.has) is None or has.object != named(node):
            return None
        pods = self.store.pods_on([node.name])
        if has.path.startswith("/status/allocatable/"):
            key = node.name, mismatch.key, node.status.allocatable.get(mismatch.key)
            if key not in self._overcommitted:  # every workload that lacks capacity asks about the same nodes
                self._overcommitted[key] = _is_overcommitted(filter(self._counts, pods), node, mismatch.key)
            return mismatch if self._overcommitted[key] else None
        if has.path.startswith("/metadata/labels/"):
            pods = [pod for pod in pods if mismatch.key in _selected_keys(pod.spec)]
        elif _is_needed(mismatch, node, pods):
            return None
        failures = ((pod, own) for pod in pods for own in _compare_node(pod.spec, node) if own.has == has)
        return next((own for pod, own in failures if _agree(own, mismatch) and self._counts(pod)), None)

    def judged(self, mismatch: Mismatch, node: Node) -> Mismatch:
        """Blame a node's side of a comparison if a pod that runs there fails it too."""
        if (own := self.failing_alike(mismatch, node)) is None:
            return mismatch
        if self._is_simulated_outage(mismatch, node):
            # The pod did fit here, but no one has edited the node. A fork may restore it before values are looked up.
            assert mismatch.has is not None
            has = replace(mismatch.has, value=value_text(value_at(to_document(node), mismatch.has.path)))
            return replace(mismatch, has=has, distance=Distance.CHANGED)
        return _with_changed_side(mismatch, mismatch.required if own.required is UNSET else own.required)

    def _is_simulated_outage(self, mismatch: Mismatch, node: Node) -> bool:
        """Return whether a mismatch is a cordon or a failure's taint that the node does not have in the input."""
        if (loaded := self.store.find(Node, node.name)) is None:
            return False
        if mismatch.key == CORDON_TAINT and node.spec.unschedulable:
            return not loaded.spec.unschedulable
        added_keys = {taint.key for taint in node.spec.taints} - {taint.key for taint in loaded.spec.taints}
        return mismatch.key in added_keys and is_status_taint(mismatch.key)

    def judged_for_pool(self, mismatch: Mismatch, node: Node) -> Mismatch:
        """Blame a pool's value of a label or taint, if a pod runs on its node thanks to another value.

        A label that the pool does not set at all may come from an agent on the node.
        """
        pods = filter(self._counts, self.store.pods_on([node.name]))
        keys = {
            key
            for pod in pods
            for key in (*_selected_keys(pod.spec), *(toleration.key for toleration in pod.spec.tolerations))
        }
        is_shown = mismatch.has is not None and mismatch.key in keys and mismatch.distance < Distance.UNRELATED
        before = UNSET if isinstance(mismatch.required, dict) else mismatch.required  # a wider rule is no old value
        return replace(_with_changed_side(mismatch, before), required=mismatch.required) if is_shown else mismatch

    def changed_settings(self, entry: BlockedWorkload, settings: Sequence[Setting], session: Session) -> list[Setting]:
        """Return the fields behind a workload's `settings` that differ from what its running pods passed, or may."""
        store = self.store
        workload = store.ownership.workload(entry.workload) if entry.pod and settings else None
        if entry.pod is None or not isinstance(workload, WORKLOAD_TYPES):
            return []
        running = list(filter(self._counts, store.descendant_pods(entry.workload)))
        # The template of an outdated pod may have had what a new pod inherits.
        outdated = {pod.name for pod in outdated_pods(workload, store.replica_sets_of(workload), store.pods_of)}
        current = [pod for pod in running if pod.name not in outdated]
        places = {(setting.object, setting.path) for setting in settings}
        sources = FieldSources(entry.pod, session.cluster.objects)
        changed = []
        for mismatch in compare_running_pods(current, workload, pod_template(workload).spec, store):
            needs = mismatch.needs and in_workload(sources.source_of(mismatch.needs), named(entry.workload))
            if mismatch.has and any(side and (side.object, side.path) in places for side in (mismatch.has, needs)):
                changed.append(_as_changed(mismatch.has, mismatch.required if mismatch.has.path else UNSET))
        if changed or any(setting.source for setting in settings) or not _is_refused_alike(entry, settings, running):
            return changed
        rules = [setting for setting in settings if setting.side == "has"]
        # Of a policy and its binding, either may be new.
        return rules if rules[1:] else list(map(_as_changed, rules))


def _as_changed(setting: Setting, before: Any = UNSET) -> Setting:
    """Mark a field as changed. `before` is None if it was not set, and UNSET if its value is unknown."""
    return replace(setting, source=WITNESSES, before=None if before is UNSET else value_text(before))


def _with_changed_side(mismatch: Mismatch, before: Any) -> Mismatch:
    assert mismatch.has is not None
    return replace(mismatch, has=_as_changed(mismatch.has, before), distance=Distance.CHANGED, required=before)


def _agree(mismatch: Mismatch, other: Mismatch) -> bool:
    return mismatch.required is UNSET or other.required is UNSET or mismatch.required == other.required


def _compare_node(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    return chain(compare_labels(spec, node), compare_topology_keys(spec, node), compare_tolerations(spec, node))


def _selected_keys(spec: PodSpec) -> list[str]:
    terms = required.node_selector_terms if (required := required_node_affinity(spec)) else ()
    return [
        *(spec.node_selector or ()),
        *(rule.key for term in terms for rule in term.match_expressions),
        *(constraint.topology_key for constraint in spec.topology_spread_constraints),
    ]


def _is_needed(mismatch: Mismatch, node: Node, pods: Sequence[Pod]) -> bool:
    """Return whether some pod tolerates a taint as it is, which shows that it reserves the node."""
    taint = next((taint for taint in node.spec.taints if taint.key == mismatch.key), None)
    if taint is None or mismatch.has is None or is_status_taint(taint.key):
        return False
    values = {toleration.value for pod in pods for toleration in pod.spec.tolerations if toleration.key == taint.key}
    if mismatch.required is None:
        return bool(values)
    return mismatch.has.path.endswith("/value") and taint.value in values - {""}


def _is_overcommitted(pods: Iterable[Pod], node: Node, resource: str) -> bool:
    """Return whether some pods together request more than their node has."""
    allocatable = parse_quantity(node.status.allocatable.get(resource, 0))
    amounts = (parse_quantity(1) if resource == "pods" else pod_requests(pod.spec).get(resource, ZERO) for pod in pods)
    return any(total > allocatable for total in accumulate(amounts))


def _is_refused_alike(entry: BlockedWorkload, settings: Sequence[Setting], running: Sequence[Pod]) -> bool:
    """Return whether a pod of the same revision runs, and only the template brings what is refused."""
    cause = entry.cause
    if not (isinstance(cause, StageCause) and cause.is_lasting and entry.pod):
        return False
    is_injected = cause.reason.blocker is not None and cause.reason.blocker.kind == "Container"
    is_own = all(setting.object == named(entry.workload) for setting in settings if setting.side == "needs")
    return is_own and not is_injected and _revision(entry.pod) in map(_revision, running)


def _revision(pod: Pod) -> tuple[str, str]:
    owner = pod.metadata.controller
    return owner.name if owner else pod.name, pod.metadata.labels.get(REVISION_LABEL, "")
