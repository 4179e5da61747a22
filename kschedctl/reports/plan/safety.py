"""What a plan with fewer or other nodes keeps of today's safety, and what the bare minimum would give up."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Annotated, Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.base import named
from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.wording.sentences import join_names

SAFE_PLAN_DOC: Final = doc(
    "Only in a stored report of 0.14 or earlier, whose other keys describe the bare minimum: the recommended plan."
)
GROWN_SHARE_DOC: Final = doc("The fraction of today's cpu requests whose workloads grew. Null without --grow.")


class BareMinimum(ReportObject, frozen=True, kw_only=True):
    """The cheapest plan if no node has to be spare."""

    nodes: Annotated[int, doc("Number of nodes that the pool then has, or with --shrink, the cluster.")]
    node_type: Annotated[str, doc("Their type. Empty with --shrink.")] = ""
    cost: Annotated[float | None, doc("Their hourly cost, if it is known.")]
    verified: Annotated[bool, doc("False if the count is an estimate.")] = True
    exposed: Annotated[list[NamedObject], doc("Workloads that a failure can then leave with more pending pods.")]


class PlanSafety(ReportObject, frozen=True, kw_only=True):
    """How a plan compares with today if nodes fail."""

    as_today: Annotated[bool, doc("Whether the plan was required to survive each node loss as well as today.")] = False
    zone_safe_pools: Annotated[
        list[str], doc("With `asToday`, the pools that have the capacity for a zone loss today, and must keep it.")
    ] = []
    already_failing: Annotated[
        list[NamedObject], doc("Workloads that the required failures already leave with pending pods today.")
    ] = []
    minimum: Annotated[BareMinimum | None, doc("With `asToday`, a cheaper plan that is less safe, if any.")] = None
    pinned: Annotated[list[NamedObject], doc("Workloads with pods that --except-pinned would set aside.")] = []
    failing_pools: Annotated[
        list[str],
        doc("Other pools without a spare node today. Workloads that only they can run do not size the plan."),
    ] = []


def named_workloads(keys: Iterable[WorkloadKey]) -> list[NamedObject]:
    """Return each workload once, as reports name objects."""
    return [named(key) for key in sorted(set(keys))]


def workload_names(workloads: Sequence[NamedObject]) -> str:
    """Name the first of some workloads, and count the others."""
    return format_names(list(map(short_name, workloads)), 1)


def loss_text(safety: PlanSafety) -> str:
    """Name the failures that a plan with today's safety must survive."""
    return "a node or zone loss" if safety.zone_safe_pools else "a node loss"


def exposure_text(safety: PlanSafety) -> str:
    """Say what the bare minimum gives up."""
    exposed = safety.minimum.exposed if safety.minimum else []
    return f"{loss_text(safety)} can leave {workload_names(exposed) if exposed else 'pods'} pending"


def spare_node_hint(safety: PlanSafety) -> str:
    """Name the plan between today's safety and the bare minimum, if there is one, to follow another sentence."""
    return " For only a spare node, add --survive nodes=1." if safety.zone_safe_pools else ""


def survival_clause(safety: PlanSafety) -> str:
    """Say that a node loss does no more harm than today. Empty unless the plan requires that of every pool."""
    if not safety.as_today or safety.failing_pools:
        return ""
    if safety.already_failing:
        return f"a node loss is no worse than today, when it already affects {workload_names(safety.already_failing)}"
    return "all pods still come back from a node loss"


def present_risk_sentences(safety: PlanSafety) -> Iterator[str]:
    """Say what fails with or without a plan."""
    names = workload_names(safety.already_failing)
    if pools := safety.failing_pools:
        subject = f"Pools {join_names(pools)} have" if len(pools) > 1 else f"Pool {pools[0]} has"
        yield f"{subject} no spare node, today or afterward."
    elif safety.already_failing and safety.as_today:
        yield f"A node loss already leaves pods of {names} pending today."
    elif safety.already_failing:
        yield f"A failure already leaves pods of {names} pending today, on nodes that the plan does not change."


def safety_sentences(safety: PlanSafety) -> Iterator[str]:
    """Say what a plan that makes nothing worse survives, or else what fails with or without it."""
    if clause := survival_clause(safety):
        yield as_sentence(clause)
    else:
        yield from present_risk_sentences(safety)
