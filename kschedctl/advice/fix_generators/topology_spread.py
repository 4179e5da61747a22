"""Fixes for topology spread constraints."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_generators.node_affinity import is_managed_label, label_node_step
from kschedctl.advice.fix_step import FixStep, PodPatch
from kschedctl.advice.json_patch import Operation, add_op, add_with_parents, remove_op
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.meta import LabelSelector
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE, SCHEDULE_ANYWAY
from kschedctl.scheduler.plugins.spread_counts import PLUGIN_NAME, HardConstraintCounts
from kschedctl.workloads.replica_sets import HASH_LABEL

_FIELD: Final = "topologySpreadConstraints"


def spread_fixes(context: FixContext, rows: Ints) -> Iterator[FixStep]:
    """Relax each DoNotSchedule constraint that rejects some of the nodes."""
    state: tuple[HardConstraintCounts, ...] | None = context.pre_filter_phase.states.get(PLUGIN_NAME)
    if not state:
        return
    constraints = context.spec.topology_spread_constraints
    if not constraints:
        yield from _override_defaults(context)
        return
    indexes = [
        index
        for index, constraint in enumerate(constraints)
        if constraint.when_unsatisfiable == DO_NOT_SCHEDULE
    ]
    rejecting = [
        (index, counts)
        for index, counts in zip(indexes, state, strict=True)
        if _rejects(counts, context, rows)
    ]
    for index, counts in rejecting:
        yield from _relax_constraint(context, constraints[index], index, counts, rows)
    if len(rejecting) > 1:
        yield _schedule_anyway(context, [index for index, _ in rejecting])
    yield from _label_fixes(context, [counts for _, counts in rejecting], rows)


def _rejects(counts: HardConstraintCounts, context: FixContext, rows: Ints) -> bool:
    codes = counts.constraint.column.codes[rows]
    skew = counts.skew(context.rows, None)[rows]
    return bool(((codes < 0) | (skew > counts.constraint.max_skew)).any())


def _relax_constraint(
    context: FixContext,
    constraint: TopologySpreadConstraint,
    index: int,
    counts: HardConstraintCounts,
    rows: Ints,
) -> Iterator[FixStep]:
    subject = f"the spread over {constraint.topology_key}"
    path = ("spec", _FIELD, index)
    codes = counts.constraint.column.codes[rows]
    skews = counts.skew(context.rows, None)[rows][codes >= 0]
    excess_skews = skews[skews > constraint.max_skew]
    for skew in np.unique(excess_skews)[:2].tolist():
        text = f"Raise maxSkew to {skew} for {subject}"
        size = 1 + 0.1 * (skew - constraint.max_skew)
        yield FixStep(
            "spread-relax",
            text,
            (PodPatch((add_op(skew, *path, "maxSkew"),)),),
            cost_factor=round(size, 2),
            dedup_key=subject,
        )
    domains = int(counts.eligible_domains.sum())
    if constraint.min_domains and constraint.min_domains > max(domains, 1):
        text = f"Lower minDomains to {max(domains, 1)} for {subject}"
        note = f"replicas may run in fewer than {constraint.min_domains} domains; to keep that rule, add a domain"
        patch = PodPatch((add_op(max(domains, 1), *path, "minDomains"),))
        yield FixStep("spread-relax", text, (patch,), note=note)
    for field, value in (
        ("nodeTaintsPolicy", constraint.node_taints_policy),
        ("nodeAffinityPolicy", constraint.node_affinity_policy or "Honor"),
    ):
        if value != "Honor":
            text = f"Set {field}: Honor for {subject}"
            yield FixStep("spread-relax", text, (PodPatch((add_op("Honor", *path, field),)),))
    needs_hash_key = HASH_LABEL in context.record.pod.labels and HASH_LABEL not in constraint.match_label_keys
    if needs_hash_key:
        text = f"Set matchLabelKeys: [{HASH_LABEL}] for {subject}"
        op = add_with_parents(context.document, HASH_LABEL, *path, "matchLabelKeys", "-")
        yield FixStep("spread-relax", text, (PodPatch((op,)),))
    yield _schedule_anyway(context, [index])


def _schedule_anyway(context: FixContext, indexes: list[int]) -> FixStep:
    constraints = context.spec.topology_spread_constraints
    ops: list[Operation] = []
    for index in indexes:
        if constraints[index].min_domains is not None:
            ops.append(remove_op("spec", _FIELD, index, "minDomains"))
        ops.append(add_op(SCHEDULE_ANYWAY, "spec", _FIELD, index, "whenUnsatisfiable"))
    keys = " and over ".join(constraints[index].topology_key for index in indexes)
    text = f"Set whenUnsatisfiable: {SCHEDULE_ANYWAY} for the spread over {keys}"
    return FixStep("spread-drop", text, (PodPatch(tuple(ops)),), cost_factor=len(indexes))


def _override_defaults(context: FixContext) -> Iterator[FixStep]:
    """Override the scheduler's default constraints, which apply only to pods that have none."""
    defaults = getattr(context.framework.profile.args(PLUGIN_NAME), "default_constraints", ())
    selector = LabelSelector(match_labels=dict(context.record.pod.labels))
    constraints = [
        msgspec.to_builtins(replace(c, when_unsatisfiable=SCHEDULE_ANYWAY, label_selector=selector))
        for c in defaults
    ]
    if constraints:
        op = add_with_parents(context.document, constraints, "spec", _FIELD)
        text = "Override the scheduler's default spread constraints with ScheduleAnyway"
        yield FixStep("spread-drop", text, (PodPatch((op,)),))


def _label_fixes(context: FixContext, rejecting: list[HardConstraintCounts], rows: Ints) -> Iterator[FixStep]:
    """Label a node that lacks the topology key."""
    for counts in rejecting:
        constraint = counts.constraint
        if is_managed_label(constraint.topology_key):
            continue
        unlabeled_rows = rows[constraint.column.codes[rows] < 0]
        for row in context.closest_rows(unlabeled_rows, 2).tolist():
            node = context.cluster.nodes.objects[row]
            values = constraint.column.values
            value = values[int(counts.counts.argmin())] if len(values) else node.name
            # Only the user knows the node's real domain, so there is no command.
            others = ", and the other unlabeled nodes with theirs" if len(unlabeled_rows) > 1 else ""
            text = f"If {constraint.topology_key} is the right key, label {node.name} with its value{others}"
            note = f"simulated with {value}" if len(values) else f"simulated for {node.name} only"
            note = f"spreading will rely on these labels; {note}"
            yield replace(
                label_node_step(node, row, {constraint.topology_key: value}), text=text, command="", note=note
            )
