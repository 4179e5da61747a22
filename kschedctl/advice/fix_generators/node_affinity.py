"""Fixes for nodeSelector and required node affinity."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_step import FixStep, FixSteps, ObjectPatch, PodPatch, Reference
from kschedctl.advice.json_patch import add_labels, add_op, remove_op, replace_op
from kschedctl.advice.risk import Risk
from kschedctl.advice.typos import closest_name
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import Requirement, lenient_node_terms
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.plugins.node_affinity import required_node_mask
from kschedctl.workloads.controllers import is_daemon_set_pod

_MAX_NODES: Final = 24
_MAX_LABELED: Final = 3
_MANAGED_LABEL: Final = re.compile(
    r"(?!node-role\.|node-restriction\.)([^/]*\.)?(kubernetes\.io|k8s\.io|x-k8s\.io|karpenter\.sh|k8s\.aws|amazonaws\.com|aws\.com|eksctl\.io"
    r"|google\.com|gke\.io|azure\.com|openshift\.io|nvidia\.com|digitalocean\.com|oraclecloud\.com)/"
)
_PLATFORM_LABELS: Final = ("kubernetes.io/os", "kubernetes.io/arch")
_LOCATION_SUFFIXES: Final = ("/zone", "/region")
_BOUND_OFFSETS: Final = {"Gt": -1, "Lt": 1}
"""The offset from a label value to the nearest bound that admits it."""
_INTEGER: Final = re.compile(r"-?\d{1,18}")
_FRACTION: Final = re.compile(r"-?\d{1,15}\.\d{1,15}")
_TERMS_PATH: Final = (
    "affinity",
    "nodeAffinity",
    "requiredDuringSchedulingIgnoredDuringExecution",
    "nodeSelectorTerms",
)


def node_affinity_fixes(context: FixContext, rows: Ints) -> Iterator[FixSteps]:
    """Correct typos, relax or remove requirements, or label a node."""
    satisfiable = bool(required_node_mask(context.spec, context.cluster).any())
    if typos := () if satisfiable else tuple(_typo_fixes(context)):
        yield typos
    # If the pod's pool exists, a label would move an unrelated node into it.
    has_pool = satisfiable and selects_pool(context.spec)
    seen: set[str] = set()
    labeled_count = 0
    for row in context.closest_rows(rows, _MAX_NODES).tolist():
        node = context.cluster.nodes.objects[row]
        for steps in _pod_fixes(context, node):
            text = " and ".join(step.text for step in steps)
            if text not in seen:
                seen.add(text)
                yield steps
        missing = {} if typos else _missing_labels(context.spec, node)
        if missing and labeled_count < _MAX_LABELED and not any(map(is_managed_label, missing)):
            labeled_count += 1
            step = label_node_step(node, row, missing)
            yield (replace(step, risk=Risk.DISRUPTIVE) if has_pool else step,)


def is_managed_label(key: str) -> bool:
    """Return whether the kubelet, a cloud provider, a node pool or an autoscaler owns a node label."""
    return bool(_MANAGED_LABEL.match(key)) or key.endswith(("/control-plane", "/master", "pool", "nodegroup"))


def selects_pool(spec: PodSpec) -> bool:
    """Return whether a pod selects nodes by more than their platform and location."""
    return any(
        not key.endswith(_PLATFORM_LABELS + _LOCATION_SUFFIXES) for key, _, _ in _required_labels(spec)
    )


def _required_labels(spec: PodSpec) -> Iterator[tuple[str, Sequence[str], tuple[str | int, ...]]]:
    """Yield each required label's key, values and affinity path. The path is empty for a nodeSelector."""
    for key, value in (spec.node_selector or {}).items():
        yield key, (value,), ()
    required = _required_affinity(spec)
    for term_index, term in enumerate(required.node_selector_terms if required else ()):
        for index, requirement in enumerate(term.match_expressions):
            if requirement.operator in ("In", "Exists"):
                yield (
                    requirement.key,
                    requirement.values,
                    ("spec", *_TERMS_PATH, term_index, "matchExpressions", index),
                )


def _typo_fixes(context: FixContext) -> Iterator[FixStep]:
    labels = [node.metadata.labels for node in context.cluster.nodes.objects]
    keys, selector = {key for node_labels in labels for key in node_labels}, ("spec", "nodeSelector")
    for key, values, path in _required_labels(context.pod.spec):
        field, known_values = (
            "node affinity" if path else "nodeSelector",
            {node_labels[key] for node_labels in labels if key in node_labels},
        )
        if corrected := closest_name(key, keys):
            operations = (
                (replace_op(corrected, *path, "key"),)
                if path
                else (remove_op(*selector, key), add_op(values[0], *selector, corrected))
            )
            yield FixStep("typo", f"Change {field} key {key} to {corrected}", (PodPatch(operations),))
        for index, value in enumerate(values if known_values.isdisjoint(values) else ()):
            if corrected := closest_name(value, known_values):
                operation = (
                    replace_op(corrected, *path, "values", index)
                    if path
                    else replace_op(corrected, *selector, key)
                )
                yield FixStep(
                    "typo", f"Change {field} {key} from {value} to {corrected}", (PodPatch((operation,)),)
                )


def _pod_fixes(context: FixContext, node: Node) -> Iterator[FixSteps]:
    """Relax or remove the requirements that a node does not meet."""
    selector = tuple(_selector_fixes(context, node))
    required = _required_affinity(context.spec)
    if required is None or _matches(required, node):
        if selector:
            yield selector
        return
    if is_daemon_set_pod(context.record.pod):
        return  # the DaemonSet controller pins the pod to its node
    for term_index, term in enumerate(required.node_selector_terms):
        for steps in _term_fixes(required, term_index, term, node):
            yield (*selector, *steps)
    terms = required.node_selector_terms
    if len(terms) > 1 or not any(term.match_expressions or term.match_fields for term in terms):
        reason = f"all {len(terms)} terms" if terms else "without terms it matches nothing"
        text = f"Remove the required node affinity ({reason})"
        patch = PodPatch((remove_op("spec", *_TERMS_PATH[:3]),))
        yield (*selector, FixStep("selector-drop", text, (patch,), cost_factor=max(1.0, len(terms) / 2)))


def _selector_fixes(context: FixContext, node: Node) -> Iterator[FixStep]:
    """Remove unmatched nodeSelector entries, except those that admission added."""
    node_selector = context.document["spec"].get("nodeSelector", {})
    unmatched = [k for k, v in (context.spec.node_selector or {}).items() if node.metadata.labels.get(k) != v]
    for key in filter(node_selector.__contains__, unmatched):
        patch = PodPatch((remove_op("spec", "nodeSelector", key),))
        yield FixStep("selector-drop", f"Remove nodeSelector {key}={node_selector[key]}", (patch,))


def _term_fixes(
    required: NodeSelector, term_index: int, term: NodeSelectorTerm, node: Node
) -> Iterator[FixSteps]:
    """Remove or relax the unmatched expressions of one term."""
    groups = ("matchExpressions", term.match_expressions), ("matchFields", term.match_fields)
    unmatched = [
        (group, i, requirement)
        for group, entries in groups
        for i, requirement in enumerate(entries)
        if not _accepts(requirement, node, is_field=group == "matchFields")
    ]
    count = len(term.match_expressions) + len(term.match_fields)
    if unmatched and len(unmatched) < count:
        yield tuple(
            FixStep(
                "selector-drop",
                f"Remove node affinity {_requirement_text(requirement)}",
                (PodPatch((remove_op("spec", *_TERMS_PATH, term_index, group, i),)),),
            )
            for group, i, requirement in reversed(unmatched)
        )
    elif len(required.node_selector_terms) == 1:
        patch = PodPatch((remove_op("spec", *_TERMS_PATH[:3]),))
        yield (
            FixStep(
                "selector-drop",
                f"Remove {_affinity_text(term)}",
                (patch,),
                cost_factor=max(1, len(unmatched)),
            ),
        )
    relaxed = tuple(
        filter(
            None,
            (
                _relax_requirement(term_index, group, i, requirement, node)
                for group, i, requirement in unmatched
            ),
        )
    )
    if relaxed and len(relaxed) == len(unmatched):
        yield relaxed


def _relax_requirement(
    term_index: int, group: str, i: int, requirement: NodeSelectorRequirement, node: Node
) -> FixStep | None:
    """Widen an expression to admit the node's value."""
    value = node.metadata.labels.get(requirement.key)
    if group != "matchExpressions" or value is None:
        return None
    path = ("spec", *_TERMS_PATH, term_index, group, i, "values")
    if requirement.operator in _BOUND_OFFSETS:
        bound = _nearest_bound(requirement, value)
        if bound is None:
            return None
        text = f"Change node affinity to {requirement.key} {requirement.operator} {bound}"
        operation = replace_op([str(bound)], *path)
        if _FRACTION.fullmatch(requirement.values[0]) and abs(float(requirement.values[0]) - bound) < 1:
            return FixStep(
                "typo",
                text,
                (PodPatch((operation,)),),
                note="the rule starts to match nodes, as Gt and Lt only accept integers",
            )
    elif requirement.operator == "In":
        text, operation = f"Allow {requirement.key}={value} in the node affinity", add_op(value, *path, "-")
    elif requirement.operator == "NotIn" and value in requirement.values and len(requirement.values) > 1:
        text = f"Stop excluding {requirement.key}={value} in the node affinity"
        operation = remove_op(*path, requirement.values.index(value))
    else:
        return None
    return FixStep("selector-relax", text, (PodPatch((operation,)),))


def _nearest_bound(requirement: NodeSelectorRequirement, value: str) -> int | None:
    """Return the nearest Gt or Lt bound that admits a value, if any."""
    if len(requirement.values) != 1 or not _INTEGER.fullmatch(value):
        return None
    nearest = int(value) + _BOUND_OFFSETS[requirement.operator]
    if not _FRACTION.fullmatch(requirement.values[0]):
        return nearest
    # A fractional bound matches nothing, so use the adjacent integer.
    bound = float(requirement.values[0])
    return min(math.floor(bound), nearest) if requirement.operator == "Gt" else max(math.ceil(bound), nearest)


def _affinity_text(term: NodeSelectorTerm) -> str:
    entries = (*term.match_expressions, *term.match_fields)
    if not entries:
        return "required node affinity (its empty term matches nothing)"
    return f"node affinity {' and '.join(map(_requirement_text, entries))}"


def _requirement_text(requirement: NodeSelectorRequirement) -> str:
    values = f" [{', '.join(requirement.values)}]" if requirement.values else ""
    return f"{requirement.key} {requirement.operator}{values}"


def _matches(required: NodeSelector, node: Node) -> bool:
    return any(term.matches(node.metadata.labels, node.name) for term in lenient_node_terms(required))


def _accepts(requirement: NodeSelectorRequirement, node: Node, *, is_field: bool) -> bool:
    value = node.name if is_field else node.metadata.labels.get(requirement.key)
    if requirement.operator in ("Gt", "Lt") and len(requirement.values) != 1:
        return False
    return Requirement(requirement.key, requirement.operator, requirement.values).accepts(value)


def _missing_labels(spec: PodSpec, node: Node) -> dict[str, str]:
    """Return the labels that would make a node match, or none if labels are not enough."""
    missing = {k: v for k, v in (spec.node_selector or {}).items() if node.metadata.labels.get(k) != v}
    if (required := _required_affinity(spec)) is None or _matches(required, node):
        return missing
    for term in required.node_selector_terms:
        if not all(_accepts(field, node, is_field=True) for field in term.match_fields):
            continue
        unmatched = [e for e in term.match_expressions if not _accepts(e, node, is_field=False)]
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


def label_node_step(node: Node, row: int | None, labels: dict[str, str]) -> FixStep:
    """Set labels on a node. Overwriting a value is disruptive."""
    pairs = [f"{key}={value}" for key, value in labels.items()]
    overwrite_flag = ["--overwrite"] if any(key in node.metadata.labels for key in labels) else []
    return FixStep(
        "label-node",
        f"Label {node.name} with {' and '.join(pairs)}",
        (ObjectPatch(Reference("Node", "", node.name), add_labels(node, labels)),),
        cost_factor=len(labels),
        node_row=row,
        command=kubectl.kubectl("label", "nodes", node.name, *pairs, *overwrite_flag),
        risk=Risk.DISRUPTIVE if overwrite_flag else None,
    )
