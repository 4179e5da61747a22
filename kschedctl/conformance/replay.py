"""Replay of a scenario under the rules that were used to record the golden decisions."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from kschedctl.conformance.extender_scheduler import ExtenderScheduler
from kschedctl.conformance.golden_format import GoldenResult, golden_result
from kschedctl.conformance.pod_groups import UPSTREAM_OPTIONS, has_groups, replay_groups
from kschedctl.conformance.scenario import GoldenScenario
from kschedctl.conformance.scripted_extender import ScriptedExtender
from kschedctl.conformance.timeline import TIMELINE_OPTIONS, replay_timeline, timeline_configuration, without_sampling
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.start_times import parse_start_time
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import (
    apply_post_filter_changes,
    evict_and_retry,
    place_pod,
    reserve_on_unknown_node,
    update_nomination_after_failure,
)
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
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
    """Replay a scenario and return `pod_results` and any scenario-specific output, in the golden format.

    Raises:
        UnsupportedError: A candidate needs a plugin that is not evaluated yet.
    """
    gates = feature_gates(scenario.version, scenario.gates)
    configuration = load_configuration(scenario.config, scenario.version, gates, IN_TREE)
    if scenario.timeline is not None:
        session = Session(scenario.objects, timeline_configuration(configuration, scenario.timeline), TIMELINE_OPTIONS)
        _disable_controllers(session.cluster)
        return {"results": []} | replay_timeline(session, scenario.timeline, _disable_controllers)
    uses_groups = has_groups(scenario, configuration)
    options = UPSTREAM_OPTIONS if uses_groups else NATIVE_OPTIONS if scenario.uses_native_cycle else GOLDEN_OPTIONS
    session = Session(
        scenario.objects, configuration, options, reject_missing_classes=False, snapshot_time=RECORDED_AT
    )
    _disable_controllers(session.cluster)
    if uses_groups:
        return replay_groups(scenario, session)
    if not scenario.extender_replies:
        return {"results": _replay_pods(scenario, session)}
    scripted_extender = ScriptedExtender(scenario.extender_replies, scenario.objects, scenario.pods)
    extender_urls = [extender["urlPrefix"] for extender in (scenario.config or {}).get("extenders", ())]
    scheduler = ExtenderScheduler(configuration, without_sampling(configuration), options, scripted_extender)
    session.scheduler = scheduler
    output = {"results": _replay_pods(scenario, session, scheduler.bind)}
    if scripted_extender.calls:
        output["extenderCalls"] = scripted_extender.told(extender_urls)
    return output


def _place_and_bind(decision: Decision, bind: Bind) -> str | None:
    """Place and bind a pod. On failure, undo the changes and return the error message."""
    undo_mark = decision.cluster.mark()
    # A pod bound to a nonexistent node from an extender affects no other node.
    rejection = reserve_on_unknown_node(decision) if decision.selected_unknown_node else place_pod(decision)
    if rejection is not None:
        return rejection.message
    decision.cluster.drop_nomination(decision.pod.id)
    bind_error = bind(decision)
    if bind_error is not None:
        decision.cluster.undo_to(undo_mark)
    return bind_error


def _disable_controllers(cluster: ClusterState) -> None:
    """Match the recording setup, in which no controller releases ResourceClaims and binding copies no labels."""
    ClusterDevices.for_cluster(cluster).releases_on_delete = False
    cluster.copied_labels = ()


def _replay_pods(scenario: GoldenScenario, session: Session, bind: Bind = _noop_bind) -> list[GoldenResult]:
    is_native = scenario.uses_native_cycle
    is_sequential = scenario.is_sequential or is_native
    # In a sequence, all candidates are queued from the start, so their nominations are visible.
    add_pod = session.add_pending_candidate if is_sequential else session.add_candidate
    pod_records = [add_pod(pod) for pod in scenario.pods]
    pod_results: list[GoldenResult] = []
    for pod, pod_record in zip(scenario.pods, pod_records, strict=True):
        if isinstance(pod_record, AdmissionRejection):
            result: GoldenResult = {
                "pod": pod.full_name,
                "outcome": str(Outcome.INVALID),
                "fieldErrors": [str(error) for error in pod_record.errors],
                "error": str(pod_record),
            }
        else:
            result = _replay_pod(session, pod_record, bind, is_sequential=is_sequential, uses_native_cycle=is_native)
        pod_results.append(result)
    return pod_results


def _replay_pod(
    session: Session, pod: PodRecord, bind: Bind, *, is_sequential: bool, uses_native_cycle: bool
) -> GoldenResult:
    # Use the nomination in the candidate's status, even if earlier cycles cleared it.
    decision = session.scheduler.decide(pod, session.cluster, nominated=pod.pod.nominated_node_name)
    pod_result = golden_result(decision, uses_native_cycle=uses_native_cycle)
    if not is_sequential:
        return pod_result
    apply_post_filter_changes(decision)
    if decision.outcome is Outcome.SCHEDULED:
        bind_error = _place_and_bind(decision, bind)
        if bind_error is not None:
            return {"pod": pod.full_name, "outcome": str(Outcome.ERROR), "error": bind_error}
    elif decision.nominated_by_preemption:
        pod_result |= _preempt(session, decision, bind)
    elif not uses_native_cycle:
        _settle_nomination(decision)
    return pod_result


def _settle_nomination(decision: Decision) -> None:
    """Match the recordings: clear the nomination whenever preemption tried nodes, even after an error."""
    preemption = decision.preemption
    tried_preemption = preemption is not None and preemption.eligible and decision.message != NOT_FOUND
    keeps_nomination = decision.keeps_nomination and not tried_preemption
    update_nomination_after_failure(decision.updated(keeps_nomination=keeps_nomination))


def _preempt(session: Session, decision: Decision, bind: Bind) -> GoldenResult:
    """Evict, retry with the nominated node and place in one step, as the golden sequences do."""
    preemption = decision.preemption
    assert preemption is not None
    assert preemption.nominated is not None
    victims = preemption.candidates[preemption.nominated].victims
    pod_result: GoldenResult = {"victims": [session.cluster.pods.records[pod].full_name for pod in victims]}
    retry_decision = evict_and_retry(session.scheduler, decision)
    if retry_decision.outcome is Outcome.SCHEDULED and _place_and_bind(retry_decision, bind) is None:
        pod_result["selected"] = retry_decision.selected_node
    elif retry_decision.outcome is not Outcome.SCHEDULED:
        session.cluster.nominate(decision.pod.id, session.cluster.nodes.names[preemption.nominated])
    return pod_result
