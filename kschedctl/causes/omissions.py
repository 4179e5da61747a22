"""Detect a pod that is rejected only because the input omits what every real cluster has."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.admission.defaults import default_node
from kschedctl.causes.base import BlockCause, FixOrder
from kschedctl.causes.facts import FailedAttempt
from kschedctl.objects.core import Namespace
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names, nodes_phrase
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode

_FieldPath = tuple[str, str, str]
_RESOURCES: Final = ("cpu", "memory", "ephemeral-storage")
_MAX_NODES: Final = 5


class InputOmission(BlockCause, frozen=True, kw_only=True):
    """The fault is in the input, so no change to the cluster or to the pod is a fix."""

    is_decisive: bool = True
    fix_order: FixOrder = FixOrder.CANDIDATES_THEN_HINT


class MissingNamespaceObject(InputOmission, frozen=True, kw_only=True):
    """A namespaceSelector cannot match a namespace whose pods are in the input, because its labels are not."""

    namespace: str

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"the input lacks Namespace {self.namespace}, so the pod affinity's namespaceSelector cannot match it"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return f"Add Namespace {self.namespace} with its labels to the cluster input"


class MissingNodeField(InputOmission, frozen=True, kw_only=True):
    """Some Nodes lack fields that every kubelet sets."""

    code: str = "MissingNodeField"
    nodes: Sequence[str]
    paths: Sequence[_FieldPath]

    @property
    def _field_names(self) -> str:
        return format_names([f"label {path[2]}" if path[1] == "labels" else ".".join(path) for path in self.paths])

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"the input lacks {self._field_names} for {nodes_phrase(self.nodes)}"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return f"Add {self._field_names} to each Node in the input, as a kubelet would"

    def own_settings(self) -> Iterator[Setting]:
        """See `BlockCause.own_settings`."""
        for name in self.nodes[:_MAX_NODES]:
            yield from (
                Setting(object=NamedObject(kind="Node", name=name), path=pointer(*path)) for path in self.paths
            )


def input_omission(attempt: FailedAttempt) -> InputOmission | None:
    """Return the cause if it is in the input and not in the cluster."""
    return _missing_node_field(attempt) or _missing_namespace(attempt)


def _missing_namespace(attempt: FailedAttempt) -> MissingNamespaceObject | None:
    terms = attempt.decision.pod.pod_class.terms.required if attempt.main.cause.code == CauseCode.POD_AFFINITY else ()
    for term in terms:
        if term.namespace_selector.matches_nothing or term.namespace_selector.matches_everything:
            continue
        records = attempt.pods_on(attempt.nodes)
        namespaces = {record.namespace for record in records if term.selector.matches(record.pod.labels)}
        for name in sorted(namespaces.difference(term.namespaces)):
            if attempt.cluster.objects.find(Namespace, name) is None:
                owner = NamedObject(kind="Namespace", name=name)
                return MissingNamespaceObject(code="MissingNamespaceObject", owner=owner, namespace=name)
    return None


def _missing_node_field(attempt: FailedAttempt) -> MissingNodeField | None:
    """Return the cause if omitted fields are all that keeps the pod off some node."""
    paths_by_node: dict[str, set[_FieldPath]] = {}
    rejected_otherwise: set[str] = set()
    for reason in attempt.reasons:
        if (path := _field_behind(reason.cause)) is None:
            rejected_otherwise.update(reason.nodes)
            continue
        for name in reason.nodes:
            if _lacks(attempt.node(name), path):
                paths_by_node.setdefault(name, set()).add(path)
            else:
                rejected_otherwise.add(name)
    names = [name for name in paths_by_node if name not in rejected_otherwise]
    if not names:
        return None
    paths = paths_by_node[names[0]]
    return MissingNodeField(nodes=[name for name in names if paths_by_node[name] == paths], paths=sorted(paths))


def _field_behind(cause: Cause) -> _FieldPath | None:
    if cause.code == CauseCode.TOO_MANY_PODS:
        return "status", "allocatable", "pods"
    if cause.code == CauseCode.INSUFFICIENT_RESOURCE:
        return "status", "allocatable", cause.key
    return ("metadata", "labels", HOSTNAME) if cause.key == HOSTNAME else None


def _lacks(node: Node, path: _FieldPath) -> bool:
    key = path[2]
    if key not in (HOSTNAME, "pods", *_RESOURCES) and not (
        key in node.status.capacity and node.metadata.is_handwritten
    ):
        return False  # most nodes do not have an extended resource
    # A real node can lose its label, and a virtual one reports no local storage.
    if key in (HOSTNAME, "ephemeral-storage") and not node.metadata.is_handwritten:
        return False
    return key not in (node.metadata.labels if key == HOSTNAME else default_node(node).status.allocatable)
