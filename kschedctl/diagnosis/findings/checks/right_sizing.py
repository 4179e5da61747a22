"""Checks for changed requests: recommendations that were not applied as given, and HPAs that may react."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.scheduler.cache.mutation.vertical_autoscaler import resized_spec
from kschedctl.control_plane.workloads import Workload, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.keda_triggers import has_uncompared_amounts, resource_hpa
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.replica_bounds import ReplicaBounds, bounds_by_target, scale_target_key
from kschedctl.control_plane.workloads.right_sizing import EntryRemark
from kschedctl.control_plane.workloads.utilization import replicas_for_usage
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.diagnosis.findings.checks.mutations import VPA_UPDATE_PENDING
from kschedctl.diagnosis.findings.checks.replicas import replicas_fit
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.diagnosis.findings.wording import EXPORT_STEP, export_command, title_of, titles_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.objects.usage import sampled_at
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject, VerticalPodAutoscaler
from kschedctl.simulation.controllers.horizontal_autoscaler import (
    demand_of_new_pods,
    has_edited_autoscaler,
    is_resized,
    replica_bounds_by_workload,
    replica_demand,
    scale_target,
)
from kschedctl.simulation.controllers.vpa_updater import active_vpa, limit_ranges_in
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.usage import sampled_pods

RIGHT_SIZE_SKIPPED = register(
    "right-size-skipped",
    Stage.APPLY,
    Weight.UNKNOWN,
    "Recommendations were not applied. A note unless they would raise the requests of running pods, or none applies.",
    "recommendations were not applied",
    "Set those requests in the workloads' manifests, and pass them with -f",
    excuse=Excuse.SHARED,
)
RIGHT_SIZE_STALE = register(
    "right-size-stale",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A KRR entry overwrites a request or limit that has changed since the scan.",
    "the recommendation for {} is stale",
    "Run KRR again, or remove the stale entries",
    excuse=Excuse.SHARED,
)
RIGHT_SIZE_PLACEMENT = register(
    "right-size-placement",
    Stage.EVICT,
    Weight.UNKNOWN,
    "Which nodes `plan --shrink` can remove depends on where the rollouts of `--right-size` place their pods.",
    "the nodes to remove depend on the rollouts",
    "Apply the new requests first, then run plan --shrink on a new snapshot",
    excuse=Excuse.SHARED,
)
HPA_LOAD_UNKNOWN = register(
    "hpa-load-unknown",
    Stage.CREATE,
    Weight.UNKNOWN,
    "An HPA or ScaledObject may add pods after an edit, or after a lower or first request, and the input lacks the "
    "current load. After an edit alone, a note if its maximum fits. Also, a first one would add pods at the sampled "
    "usage, and they do not fit.",
    "an HPA may add replicas to {}",
    "Take a new snapshot while the HPA reports metrics, or test its maximum with --replicas max",
    can_change="yes",
    excuse=Excuse.SHARED,
)
HPA_MAXIMUM_REACHED = register(
    "hpa-maximum-reached",
    Stage.CREATE,
    Weight.UNKNOWN,
    "After an edit or a lower request, an HPA needs more replicas than it allows. A note without `--right-size` "
    "or `--grow`.",
    "the HPA of {} cannot meet its target",
    "Raise maxReplicas or the utilization target of the HPA, or keep the request",
    excuse=Excuse.SHARED,
)
HPA_AT_MAXIMUM = register(
    "hpa-at-maximum",
    Stage.CREATE,
    Weight.UNKNOWN,
    "A lower request takes an HPA to its maximum, so that it cannot follow a higher load. A note without "
    "`--right-size`.",
    "the HPA of {} reaches its maximum",
    "Raise maxReplicas or the utilization target of the HPA, or keep the request",
    excuse=Excuse.SHARED,
)


@runs_on(SettledCluster)
def recommendation_remarks(settled: SettledCluster) -> Iterator[Finding]:
    """Report the entries that were skipped, one finding for each reason, and those that are stale."""
    for right_sizing in settled.result.api_state.right_sizings:
        if stale := [remark for remark in right_sizing.remarks if remark.reason == "stale"]:
            others = f"Also stale: {_titles(stale[1:])}." if len(stale) > 1 else ""
            yield RIGHT_SIZE_STALE.finding(
                f"the recommendation for {stale[0].title} is stale",
                _workloads(stale),
                evidence=[as_sentence(stale[0].text), others],
            )
        skipped = (remark for remark in right_sizing.remarks if remark.reason != "stale")
        groups = group_pairs(((remark.text, remark.raises_requests), remark) for remark in skipped)
        for (text, raises_requests), remarks in groups.items():
            yield RIGHT_SIZE_SKIPPED.finding(
                f"right-sizing skips {'an increase for ' * raises_requests}{_titles(remarks)}",
                _workloads(remarks),
                evidence=[as_sentence(text)],
                weight=unknown_if(raises_requests or not right_sizing.matched),
            )


def _titles(remarks: Sequence[EntryRemark]) -> str:
    return format_names([remark.title for remark in remarks], 2)


def _workloads(remarks: Sequence[EntryRemark]) -> list[WorkloadKey]:
    return list(dict.fromkeys(remark.workload for remark in remarks))


@runs_on(SettledCluster)
def uncounted_replicas(settled: SettledCluster) -> Iterator[Finding]:
    """Report the HPAs that may answer an edit or lower requests with more replicas than were simulated."""
    api_state = settled.result.api_state
    has_changes = settled.result.spec.manifests or settled.result.spec.changes
    edited = []
    for key, bounds in replica_bounds_by_workload(api_state).items() if has_changes else ():
        workload = scale_target(api_state, key)
        replicas = (workload and replica_count(workload)) or 0
        if bounds.paused or not bounds.scales_out or workload is None or not replicas:
            continue
        demand = demand_of_new_pods(api_state, key)
        is_edited = has_edited_autoscaler(api_state, key)
        if demand.replicas > bounds.maximum:
            reason = "at the current load" if is_edited else "with the lower requests"
            # Replicas that are missing would pass for a saving, or for growth that fits.
            is_planning = bool(api_state.right_sizings) or key in api_state.load_factors
            message = (
                f"{reason}, {title_of(key)} needs {demand.replicas} replicas, but its HPA allows {bounds.maximum}"
            )
            step = (
                f"Raise the maximum of {title_of(workload_key(bounds.source))} to {demand.replicas} once that many "
                "pods fit, or keep the requests"
            )
            yield HPA_MAXIMUM_REACHED.finding(
                message,
                [key],
                weight=unknown_if(is_planning),
                next_step=step,
                proposals=[_higher_maximum(bounds, demand.replicas)],
            )
        elif _is_used_up_by_requests(api_state, key, demand.replicas, bounds):
            yield HPA_AT_MAXIMUM.finding(
                f"with the lower requests, {title_of(key)} needs all {bounds.maximum} replicas that its HPA allows",
                [key],
                evidence=["The HPA can then add no pod if the load rises."],
                weight=unknown_if(bool(api_state.right_sizings)),
                next_step=f"Raise the maximum of {title_of(workload_key(bounds.source))}, or keep the requests",
                proposals=[_higher_maximum(bounds, demand.replicas)],
            )
        if replicas >= bounds.maximum:
            continue
        is_edit_alone = bool(demand.unknown_loads) and is_edited and not is_resized(api_state, key)
        is_unread_edit = _may_be_edited(api_state, bounds) or _has_new_modifiers(bounds, settled.release)
        if is_edit_alone or (not demand.unknown_loads and is_unread_edit):
            edited.append((workload, bounds))
        elif resources := demand.unknown_loads:
            change = "its new settings" if is_edited else f"the new {resources[0]} request"
            yield HPA_LOAD_UNKNOWN.finding(
                f"with {change}, an HPA may add replicas to {title_of(key)}",
                [key],
                evidence=[
                    f"The status of {title_of(workload_key(bounds.source))} has no current load.",
                    f"It allows {bounds.minimum} to {bounds.maximum} replicas.",
                ],
            )
        if not demand.unknown_loads and _may_scale_after_vpa(api_state, key, replicas):
            yield VPA_UPDATE_PENDING.finding(
                f"a VPA may lower the requests of {title_of(key)}, so that its HPA adds replicas",
                [key],
                evidence=["Those replicas are not counted."],
            )
    if edited:
        yield from _edits_without_load(settled.result.simulator, api_state, edited)


def _higher_maximum(bounds: ReplicaBounds, needed_replicas: int) -> Proposal:
    return replace(bounds.raised("max", needed_replicas + 1), consequence="That leaves 1 replica for a rise in load.")


def _is_used_up_by_requests(api_state: ApiState, key: WorkloadKey, replicas: int, bounds: ReplicaBounds) -> bool:
    """Return whether today's load takes an HPA to its maximum. Growth up to the maximum is what an HPA is for."""
    is_raised = len(api_state.original.descendant_pods(key)) < replicas == bounds.maximum
    has_other_cause = key in api_state.load_factors or has_edited_autoscaler(api_state, key)
    return is_raised and not has_other_cause


def _may_be_edited(api_state: ApiState, bounds: ReplicaBounds) -> bool:
    """Return whether an autoscaler has settings that an older snapshot did not store, so that they may be new."""
    applied = bounds.source
    live = api_state.loaded.find(type(applied), applied.name, applied.namespace)
    if live is None or not live.metadata.kschedctl_stored_by:
        return False
    from kschedctl.sources.stored_forms.older_snapshots import sets_unstored_fields

    if isinstance(live, ScaledObject) and isinstance(applied, ScaledObject) and has_uncompared_amounts(live, applied):
        return True
    return sets_unstored_fields(live, applied)


def _has_new_modifiers(bounds: ReplicaBounds, release: ManifestSet | None) -> bool:
    """Return whether a ScaledObject's formula or its target differs from the base revision. Snapshots omit both."""
    if release is None or not (release.base_documents and isinstance(bounds.source, ScaledObject)):
        return False
    indexes = (index for index, obj in enumerate(release.objects) if key_of(obj) == key_of(bounds.source))
    for document in filter(None, map(release.written_document, indexes)):
        if old := release.base_document(document.data):
            before, after = (Field("", each).at("spec.advanced.scalingModifiers") for each in (old, document.data))
            return before != after
    return False


def _edits_without_load(
    simulator: Simulator, api_state: ApiState, edited: Sequence[tuple[Workload, ReplicaBounds]]
) -> Iterator[Finding]:
    """Try the edited autoscalers at their maximum together, since the same release can take all of them there."""
    fits = replicas_fit(simulator, [(workload, bounds.maximum) for workload, bounds in edited])
    company = " if the other edited autoscalers scale up too" if len(edited) > 1 else ""
    outlook = "they would fit" if fits else f"not all would fit{company}"
    for workload, bounds in edited:
        key = scale_target_key(bounds.source)
        source = title_of(workload_key(bounds.source))
        if _may_be_edited(api_state, bounds):
            condition = "if its settings have changed"
            gap = "The snapshot is from an earlier kschedctl, which did not store all of them."
            step = "Take a new snapshot, and run this again on it"
        else:
            condition = "with its new settings"
            gap = "The input does not show how many replicas those settings ask for."
            step = "Lower the maximum, or make room for it. To see what is missing, add --replicas max"
        yield HPA_LOAD_UNKNOWN.finding(
            f"{condition}, {source} may add replicas to {title_of(key)}",
            [key],
            evidence=[
                gap,
                f"It can go from {replica_count(workload)} to {bounds.maximum} replicas, and {outlook}.",
            ],
            weight=unknown_if(not fits),
            next_step=step,
        )


@runs_on(SettledCluster)
def missing_hpas(settled: SettledCluster) -> Iterator[Finding]:
    """Report the HPAs that KRR has seen, and that the input lacks."""
    api_state = settled.result.api_state
    autoscaled = {key for right_sizing in api_state.right_sizings for key in right_sizing.autoscaled}
    if keys := sorted(autoscaled and autoscaled - replica_bounds_by_workload(api_state).keys()):
        yield HPA_LOAD_UNKNOWN.finding(
            f"KRR lists an HPA for {titles_of(keys)}, but the input lacks that HPA",
            keys,
            next_step=EXPORT_STEP,
            commands=[export_command("hpa")],
        )


def _may_scale_after_vpa(api_state: ApiState, key: WorkloadKey, replicas: int) -> bool:
    vpa = active_vpa(api_state, key)
    if vpa is None or vpa.spec.update_policy.update_mode == "Initial":
        return False
    old_vpa = api_state.loaded.find(VerticalPodAutoscaler, vpa.name, vpa.namespace)
    if (old_vpa and old_vpa.spec == vpa.spec) or not (pods := api_state.descendant_pods(key)):
        return False
    demand = replica_demand(api_state, key, resized_spec(pods[0].spec, vpa, limit_ranges_in(api_state, key.namespace)))
    return demand.replicas > replicas or bool(demand.unknown_loads)


@runs_on(SettledCluster)
def replicas_of_new_hpas(settled: SettledCluster) -> Iterator[Finding]:
    """Report a workload's first autoscaler if its replicas do not fit. Without a status, only samples show them."""
    result = settled.result
    if not (result.session.samples and (result.spec.manifests or result.spec.changes)):
        return
    loaded = result.api_state.loaded
    autoscaled = bounds_by_target([*loaded.all(HorizontalPodAutoscaler), *loaded.all(ScaledObject)])
    for key, bounds in replica_bounds_by_workload(result.api_state).items():
        if key in autoscaled or bounds.paused or not bounds.scales_out:
            continue
        if finding := _unfitting_replicas(key, bounds, result):
            yield finding


def _unfitting_replicas(key: WorkloadKey, bounds: ReplicaBounds, result: SimulationResult) -> Finding | None:
    source = bounds.source
    noun, hpa = ("ScaledObject", resource_hpa(source)) if isinstance(source, ScaledObject) else ("HPA", source)
    workload = scale_target(result.api_state, key)
    samples = [pod.sample for pod in sampled_pods(result.session, key)]
    pods = result.api_state.descendant_pods(key)
    replicas = (workload and replica_count(workload)) or 0
    if not (hpa and workload and replicas and samples and pods):
        return None
    desired = min(replicas_for_usage(hpa, samples, pods[-1].spec, replicas), bounds.maximum)
    if desired <= replicas or replicas_fit(result.simulator, [(workload, desired)]):
        return None
    return HPA_LOAD_UNKNOWN.finding(
        f"the new {noun} may scale {title_of(key)} from {replicas} to {desired} replicas, and not all would fit",
        [key],
        evidence=[f"Its pods use more than the {noun}'s target ({sampled_at(min(each.time for each in samples))})."],
        next_step=f"Raise the target or lower the maximum of the {noun}, or make room for those replicas",
    )
