"""Verifies suggested fixes by editing the manifests as a user would and rerunning `explain` from scratch."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from typing import Any

import msgspec

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cycle.apply_decision import evict_and_retry
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.group_candidates import GroupAdvice
from kschedctl.diagnosis.advice.question import PodToFix
from kschedctl.diagnosis.advice.search_limits import FULL_LIMITS
from kschedctl.diagnosis.causes.steps.candidate import node_additions
from kschedctl.diagnosis.causes.steps.edits import (
    ControllerEffect,
    ObjectCreation,
    ObjectPatch,
    ObjectReplacement,
    PodEviction,
    PodPatch,
    Reference,
)
from kschedctl.errors import Place
from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.patches.json_patch import apply_patch
from kschedctl.objects.pod import Pod
from kschedctl.operations.shared.fixes.blocked_pods import CandidateFinder
from kschedctl.operations.shared.fixes.pod_questions import fixes_for_one_cycle
from kschedctl.reports.fixes.build import fix_report
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.object_changes import reference_key
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod

Data = dict[str, Any]


def one_pod_fixes(pod_trials, target, definitions) -> list[Fix]:
    """Return tested candidates as fixes."""
    blocked = PodToFix(Pod(), reference_key(target.target.path), target, group_fixes=list(pod_trials))
    return fixes_for_one_cycle(blocked, CandidateFinder(definitions, limits=FULL_LIMITS))


def apply_fix(objects: Sequence[Data], pod: Data, fix: Fix) -> tuple[list[Data], Data]:
    """Return the manifests and the pod with a fix applied."""
    result = deepcopy(list(objects))
    candidate = deepcopy(pod)
    for change in fix.steps:
        for edit in change.edits:
            match edit.edit if isinstance(edit, ControllerEffect) else edit:
                case PodPatch(operations):
                    candidate = apply_patch(candidate, operations)
                case ObjectPatch(target, operations):
                    at = next(i for i, obj in enumerate(result) if _is(obj, target))
                    result[at] = apply_patch(result[at], operations)
                case ObjectCreation(added):
                    result = [obj for obj in result if not any(_is(obj, _reference(new)) for new in added)]
                    result += map(_written, added)
                case ObjectReplacement(made):
                    at = next(i for i, obj in enumerate(result) if _is(obj, _reference(made)))
                    result[at] = _written(made)
                case PodEviction(target=target):
                    gone = next(obj for obj in result if _is(obj, target))
                    result.remove(gone)
                    _release(result, gone)
    for addition in node_additions(fix.steps):
        state = ApiState(list(map(typed, result)))
        existing = list(state.objects)
        addition.apply(state)
        result += (_written(obj) for obj in state.objects if obj not in existing)
    return result, candidate


def failing_group_fixes(
    objects: Sequence[Data], pods: Sequence[Data], advice: GroupAdvice, like: Session
) -> list[str]:
    """Apply each fix for the first pod's group, and describe those that do not work.

    Args:
        objects: The cluster.
        pods: The manifests of the pods being explained.
        advice: The advice for the first pod.
        like: A session with the scheduler to use.
    """
    equivalent = {pod.full_name for pod in advice.equivalent_pods}
    broken = []
    first = next((pod for pod in pods if full_name(pod) in equivalent), pods[0])
    for fix in advice.fixes:
        result, _ = apply_fix(objects, first, fix)
        asked = [apply_fix(objects, pod, fix)[1] if full_name(pod) in equivalent else pod for pod in pods]
        session = _session([typed(obj) for obj in result], like)
        made = [with_manifest(msgspec.convert(pod, Pod), pod) for pod in asked]
        with evaluate_pod(session, made[0], made) as decision:
            group = None if isinstance(decision, AdmissionRejection) else decision.group
        placed = group is not None and group.outcome in ("Scheduled", "WaitingForPreemption")
        node = group.member_node(full_name(pods[0])) if group is not None and placed else None
        if node != fix.verification.node:
            broken.append(f"{fix.text}: {node}, not {fix.verification.node}")
    return broken


def full_name(pod: Data) -> str:
    """Return `namespace/name` for a pod manifest."""
    return f"{pod['metadata'].get('namespace') or 'default'}/{pod['metadata']['name']}"


def _session(objects: Sequence[Any], like: Session, **more: Any) -> Session:
    return Session(
        objects,
        like.scheduler.configuration,
        like.scheduler.options,
        reject_missing_classes=like.admission.context.missing_classes_refuse,
        snapshot_time=like.cluster.looked_at,
        **more,
    )


def _written(obj: TopLevel) -> Data:
    data: Data = msgspec.json.decode(msgspec.json.encode(obj))
    return data


def _reference(obj: TopLevel) -> Reference:
    return Reference(obj.kind, obj.metadata.namespace, obj.name)


def _is(obj: Data, target: Reference) -> bool:
    metadata = obj["metadata"]
    space = metadata.get("namespace") or "default"
    return obj["kind"] == target.kind and metadata["name"] == target.name and target.namespace in ("", space)


def _release(objects: list[Data], pod: Data) -> None:
    """Release a deleted pod's ResourceClaims, as the ResourceClaim controller does."""
    space = pod["metadata"].get("namespace") or "default"
    name = pod["metadata"]["name"]
    uid = pod["metadata"].get("uid") or f"{space}/{name}"
    for claim in objects:
        status = claim.get("status") or {}
        users = status.get("reservedFor") or []
        left = [user for user in users if user.get("uid") != uid]
        if claim["kind"] == "ResourceClaim" and len(left) < len(users):
            status["reservedFor"] = left
            if not left:
                status.pop("allocation", None)


def typed(data: Data) -> Any:
    """Convert a manifest to a typed object that retains the original manifest."""
    return with_manifest(msgspec.convert(data, KIND_BY_GVK[data["apiVersion"], data["kind"]].type), data)


def selected_node(objects: Sequence[Data], pod: Data, like: Session, **more: Any) -> str | None:
    """Return the node that the pod is scheduled on, with preemption if needed, or None."""
    session = _session([typed(obj) for obj in objects], like, **more)
    candidate: Pod = msgspec.convert(pod, Pod)
    with evaluate_pod(session, with_manifest(candidate, pod)) as result:
        if isinstance(result, AdmissionRejection):
            return None
        if result.outcome is Outcome.UNSCHEDULABLE and result.preemption and result.preemption.nominated is not None:
            return evict_and_retry(session.scheduler, result).selected_node
        return result.selected_node


def fix_works(objects: Sequence[Data], pod: Data, fix: Fix, like: Session) -> bool:
    """Check that applying the fix schedules the pod on the predicted node."""
    return selected_node(*apply_fix(objects, pod, fix), like) == fix.verification.node


def find_pod_fixes(session, pod, decision, **options):
    """Return the candidates behind the fixes that the search finds for one scheduling cycle."""
    cluster = session.cluster
    pods = (record.pod.source for record in session.loaded_pods)
    store = Store([*cluster.nodes.objects, *cluster.objects, *filter(None, pods)])
    candidates = CandidateFinder(Definitions(ManifestSet(), store), **options)
    fixes = fixes_for_one_cycle(candidates.for_pod(session, pod, decision, None), candidates)
    return [fix.steps[0].origin for fix in fixes]


def fix_commands(fix, target, objects=()):
    """Return the commands of a fix for a pod that is defined in the cluster, or in the target's file."""
    pod = Pod(metadata=ObjectMeta(name=target.target.name, namespace=target.target.namespace))
    release = ManifestSet((pod,), (Place(target.file),)) if target.file else ManifestSet()
    (defined,) = one_pod_fixes([fix], target, Definitions(release, Store(objects)))
    return fix_report(defined).steps[0].commands
