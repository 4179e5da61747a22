"""Verifies suggested fixes by editing the manifests as a user would and rerunning `explain` from scratch."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from typing import Any

import msgspec

from kschedctl.admission.invalid import Invalid
from kschedctl.advice.groups import GroupAdvice
from kschedctl.advice.json_patch import patched
from kschedctl.advice.measure import (
    Addition,
    Consequence,
    Departure,
    ObjectPatch,
    PodPatch,
    Reference,
    Replacement,
)
from kschedctl.advice.search import Suggestion
from kschedctl.objects.kinds import BY_GVK
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.written import with_written
from kschedctl.scheduling.decision import Outcome
from kschedctl.scheduling.effects import evict_and_retry
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.explain import judging

Data = dict[str, Any]


def changed(objects: Sequence[Data], pod: Data, suggestion: Suggestion) -> tuple[list[Data], Data]:
    """Return the manifests and the pod with a suggestion applied."""
    found, candidate = deepcopy(list(objects)), deepcopy(pod)
    for change in suggestion.changes:
        for edit in change.edits:
            match edit.edit if isinstance(edit, Consequence) else edit:
                case PodPatch(operations):
                    candidate = patched(candidate, operations)
                case ObjectPatch(target, operations):
                    at = next(i for i, obj in enumerate(found) if _is(obj, target))
                    found[at] = patched(found[at], operations)
                case Addition(added):
                    found = [obj for obj in found if not any(_is(obj, _reference(new)) for new in added)]
                    found += map(_written, added)
                case Replacement(made):
                    at = next(i for i, obj in enumerate(found) if _is(obj, _reference(made)))
                    found[at] = _written(made)
                case Departure(target=target):
                    gone = next(obj for obj in found if _is(obj, target))
                    found.remove(gone)
                    _release(found, gone)
    return found, candidate


def group_holds(
    objects: Sequence[Data], pods: Sequence[Data], advice: GroupAdvice, like: Session
) -> list[str]:
    """Apply each suggestion for the first pod's group, and describe those that do not work.

    Args:
        objects: The cluster.
        pods: The manifests of the pods being explained.
        advice: The advice for the first pod.
        like: A session with the scheduler to use.
    """
    alike = {pod.full_name for pod in advice.alike}
    broken = []
    first = next((pod for pod in pods if full_name(pod) in alike), pods[0])
    for one in advice.found:
        found, _ = changed(objects, first, one)
        asked = [changed(objects, pod, one)[1] if full_name(pod) in alike else pod for pod in pods]
        session = _session([typed(obj) for obj in found], like)
        made = [with_written(msgspec.convert(pod, Pod), pod) for pod in asked]
        with judging(session, made[0], made) as decision:
            group = None if isinstance(decision, Invalid) else decision.group
        placed = group is not None and group.outcome in ("Scheduled", "WaitingForPreemption")
        node = group.node_of(full_name(pods[0])) if group is not None and placed else None
        if node != one.proof.node:
            broken.append(f"{one.text}: {node}, not {one.proof.node}")
    return broken


def full_name(pod: Data) -> str:
    """Return `namespace/name` for a pod manifest."""
    return f"{pod['metadata'].get('namespace') or 'default'}/{pod['metadata']['name']}"


def _session(objects: Sequence[Any], like: Session, **more: Any) -> Session:
    return Session(
        objects,
        like.scheduler.configuration,
        like.scheduler.options,
        missing_classes_refuse=like.admission.context.missing_classes_refuse,
        looked_at=like.cluster.looked_at,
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
    space, name = pod["metadata"].get("namespace") or "default", pod["metadata"]["name"]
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
    return with_written(msgspec.convert(data, BY_GVK[data["apiVersion"], data["kind"]].type), data)


def explained(objects: Sequence[Data], pod: Data, like: Session, **more: Any) -> str | None:
    """Return the node that the pod is scheduled on, with preemption if needed, or None."""
    session = _session([typed(obj) for obj in objects], like, **more)
    candidate: Pod = msgspec.convert(pod, Pod)
    with judging(session, with_written(candidate, pod)) as found:
        if isinstance(found, Invalid):
            return None
        if (
            found.outcome is Outcome.UNSCHEDULABLE
            and found.preemption
            and found.preemption.nominated is not None
        ):
            return evict_and_retry(session.scheduler, found).selected_node
        return found.selected_node


def holds(objects: Sequence[Data], pod: Data, suggestion: Suggestion, like: Session) -> bool:
    """Check that applying the suggestion schedules the pod on the predicted node."""
    return explained(*changed(objects, pod, suggestion), like) == suggestion.proof.node
