"""Say why scheduled pods are not where a scenario expects them, and what to change."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.scenarios.values import SpreadExpectation

_SINGLE_LABEL: Final = re.compile(r"([\w./-]+)==?([\w.-]+)")


def single_label(nodes: str) -> tuple[str, str] | None:
    """Return the key and the value, if a scenario selects nodes by one label."""
    match = _SINGLE_LABEL.fullmatch(nodes)
    return (match[1], match[2]) if match else None


def misplaced_wording(workload: WorkloadKey, expected_nodes: str, misplaced: Sequence[Pod]) -> Wording:
    """Describe the pods that are not on the expected nodes."""
    name = workload.full_name
    advice = f"Give the nodes {expected_nodes} a label of their own, and add it to the nodeSelector of {name}"
    reason = "no nodeSelector or required node affinity keeps it on those nodes"
    if label := single_label(expected_nodes):
        key, value = label
        advice = f'Make sure that those nodes can take {name}, then set "{key}: {value}" in its nodeSelector'
        selected = (misplaced[0].spec.node_selector or {}).get(key)
        if selected == value:
            reason = "Kubernetes does not move running pods when node labels change"
            advice = f"Restart the pods of {name}"
        elif selected:
            reason = f"its nodeSelector asks for {key}={selected}"
    nodes = format_names(sorted({pod.spec.node_name for pod in misplaced}))
    return Wording(
        f"{name} would run outside {expected_nodes}, because {reason}",
        (f"{plural(len(misplaced), 'pod')} would be on {nodes}.",),
        advice,
    )


def unlabeled_wording(workload: WorkloadKey, label: str, nodes: Sequence[str], *, is_label_used: bool) -> Wording:
    """Describe the pods on nodes that belong to no domain."""
    if not is_label_used:
        return Wording(
            f"{workload.full_name} cannot be spread over {label}, because no node has that label",
            advice="Correct the label in the scenario's spread, or add it to the nodes",
        )
    names = format_names(sorted(set(nodes)))
    return Wording(
        f"{workload.full_name} would run on {names}, where the label {label} is missing",
        advice=f"Add the label {label} to {names}",
    )


def uneven_wording(
    workload: WorkloadKey,
    expectation: SpreadExpectation,
    pods: Sequence[Pod],
    pods_by_domain: Mapping[str, int],
    *,
    has_rolled: bool,
) -> Wording:
    """Describe the pods that have too large a skew, or use too few domains. `has_rolled` is set after a rollout."""
    label = expectation.topology_key
    noun = "node" if label == HOSTNAME else "zone" if label in ZONE_KEYS else f"{label} domain"
    counts = sorted(pods_by_domain.items(), key=lambda entry: -entry[1])
    used_count = sum(count > 0 for _, count in counts)
    if used_count < (expectation.min_domains or 0):
        state = f"would use only {plural(used_count, noun)}"
        expected = f"at least {expectation.min_domains} {noun}s"
    else:
        state = f"would be spread unevenly over {noun}s"
        expected = f"a skew of at most {expectation.max_skew}"
    fullest, most = counts[0]
    emptiest, fewest = counts[-1]
    preposition = "on" if label == HOSTNAME else "in"
    placement = f"It would have {plural(most, 'pod')} {preposition} {fullest} and {fewest} {preposition} {emptiest}."
    reason, advice = _spread_cause(
        expectation, pods, noun, len(counts), emptiest, had_old_pods=has_rolled and workload.kind == "Deployment"
    )
    evidence = ([placement] if len(counts) > 1 else []) + [f"The scenario expects {expected}."]
    return Wording(f"{workload.full_name} {state}, because {reason}", tuple(evidence), advice)


def _spread_cause(
    expectation: SpreadExpectation,
    pods: Sequence[Pod],
    noun: str,
    domain_count: int,
    emptiest: str,
    *,
    had_old_pods: bool,
) -> tuple[str, str]:
    """Return the reason and the advice."""
    label = expectation.topology_key
    min_domains = expectation.min_domains or 0
    max_skew = expectation.max_skew or 1
    if domain_count < min_domains:
        return f"the cluster has {plural(domain_count, noun)}", f"Add nodes, so that there are {min_domains} {noun}s"
    if len(pods) < min_domains:
        return f"it has {plural(len(pods), 'scheduled pod')}", f"Run at least {min_domains} replicas"
    constraints = (item for item in pods[0].spec.topology_spread_constraints if item.topology_key == label)
    constraint = min(constraints, key=lambda item: item.when_unsatisfiable != "DoNotSchedule", default=None)
    # The edits alone are tested as fixes, so this advice is shown when they are not enough.
    first = f"Make sure that its pods can run in {emptiest}, then"
    if constraint is None:
        return (
            "it has no spread constraint for them",
            f"{first} add an entry to topologySpreadConstraints with topologyKey: {label}, maxSkew: {max_skew}, "
            f"whenUnsatisfiable: DoNotSchedule and a labelSelector for {_shared_labels(pods) or 'its pods'}",
        )
    if had_old_pods and constraint.max_skew <= max_skew and HASH_LABEL not in constraint.match_label_keys:
        return (
            "its spread constraint also counts the old pods during the rollout",
            f"{first} add matchLabelKeys: [{HASH_LABEL}] to that constraint",
        )
    if constraint.when_unsatisfiable != "DoNotSchedule":
        return (
            "its ScheduleAnyway spread constraint is only a preference",
            f"{first} set whenUnsatisfiable: DoNotSchedule in that constraint",
        )
    if constraint.max_skew > max_skew:
        return (
            f"its spread constraint has maxSkew {constraint.max_skew}",
            f"{first} set maxSkew: {max_skew} in its topologySpreadConstraints",
        )
    return (
        "its spread constraint applies only when a pod is scheduled, to nodes that it can use",
        f"{first} restart them",
    )


def _shared_labels(pods: Sequence[Pod]) -> str:
    """List the labels that all pods have, except those of one revision."""
    shared = set(pods[0].metadata.labels.items()).intersection(*(pod.metadata.labels.items() for pod in pods))
    labels = [f"{key}={value}" for key, value in sorted(shared) if not key.endswith(("-hash", "-generation"))]
    return ",".join(labels) if len(labels) <= 2 else ""
