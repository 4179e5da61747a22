"""Decide which risks an earlier report already has.

Timing picks the victims of a shortage, so those are known as long as the shortage has not grown. All other risks are
compared by workload, and so is everything in a report without `shortages`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import reduce
from operator import or_
from typing import Final

from kschedctl.diagnosis.causes.base import BlockedWorkload, named
from kschedctl.objects.grouping import group_pairs
from kschedctl.operations.check.risks import ClusterRisks, FoundRisk
from kschedctl.reports.check.model import CapacityShortage, Check
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.likelihood import RiskImpact
from kschedctl.whatif.risks.shortage_sizes import ShortageSize

_PRECISION: Final = 0.05
"""The share of a shortage below which a loss of spare capacity has no more effect than another packing of pods."""


def is_known(impact: RiskImpact[BlockedWorkload], risks: ClusterRisks, baseline: Check | None) -> bool:
    """Return whether a baseline has an impact, or the shortage behind it."""
    if baseline is None:
        return False
    kind = impact.disruption.kind
    if impact.size is None or not (earlier := _earlier_shortages(kind, impact.size, baseline)):
        return _has_risk(impact, risks, baseline)
    if _grown_resources(kind, impact.size, risks, earlier):
        return False
    was_stuck = (named(impact.workload), DisruptionKind.NOW) in baseline.worst_ranks
    return impact.likelihood != "certain" or was_stuck or _has_risk(impact, risks, baseline)


def shortage_reports(
    found_risks: Iterable[FoundRisk], risks: ClusterRisks, baseline: Check | None
) -> Iterator[CapacityShortage]:
    """Yield the worst size of each shortage that harms a workload, by event and pool."""
    sizes = group_pairs(
        ((risk.kind, impact.size.pool, impact.size.pools), impact.size)
        for risk in found_risks
        for impact in risk.impacts
        if impact.size is not None and not risk.is_expected
    )
    for kind, pool, pools in sorted(sizes):
        size = reduce(or_, sizes[kind, pool, pools])
        earlier = _earlier_shortages(kind, size, baseline) if baseline else []
        yield CapacityShortage(
            event=kind,
            pool=pool,
            pools=list(pools),
            lacks=sorted(size.lacks),
            missing=dict(sorted(size.missing.items())),
            spare=risks.search.shortages.spare(kind, pools),
            grown_from=_grown_resources(kind, size, risks, earlier) if earlier else {},
        )


def _has_risk(impact: RiskImpact[BlockedWorkload], risks: ClusterRisks, baseline: Check) -> bool:
    """A shortage makes much possible. That must not excuse what has since become certain."""
    ranks = baseline.likely_ranks if impact.likelihood == "certain" else baseline.worst_ranks
    kind = impact.disruption.kind
    rank = ranks.get((named(impact.workload), kind), ranks.get((named(risks.former_key(impact.workload)), kind)))
    return rank is not None and rank <= impact.effect.rank


def _earlier_shortages(kind: DisruptionKind, size: ShortageSize, baseline: Check) -> list[CapacityShortage]:
    return [old for old in baseline.shortages if old.event is kind and not set(old.pools).isdisjoint(size.pools)]


def _grown_resources(
    kind: DisruptionKind, size: ShortageSize, risks: ClusterRisks, earlier: Sequence[CapacityShortage]
) -> dict[str, int]:
    """Return how much was missing of each resource of which more is missing now, unless pods have only drifted."""
    spare = risks.search.shortages.spare(kind, size.pools)
    old_spare = {pools: amounts for old in earlier for pools, amounts in old.spare.items()}
    grown = {}
    for resource in sorted(size.lacks):
        before = max((old.missing.get(resource, 0) for old in earlier if old.pool == size.pool), default=0)
        precision = _PRECISION * max(old.missing.get(resource, 0) for old in earlier)
        is_tighter = spare.keys() != old_spare.keys() or any(
            spare[pools].get(resource, 0) < old_spare[pools].get(resource, 0) - precision for pools in spare
        )
        if is_tighter and size.missing[resource] > before:
            grown[resource] = before
    return grown
