"""Replay of a scenario under the rules that were used to record the golden decisions."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.conformance.extender_scheduler import ExtenderScheduler
from kschedctl.conformance.golden_format import GoldenResult, golden_result
from kschedctl.conformance.pod_groups import UPSTREAM_OPTIONS, has_groups, replay_groups
from kschedctl.conformance.scenario import GoldenScenario
from kschedctl.conformance.scripted_extender import ScriptedExtender
from kschedctl.conformance.timeline import (
    TIMELINE_OPTIONS,
    replay_timeline,
    timeline_configuration,
    without_sampling,
)
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.start_times import parse_start_time
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.apply_decision import (
    apply_post_filter_changes,
    evict_and_retry,
    place_pod,
    reserve_on_unknown_node,
    update_nomination_after_failure,
)
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.scheduler.dra.cluster_devices import ClusterDevices
from kschedctl.scheduler.framework.configuration import load_configuration
from kschedctl.scheduler.framework.versions import feature_gates
from kschedctl.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.session import Session

GOLDEN_OPTIONS = SchedulingOptions(tie_break=TieBreak.FIRST, score_single=True)
NATIVE_OPTIONS = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM, preemption=False)

RECORDED_AT = parse_start_time("2026-07-01T00:00:00Z")
"""The nominal recording time. Timestamps in the cases are all far before or far after it."""


NOT_FOUND: Final = "not found"
"""The DynamicResources error when its PreFilter did not run."""

Bind = Callable[[Decision], str | None]
"""Binds a placed pod and returns an error message, or None on success."""


def _noop_bind(_: Decision) -> None:
    return None


def replay(scenario: GoldenScenario) -> dict[str, Any]:
    """Replay a scenario and return `results` and any scenario-specific output, in the golden format.

    Raises:
        UnsupportedError: A candidate needs a plugin that is not evaluated yet.
    """
    gates = feature_gates(scenario.version, scenario.gates)
    configuration = load_configuration(scenario.config, scenario.version, gates, IN_TREE)
    if scenario.timeline is not None:
        session = Session(
            scenario.objects, timeline_configuration(configuration, scenario.timeline), TIMELINE_OPTIONS
        )
        _disable_controllers(session.cluster)
        return {"results": []} | replay_timeline(session, scenario.timeline, _disable_controllers)
    uses_groups = has_groups(scenario, configuration)
    options = (
        UPSTREAM_OPTIONS if uses_groups else NATIVE_OPTIONS if scenario.uses_native_cycle else GOLDEN_OPTIONS
    )
    session = Session(
        scenario.objects, configuration, options, reject_missing_classes=False, snapshot_time=RECORDED_AT
    )
    _disable_controllers(session.cluster)
    if uses_groups:
        return replay_groups(scenario, session)
    if not scenario.extender_replies:
        return {"results": _replay_pods(scenario, session)}
    script = ScriptedExtender(scenario.extender_replies, scenario.objects, scenario.pods)
    extender_urls = [extender["urlPrefix"] for extender in (scenario.config or {}).get("extenders", ())]
    scheduler = ExtenderScheduler(configuration, without_sampling(configuration), options, script)
    session.scheduler = scheduler
    results = _replay_pods(scenario, session, scheduler.bind)
    return {"results": results} | ({"extenderCalls": script.told(extender_urls)} if script.calls else {})


def _place_and_bind(decision: Decision, bind: Bind) -> str | None:
    """Place and bind a pod. On failure, undo the changes and return the error message."""
    start = decision.cluster.mark()
    # A pod bound to a nonexistent node from an extender affects no other node.
    rejection = reserve_on_unknown_node(decision) if decision.selected_unknown_node else place_pod(decision)
    if rejection is not None:
        return rejection.message
    decision.cluster.drop_nomination(decision.pod.id)
    error = bind(decision)
    if error is not None:
        decision.cluster.undo_to(start)
    return error


def _disable_controllers(cluster: ClusterState) -> None:
    """Match the recording setup, in which no controller releases ResourceClaims and binding copies no labels."""
    ClusterDevices.for_cluster(cluster).releases_on_delete = False
    cluster.copied_labels = ()


def _replay_pods(scenario: GoldenScenario, session: Session, bind: Bind = _noop_bind) -> list[GoldenResult]:
    sequential = scenario.is_sequential or scenario.uses_native_cycle
    # In a sequence, all candidates are queued from the start, so their nominations are visible.
    enter = session.add_pending_candidate if sequential else session.add_candidate
    records = [enter(pod) for pod in scenario.pods]
    results: list[GoldenResult] = []
    for pod, record in zip(scenario.pods, records, strict=True):
        if isinstance(record, AdmissionRejection):
            errors = [str(error) for error in record.errors]
            results.append(
                {
                    "pod": pod.full_name,
                    "outcome": str(Outcome.INVALID),
                    "fieldErrors": errors,
                    "error": str(record),
                }
            )
            continue
        results.append(
            _replay_pod(session, record, bind, sequential=sequential, native=scenario.uses_native_cycle)
        )
    return results


def _replay_pod(
    session: Session, pod: PodRecord, bind: Bind, *, sequential: bool, native: bool
) -> GoldenResult:
    # Use the nomination in the candidate's status, even if earlier cycles cleared it.
    decision = session.scheduler.decide(pod, session.cluster, nominated=pod.pod.nominated_node_name)
    result = golden_result(decision, native=native)
    if not sequential:
        return result
    apply_post_filter_changes(decision)
    if decision.outcome is Outcome.SCHEDULED:
        bind_error = _place_and_bind(decision, bind)
        if bind_error is not None:
            return {"pod": pod.full_name, "outcome": str(Outcome.ERROR), "error": bind_error}
    elif decision.nominated_by_preemption:
        result |= _preempt(session, decision, bind)
    elif not native:
        _settle_nomination(decision)
    return result


def _settle_nomination(decision: Decision) -> None:
    """Match the recordings: clear the nomination whenever preemption tried nodes, even after an error."""
    preemption = decision.preemption
    tried = preemption is not None and preemption.eligible and decision.message != NOT_FOUND
    update_nomination_after_failure(
        decision.updated(keeps_nomination=decision.keeps_nomination and not tried)
    )


def _preempt(session: Session, decision: Decision, bind: Bind) -> GoldenResult:
    """Evict, retry with the nominated node and place in one step, as the golden sequences do."""
    preemption = decision.preemption
    assert preemption is not None
    assert preemption.nominated is not None
    victims = preemption.candidates[preemption.nominated].victims
    result: GoldenResult = {"victims": [session.cluster.pods.records[pod].full_name for pod in victims]}
    retry = evict_and_retry(session.scheduler, decision)
    if retry.outcome is Outcome.SCHEDULED and _place_and_bind(retry, bind) is None:
        result["selected"] = retry.selected_node
    elif retry.outcome is not Outcome.SCHEDULED:
        session.cluster.nominate(decision.pod.id, session.cluster.nodes.names[preemption.nominated])
    return result
