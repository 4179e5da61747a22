"""What a capacity overview adds to its diagnostic: the pool that needs attention, and how much growth fits."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.reasons import SHORTAGES
from kschedctl.findings.checks.node_autoscalers import SCALE_UP_UNKNOWN
from kschedctl.objects.phrases import as_sentence, format_names, plural
from kschedctl.reports.blocked import without_step
from kschedctl.reports.diagnostic.findings import untested_step
from kschedctl.reports.diagnostic.subject import VERSION_DOUBTS, Answer, ScreenSubject, predicted_state, short_name
from kschedctl.reports.layout.diagnostic import NextStep, Statement
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.overview.model import (
    MAIN_RESOURCES,
    CapacityOverview,
    CapacityTrend,
    Growth,
    GrowthLimit,
    PoolOverview,
)
from kschedctl.reports.overview.pool_wording import (
    amount_text,
    column_title,
    full_node_sentence,
    fullness_clause,
    largest_pod_text,
    loss_clause,
    loss_sentence,
    pool_name,
    resource_title,
    room_clause,
)
from kschedctl.reports.wording.follow_up import follow_up_command
from kschedctl.reports.wording.set_aside import set_aside_sentences
from kschedctl.whatif.changes.utilization import PODS
from kschedctl.whatif.growth.pools import MIN_GROWING_SHARE, share_text

_IDLE_SHARE: Final = 0.3


def overview_answer(report: CapacityOverview) -> Answer:
    """Return the causes and fixes. The tables of `--since` show what has changed, so no sentence repeats that."""
    answer = Answer.of(report)
    if report.growth and (limit := report.growth.limit) and _competes_for_room(report):
        answer = replace(answer, blocked=[_after_joint_growth(entry, limit) for entry in answer.blocked])
    if _may_grow_on_new_nodes(report):  # The cause's own advice is to add a node by hand.
        answer = replace(answer, blocked=list(map(without_step, answer.blocked)))
    if report.since and any(pool.workloads for pool in report.since.pools):
        return replace(answer, caveats=[caveat for caveat in answer.caveats if not caveat.blames_changes])
    return answer


def _may_grow_on_new_nodes(report: CapacityOverview) -> bool:
    """Return whether growth ends at once in a pool whose autoscaler may add nodes, which were not counted."""
    limit = report.growth.limit if report.growth else None
    if limit is None or limit.first.cause.type not in SHORTAGES:
        return False
    are_uncounted = any(caveat.code == SCALE_UP_UNKNOWN.id and not caveat.is_open for caveat in report.cluster.caveats)
    return are_uncounted and any(pool.can_add_nodes and report.stops_growth(pool) for pool in report.pools)


def _after_joint_growth(entry: Blocked, limit: GrowthLimit) -> Blocked:
    """Reword a shortage, so that the free amounts after simulated growth are not taken for today's."""
    reason = entry.cause.reason
    if limit.states_free_amount:
        reason += " after that growth"
    return replace(entry, cause=replace(entry.cause, reason=reason, evidence=[]))


def overview_subject(report: CapacityOverview) -> ScreenSubject:
    """Lead with the pool that most needs attention, or with the one that has changed the most."""
    if not report.pools:
        text = "No node takes ordinary pods: each is cordoned, not ready or in the control plane"
        return ScreenSubject(result=text, question="how much more fits", failure=text)
    pool = _leading_pool(report)
    lead = _lead_clause(report, pool)
    outlook = list(_outlook(report, pool))
    result = _pool_summary(report, pool)
    failure = f"{lead}, but not all new pods would run"
    evidence = list(_evidence(report, pool))
    warnings = [*_full_node_warnings(report), *_uncounted_warnings(report)]
    if not report.since:
        warnings += [*_pool_warnings(report, pool), *_warnings(report)]
    history = report.since and f"{lead}, and total {_trend_clause(report.since)} since {report.since.source}"
    first_statement = _first_statement(report, pool, history or "")
    if report.simulated_answer() != "yes":
        result = "No growth fits" if report.changes_fit else "The changes do not fit"
        failure = result
    elif history:
        result = history
        evidence = outlook
    elif report.namespace and report.growth:
        evidence = [*_limit_evidence(report, report.growth), f"{result}."]
        result = _growth_clause(report, report.growth)
    elif all(other.resources and other.load_share < _IDLE_SHARE for other in report.pools):
        result = _idle_clause(report)
        evidence = [f"{_pool_summary(report, pool)}.", *evidence]
    if report.verdict == "no" or report.simulated_answer() != "yes":
        evidence = []
        warnings = [*outlook, *warnings]
        if report.growth and report.changes_fit:
            warnings.insert(0, f"Growth adds replicas to {_growing_text(report)}.")
    elif report.verdict == "unknown":  # the evidence for a doubt must not displace the figures
        warnings = [*evidence[:1], *warnings]
        evidence = []
    return ScreenSubject(
        result=result,
        question="how much more fits",
        failure=failure,
        state=partial(_blocked_state, report, "" if first_statement else lead),
        first_obstacle=first_statement,
        evidence=evidence,
        warnings=warnings,
        is_qualified=pool.is_nearly_full
        or bool(report.pending_pods or report.unready_nodes)
        or _fails_node_loss(pool)
        or any(other.full_nodes for other in report.pools),
        minor_doubts=VERSION_DOUBTS,
        steps=[] if report.fixes else list(_steps(report, pool)),
    )


def _first_statement(report: CapacityOverview, pool: PoolOverview, history: str) -> Statement | None:
    """Return what matters more than the workload that cannot grow: the answer to --since, or a pool's limit."""
    if not report.changes_fit or report.simulated_answer() != "no":
        return None
    if history and not report.changes:
        return Statement(history)
    if pool.autoscaler_limit and any(fix.kinds == ["autoscale"] and fix.is_complete for fix in report.fixes):
        autoscaler = pool.autoscaler_limit.autoscaler
        fullness = fullness_clause(pool, _title(report, pool))
        return Statement(f"{fullness}, so it grows only on new nodes from {autoscaler}")
    return None


def _outlook(report: CapacityOverview, pool: PoolOverview) -> Iterator[str]:
    if pool.room:
        place = " on today's nodes" if pool.can_add_nodes else ""
        yield f"{_title(report, pool)} {room_clause(pool.room)}{place}, and {loss_clause(pool)}."
    yield from _limit_outlook(pool)


def _limit_outlook(pool: PoolOverview) -> Iterator[str]:
    if (limit := pool.autoscaler_limit) and limit.maximum and pool.can_add_nodes:
        maximum = amount_text(column_title(limit.resource), limit.maximum)
        yield f"At its limit of {maximum}, it would be about {pool.share_at_limit:.0%} full."


def _blocked_state(report: CapacityOverview, lead: str, entry: Blocked) -> str:
    """Say what happens to a workload that cannot grow, after the `lead` about its pool if there is one."""
    if not report.changes_fit or (report.changes and report.simulated_answer() != "no"):
        return f"After the changes, {predicted_state(entry)}"
    name = short_name(entry.workload)
    is_rescued = any(fix.kinds == ["autoscale"] for fix in report.fixes)
    if _competes_for_room(report):
        is_race = report.growth and report.growth.limit and report.growth.limit.depends_on_order
        outcome = f"{'may' if is_race else 'does'} not fit"
        if _may_grow_on_new_nodes(report):
            outcome += " on today's nodes"
        state = f"if all workloads grow, {name} {'needs a new node' if is_rescued else outcome}"
        return f"{lead}; {state}" if lead else state
    state = f"{name} {'grows only on new nodes' if is_rescued else 'cannot grow'}"
    return f"{lead}, and {state}" if lead else state


def _competes_for_room(report: CapacityOverview) -> bool:
    """Return whether the first step of growth lacks capacity that other workloads may have taken in that step."""
    limit = report.growth.limit if report.growth else None
    if limit is None or not report.changes_fit or report.simulated_answer() != "no":
        return False
    return report.growing_workloads > 1 and limit.first.cause.type in SHORTAGES


def _leading_pool(report: CapacityOverview) -> PoolOverview:
    most_urgent = report.ranked_pools[0]
    if report.since is None or (report.changes and report.stops_growth(most_urgent)):
        return most_urgent
    pools = {pool.pool: pool for pool in report.pools}
    trends = (trend for trend in report.since.ranked_pools if trend.before != trend.after)
    changed = [pools[trend.pool] for trend in trends if trend.pool in pools]
    return max(changed, key=lambda pool: pool.needs_room, default=most_urgent)


def _lead_clause(report: CapacityOverview, pool: PoolOverview) -> str:
    """Say how full a pool is, and how full it was in the earlier snapshot if that differs."""
    title = _title(report, pool)
    for trend in report.since.pools if report.since else ():
        resource = trend.fullest if pool.is_nearly_full or report.stops_growth(pool) else trend.most_changed
        before, after = (f"{load.share:.0%}" for load in trend.loads(resource))
        if trend.pool == pool.pool and trend.nodes_before and (before != after or pool.nodes != trend.nodes_before):
            nodes = (
                f" on {plural(pool.nodes, 'node')} instead of {trend.nodes_before}"
                if pool.nodes != trend.nodes_before
                else ""
            )
            change = f"is still {after}" if before == after else f"went from {before} to {after}"
            return f"{title} {change} full ({resource_title(resource)}){nodes}"
    return fullness_clause(pool, title)


def _idle_clause(report: CapacityOverview) -> str:
    shares = []
    for resource in MAIN_RESOURCES:
        loads = [pool.resources[resource] for pool in report.pools if resource in pool.resources]
        share = sum(load.requested for load in loads) / max(sum(load.allocatable for load in loads), 1)
        shares.append(f"{share:.0%} of its {resource}")
    return f"The cluster is mostly free: pods request {' and '.join(shares)}"


def _title(report: CapacityOverview, pool: PoolOverview) -> str:
    if pool.pool or (pool.role and report.pools[1:]):
        return f"Pool {pool_name(pool)}"
    return "The pool of unlabeled nodes" if report.pools[1:] else "The cluster"


def _pool_summary(report: CapacityOverview, pool: PoolOverview) -> str:
    fullness = fullness_clause(pool, _title(report, pool))
    if pool.room is None:
        return fullness
    if pool.node_loss and pool.node_loss.doubt:  # a warning says what is missing
        return f"{fullness}, and {room_clause(pool.room)}"
    if pool.can_add_nodes:
        return f"{fullness}, and {loss_clause(pool)}"
    return f"{fullness}, {room_clause(pool.room)}, and {loss_clause(pool)}"


def _fails_node_loss(pool: PoolOverview) -> bool:
    return pool.node_loss is not None and pool.node_loss.first is not None


def _loss_doubt(report: CapacityOverview) -> Caveat | None:
    return next(filter(None, (pool.movable_loss.doubt for pool in report.ranked_pools if pool.movable_loss)), None)


def _pool_warnings(report: CapacityOverview, leading: PoolOverview) -> Iterator[str]:
    """Name the pools that their autoscaler fails to grow, and one more pool that is about to run out."""
    failing = [pool_name(pool) for pool in report.pools if pool.autoscaler_limit and pool.autoscaler_limit.failing]
    if failing:
        yield f"The autoscaler reports a failure for pool {format_names(failing)}, so it may not reach its limit."
    others = [pool for pool in report.ranked_pools if pool is not leading and pool.needs_room]
    for pool in others[:1]:
        yield f"{fullness_clause(pool, _title(report, pool))}."
    at_risk = [pool for pool in report.ranked_pools if pool is not leading and pool.lacks_spare_node]
    if at_risk and report.verdict == "no":  # otherwise a sentence names the workload that it loses
        yield f"{_title(report, at_risk[0])} {loss_clause(at_risk[0])}."


def _full_node_warnings(report: CapacityOverview) -> Iterator[str]:
    nodes = sorted((node for pool in report.pools for node in pool.full_nodes), key=lambda node: -node.load.share)
    yield from map(full_node_sentence, nodes[:1])
    if nodes[1:]:
        yield f"Nor can some pods on {format_names([node.node for node in nodes[1:]], 2)}."


def _evidence(report: CapacityOverview, pool: PoolOverview) -> Iterator[str]:
    sentences = list(_limit_outlook(pool))
    # That a few small workloads could grow manifold says nothing about the cluster.
    is_limited = report.growth is not None and report.growth.limit is not None and (report.growth.percent or 0) <= 100
    if report.growth is not None and (is_limited or report.growing_share >= MIN_GROWING_SHARE):
        sentences += [f"{_growth_clause(report, report.growth)}.", *_limit_evidence(report, report.growth)]
    if sentences:  # as one, since a full screen keeps only the first
        yield " ".join(sentences)
    if pool.largest_pod:
        place = f" in {pool_name(pool)}" if report.pools[1:] else ""
        yield f"The largest pod that fits{place} requests {largest_pod_text(pool)}."


def _growing_text(report: CapacityOverview) -> str:
    workloads = plural(report.growing_workloads, "workload")
    share = report.namespace_share if report.namespace else report.growing_share
    if share is not None:
        workloads += f" with {share_text(share)}"
    return f"{workloads} in namespace {report.namespace}" if report.namespace else workloads


def _growth_clause(report: CapacityOverview, growth: Growth) -> str:
    """Say how far the replicas can grow, and how much of the cluster that is about."""
    nodes = " on today's nodes" if any(pool.can_add_nodes for pool in report.pools) else ""
    if growth.new_nodes:
        nodes = f" on {plural(growth.new_nodes, 'more node')}"
    extent = f"{'' if growth.limit else 'at least '}{growth.percent}%"
    return f"The replicas of {_growing_text(report)} can grow {extent}{nodes}"


def _limit_evidence(report: CapacityOverview, growth: Growth) -> Iterator[str]:
    """Say what ends the growth. If that is one workload's own limit, also say when a pool runs out."""
    if (limit := growth.limit) is None:
        return
    reason = limit.first.cause.reason or limit.fact
    verb = "may be" if limit.depends_on_order else "is"
    yield as_sentence(f"then {short_name(limit.first.workload)} {verb} blocked: {reason}")
    full = [(pool.growth_until_full, pool_name(pool)) for pool in report.pools if pool.growth_until_full is not None]
    percent, name = min(full, default=(0, ""))
    is_telling = limit.first.cause.type not in SHORTAGES and report.growing_share >= MIN_GROWING_SHARE
    if is_telling and percent > limit.percent:
        place = f"pool {name}" if report.pools[1:] else "the nodes"
        yield f"If blocked workloads stop there, the others fill {place} at about {percent}% growth."


def _uncounted_warnings(report: CapacityOverview) -> Iterator[str]:
    if unready := report.unready_nodes:
        noun, verb = ("Node", "is") if len(unready) == 1 else ("Nodes", "are")
        yield f"{noun} {format_names(unready, 2)} {verb} not ready, and not counted."
    set_aside = report.set_aside
    if (count := report.pending_pods - len(set_aside.pending)) > 0 and report.changes_fit:
        yield f"{plural(count, 'pod')} {'is' if count == 1 else 'are'} already pending, and not counted."
    yield from set_aside_sentences(replace(set_aside, stores=[]) if report.since else set_aside)


def _warnings(report: CapacityOverview) -> Iterator[str]:
    """Name the first node loss that fails, and the pods that make the pools look fuller or emptier than they are."""
    if doubt := _loss_doubt(report):
        yield as_sentence(f"the result of a node loss is unknown, because {doubt.reason}")
    failing = (pool for pool in report.ranked_pools if pool.movable_loss and pool.movable_loss.first)
    has_other_nodes = sum(pool.nodes for pool in report.pools) > 1
    if report.verdict != "no" and has_other_nodes and (pool := next(failing, None)):
        is_rescued = pool.movable_loss is not None and pool.movable_loss.survives_with_autoscaler
        yield loss_sentence(
            pool.role or pool.pool,
            pool.node_loss,
            with_reason=not (is_rescued or pool.lacks_spare_node or pool.nodes == 1),
        )
    if count := sum(pool.pods_without_controller for pool in report.pools):
        yield f"{plural(count, 'pod')} without a controller would not be replaced after a node loss."
    if count := sum(pool.placeholders.get(PODS, 0) for pool in report.pools):
        yield f"The requests of {plural(count, 'placeholder pod')} count as room."
    if without_cpu := sum(pool.pods_without_cpu_request for pool in report.pools):
        without_any = sum(pool.pods_without_requests for pool in report.pools)
        missing = "no cpu or memory" if without_any == without_cpu else "no cpu"
        if 0 < without_any < without_cpu:
            missing += f" ({without_any} nothing at all)"
        verb = "requests" if without_cpu == 1 else "request"
        yield f"{plural(without_cpu, 'pod')} {verb} {missing}, so real usage may be higher."


def _steps(report: CapacityOverview, pool: PoolOverview) -> Iterator[NextStep]:
    """Ask for something only if the cluster needs it today."""
    command = partial(follow_up_command, cluster=report.cluster, has_changes=bool(report.changes))
    limit = report.growth.limit if report.growth else None
    lacks_nodes = pool.needs_room or (report.simulated_answer() == "no" and not pool.can_add_nodes)
    if _may_grow_on_new_nodes(report):
        yield NextStep.untested("Run this again with --autoscale, to count the nodes that the autoscaler can add")
    if not report.changes_fit or report.pending_pods:
        yield NextStep.untested("List the pods that do not fit", command(["simulate"]))
    elif pool.lacks_spare_node and report.verdict != "no":
        yield NextStep.untested("List the workloads at risk, and their fixes", command(["check"]))
    elif limit and limit.first.cause.type in SHORTAGES and lacks_nodes:
        selection = f"namespace/{report.namespace}=" if report.namespace else ""
        growth = ["--grow", f"{selection}{limit.percent}%"]
        yield NextStep.untested("If you need more growth, find the nodes", command(["plan"], further_changes=growth))
    elif (doubt := _loss_doubt(report)) and (step := untested_step(doubt.next_step, doubt.commands)):
        yield step


def _trend_clause(trend: CapacityTrend) -> str:
    """State the larger relative change of cpu and memory requests, over all pools."""
    relative_changes = {}
    for resource in MAIN_RESOURCES:
        before = sum(pool.before[resource].requested for pool in trend.pools if resource in pool.before)
        after = sum(pool.after[resource].requested for pool in trend.pools if resource in pool.after)
        if after and not before:
            return f"{resource} requests rose from 0"
        relative_changes[resource] = after / before - 1 if before else 0.0
    resource, change = max(relative_changes.items(), key=lambda pair: abs(pair[1]))
    if not change:
        return "cpu and memory requests are unchanged"
    extent = f"{abs(change):.0%}" if abs(change) >= 0.01 else "less than 1%"
    return f"{resource} requests {'rose' if change > 0 else 'fell'} {extent}"
