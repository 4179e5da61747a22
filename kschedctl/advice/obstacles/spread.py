"""Fixes for topology spread constraints."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from kschedctl.advice.json_patch import Operation, add, add_within, remove
from kschedctl.advice.measure import Measure, PodPatch
from kschedctl.advice.obstacles.node_affinity import is_managed_label, labelled
from kschedctl.advice.situation import Ints, Situation
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.meta import LabelSelector
from kschedctl.plugins.spread_constraints import HARD, SOFT
from kschedctl.plugins.spread_counts import PLUGIN, HardCounts
from kschedctl.workloads.replicated import HASH_LABEL

_FIELD: Final = "topologySpreadConstraints"


def spread(situation: Situation, rows: Ints) -> Iterator[Measure]:
    """Relax each DoNotSchedule constraint that rejects some of the nodes."""
    state: tuple[HardCounts, ...] | None = situation.phase.states.get(PLUGIN)
    if not state:
        return
    own = situation.spec.topology_spread_constraints
    if not own:
        yield from _override_defaults(situation)
        return
    places = [at for at, constraint in enumerate(own) if constraint.when_unsatisfiable == HARD]
    rejecting = [
        (at, hard) for at, hard in zip(places, state, strict=True) if _rejects(hard, situation, rows)
    ]
    for at, hard in rejecting:
        yield from _relaxed(situation, own[at], at, hard, rows)
    if len(rejecting) > 1:
        yield _schedule_anyway(situation, [at for at, _ in rejecting])
    yield from _labels(situation, [hard for _, hard in rejecting], rows)


def _rejects(hard: HardCounts, situation: Situation, rows: Ints) -> bool:
    codes = hard.constraint.column.codes[rows]
    skew = hard.skew(situation.rows, None)[rows]
    return bool(((codes < 0) | (skew > hard.constraint.max_skew)).any())


def _relaxed(
    situation: Situation, constraint: TopologySpreadConstraint, at: int, hard: HardCounts, rows: Ints
) -> Iterator[Measure]:
    over = f"the spread over {constraint.topology_key}"
    place = ("spec", _FIELD, at)
    codes = hard.constraint.column.codes[rows]
    skews = hard.skew(situation.rows, None)[rows][codes >= 0]
    beyond = skews[skews > constraint.max_skew]
    for skew in np.unique(beyond)[:2].tolist():
        text = f"Raise maxSkew to {skew} for {over}"
        size = 1 + 0.1 * (skew - constraint.max_skew)
        yield Measure(
            "spread-relax",
            text,
            (PodPatch((add(skew, *place, "maxSkew"),)),),
            size=round(size, 2),
            topic=over,
        )
    domains = int(hard.present.sum())
    if constraint.min_domains and constraint.min_domains > max(domains, 1):
        text = f"Lower minDomains to {max(domains, 1)} for {over}"
        note = f"replicas may run in fewer than {constraint.min_domains} domains; to keep that rule, add a domain"
        patch = PodPatch((add(max(domains, 1), *place, "minDomains"),))
        yield Measure("spread-relax", text, (patch,), note=note)
    for field, value in (
        ("nodeTaintsPolicy", constraint.node_taints_policy),
        ("nodeAffinityPolicy", constraint.node_affinity_policy or "Honor"),
    ):
        if value != "Honor":
            text = f"Set {field}: Honor for {over}"
            yield Measure("spread-relax", text, (PodPatch((add("Honor", *place, field),)),))
    hashed = HASH_LABEL in situation.record.pod.labels and HASH_LABEL not in constraint.match_label_keys
    if hashed:
        text = f"Set matchLabelKeys: [{HASH_LABEL}] for {over}"
        op = add_within(situation.document, HASH_LABEL, *place, "matchLabelKeys", "-")
        yield Measure("spread-relax", text, (PodPatch((op,)),))
    yield _schedule_anyway(situation, [at])


def _schedule_anyway(situation: Situation, places: list[int]) -> Measure:
    own = situation.spec.topology_spread_constraints
    ops: list[Operation] = []
    for at in places:
        if own[at].min_domains is not None:
            ops.append(remove("spec", _FIELD, at, "minDomains"))
        ops.append(add(SOFT, "spec", _FIELD, at, "whenUnsatisfiable"))
    keys = " and over ".join(own[at].topology_key for at in places)
    text = f"Set whenUnsatisfiable: {SOFT} for the spread over {keys}"
    return Measure("spread-drop", text, (PodPatch(tuple(ops)),), size=len(places))


def _override_defaults(situation: Situation) -> Iterator[Measure]:
    """Override the scheduler's default constraints, which apply only to pods that have none."""
    defaults = getattr(situation.framework.profile.args(PLUGIN), "default_constraints", ())
    selector = LabelSelector(match_labels=dict(situation.record.pod.labels))
    own = [
        msgspec.to_builtins(replace(c, when_unsatisfiable=SOFT, label_selector=selector)) for c in defaults
    ]
    if own:
        op = add_within(situation.document, own, "spec", _FIELD)
        text = "Override the scheduler's default spread constraints with ScheduleAnyway"
        yield Measure("spread-drop", text, (PodPatch((op,)),))


def _labels(situation: Situation, rejecting: list[HardCounts], rows: Ints) -> Iterator[Measure]:
    """Label a node that lacks the topology key."""
    for hard in rejecting:
        constraint = hard.constraint
        if is_managed_label(constraint.key):
            continue
        lacking = rows[constraint.column.codes[rows] < 0]
        for row in situation.nearest(lacking, 2).tolist():
            node = situation.cluster.nodes.objects[row]
            values = constraint.column.values
            value = values[int(hard.counts.argmin())] if len(values) else node.name
            # Only the user knows the node's real domain, so there is no command.
            others = ", and the other unlabeled nodes with theirs" if len(lacking) > 1 else ""
            text = f"If {constraint.key} is the right key, label {node.name} with its value{others}"
            note = f"simulated with {value}" if len(values) else f"simulated for {node.name} only"
            note = f"spreading will rely on these labels; {note}"
            yield replace(labelled(node, row, {constraint.key: value}), text=text, command="", note=note)
