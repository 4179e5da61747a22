"""Use running pods as witnesses, to tell which side of a failed comparison has changed.

A pending pod selects `disk=ssd`, and node n1 has `disk=hdd`. Either side could be wrong. But if another pod that
selects `disk=ssd` runs on n1, the node had that label when that pod was scheduled. So the node has changed, and its
old value is known.

A failed comparison is a `Mismatch`. Its `needs` is the requirement, `has` is the field that falls short, and
`required` is the value with which `has` would pass: None if the field must be removed, or UNSET if no single value is
known.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, chain
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.replacement_pods import template_node_name
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import REVISION_LABEL
from kschedctl.control_plane.workloads.uneven_labels import selected_label_keys
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.causes.base import BlockedWorkload, named
from kschedctl.diagnosis.causes.comparisons.nodes import compare_labels, compare_tolerations, compare_topology_keys
from kschedctl.diagnosis.causes.comparisons.running_pods import compare_running_pods
from kschedctl.diagnosis.causes.inherited import FieldSources
from kschedctl.diagnosis.causes.owners import in_workload
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.diagnosis.causes.steps.suspect import WITNESSES, value_text
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.patches.json_patch import to_document, value_at
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.reporting.mismatch import Distance, Mismatch
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store

_NODE_FIELD_NAMES: Final = {"/spec/taints": "taint", "/spec/unschedulable": "cordon"}
"""What a sentence calls the fields below these paths."""


class Witnesses:
    """The pods that run in the input, before any simulated change.

    A pod whose `nodeName` was written by hand never passed a scheduler, and proves nothing. `with_handwritten` counts
    such pods anyway, for callers that test their guesses by simulation.
    """

    def __init__(self, store: Store, *, with_handwritten: bool = False) -> None:
        self.store = store
        self._with_handwritten = with_handwritten
        self._overcommitted: dict[tuple[str, str, object], bool] = {}
        self._mismatches: dict[tuple[str, str | None], tuple[Node, list[Mismatch]]] = {}

    @staticmethod
    def of(session: Session, *, with_handwritten: bool = False) -> Witnesses:
        """Return the witnesses in a session's input. Sessions with the same input share one instance."""
        loaded = session.autoscaling.loaded
        store = loaded_records(loaded).store
        return loaded.cached(
            (Witnesses, with_handwritten), lambda: Witnesses(store, with_handwritten=with_handwritten)
        )

    def _is_witness(self, pod: Pod) -> bool:
        """Return whether a scheduler chose a pod's node, which is not so for a static pod or a template's nodeName."""
        if not pod.spec.node_name or (pod.metadata.is_handwritten and not self._with_handwritten):
            return False
        return not (is_static_pod(pod) or template_node_name(pod, self.store.find))

    def mismatch_of_running_pod(self, mismatch: Mismatch, node: Node) -> Mismatch | None:
        """Return the mismatch of a pod that runs on `node` although the same field of the node rejects that pod too.

        Return None if there is no such pod. For an allocatable resource, the pods count together: `mismatch` itself is
        returned if they request more than the node has.
        """
        node_field = mismatch.has
        if node_field is None or node_field.object != named(node):
            return None
        if node_field.path.startswith("/status/allocatable/"):
            resource = mismatch.key
            # The result is cached, because every workload that lacks capacity asks about the same nodes.
            cache_key = node.name, resource, node.status.allocatable.get(resource)
            if cache_key not in self._overcommitted:
                pods = self.store.pods_on([node.name])
                self._overcommitted[cache_key] = _is_overcommitted(filter(self._is_witness, pods), node, resource)
            return mismatch if self._overcommitted[cache_key] else None
        is_label = node_field.path.startswith("/metadata/labels/")
        for witnessed in self._mismatches_on(node, mismatch.key if is_label else None):
            if witnessed.has == node_field and _require_same_value(witnessed, mismatch):
                is_deliberate = not is_label and _is_deliberate_taint(mismatch, node, self.store.pods_on([node.name]))
                return None if is_deliberate else witnessed
        return None

    def _mismatches_on(self, node: Node, label: str | None) -> list[Mismatch]:
        """Compare a node with its witnesses, or with those that select a `label`. Every blocked workload asks this."""
        known_node, mismatches = self._mismatches.get((node.name, label), (None, []))
        if known_node != node:
            pods = (
                pod for pod in self.store.pods_on([node.name]) if label is None or label in _selected_keys(pod.spec)
            )
            mismatches = [
                mismatch for pod in pods for mismatch in _compare_node(pod.spec, node) if self._is_witness(pod)
            ]
            self._mismatches[node.name, label] = node, mismatches
        return mismatches

    def mark_node_change(self, mismatch: Mismatch, node: Node) -> Mismatch:
        """Return the mismatch, marked as a change of the node if a pod that runs there fails in the same way."""
        witnessed = self.mismatch_of_running_pod(mismatch, node)
        if witnessed is None:
            return mismatch
        if self._is_simulated_outage(mismatch, node):
            # No one has edited the real node, so no earlier value is reported. The current value is recorded now,
            # because the simulation may restore the node before the report looks up values.
            assert mismatch.has is not None
            current_value = value_text(value_at(to_document(node), mismatch.has.path))
            return replace(mismatch, has=replace(mismatch.has, value=current_value), distance=Distance.CHANGED)
        earlier_value = mismatch.required if witnessed.required is UNSET else witnessed.required
        return _with_changed_side(mismatch, earlier_value)

    def _is_simulated_outage(self, mismatch: Mismatch, node: Node) -> bool:
        """Return whether a mismatch is about a cordon or a status taint that only the simulation put on the node."""
        if (loaded := self.store.find(Node, node.name)) is None:
            return False
        if mismatch.key == CORDON_TAINT and node.spec.unschedulable:
            return not loaded.spec.unschedulable
        added_keys = {taint.key for taint in node.spec.taints} - {taint.key for taint in loaded.spec.taints}
        return mismatch.key in added_keys and is_status_taint(mismatch.key)

    def mark_pool_change(self, mismatch: Mismatch, node: Node) -> Mismatch:
        """Return a mismatch with a NodePool's label or taint, marked as a change of the pool if `node` shows that.

        The pool launched `node` earlier. If a pod there selects or tolerates the same key, the pool once had a value
        that suited such pods.
        """
        used_keys: set[str] = set()
        for pod in filter(self._is_witness, self.store.pods_on([node.name])):
            used_keys.update(_selected_keys(pod.spec))
            used_keys.update(toleration.key for toleration in pod.spec.tolerations)
        if mismatch.has is None or mismatch.key not in used_keys:
            return mismatch
        if mismatch.distance >= Distance.UNRELATED:
            return mismatch  # A label that the pool does not set at all may come from an agent on the node.
        # A dict is a widened entry of the pool's `requirements`, which is a proposal and no earlier value.
        earlier_value = UNSET if isinstance(mismatch.required, dict) else mismatch.required
        return replace(_with_changed_side(mismatch, earlier_value), required=mismatch.required)

    def changed_settings(
        self, blocked: BlockedWorkload, settings: Sequence[Setting], session: Session
    ) -> list[Setting]:
        """Return the fields of classes and policies that have changed since a workload's running pods were admitted.

        `settings` are the fields that the workload's cause names, and only changes that concern them are returned. An
        example is a LimitRange's default request that differs from the request that the running pods got.
        """
        if blocked.pod is None or not settings:
            return []
        store = self.store
        workload = store.ownership.workload(blocked.workload)
        if not isinstance(workload, WORKLOAD_TYPES):
            return []
        running = [pod for pod in store.descendant_pods(blocked.workload) if self._is_witness(pod)]
        # An outdated pod proves nothing, because its own template may have set what a new pod inherits.
        outdated_names = {pod.name for pod in outdated_pods(workload, store.replica_sets_of(workload), store.pods_of)}
        up_to_date = [pod for pod in running if pod.name not in outdated_names]

        cause_fields = {(setting.object, setting.path) for setting in settings}
        sources = FieldSources(blocked.pod, session.cluster.objects)
        changed = []
        for mismatch in compare_running_pods(up_to_date, workload, pod_template(workload).spec, store):
            has = mismatch.has
            needs = mismatch.needs and in_workload(sources.source_of(mismatch.needs), named(blocked.workload))
            concerns_cause = any((side.object, side.path) in cause_fields for side in (has, needs) if side)
            if has and concerns_cause:
                is_deleted_object = not has.path
                changed.append(_as_changed(has, UNSET if is_deleted_object else mismatch.required))
        return changed or _new_admission_rules(blocked, settings, running)


def _as_changed(setting: Setting, before: Any = UNSET) -> Setting:
    """Mark a field as changed. `before` is None if it was not set, and UNSET if its value is unknown."""
    label = next((name for path, name in _NODE_FIELD_NAMES.items() if setting.path.startswith(path)), setting.label)
    return replace(setting, label=label, source=WITNESSES, before=None if before is UNSET else value_text(before))


def _with_changed_side(mismatch: Mismatch, before: Any) -> Mismatch:
    """Return a mismatch whose `has` side is marked as changed, and should get the value `before` back."""
    assert mismatch.has is not None
    return replace(mismatch, has=_as_changed(mismatch.has, before), distance=Distance.CHANGED, required=before)


def _require_same_value(mismatch: Mismatch, other: Mismatch) -> bool:
    """Return whether one value of a field could resolve both mismatches. An unknown value agrees with any."""
    return mismatch.required is UNSET or other.required is UNSET or mismatch.required == other.required


def _compare_node(spec: PodSpec, node: Node) -> Iterator[Mismatch]:
    """Yield the labels and taints for which a node would reject a pod today."""
    return chain(compare_labels(spec, node), compare_topology_keys(spec, node), compare_tolerations(spec, node))


def _selected_keys(spec: PodSpec) -> set[str]:
    """Return the node label keys in a pod's nodeSelector, required node affinity and spread constraints."""
    return selected_label_keys(spec).union(constraint.topology_key for constraint in spec.topology_spread_constraints)


def _is_deliberate_taint(mismatch: Mismatch, node: Node, pods: Sequence[Pod]) -> bool:
    """Return whether the mismatch is about a taint that reserves the node for some of the `pods` on it.

    If the mismatch asks to remove the taint, any toleration of its key shows that. If the mismatch asks for another
    value, a pod must tolerate the current value.
    """
    taint = next((taint for taint in node.spec.taints if taint.key == mismatch.key), None)
    if taint is None or mismatch.has is None or is_status_taint(taint.key):
        return False
    tolerations = [toleration for pod in pods for toleration in pod.spec.tolerations if toleration.key == taint.key]
    if mismatch.required is None:
        return bool(tolerations)
    tolerated_values = {toleration.value for toleration in tolerations} - {""}
    return mismatch.has.path.endswith("/value") and taint.value in tolerated_values


def _is_overcommitted(pods: Iterable[Pod], node: Node, resource: str) -> bool:
    """Return whether pods together request more of a resource than their node has, so that the node has shrunk."""
    allocatable = parse_quantity(node.status.allocatable.get(resource, 0))
    amounts = (parse_quantity(1) if resource == "pods" else pod_requests(pod.spec).get(resource, ZERO) for pod in pods)
    return any(total > allocatable for total in accumulate(amounts))


def _new_admission_rules(
    blocked: BlockedWorkload, settings: Sequence[Setting], running: Sequence[Pod]
) -> list[Setting]:
    """Return the rules among `settings` that must be new, because they reject a pod like one that is running.

    A single rule is marked as changed. Several, such as a policy and its binding, are not, since any one may be new.
    """
    is_change_known = any(setting.source for setting in settings)
    if is_change_known or not _was_same_pod_admitted(blocked, settings, running):
        return []
    rules = [setting for setting in settings if setting.side == "has"]
    return [_as_changed(rules[0])] if len(rules) == 1 else rules


def _was_same_pod_admitted(blocked: BlockedWorkload, settings: Sequence[Setting], running: Sequence[Pod]) -> bool:
    """Return whether a pod is rejected outside the scheduler for fields that a running pod has too.

    The pods must be of the same revision, and the fields must come from the template. An injected container or an
    inherited default could differ between the two pods.
    """
    cause = blocked.cause
    if not (isinstance(cause, StageCause) and cause.is_lasting and blocked.pod):
        return False
    is_injected = cause.reason.blocker is not None and cause.reason.blocker.kind == "Container"
    rejected_fields = [setting for setting in settings if setting.side == "needs"]
    is_from_template = all(field.object == named(blocked.workload) for field in rejected_fields)
    return is_from_template and not is_injected and _revision(blocked.pod) in map(_revision, running)


def _revision(pod: Pod) -> tuple[str, str]:
    """Return a key that is equal for pods from the same template: the controller's name and the revision label."""
    owner = pod.metadata.controller
    return owner.name if owner else pod.name, pod.metadata.labels.get(REVISION_LABEL, "")
