"""Notes on implicit behavior and likely mistakes behind a result."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from typing import Final

from kschedctl.objects.dra import ResourceClaimTemplate
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod_requests import is_extended_resource, to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.explain.implicit_scoring import implicit_scoring_notes
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.scheduler.volumes.claims import claim_uses

_MAX_NAMES: Final = 3
_MIN_SIMILARITY: Final = 0.8
"""The minimum similarity for suggesting a typo."""


def implicit_behavior_notes(decision: Decision) -> list[str]:
    """Collect the notes. Call this before the cluster changes."""
    if decision.outcome is Outcome.GATED:
        return [*_missing_template_notes(decision)]
    if decision.framework is None or decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return []
    notes = [*_spread_notes(decision)]
    if decision.outcome is Outcome.SCHEDULED:
        notes += [*_cordon_notes(decision), *_attach_limit_notes(decision), *implicit_scoring_notes(decision)]
    else:
        notes += [
            *_not_allocatable_notes(decision),
            *_unadvertised_resource_notes(decision),
            *_selector_typo_notes(decision),
        ]
    return notes


def _missing_template_notes(decision: Decision) -> Iterator[str]:
    pod, find = decision.pod.pod, decision.cluster.objects.find
    created_claims = {status.name for status in pod.status.resource_claim_statuses}
    for claim in pod.spec.resource_claims:
        template = claim.resource_claim_template_name
        if (
            template
            and claim.name not in created_claims
            and find(ResourceClaimTemplate, template, pod.namespace) is None
        ):
            yield (
                f"ResourceClaimTemplate {pod.namespace}/{template} not found (needed for claim {claim.name}). "
                "The pod stays gated until it is created."
            )


def _cordon_notes(decision: Decision) -> Iterator[str]:
    cluster, row = decision.cluster, decision.selected
    if row is not None and row < cluster.nodes.count and bool(cluster.nodes.unschedulable[row]):
        yield f"{decision.selected_node} is cordoned, but the pod tolerates the cordon"


def _spread_notes(decision: Decision) -> Iterator[str]:
    """Note spread constraints that select no pods, and configured defaults."""
    constraints = decision.pod.pod.spec.topology_spread_constraints
    counts_all = (
        decision.framework is not None and decision.framework.version.facts.empty_spread_selector_counts
    )
    for constraint in constraints:
        selector = constraint.label_selector
        if selector is not None and selector.empty and counts_all:
            selector_text = "an empty labelSelector, so it counts every pod in the namespace"
            yield f"Topology spread over {constraint.topology_key} has {selector_text}"
        elif selector is None or selector.empty:
            selector_text = "no labelSelector" if selector is None else "an empty labelSelector"
            yield f"Topology spread over {constraint.topology_key} has {selector_text}, so it counts no pods"
    framework = decision.framework
    assert framework is not None
    name = PodTopologySpread.spec.name
    args = framework.profile.args(name)
    defaults = getattr(args, "default_constraints", ())
    if not constraints and defaults and framework.has_plugin(name):
        keys = format_names(list(dict.fromkeys(c.topology_key for c in defaults)), _MAX_NAMES)
        yield f"The pod has no topologySpreadConstraints, so the scheduler's defaultConstraints apply ({keys})"


def _attach_limit_notes(decision: Decision) -> Iterator[str]:
    """Note why an attach limit does not stop the pod: the node has no CSINode, or already has the volume."""
    cluster, node, row = decision.cluster, decision.selected_node, decision.selected
    claims = {use.key for use in claim_uses(decision.pod.pod)}
    if not (claims and node and cluster.objects.all(CsiNode)) or row is None:
        return
    if (csi_node := cluster.objects.find(CsiNode, node)) is None or row >= cluster.nodes.count:
        yield f"{node} has no CSINode; assuming it has no volume attach limit"
        return
    records = (cluster.pods.records[pod] for pod in cluster.usage.pods[row])
    users = {use.key: record.full_name for record in records for use in claim_uses(record.pod)}
    limits = (driver.allocatable.count for driver in csi_node.spec.drivers if driver.allocatable)
    if any(limit is not None and len(users) >= limit for limit in limits):
        for claim in sorted(claims & users.keys())[:1]:
            yield f"{node} needs no new attachment for PVC {claim.name}, because {users[claim]} already uses it there"


def _not_allocatable_notes(decision: Decision) -> Iterator[str]:
    """Note a request that fits a node's capacity but not its allocatable."""
    cluster = decision.cluster
    for name, needs in decision.pod.pod_class.requests.items():
        column = cluster.resources.column(name)
        if needs <= 0 or column is None:
            continue
        allocatable = cluster.nodes.allocatable[:, column]
        for row in (allocatable < needs).nonzero()[0].tolist():
            node, node_allocatable = cluster.nodes.objects[row], int(allocatable[row])
            capacity = node.status.capacity.get(name)
            if capacity is not None and node_allocatable < needs <= to_resource_units(
                name, parse_quantity(capacity)
            ):
                capacity_text = format_resource_amount(
                    name, to_resource_units(name, parse_quantity(capacity))
                )
                yield (
                    f"{node.name} has {capacity_text} {name} capacity, but only "
                    f"{format_resource_amount(name, node_allocatable)} is allocatable: "
                    f"{'its device plugin may be down' if is_extended_resource(name) else 'the rest is reserved'}"
                )
                break


def _unadvertised_resource_notes(decision: Decision) -> Iterator[str]:
    """Note an extended resource that no node advertises."""
    cluster = decision.cluster
    nodes = cluster.nodes
    offered = [
        name
        for column, name in enumerate(cluster.resources.names)
        if is_extended_resource(name) and nodes.count and bool(nodes.allocatable[:, column].any())
    ]
    for name, needs in decision.pod.pod_class.requests.items():
        if needs <= 0 or not is_extended_resource(name) or name in offered:
            continue
        if any(name in node.status.capacity for node in nodes.objects):
            continue
        offered_text = f"; nodes offer {format_names(offered, _MAX_NAMES)}" if offered else ""
        yield f"No node has {name}: its device plugin is not running, or the name is wrong{offered_text}"


def _selector_typo_notes(decision: Decision) -> Iterator[str]:
    """Note a nodeSelector key or value that looks like a typo."""
    nodes = decision.cluster.nodes
    for key, value in (decision.pod.pod.spec.node_selector or {}).items():
        values = {node.metadata.labels.get(key) for node in nodes.objects} - {None}
        if value in values:
            continue
        if values:
            close_match = _closest_match(value, [label_value for label_value in values if label_value])
            suggestion = f"{key}={close_match}"
        else:
            close_match = suggestion = _closest_match(
                key, {label for node in nodes.objects for label in node.metadata.labels}
            )
        if close_match:
            yield f"No node has the label {f'{key}={value}' if values else key}; some have {suggestion}"


def _closest_match(word: str, candidates: Iterable[str]) -> str:
    """Return the closest known word, or an empty string."""
    ordered = sorted(candidates)
    case_insensitive_matches = [candidate for candidate in ordered if candidate.casefold() == word.casefold()]
    return next(iter([*case_insensitive_matches, *get_close_matches(word, ordered, 1, _MIN_SIMILARITY)]), "")
