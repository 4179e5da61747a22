"""Build the report from checked scenarios."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl._version import __version__
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.best_effort import best_effort
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.reasons import main_reason
from kschedctl.errors import KschedError, Place, problems_of
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.well_known import HOSTNAME, UNREACHABLE_TAINT
from kschedctl.reports.blocked import named_workload
from kschedctl.reports.cause_settings import with_evidence
from kschedctl.reports.drain.upgrade_document import WITHOUT_SURGE_SETTING
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.gate.errors import error_text
from kschedctl.reports.gate.failures import with_drain_steps
from kschedctl.reports.gate.model import (
    ChangedField,
    ChangedPool,
    ChangedWorkload,
    ChangeImpact,
    CheckedGrowth,
    CheckedPool,
    Expectation,
    Gate,
    GateFinding,
    Margin,
    PoolRequests,
    RepositoryEdit,
    ScenarioResult,
    ScenarioVerdict,
    WorkloadRequests,
)
from kschedctl.reports.gate.responsible_field import ManifestField, diagnosis_lines, responsible_field
from kschedctl.reports.hung_drains import STUCK_TERMINATING, hanging_pods
from kschedctl.reports.model import Blocked, Caveat, SchedulerSummary, SourcePlace
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.simulate.pending_inspection import cause_of_pod
from kschedctl.reports.wording.next_steps import failure_command
from kschedctl.reports.wording.set_aside import SetAside
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.scenarios.check_results import ExpectationResult, LimitedPoolUsage, Violation
from kschedctl.whatif.scenarios.impact import Demand, Impact, PoolTotals, WorkloadChange, nodes_by_pool
from kschedctl.whatif.scenarios.margins import LostMargin, is_too_large
from kschedctl.whatif.scenarios.pool_counting import pool_counting
from kschedctl.whatif.scenarios.scenario import Scenario

_FAILED_TOPOLOGY_KEYS: Final[Mapping[tuple[str | int, ...], tuple[str, ...]]] = {
    ("survives", "nodes"): (HOSTNAME,),
    ("survives", "zones"): (HOSTNAME, *ZONE_KEYS),
}
"""The topology keys of which an expectation fails a whole domain."""
_ORIGIN_TEXTS: Final = {
    "new": " (caused by this change)",
    "worse": " (made worse by this change)",
    "existing": " (not caused by this change)",
}


def gate_report(
    scenarios: Sequence[ScenarioResult],
    scheduler: SchedulerSummary,
    *,
    fixes: Sequence[FixReport] = (),
    blocked: Sequence[Blocked] = (),
    edit: RepositoryEdit | None = None,
) -> Gate:
    """Combine scenario results."""
    report = Gate(
        version=__version__,
        scheduler=scheduler,
        passed=False,
        scenarios=list(scenarios),
        fixes=list(fixes),
        blocked_workloads=list(blocked),
        edit=edit,
    )
    return replace(report, passed=report.verdict == "yes")


def scenario_verdict(
    scenario: Scenario,
    expectation_results: Sequence[ExpectationResult],
    simulation: Simulation,
    manifest_set: ManifestSet,
    excused_caveats: Sequence[Caveat] = (),
) -> ScenarioVerdict:
    """Describe the violations of a scenario, and locate them in its manifests."""
    hanging = hanging_pods(simulation.cluster)
    results = (_with_hung_drains(result, hanging) for result in expectation_results)
    expectations = [_expectation_report(scenario, result, manifest_set, excused_caveats) for result in results]
    return ScenarioVerdict(expectations, simulation, excused_caveats)


def _with_hung_drains(result: ExpectationResult, hanging: Collection[str]) -> ExpectationResult:
    """Fail an expectation whose drains hang. The blocker with the same code has the evidence and the next step."""
    violations = (
        Violation(
            f"{pod.spec.node_name} cannot be drained: {pod.full_name} is stuck terminating",
            workload_key(pod),
            code=STUCK_TERMINATING,
        )
        for pod in result.overdue_pods
        if pod.full_name in hanging
    )
    return replace(result, findings=(*result.findings, *violations))


def scenario_report(
    scenario: Scenario, verdict: ScenarioVerdict, causes: Sequence[Blocked], simulation: Simulation
) -> ScenarioResult:
    """Build the report on a scenario that ran. Its `simulation` has the notes of `--since`, if there are any."""
    report = ScenarioResult(
        name=scenario.name,
        description=scenario.description,
        source=SourcePlace.of(scenario.locate_field()),
        passed=verdict.passed,
        error=None,
        allowed_caveats=list(scenario.allow_caveats),
        caveat_reasons=dict(scenario.caveat_reasons),
        expectations=list(verdict.expectations),
        simulation=simulation.brief(),
        nodes=[node.name for node in simulation.rooms],
        node_pools={node.name: node.pool for node in simulation.rooms if node.pool},
        unchanged=not (scenario.manifests or simulation.changes),
        excused_caveats=list(verdict.excused_caveats),
        causes=list(causes),
    )
    return with_drain_steps(report)


def scenario_causes(
    blocked: Sequence[Blocked], verdict: ScenarioVerdict, caveats: Sequence[Caveat], fixes: Sequence[FixReport]
) -> list[Blocked]:
    """Return blocked workloads with the evidence of some findings and fixes, and the advice of the expectations."""
    return [_with_event_advice(entry, verdict) for entry in with_evidence(blocked, caveats, fixes)]


def _with_event_advice(entry: Blocked, verdict: ScenarioVerdict) -> Blocked:
    """Prefer what an expectation knows to the general advice of a cause."""
    if entry.during == "upgrade" and any(item.smallest_surge is not None for item in verdict.expectations):
        return replace(entry, cause=replace(entry.cause, next_step="", commands=[]))  # that surge was tested
    if entry.during in ("node-loss", "zone-loss") and entry.cause.type == CauseCode.SPREAD_SKEW:
        for part in (part for finding in verdict.findings if finding.failed for part in finding.parts or [finding]):
            if part.advice and part.workload and named_workload(part.workload) == entry.workload:
                return replace(entry, cause=replace(entry.cause, next_step=part.advice, commands=[]))
    return entry


@best_effort
def fix_reports(fixes: Sequence[Fix]) -> list[FixReport]:
    """Describe some fixes."""
    if not fixes:
        return []
    from kschedctl.reports.fixes.build import fix_report  # only a failure needs it

    return list(map(fix_report, fixes))


def change_impact(impact: Impact, margins: Iterable[LostMargin], manifest_set: ManifestSet) -> ChangeImpact:
    """Build the summary of what a change does."""
    allocatable = {name: usage.allocatable for name, usage in impact.after.utilization_after.total().items()}

    def share_of_cluster(change: WorkloadChange) -> float:
        before, after = (demand.requests if demand else {} for demand in (change.before, change.after))
        differences = {name: abs(after.get(name, 0) - before.get(name, 0)) for name in (*before, *after)}
        return max((amount / (allocatable.get(name) or 1) for name, amount in differences.items()), default=0)

    nodes = nodes_by_pool(impact.after)
    return ChangeImpact(
        workloads=[
            _changed_workload(change, impact)
            for change in sorted(impact.workloads, key=share_of_cluster, reverse=True)
        ],
        pools=[
            ChangedPool(
                name, _pool_requests(before), _pool_requests(after), pool_counting(impact.after, nodes.get(name, ()))
            )
            for name, (before, after) in impact.pools.items()
        ],
        lost_margins=[
            Margin(margin.kind, margin.message, SourcePlace.of(place) if place else None, margin.domain, margin.effect)
            for margin in margins
            for place in [manifest_set.locate_field(margin.about, margin.field)]
        ],
        other_objects=list(map(str, impact.other_objects)),
        skips_failures=is_too_large(impact.after) and impact.may_need_more,
    )


def _changed_workload(change: WorkloadChange, impact: Impact) -> ChangedWorkload:
    return ChangedWorkload(
        str(change.workload),
        _workload_requests(change.before),
        _workload_requests(change.after),
        fields=[ChangedField(*difference) for difference in impact.changed_fields(change.workload)],
        drift=[ChangedField(*difference) for difference in impact.drifted_fields(change.workload)],
    )


def _workload_requests(demand: Demand | None) -> WorkloadRequests | None:
    return None if demand is None else WorkloadRequests(demand.pods, dict(sorted(demand.requests.items())))


def _pool_requests(pool: PoolTotals) -> PoolRequests:
    return PoolRequests(
        pool.nodes,
        {name: usage.requested for name, usage in pool.resources.items()},
        {name: usage.allocatable for name, usage in pool.resources.items()},
    )


def scenario_error_result(scenario: Scenario, error: KschedError) -> ScenarioResult:
    """Build the result of a scenario that could not be run."""
    problems = problems_of(error)
    hints = " ".join(dict.fromkeys(problem.hint for problem in problems if problem.hint))
    return ScenarioResult(
        name=scenario.name,
        description=scenario.description,
        source=SourcePlace.of(scenario.locate_field()),
        passed=False,
        error=". ".join(filter(None, ("; ".join(map(error_text, problems)), hints))),
        expectations=[],
        simulation=None,
    )


def _expectation_report(
    scenario: Scenario, result: ExpectationResult, manifest_set: ManifestSet, excused_caveats: Sequence[Caveat]
) -> Expectation:
    # An excused caveat may be about one of the losses.
    is_relative = result.is_relative or bool(result.tolerance and excused_caveats)
    qualified_title = result.qualified_title if result.passed else ""
    source = SourcePlace.of(scenario.locate_field("expectations", *result.field))
    return Expectation(
        rule=result.rule.value,
        title=result.title,
        passed=result.passed,
        source=source,
        findings=[_finding_report(finding, result, source, manifest_set) for finding in result.findings],
        excused=[
            replace(
                _finding_report(replace(finding, change=None), result, source, manifest_set), change=finding.change
            )
            for finding in result.excused
        ],
        next_steps=[*result.next_steps, *_failure_commands(scenario, result)],
        smallest_surge=result.smallest_surge,
        can_set_surge=_can_set_surge(result),
        growth=_checked_growth(result),
        set_aside=SetAside(
            pending=sorted(result.grown.api_state.background.beyond_help) if result.grown else [],
            pinned=list(map(named, result.pinned)),
            stores=list(map(named, result.extent.stores)) if result.extent else [],
        ),
        pinned_obstacles=list(map(named, result.pinned_obstacles)),
        pools=list(map(_checked_pool, result.pools)),
        relative_title=result.relative_title if is_relative else qualified_title,
        warnings=list(result.warnings),
    )


def _checked_pool(pool: LimitedPoolUsage) -> CheckedPool:
    checked = CheckedPool(
        pool.group.pool,
        list(pool.nodes),
        pool.resource,
        pool.usage.requested,
        pool.usage.allocatable,
        counting=pool.counting,
    )
    if pool.before is None:
        return checked
    return replace(checked, requested_before=pool.before.requested, allocatable_before=pool.before.allocatable)


def _checked_growth(result: ExpectationResult) -> CheckedGrowth | None:
    if (extent := result.extent) is None:
        return None
    all_requests_fit = not (result.findings or result.excused or extent.missing_room)
    return CheckedGrowth(extent.selections, extent.share, all_requests_fit, extent.name)


def _can_set_surge(result: ExpectationResult) -> bool:
    if result.upgrade is None or result.smallest_surge is None:
        return False
    return not result.smallest_surge or result.upgrade.steps[-1].pool.strategy.name not in WITHOUT_SURGE_SETTING


def _failure_commands(scenario: Scenario, result: ExpectationResult) -> list[str]:
    failed_domains = result.findings[0].failed if result.findings else ()
    zones = failed_domains if result.field == ("survives", "zones") else ()
    return (
        [failure_command(failed_domains, zones, None, scenario.expectations.fail_mode.value)] if failed_domains else []
    )


def _finding_report(
    finding: Violation, result: ExpectationResult, source: SourcePlace, manifest_set: ManifestSet
) -> GateFinding:
    location = _finding_location(finding, manifest_set)
    facts = _finding_facts(finding)
    is_obvious = finding.change == "new" and not (finding.drained or finding.failed)
    origin_text = "" if finding.change is None or is_obvious else _ORIGIN_TEXTS[finding.change]
    root_cause = finding.task and cause_of_pod(finding.task)
    advice = _advice(finding, result)
    return GateFinding(
        message=(f"{'; '.join(facts)}. Event: {finding.task.cause}" if facts and finding.task else finding.message)
        + origin_text,
        summary="; ".join(facts) + origin_text if facts else "",
        facts=[facts[0] + origin_text, *facts[1:]] if facts else [],
        pods=finding.pods,
        parts=[
            _finding_report(
                replace(
                    part,
                    change=finding.change,
                    is_excusable=finding.is_excusable,
                    loss_change=finding.loss_change,
                    premises=finding.premises,
                ),
                result,
                source,
                manifest_set,
            )
            for part in finding.parts
        ],
        cause=(root_cause.summary() if finding.failed or finding.drained else root_cause.key())
        if root_cause
        else finding.cause,
        code=str(finding.task.blocked.code) if finding.task and finding.task.blocked else finding.code,
        change=finding.change,
        workload=None if finding.workload is None else str(finding.workload),
        source=source if location is None else SourcePlace.of(location),
        already_pending=finding.already_pending,
        next_step=f"{finding.task.workload}: {advice}" if advice and finding.task else "",
        advice=advice,
        event=finding.task.cause if facts and finding.task else "",
        failed=list(finding.failed),
        drained=list(finding.drained),
        wording=finding.wording,
        excusable=finding.is_excusable,
        loss_change=finding.loss_change,
        premises=list(finding.premises),
    )


def _advice(finding: Violation, result: ExpectationResult) -> str:
    if (tracked_pod := finding.task) is None or (cause := cause_of_pod(tracked_pod)) is None:
        return ""
    failed_keys = _FAILED_TOPOLOGY_KEYS.get(result.field, ())
    return _failed_domain_step(tracked_pod, failed_keys) or cause.advice()


def _failed_domain_step(tracked_pod: TrackedPod, failed_keys: tuple[str, ...]) -> str:
    """Return advice if a spread constraint counts a domain of `failed_keys` whose nodes are all unreachable."""
    reasons = tracked_pod.inspected.reasons
    if not any(reason.cause.key == UNREACHABLE_TAINT for reason in reasons):
        return ""
    cause = main_reason(reasons).cause
    for constraint in tracked_pod.pod.spec.topology_spread_constraints if cause.code == CauseCode.SPREAD_SKEW else ():
        is_deciding = (constraint.topology_key, constraint.when_unsatisfiable) == (cause.key, "DoNotSchedule")
        if is_deciding and cause.key in failed_keys and constraint.node_taints_policy != "Honor":
            noun = "node" if cause.key == HOSTNAME else "zone"
            limit_text = f", and keep minDomains at or below the number of remaining {noun}s"
            return (
                f"Set nodeTaintsPolicy: Honor in its spread constraint{limit_text * bool(constraint.min_domains)}. "
                f"The failed {noun} still counts, with 0 replicas, so any other {noun} would exceed maxSkew"
            )
    return ""


def _finding_facts(finding: Violation) -> list[str]:
    """Return what happens to the pods, with their diagnosis in place of the event, which only counts nodes."""
    if (pod := finding.task) is None or not finding.effect or not (facts := diagnosis_lines(pod)):
        return []
    if finding.failed and finding.workload is None:  # the figures are those of one workload
        facts[0] = f"for example, {pod.workload}: {facts[0]}"
    if finding.other_drains:
        facts[0] = f"when draining {finding.drained[0]}: {facts[0]}"
    return [f"{finding.effect}: {facts[0]}", *facts[1:], *filter(None, [finding.remark])]


def _pool_requirements(task: TrackedPod, manifest_set: ManifestSet) -> list[ManifestField]:
    """Return the requirements in a NodePool's manifest that keep it from adding a node for a pod."""
    keys = {(reason.pool, reason.requirement) for reason in task.no_scale_up_reasons if reason.requirement}
    if not keys or (cause := cause_of_pod(task)) is None:
        return []
    return [
        ManifestField(workload_key(pool), ("spec", "template", "spec", "requirements", index))
        for pool in manifest_set.objects
        if isinstance(pool, NodePool) and cause.owner == NamedObject(kind="NodePool", name=pool.name)
        for index, requirement in enumerate(pool.spec.template.spec.requirements)
        if (pool.name, requirement.key) in keys
    ]


def _finding_location(finding: Violation, manifest_set: ManifestSet) -> Place | None:
    """Locate a finding in the manifests. Return None if its object is only in the cluster."""
    if finding.place is not None:
        return finding.place
    candidate_fields = [] if finding.task is None else _pool_requirements(finding.task, manifest_set)
    if finding.task is not None and finding.workload is not None:
        candidate_fields.append(responsible_field(finding.task, manifest_set))
    if finding.about is not None:
        candidate_fields.append(ManifestField(finding.about, finding.field))
    if finding.workload is not None:
        candidate_fields.append(ManifestField(finding.workload, () if finding.about else finding.field))
    locations = (manifest_set.locate_field(candidate.key, candidate.field) for candidate in candidate_fields)
    return next((location for location in locations if location is not None), None)
