"""Notes on implicit behavior and likely mistakes behind a result."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from typing import Final

from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.objects.dra import ResourceClaimTemplate
from kschedctl.objects.pods.pod_requests import is_extended_resource, to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.units import format_resource_amount
from kschedctl.reports.explain.implicit_scoring import implicit_scoring_notes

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
    pod = decision.pod.pod
    find_object = decision.cluster.objects.find
    created_claims = {status.name for status in pod.status.resource_claim_statuses}
    for claim in pod.spec.resource_claims:
        template_name = claim.resource_claim_template_name
        if (
            template_name
            and claim.name not in created_claims
            and find_object(ResourceClaimTemplate, template_name, pod.namespace) is None
        ):
            yield (
                f"ResourceClaimTemplate {pod.namespace}/{template_name} not found (needed for claim {claim.name}). "
                "The pod stays gated until it is created."
            )


def _cordon_notes(decision: Decision) -> Iterator[str]:
    cluster = decision.cluster
    node_row = decision.selected
    if node_row is not None and node_row < cluster.nodes.count and bool(cluster.nodes.unschedulable[node_row]):
        yield f"{decision.selected_node} is cordoned, but the pod tolerates the cordon"


def _spread_notes(decision: Decision) -> Iterator[str]:
    """Note spread constraints that select no pods, and configured defaults."""
    constraints = decision.pod.pod.spec.topology_spread_constraints
    empty_selector_counts = (
        decision.framework is not None and decision.framework.version.facts.empty_spread_selector_counts
    )
    for constraint in constraints:
        selector = constraint.label_selector
        if selector is not None and selector.empty and empty_selector_counts:
            selector_text = "an empty labelSelector, so it counts every pod in the namespace"
            yield f"Topology spread over {constraint.topology_key} has {selector_text}"
        elif selector is None or selector.empty:
            selector_text = "no labelSelector" if selector is None else "an empty labelSelector"
            yield f"Topology spread over {constraint.topology_key} has {selector_text}, so it counts no pods"
    framework = decision.framework
    assert framework is not None
    plugin_name = PodTopologySpread.spec.name
    plugin_args = framework.profile.args(plugin_name)
    default_constraints = getattr(plugin_args, "default_constraints", ())
    if not constraints and default_constraints and framework.has_plugin(plugin_name):
        keys_text = format_names(
            list(dict.fromkeys(constraint.topology_key for constraint in default_constraints)), _MAX_NAMES
        )
        yield f"The pod has no topologySpreadConstraints, so the scheduler's defaultConstraints apply ({keys_text})"


def _attach_limit_notes(decision: Decision) -> Iterator[str]:
    """Note why an attach limit does not stop the pod: the node has no CSINode, or already has the volume."""
    cluster = decision.cluster
    node = decision.selected_node
    node_row = decision.selected
    claims = {claim_use.key for claim_use in claim_uses(decision.pod.pod)}
    if not (claims and node and cluster.objects.all(CsiNode)) or node_row is None:
        return
    if (csi_node := cluster.objects.find(CsiNode, node)) is None or node_row >= cluster.nodes.count:
        yield f"{node} has no CSINode; assuming it has no volume attach limit"
        return
    node_pod_records = (cluster.pods.records[pod] for pod in cluster.usage.pods[node_row])
    pod_name_by_claim = {use.key: record.full_name for record in node_pod_records for use in claim_uses(record.pod)}
    attach_limits = (driver.allocatable.count for driver in csi_node.spec.drivers if driver.allocatable)
    if any(attach_limit is not None and len(pod_name_by_claim) >= attach_limit for attach_limit in attach_limits):
        for claim in sorted(claims & pod_name_by_claim.keys())[:1]:
            yield (
                f"{node} needs no new attachment for PVC {claim.name}, because "
                f"{pod_name_by_claim[claim]} already uses it there"
            )


def _not_allocatable_notes(decision: Decision) -> Iterator[str]:
    """Note a request that fits a node's capacity but not its allocatable."""
    cluster = decision.cluster
    for resource_name, requested_amount in decision.pod.pod_class.requests.items():
        resource_column = cluster.resources.column(resource_name)
        if requested_amount <= 0 or resource_column is None:
            continue
        allocatable = cluster.nodes.allocatable[:, resource_column]
        for node_row in (allocatable < requested_amount).nonzero()[0].tolist():
            node = cluster.nodes.objects[node_row]
            node_allocatable = int(allocatable[node_row])
            if (quantity := node.status.capacity.get(resource_name)) is None:
                continue
            capacity = to_resource_units(resource_name, parse_quantity(quantity))
            if node_allocatable < requested_amount <= capacity:
                reason = (
                    "its device plugin may be down" if is_extended_resource(resource_name) else "the rest is reserved"
                )
                yield (
                    f"{node.name} has {format_resource_amount(resource_name, capacity)} {resource_name} capacity, "
                    f"but only {format_resource_amount(resource_name, node_allocatable)} is allocatable: {reason}"
                )
                break


def _unadvertised_resource_notes(decision: Decision) -> Iterator[str]:
    """Note an extended resource that no node advertises."""
    cluster = decision.cluster
    nodes = cluster.nodes
    offered_resources = [
        resource_name
        for resource_column, resource_name in enumerate(cluster.resources.names)
        if is_extended_resource(resource_name) and nodes.count and bool(nodes.allocatable[:, resource_column].any())
    ]
    for resource_name, requested_amount in decision.pod.pod_class.requests.items():
        if requested_amount <= 0 or not is_extended_resource(resource_name) or resource_name in offered_resources:
            continue
        if any(resource_name in node.status.capacity for node in nodes.objects):
            continue
        offered_text = f"; nodes offer {format_names(offered_resources, _MAX_NAMES)}" if offered_resources else ""
        yield (
            f"No node has {resource_name}: its pool is empty, its device plugin is not running, "
            f"or the name is wrong{offered_text}"
        )


def _selector_typo_notes(decision: Decision) -> Iterator[str]:
    """Note a nodeSelector key or value that looks like a typo."""
    nodes = decision.cluster.nodes
    for key, value in (decision.pod.pod.spec.node_selector or {}).items():
        node_values = {node.metadata.labels.get(key) for node in nodes.objects} - {None}
        if value in node_values:
            continue
        if node_values:
            if close_match := _closest_match(value, filter(None, node_values)):
                yield f"No node has the label {key}={value}; some have {key}={close_match}"
        elif close_match := _closest_match(key, {label for node in nodes.objects for label in node.metadata.labels}):
            yield f"No node has the label {key}; some have {close_match}"


def _closest_match(word: str, candidates: Iterable[str]) -> str:
    """Return the closest known word, or an empty string."""
    sorted_candidates = sorted(candidates)
    case_variants = [candidate for candidate in sorted_candidates if candidate.casefold() == word.casefold()]
    return next(iter([*case_variants, *get_close_matches(word, sorted_candidates, 1, _MIN_SIMILARITY)]), "")
