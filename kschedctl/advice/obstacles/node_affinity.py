"""Fixes for nodeSelector and required node affinity."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import add, add_labels, put, remove
from kschedctl.advice.measure import Measure, Measures, ObjectPatch, PodPatch, Reference
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import Ints, Situation
from kschedctl.advice.typos import intended
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import Requirement, lenient_node_terms
from kschedctl.plugins.node_affinity import required_node_mask
from kschedctl.workloads.controllers import is_daemon

_MAX_NODES: Final = 24
_MAX_LABELED: Final = 3
_MANAGED: Final = re.compile(
    r"(?!node-role\.|node-restriction\.)([^/]*\.)?(kubernetes\.io|k8s\.io|x-k8s\.io|karpenter\.sh|k8s\.aws|amazonaws\.com|aws\.com|eksctl\.io"
    r"|google\.com|gke\.io|azure\.com|openshift\.io|nvidia\.com|digitalocean\.com|oraclecloud\.com)/"
)
_PLATFORM: Final = ("kubernetes.io/os", "kubernetes.io/arch")
_LOCATION: Final = ("/zone", "/region")
_BEYOND: Final = {"Gt": -1, "Lt": 1}
"""The offset from a label value to the nearest bound that admits it."""
_INTEGER: Final = re.compile(r"-?\d{1,18}")
_FRACTION: Final = re.compile(r"-?\d{1,15}\.\d{1,15}")
_TERMS: Final = (
    "affinity",
    "nodeAffinity",
    "requiredDuringSchedulingIgnoredDuringExecution",
    "nodeSelectorTerms",
)


def node_affinity(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Correct typos, relax or remove requirements, or label a node."""
    satisfiable = bool(required_node_mask(situation.spec, situation.cluster).any())
    if typos := () if satisfiable else tuple(_typos(situation)):
        yield typos
    # If the pod's pool exists, a label would move an unrelated node into it.
    has_pool = satisfiable and selects_pool(situation.spec)
    seen: set[str] = set()
    labels = 0
    for row in situation.nearest(rows, _MAX_NODES).tolist():
        node = situation.cluster.nodes.objects[row]
        for changes in _pod_fixes(situation, node):
            text = " and ".join(change.text for change in changes)
            if text not in seen:
                seen.add(text)
                yield changes
        missing = {} if typos else _missing_labels(situation.spec, node)
        if missing and labels < _MAX_LABELED and not any(map(is_managed_label, missing)):
            labels += 1
            change = labelled(node, row, missing)
            yield (replace(change, risk=Risk.DISRUPTIVE) if has_pool else change,)


def is_managed_label(key: str) -> bool:
    """Return whether the kubelet, a cloud provider, a node pool or an autoscaler owns a node label."""
    return bool(_MANAGED.match(key)) or key.endswith(("/control-plane", "/master", "pool", "nodegroup"))


def selects_pool(spec: PodSpec) -> bool:
    """Return whether a pod selects nodes by more than their platform and location."""
    return any(not key.endswith(_PLATFORM + _LOCATION) for key, _, _ in _required_labels(spec))


def _required_labels(spec: PodSpec) -> Iterator[tuple[str, Sequence[str], tuple[str | int, ...]]]:
    """Yield each required label's key, values and affinity path. The path is empty for a nodeSelector."""
    for key, value in (spec.node_selector or {}).items():
        yield key, (value,), ()
    required = _required_affinity(spec)
    for at, term in enumerate(required.node_selector_terms if required else ()):
        for index, entry in enumerate(term.match_expressions):
            if entry.operator in ("In", "Exists"):
                yield entry.key, entry.values, ("spec", *_TERMS, at, "matchExpressions", index)


def _typos(situation: Situation) -> Iterator[Measure]:
    labels = [node.metadata.labels for node in situation.cluster.nodes.objects]
    keys, selector = {key for own in labels for key in own}, ("spec", "nodeSelector")
    for key, values, path in _required_labels(situation.pod.spec):
        field, known = "node affinity" if path else "nodeSelector", {own[key] for own in labels if key in own}
        if right := intended(key, keys):
            operations = (
                (put(right, *path, "key"),)
                if path
                else (remove(*selector, key), add(values[0], *selector, right))
            )
            yield Measure("typo", f"Change {field} key {key} to {right}", (PodPatch(operations),))
        for index, value in enumerate(values if known.isdisjoint(values) else ()):
            if right := intended(value, known):
                operation = put(right, *path, "values", index) if path else put(right, *selector, key)
                yield Measure(
                    "typo", f"Change {field} {key} from {value} to {right}", (PodPatch((operation,)),)
                )


def _pod_fixes(situation: Situation, node: Node) -> Iterator[Measures]:
    """Relax or remove the requirements that a node does not meet."""
    selector = tuple(_selector_fixes(situation, node))
    required = _required_affinity(situation.spec)
    if required is None or _matches(required, node):
        if selector:
            yield selector
        return
    if is_daemon(situation.record.pod):
        return  # the DaemonSet controller pins the pod to its node
    for at, term in enumerate(required.node_selector_terms):
        for changes in _term_fixes(required, at, term, node):
            yield (*selector, *changes)
    terms = required.node_selector_terms
    if len(terms) > 1 or not any(term.match_expressions or term.match_fields for term in terms):
        why = f"all {len(terms)} terms" if terms else "without terms it matches nothing"
        text = f"Remove the required node affinity ({why})"
        patch = PodPatch((remove("spec", *_TERMS[:3]),))
        yield (*selector, Measure("selector-drop", text, (patch,), size=max(1.0, len(terms) / 2)))


def _selector_fixes(situation: Situation, node: Node) -> Iterator[Measure]:
    """Remove unmatched nodeSelector entries, except those that admission added."""
    written = situation.document["spec"].get("nodeSelector", {})
    unmatched = [
        k for k, v in (situation.spec.node_selector or {}).items() if node.metadata.labels.get(k) != v
    ]
    for key in filter(written.__contains__, unmatched):
        patch = PodPatch((remove("spec", "nodeSelector", key),))
        yield Measure("selector-drop", f"Remove nodeSelector {key}={written[key]}", (patch,))


def _term_fixes(required: NodeSelector, at: int, term: NodeSelectorTerm, node: Node) -> Iterator[Measures]:
    """Remove or relax the unmatched expressions of one term."""
    groups = ("matchExpressions", term.match_expressions), ("matchFields", term.match_fields)
    unmatched = [
        (group, i, entry)
        for group, entries in groups
        for i, entry in enumerate(entries)
        if not _accepts(entry, node, of_field=group == "matchFields")
    ]
    count = len(term.match_expressions) + len(term.match_fields)
    if unmatched and len(unmatched) < count:
        yield tuple(
            Measure(
                "selector-drop",
                f"Remove node affinity {_expression(entry)}",
                (PodPatch((remove("spec", *_TERMS, at, group, i),)),),
            )
            for group, i, entry in reversed(unmatched)
        )
    elif len(required.node_selector_terms) == 1:
        patch = PodPatch((remove("spec", *_TERMS[:3]),))
        yield (
            Measure("selector-drop", f"Remove {_affinity_text(term)}", (patch,), size=max(1, len(unmatched))),
        )
    relaxed = tuple(filter(None, (_relaxed(at, group, i, entry, node) for group, i, entry in unmatched)))
    if relaxed and len(relaxed) == len(unmatched):
        yield relaxed


def _relaxed(at: int, group: str, i: int, entry: NodeSelectorRequirement, node: Node) -> Measure | None:
    """Widen an expression to admit the node's value."""
    value = node.metadata.labels.get(entry.key)
    if group != "matchExpressions" or value is None:
        return None
    where = ("spec", *_TERMS, at, group, i, "values")
    if entry.operator in _BEYOND:
        bound = _bound(entry, value)
        if bound is None:
            return None
        text = f"Change node affinity to {entry.key} {entry.operator} {bound}"
        operation = put([str(bound)], *where)
        if _FRACTION.fullmatch(entry.values[0]) and abs(float(entry.values[0]) - bound) < 1:
            return Measure(
                "typo",
                text,
                (PodPatch((operation,)),),
                note="the rule starts to match nodes, as Gt and Lt only accept integers",
            )
    elif entry.operator == "In":
        text, operation = f"Allow {entry.key}={value} in the node affinity", add(value, *where, "-")
    elif entry.operator == "NotIn" and value in entry.values and len(entry.values) > 1:
        text = f"Stop excluding {entry.key}={value} in the node affinity"
        operation = remove(*where, entry.values.index(value))
    else:
        return None
    return Measure("selector-relax", text, (PodPatch((operation,)),))


def _bound(entry: NodeSelectorRequirement, value: str) -> int | None:
    """Return the nearest Gt or Lt bound that admits a value, if any."""
    if len(entry.values) != 1 or not _INTEGER.fullmatch(value):
        return None
    nearest = int(value) + _BEYOND[entry.operator]
    if not _FRACTION.fullmatch(entry.values[0]):
        return nearest
    # A fractional bound matches nothing, so use the adjacent integer.
    written = float(entry.values[0])
    return min(math.floor(written), nearest) if entry.operator == "Gt" else max(math.ceil(written), nearest)


def _affinity_text(term: NodeSelectorTerm) -> str:
    entries = (*term.match_expressions, *term.match_fields)
    if not entries:
        return "required node affinity (its empty term matches nothing)"
    return f"node affinity {' and '.join(map(_expression, entries))}"


def _expression(entry: NodeSelectorRequirement) -> str:
    values = f" [{', '.join(entry.values)}]" if entry.values else ""
    return f"{entry.key} {entry.operator}{values}"


def _matches(required: NodeSelector, node: Node) -> bool:
    return any(term.matches(node.metadata.labels, node.name) for term in lenient_node_terms(required))


def _accepts(entry: NodeSelectorRequirement, node: Node, *, of_field: bool) -> bool:
    value = node.name if of_field else node.metadata.labels.get(entry.key)
    if entry.operator in ("Gt", "Lt") and len(entry.values) != 1:
        return False
    return Requirement(entry.key, entry.operator, entry.values).accepts(value)


def _missing_labels(spec: PodSpec, node: Node) -> dict[str, str]:
    """Return the labels that would make a node match, or none if labels are not enough."""
    missing = {k: v for k, v in (spec.node_selector or {}).items() if node.metadata.labels.get(k) != v}
    if (required := _required_affinity(spec)) is None or _matches(required, node):
        return missing
    for term in required.node_selector_terms:
        if not all(_accepts(field, node, of_field=True) for field in term.match_fields):
            continue
        unmatched = [e for e in term.match_expressions if not _accepts(e, node, of_field=False)]
        labels = {
            e.key: e.values[0] if e.operator == "In" else "true"
            for e in unmatched
            if e.operator in ("In", "Exists")
        }
        if unmatched and len(labels) == len(unmatched) and all(labels.values()):
            return missing | labels
    return {}


def _required_affinity(spec: PodSpec) -> NodeSelector | None:
    return spec.affinity.node_affinity.required if spec.affinity and spec.affinity.node_affinity else None


def labelled(node: Node, row: int | None, wanted: dict[str, str]) -> Measure:
    """Set labels on a node. Overwriting a value is disruptive."""
    pairs = [f"{key}={value}" for key, value in wanted.items()]
    over = ["--overwrite"] if any(key in node.metadata.labels for key in wanted) else []
    return Measure(
        "label-node",
        f"Label {node.name} with {' and '.join(pairs)}",
        (ObjectPatch(Reference("Node", "", node.name), add_labels(node, wanted)),),
        size=len(wanted),
        row=row,
        command=kubectl.kubectl("label", "nodes", node.name, *pairs, *over),
        risk=Risk.DISRUPTIVE if over else None,
    )
