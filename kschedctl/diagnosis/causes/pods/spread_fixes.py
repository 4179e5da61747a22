"""Propose fixes for a pod that a topology spread constraint keeps off nodes.

For example, three zones have 2, 2 and 1 replicas, and the nodes of the third zone are tainted. The candidates are to
raise maxSkew to 2, to set nodeTaintsPolicy: Honor, and to use ScheduleAnyway. The caller tests and ranks them.

A "domain" is one value of the topology key, and a "row" is the index of a node in the node table.
`HardConstraintCounts` has the matching pods per domain. `column.codes` has each node's domain index, or -1 if the node
lacks the label.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE, SCHEDULE_ANYWAY
from kschedctl.control_plane.scheduler.plugins.spread_counts import PLUGIN_NAME, HardConstraintCounts
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.causes.managed_labels import is_managed_label
from kschedctl.diagnosis.causes.nodes.node_affinity_fixes import label_node_step
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import PodPatch
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.patches.json_patch import Operation, add_op, add_with_parents, remove_op

_CONSTRAINTS_FIELD: Final = "topologySpreadConstraints"


def spread_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateStep]:
    """Relax each DoNotSchedule constraint that rejects some of the nodes."""
    hard_constraint_counts: tuple[HardConstraintCounts, ...] | None = context.pre_filter_phase.states.get(PLUGIN_NAME)
    if not hard_constraint_counts:
        return
    constraints = context.spec.topology_spread_constraints
    if not constraints:
        yield from _override_defaults(context)
        return
    hard_indexes = [
        index for index, constraint in enumerate(constraints) if constraint.when_unsatisfiable == DO_NOT_SCHEDULE
    ]
    rejecting_counts = {
        index: counts
        for index, counts in zip(hard_indexes, hard_constraint_counts, strict=True)
        if _constraint_rejects_any(counts, context, node_rows)
    }
    for index, counts in rejecting_counts.items():
        yield from _relax_constraint(context, constraints[index], index, counts, node_rows)
    if len(rejecting_counts) > 1:
        yield _schedule_anyway(context, list(rejecting_counts))
    yield from _label_fixes(context, list(rejecting_counts.values()), node_rows)


def _constraint_rejects_any(constraint_counts: HardConstraintCounts, context: FixContext, node_rows: Ints) -> bool:
    """Return whether any node at `node_rows` lacks the topology key, or would exceed maxSkew with the pod."""
    lacks_key = constraint_counts.constraint.column.codes < 0
    return bool((lacks_key | constraint_counts.is_skewed(context.rows, None))[node_rows].any())


def _relax_constraint(
    context: FixContext,
    constraint: TopologySpreadConstraint,
    constraint_index: int,
    constraint_counts: HardConstraintCounts,
    node_rows: Ints,
) -> Iterator[CandidateStep]:
    """Yield the alternative ways to weaken one constraint.

    These are the two smallest values of maxSkew that admit more nodes, a lower minDomains, ignoring nodes that the pod
    cannot use, counting each revision separately, and finally ScheduleAnyway.
    """
    spread_description = f"the spread over {constraint.topology_key}"
    constraint_path = ("spec", _CONSTRAINTS_FIELD, constraint_index)
    domain_codes = constraint_counts.constraint.column.codes[node_rows]
    skews = constraint_counts.skew(context.rows, None)[node_rows][domain_codes >= 0]
    excess_skews = skews[skews > constraint.max_skew]
    for skew in np.unique(excess_skews)[:2].tolist():
        fix_text = f"Raise maxSkew to {skew} for {spread_description}"
        cost_factor = 1 + 0.1 * (skew - constraint.max_skew)
        yield CandidateStep(
            FixKind.SPREAD_RELAX,
            fix_text,
            (PodPatch((add_op(skew, *constraint_path, "maxSkew"),)),),
            cost_factor=round(cost_factor, 2),
            dedup_key=spread_description,
        )
    domain_count = max(int(constraint_counts.eligible_domains.sum()), 1)
    if constraint.min_domains and constraint.min_domains > domain_count:
        fix_text = f"Lower minDomains to {domain_count} for {spread_description}"
        note = f"Replicas may then run in fewer than {constraint.min_domains} domains."
        patch = PodPatch((add_op(domain_count, *constraint_path, "minDomains"),))
        yield CandidateStep(FixKind.SPREAD_RELAX, fix_text, (patch,), consequence=note)
    for policy_field, current_policy in (
        ("nodeTaintsPolicy", constraint.node_taints_policy),
        ("nodeAffinityPolicy", constraint.node_affinity_policy or "Honor"),
    ):
        if current_policy != "Honor":
            fix_text = f"Set {policy_field}: Honor for {spread_description}"
            patch = PodPatch((add_op("Honor", *constraint_path, policy_field),))
            # The policy also helps in the next outage, so this fix ranks above the repair of a node.
            yield CandidateStep(FixKind.SPREAD_RELAX, fix_text, (patch,), cost_factor=0.7)
    needs_hash_key = HASH_LABEL in context.record.pod.labels and HASH_LABEL not in constraint.match_label_keys
    if needs_hash_key and not _spreads_several_workloads(context, constraint_counts):
        fix_text = f"Set matchLabelKeys: [{HASH_LABEL}] for {spread_description}"
        operation = add_with_parents(context.document, HASH_LABEL, *constraint_path, "matchLabelKeys", "-")
        yield CandidateStep(FixKind.SPREAD_RELAX, fix_text, (PodPatch((operation,)),))
    yield _schedule_anyway(context, [constraint_index])


def _spreads_several_workloads(context: FixContext, constraint_counts: HardConstraintCounts) -> bool:
    """Return whether a constraint also counts the pods of another Deployment or StatefulSet.

    Adding pod-template-hash to matchLabelKeys would silently stop counting such pods.
    """
    workload = context.ownership.root_owner(context.pod)
    counted = (context.cluster.pods.classes[index].pod.source for index in constraint_counts.weights.amounts)
    owners = map(context.ownership.root_owner, filter(None, counted))
    return any(owner != workload and owner.kind in ("Deployment", "StatefulSet") for owner in owners)


def _schedule_anyway(context: FixContext, constraint_indexes: list[int]) -> CandidateStep:
    """Return the step that makes constraints ScheduleAnyway. It removes minDomains, which needs DoNotSchedule."""
    constraints = context.spec.topology_spread_constraints
    operations: list[Operation] = []
    for constraint_index in constraint_indexes:
        if constraints[constraint_index].min_domains is not None:
            operations.append(remove_op("spec", _CONSTRAINTS_FIELD, constraint_index, "minDomains"))
        operations.append(add_op(SCHEDULE_ANYWAY, "spec", _CONSTRAINTS_FIELD, constraint_index, "whenUnsatisfiable"))
    topology_keys_text = " and over ".join(
        constraints[constraint_index].topology_key for constraint_index in constraint_indexes
    )
    fix_text = f"Set whenUnsatisfiable: {SCHEDULE_ANYWAY} for the spread over {topology_keys_text}"
    return CandidateStep(
        FixKind.SPREAD_DROP, fix_text, (PodPatch(tuple(operations)),), cost_factor=len(constraint_indexes)
    )


def _override_defaults(context: FixContext) -> Iterator[CandidateStep]:
    """Override the scheduler's default constraints, which apply only to pods that have none."""
    default_constraints = getattr(context.framework.profile.args(PLUGIN_NAME), "default_constraints", ())
    selector = LabelSelector(match_labels=dict(context.record.pod.labels))
    constraints = [
        msgspec.to_builtins(replace(constraint, when_unsatisfiable=SCHEDULE_ANYWAY, label_selector=selector))
        for constraint in default_constraints
    ]
    if constraints:
        operation = add_with_parents(context.document, constraints, "spec", _CONSTRAINTS_FIELD)
        fix_text = "Override the scheduler's default spread constraints with ScheduleAnyway"
        yield CandidateStep(FixKind.SPREAD_DROP, fix_text, (PodPatch((operation,)),))


def _emptiest_domain(constraint_counts: HardConstraintCounts) -> str:
    """Return the eligible domain with the fewest matching pods. At least one node must have the topology key.

    An ineligible domain always counts 0 pods, and the pod's node affinity may exclude it. Such a domain is considered
    only if the constraint needs more eligible domains than it has.
    """
    constraint = constraint_counts.constraint
    counts = constraint_counts.counts
    domain_codes = np.flatnonzero(constraint_counts.eligible_domains)
    if len(domain_codes) < max(constraint.min_domains, 1):
        domain_codes = np.arange(len(counts))
    return constraint.column.values[int(domain_codes[counts[domain_codes].argmin()])]


def _label_fixes(
    context: FixContext, rejecting_constraints: list[HardConstraintCounts], node_rows: Ints
) -> Iterator[CandidateStep]:
    """Yield steps that label a node which lacks a topology key. The test puts the node into the emptiest domain."""
    for constraint_counts in rejecting_constraints:
        constraint = constraint_counts.constraint
        if is_managed_label(constraint.topology_key):
            continue
        unlabeled_rows = node_rows[constraint.column.codes[node_rows] < 0]
        for row in context.closest_rows(unlabeled_rows, 2).tolist():
            node = context.cluster.nodes.objects[row]
            domain_values = constraint.column.values
            domain_value = _emptiest_domain(constraint_counts) if len(domain_values) else node.name
            # Only the user knows the node's real domain, so there is no command.
            others_text = ", and the other unlabeled nodes with theirs" if len(unlabeled_rows) > 1 else ""
            fix_text = f"If {constraint.topology_key} is the right key, label {node.name} with its value{others_text}"
            note = f"The test used {domain_value}." if len(domain_values) else f"The test labeled only {node.name}."
            step = label_node_step(node, row, {constraint.topology_key: domain_value})
            yield replace(
                step, text=fix_text, is_manual=True, consequence=f"Spreading will rely on these labels. {note}"
            )
