"""What `plan` adds to its diagnostic: the nodes to add and why, or why no mix of nodes is enough."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, CauseCode
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.objects.text.phrases import as_sentence, plural
from kschedctl.objects.text.units import format_resource_amount
from kschedctl.reports.blocked import without_step
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject, predicted_state, short_name
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.node_names import failure_phrase
from kschedctl.reports.model import Blocked
from kschedctl.reports.plan.any_plan import AnyPlan
from kschedctl.reports.plan.bill import bill_sentences, money_if_priced, monthly_text
from kschedctl.reports.plan.model import BoughtNodes, NodePlan, UselessShape
from kschedctl.reports.plan.needs import node_count
from kschedctl.reports.plan.node_types import lacks_node_type, loses_new_nodes
from kschedctl.reports.plan.pools import (
    coverage_sentences,
    estimate_clause,
    estimated_growth,
    fullness_after,
    has_little_growth,
    is_about_pools,
    pool_warnings,
    pools_without_spare_node,
    purchase_instruction,
    purchase_text,
    purchases,
)
from kschedctl.reports.plan.warnings import (
    assumed_drain_sentences,
    except_pinned_steps,
    grown_share_sentences,
    pending_warnings,
    without_assumed_drains,
)
from kschedctl.reports.scale_up.document import with_new_nodes_subject
from kschedctl.reports.simulate.group_entries import blocked_of_groups
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.reports.simulate.sentences import preemption_warnings
from kschedctl.reports.wording.follow_up import follow_up_command
from kschedctl.reports.wording.lower_bound import lower_bound_text, optimal_plan_sentence, room_for_saving_sentence
from kschedctl.reports.wording.next_steps import failure_step
from kschedctl.reports.wording.prices import format_price
from kschedctl.reports.wording.sentences import join_names
from kschedctl.reports.wording.set_aside import SetAside

_MAX_PURCHASES_IN_STEP: Final = 2
_RESERVE_ADVICE: Final = (
    "Reserve a new node for each of these pods, with a PreferNoSchedule taint. "
    "Without it, other pods take the new nodes first"
)


def plan_answer(report: NodePlan) -> Answer:
    """Return the causes and fixes. The plan has tried more nodes already, so a shortage gets no such advice."""
    entries = report.blocked_workloads
    if report.verdict == "no":
        entries = blocked_of_groups(entries, [*report.homeless, *report.pending], report.not_created)
    tied = {
        group.workload for group in (*report.homeless, *report.pending) if group.reasons and not lacks_node_type(group)
    }

    def asks_for_nodes(entry: Blocked) -> bool:
        return entry.cause.type in SHORTAGES and str(key_of_named(entry.workload)) not in tied

    entries = [
        without_step(entry) if asks_for_nodes(entry) or except_pinned_steps(report) else entry for entry in entries
    ]
    answer = replace(Answer.of(report, report.fixes_for_question), blocked=entries)
    return answer if report.replacement else without_assumed_drains(answer)


def plan_subject(report: NodePlan) -> ScreenSubject:
    """Return the question and the result of a plan that adds nodes."""
    subject = ScreenSubject(
        result=_result(report),
        question="which nodes to add",
        failure="No plan found",
        state=lambda entry: f"Even with new nodes, {state_in_plan(report, entry)}",
        evidence=[] if report.verdict == "no" else list(_success_evidence(report)),
        warnings=[
            *assumed_drain_sentences(report.cluster),
            *(coverage_sentences(report) if has_little_growth(report) else grown_share_sentences(report.grown_share)),
            *pool_warnings(report),
            *_warnings(report),
            *preemption_warnings(report.evictions),
        ],
        is_qualified=bool(report.safety.already_failing)
        or report.set_aside != SetAside()
        or any(pool_warnings(report))
        or estimated_growth(report) is not None,
        adds_nodes=bool(report.nodes),
        steps=list(_steps(report)),
    )
    return with_new_nodes_subject(subject, report.cluster)


def state_in_plan(report: AnyPlan, entry: Blocked) -> str:
    """Say what happens to a workload, and after which failure if `--survive` brings it out."""
    if entry.during and report.failed:
        outcome = "pending" if entry.stage == "schedule" else "short of pods"
        return f"losing {failure_phrase(report.failed, report.rooms)} leaves {short_name(entry.workload)} {outcome}"
    return predicted_state(entry)


def cost_limit_step(cost: float) -> Advice:
    """Return the step for a plan that is too expensive."""
    return Advice(f"Raise --max-cost to {cost}, or add cheaper node types to the catalog")


def _result(report: NodePlan) -> str:
    pods = plural(report.pods, "pod")
    if report.blocker:
        return f"No plan found: {report.blocker}"
    if report.failed:
        return f"No plan found that survives the loss of {failure_phrase(report.failed, report.rooms)}"
    if unscheduled_count := report.pods - report.placed:
        return f"{unscheduled_count} of {pods} cannot be scheduled even with new nodes"
    if growth := estimated_growth(report):
        return f"{estimate_clause(growth)}; {fullness_after(growth.if_all_grow)}"
    if report.is_found and node_count(report.needs, "today") and node_count(report.needs, "change"):
        return _divided_result(report)
    if report.growth and report.pools and report.is_found and not report.cluster.scale_up:
        action = f"Add {_purchase_in_headline(report)}" if report.nodes else "No new nodes needed"
        fullness = fullness_after(report.pools, {added.pool for added in report.nodes})
        return f"{action} for {report.growth.percent:g}% growth; {fullness}"
    if not report.nodes:
        action = "No nodes to add by hand" if report.cluster.scale_up else "No new nodes needed"
        if failures := not report.pods and failures_text(report):
            return f"{action} to survive {failures}"
        return f"{action}: {pods} scheduled"
    if not report.is_found:
        nodes = plural(sum(added.count for added in report.nodes), "node")
        limit = format_price(report.max_cost or 0)
        return f"Scheduling {pods} takes {nodes} ({format_price(report.cost)} per hour), over the limit of {limit}"
    if report.failed_without and not report.pending_without:
        return f"Add {_purchase_in_headline(report)} to survive {failures_text(report)}"
    return f"Add {_purchase_in_headline(report)} to schedule {plural(report.requested_pods, 'pod')}"


def _purchase_in_headline(report: NodePlan) -> str:
    """Leave several pools to the table, if there is one."""
    is_tabulated = leads_with_needs(report) and len(report.needs) > 1
    return _added_nodes_text(report) if is_tabulated else purchase_text(report)


def _divided_result(report: NodePlan) -> str:
    """Keep the change from being blamed for the nodes that are missing anyway."""
    today = "to be safe today" if any(report.survives.values()) else "for the pods that are already pending"
    change = f"{report.growth.percent:g}% growth" if report.growth else "the change"
    today_nodes = plural(node_count(report.needs, "today"), "node")
    return f"Add {today_nodes} {today}, and {node_count(report.needs, 'change')} more for {change}"


def leads_with_needs(report: NodePlan) -> bool:
    """Return whether the table of a screen has the reasons. Otherwise, one sentence says which pods lack a node."""
    is_usable = report.is_found and report.verdict != "no"
    enlarges_pools = is_about_pools(report) and any(need.pool for need in report.needs)
    has_both_purposes = len({need.needed_for for need in report.needs}) > 1
    return is_usable and bool(report.needs) and (enlarges_pools or has_both_purposes or not report.pending_without)


def failures_text(report: AnyPlan) -> str:
    """Word the failures that a plan must survive. Empty if there are none."""
    failures = [plural(count, kind.removesuffix("s")) for kind, count in report.survives.items() if count]
    exception = ", except for pods that cannot move" if report.set_aside.pinned else ""
    return f"the loss of any {' or '.join(failures)}{exception}" if failures else ""


def _added_nodes_text(report: NodePlan) -> str:
    node_count_text = plural(sum(added_nodes.count for added_nodes in report.nodes), "node")
    return f"{node_count_text} ({monthly_text(report.cost, report.bill)})" if report.priced else node_count_text


def _success_evidence(report: NodePlan) -> Iterator[str]:
    """Say what the nodes cost, and why they are needed unless the table does."""
    if not report.nodes:
        return
    if report.is_found:
        yield from bill_sentences(report.bill)
    if leads_with_needs(report):
        return
    if report.tight_cost is not None:
        yield tight_plan_sentence(report, report.tight_cost)
    else:
        yield from pending_without_sentences(report)


def pending_without_sentences(report: NodePlan) -> Iterator[str]:
    """Give the cause of the first pods that lack a node without the plan."""
    for entry in blocked_of_groups((), report.pending_without)[:1]:
        pods = plural(sum(group.count for group in report.pending_without), "pod")
        name = short_name(entry.workload)
        if len(report.pending_without) > 1 or report.pending_without[0].other_workloads:
            subject = f"{pods} cannot be scheduled, starting with {name}"
        else:
            subject = f"{name if entry.workload.kind == 'Pod' else f'{pods} of {name}'} cannot be scheduled"
        yield as_sentence(f"without new nodes, {subject}: {entry.cause.reason}")


def tight_plan_sentence(report: NodePlan, tight_cost: float) -> str:
    """Say that a cheaper plan has failed in some order of events."""
    tight = lower_bound_text(tight_cost, money_if_priced(report.bill, is_priced=report.priced))
    alternative = f"a plan for {tight}" if tight_cost else "today's nodes alone"
    return f"This held in every simulated run; {alternative} did not."


def bound_notes(report: NodePlan) -> Iterator[str]:
    """Say how close to the optimum a plan is."""
    if report.nodes and report.bound is not None and report.tight_cost is None:
        bound = max(report.bound, 1) if report.pending_without and not report.priced else report.bound
        money = money_if_priced(report.bill, is_priced=report.priced)
        gap = room_for_saving_sentence(report.cost, bound, report.survives, money)
        yield gap or optimal_plan_sentence(has_prices=report.priced)


def offers_text(offers: Sequence[BoughtNodes | UselessShape]) -> str:
    """Name the node types with their zones. If all types have the same zones, name those once."""
    types = list(dict.fromkeys(offer.shape for offer in offers))
    zones = sorted({offer.zone for offer in offers if offer.zone})
    if len(zones) > 1 and len(offers) == len(types) * len(zones):
        return f"{join_names(types)} in zones {join_names(zones)}"
    return join_names([f"{offer.shape} in zone {offer.zone}" if offer.zone else offer.shape for offer in offers])


def _warnings(report: NodePlan) -> Iterator[str]:
    offers: list[BoughtNodes | UselessShape] = [*report.nodes, *report.not_bought]
    if offers and any(not group.already_pending for group in report.homeless):
        yield f"The {'catalog only offers' if report.catalogue else 'only node types are'} {offers_text(offers)}."
    if report.nodes and report.failed:  # only in a stored report
        yield "The nodes below were tried, and are not enough."
    elif report.nodes and report.placed < report.pods:
        yield f"The other pods need {_added_nodes_text(report)}."
    elif report.nodes and report.catalogue and not report.priced:
        yield "No prices were given, so the plan has the fewest nodes, and then the smallest."
    yield from pending_warnings(report)


def has_purchase_step(report: NodePlan) -> bool:
    """Return whether the next step lists the new nodes, so that a screen needs no table of them."""
    is_short = len(purchases(report)) <= _MAX_PURCHASES_IN_STEP
    has_pools = leads_with_needs(report) or (is_about_pools(report) and bool(report.pools))
    return _is_ready_to_buy(report) and has_pools and is_short


def _is_ready_to_buy(report: NodePlan) -> bool:
    """Return whether neither a doubt nor a finding in the headline has a step that comes first."""
    caveats = report.cluster.caveats
    has_other_step = any(caveat.summary and caveat.next_step and not caveat.accepted for caveat in caveats)
    return bool(report.nodes) and report.verdict == "yes" and not has_other_step


def _steps(report: NodePlan) -> Iterator[Advice]:
    if report.is_found:
        if _is_ready_to_buy(report):
            instruction = purchase_instruction(report) if has_purchase_step(report) else "Add the nodes in the table"
            lacks_spare = any(pools_without_spare_node(report.pools)) and not any(report.survives.values())
            hints = ["For a spare node too, plan with --survive nodes=1."] if lacks_spare else []
            yield Advice(instruction, price=hints)
        if not report.nodes and any(pools_without_spare_node(report.pools)):
            command = follow_up_command(["check"], report.cluster, has_changes=True)
            yield Advice("List the workloads then at risk, and their fixes", [command])
        return
    if report.max_cost is not None and report.cost > report.max_cost:
        yield cost_limit_step(report.cost)
    if steps := except_pinned_steps(report):
        yield from steps
    elif not report.fixes_for_question:
        if report.failed:
            yield failure_step(report.failed, {node.zone for node in report.rooms}, report.cluster, report.fail_mode)
        elif pending := [group for group in (*report.homeless, *report.pending) if lacks_node_type(group)]:
            # Only a catalog can limit the number of nodes, or offer a larger type.
            have_type = not (report.catalogue or report.homeless) and all(map(loses_new_nodes, pending))
            yield Advice(_RESERVE_ADVICE if have_type else _catalog_advice(report, pending))
    groups = [*report.homeless, *report.pending]
    if groups and all(group.already_pending for group in groups) and not (report.failed or report.not_created):
        yield Advice("Plan without the pods that are already pending, with --ignore-pending")


def _catalog_advice(report: NodePlan, unplaceable_groups: Sequence[PendingGroup]) -> str:
    needs_volume_zone = any(
        reason_group.cause.code == CauseCode.VOLUME_TOPOLOGY
        for pending_group in unplaceable_groups
        for reason_group in pending_group.reasons
    )
    advice_ending = ", in a zone that can reach their volumes" if needs_volume_zone else ""
    return (
        f"Add a node type that suits these pods to {report.catalogue or 'the cluster'}{advice_ending}"
        f"{_least_size(unplaceable_groups)}"
    )


def _least_size(unplaceable_groups: Iterable[PendingGroup]) -> str:
    """Return a further sentence with the largest requests that exceed the size of the pods' nodes, if any do."""
    needs: dict[str, int] = {}
    for reason in (reason for group in unplaceable_groups for reason in group.reasons):
        if reason.too_large and reason.needs and reason.cause.key:
            needs[reason.cause.key] = max(reason.needs, needs.get(reason.cause.key, 0))
    amounts = [f"{format_resource_amount(resource, amount)} {resource}" for resource, amount in needs.items()]
    return f". It needs {' and '.join(amounts)} in addition to its DaemonSet pods" if amounts else ""
