"""Causes that need the whole cluster: an old revision, a whole job, the order of a release, or what nodes lack."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from msgspec import Struct

from kschedctl.advice.costs import fix_cost
from kschedctl.advice.fix_context import index_workloads
from kschedctl.advice.fix_kinds import Risk
from kschedctl.advice.fix_step import FixStep, PodEviction, Reference
from kschedctl.advice.screen import Suggestion
from kschedctl.advice.verifier import Verification
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.units import format_distinct_amounts
from kschedctl.products.deploy_tools import Phase
from kschedctl.products.gang_kinds import GANG_KINDS
from kschedctl.reports.cause.deadlock import deadlock_cause
from kschedctl.reports.cause.diagnosis import main_reason, root_cause
from kschedctl.reports.cause.model import RootCause
from kschedctl.reports.cause.node_agents import agent_cause
from kschedctl.reports.cause.node_supply import domains_cause, storage_cause
from kschedctl.reports.explain.model import ReasonGroup
from kschedctl.reports.explain.rejection_reasons import NODE_EXCLUDING_CAUSES
from kschedctl.reports.model import NamedObject
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.release import ReleaseStep
from kschedctl.workloads.replica_sets import HASH_LABEL
from kschedctl.workloads.stateful_set import REVISION_LABEL, expand_stateful_set, pod_ordinal
from kschedctl.workloads.stateful_set_update import is_deleted_by_update, uses_on_delete_strategy


class OwnerCause(Struct, frozen=True):
    """A cause, and the candidates that replace those of the screen. None keeps them."""

    cause: RootCause
    fixes: list[Suggestion] | None = None


def owner_cause(
    session: Session,
    record: PodRecord,
    reasons: Sequence[ReasonGroup],
    *,
    later_steps: Iterable[ReleaseStep] = (),
    is_outdated: bool = False,
) -> OwnerCause | None:
    """Return the cause behind the `reasons` of an unschedulable pod, if it lies with the owner.

    `later_steps` of a release wait for the pod. `is_outdated` says that its template was just changed.
    """
    return (
        _applied_too_late(reasons, later_steps)
        or _old_revision(session, record, reasons, is_outdated=is_outdated)
        or _on_eligible_nodes(session, record, reasons)
        or _whole_job(session, record, reasons)
    )


def _on_eligible_nodes(session: Session, record: PodRecord, reasons: Sequence[ReasonGroup]) -> OwnerCause | None:
    """Trace the main reason if it alone rules out all nodes where the pod belongs."""
    if not reasons or is_daemon_set_pod(record.pod):
        return None
    cluster, spec, reason = session.cluster, record.pod.spec, main_reason(reasons)
    others = [each for each in reasons if each.cause != reason.cause and each.cause.code in NODE_EXCLUDING_CAUSES]
    excluded = {node for each in others for node in each.nodes}
    rejected = {node for each in reasons if each.cause.code == reason.cause.code for node in each.nodes}
    rows = [row for row, name in enumerate(cluster.nodes.names) if name not in excluded and cluster.present.mask[row]]
    nodes = [cluster.nodes.objects[row] for row in rows]
    if not nodes or not rejected.issuperset(node.name for node in nodes):
        return None
    cause = None
    match reason.cause.code:
        case CauseCode.STORAGE_CAPACITY:
            cause = storage_cause(cluster.objects, reason, nodes)
        case CauseCode.POD_ANTI_AFFINITY | CauseCode.SPREAD_MIN_DOMAINS if record.pod.source:
            for kind, namespace, name in index_workloads(session).owner_chain(record.pod.source):
                if kind == "Deployment" and (deployment := cluster.objects.find(Deployment, name, namespace)):
                    cause = domains_cause(deployment, spec, reason, nodes)
                elif kind == "StatefulSet" and (stateful_set := cluster.objects.find(StatefulSet, name, namespace)):
                    cause = domains_cause(stateful_set, spec, reason, nodes)
        case CauseCode.INSUFFICIENT_RESOURCE if not reason.too_large:
            if record.pod.metadata.owner_references and HASH_LABEL not in record.pod.labels:
                cause = deadlock_cause(cluster, record, reason.cause.key, rows, index_workloads(session).root_owner)
        case _:
            cause = agent_cause(cluster, spec, reason, nodes)
    return OwnerCause(cause) if cause else None


def _applied_too_late(reasons: Sequence[ReasonGroup], later_steps: Iterable[ReleaseStep]) -> OwnerCause | None:
    needed = {(reason.cause.kind, reason.cause.namespace, reason.cause.name) for reason in reasons}
    if all(reason.cause.code != CauseCode.PVC_UNUSABLE for reason in reasons):
        return None
    for step in later_steps:
        for obj in (obj for obj in step.objects if (type(obj).__name__, obj.namespace, obj.name) in needed):
            name, tool = f"{type(obj).__name__} {obj.name}", step.tool
            if tool.has_waves:
                when = f"in {tool.name} sync wave {step.wave} of a later step, which waits for this pod"
                next_step = f"Give {name} this pod's hook phase and a {tool.weights[0]} no later than its own"
            else:
                when = f"only after this {tool.name} hook has finished"
                next_step = (
                    f"Make {name} an earlier hook (the same {next(iter(tool.hooks))}, with a lower {tool.weights[0]})"
                )
                next_step += ", or run the hook after the install" if step.phase is Phase.MAIN else ""
            cause = RootCause(
                code="ReleaseOrder",
                summary="the release creates a PVC only after the pod that needs it",
                text=f"the pod needs {name}, but the release creates it {when}",
                next_step=next_step,
                object=NamedObject(kind=type(obj).__name__, namespace=obj.namespace, name=obj.name),
                field="metadata.annotations",
                decisive=True,
            )
            return OwnerCause(cause, [])
    return None


def _old_revision(
    session: Session, record: PodRecord, reasons: Sequence[ReasonGroup], *, is_outdated: bool
) -> OwnerCause | None:
    """Detect a pending StatefulSet pod that would fit with the current template ("forced rollback" upstream)."""
    pod, owner = record.pod, record.pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet" or pod.node_name:
        return None
    stateful_set, ordinal = session.cluster.objects.find(StatefulSet, owner.name, pod.namespace), pod_ordinal(pod.name)
    if stateful_set is None or (existing := session.find(pod.namespace, pod.name)) is None or existing.pod.node_name:
        return None
    is_current = pod.labels.get(REVISION_LABEL, "") == stateful_set.status.update_revision != "" and not is_outdated
    if is_current or not (uses_on_delete_strategy(stateful_set) or is_deleted_by_update(stateful_set, ordinal)):
        return None
    with evaluate_pod(session, expand_stateful_set(stateful_set, [ordinal]).pods[0]) as decision:
        node = decision.selected_node if isinstance(decision, Decision) else None
    if node is None or (symptom := root_cause(reasons)) is None:
        return None
    target = Reference("Pod", pod.namespace, pod.name)
    step = FixStep(
        "move",
        f"Delete pod {pod.full_name}" + " after applying the template" * is_outdated,
        (PodEviction(record.id, target, is_recreated=True),),
        note=f"it is recreated from the current template, and fits on {node}",
        risk=Risk.SAFE,
    )
    cause = RootCause(
        code="OldRevision",
        summary="a StatefulSet does not replace its pending pod of an old revision",
        text=f"{pod.name} is from an old revision of StatefulSet {owner.name}. The current template fits, but the "
        f"controller does not replace a pod that is not ready. With the old spec, {symptom.text}",
        next_step=step.text,
        object=NamedObject(kind="Pod", namespace=pod.namespace, name=pod.name),
        field=f"metadata.labels.{REVISION_LABEL}",
        decisive=True,
    )
    return OwnerCause(cause, [Suggestion((step,), fix_cost((step,)), Verification(node, (node,)), Risk.SAFE)])


def _whole_job(session: Session, record: PodRecord, reasons: Sequence[ReasonGroup]) -> OwnerCause | None:
    """Compare what all pods of a distributed job request with what its nodes have. Its own pods never finish first."""
    shortages = [reason for reason in reasons if reason.cause.code == CauseCode.INSUFFICIENT_RESOURCE]
    if not shortages or not record.pod.metadata.controller or not record.pod.source:
        return None
    if record.pod.metadata.controller.kind in ("StatefulSet", "DaemonSet") or HASH_LABEL in record.pod.labels:
        return None
    ownership, cluster = index_workloads(session), session.cluster
    job = ownership.root_owner(record.pod.source)
    if (row := next((row for row in GANG_KINDS if job.kind in row.kinds), None)) is None:
        return None
    if main_reason(reasons) not in shortages:
        return None
    members = {
        other.name: other
        for other in cluster.pods.records
        if other.namespace == job.namespace and other.pod.source and ownership.root_owner(other.pod.source) == job
    }
    excluded = {node for reason in reasons if reason.cause.code in NODE_EXCLUDING_CAUSES for node in reason.nodes}
    rows = [index for index, name in enumerate(cluster.nodes.names) if name not in excluded]
    for resource in sorted(
        (reason.cause.key for reason in shortages if not reason.too_large), key=lambda r: "/" not in r
    ):
        by_role, column = Counter[str](), cluster.resources.column(resource)
        # A member that runs on a node that this pod cannot use does not compete with it.
        rivals = [each for each in members.values() if cluster.pods.node[each.id] in (-1, *rows)]
        for member in rivals:
            role = (
                member.pod.labels.get(row.role_label)
                or ownership.owner_chain(member.pod.source or record.pod.source)[0].name
            )
            by_role[role.removeprefix(f"{job.name}-")] += member.pod_class.requests.get(resource, 0)
        held = sum(each.pod_class.requests.get(resource, 0) for each in rivals if cluster.pods.node[each.id] >= 0)
        if column is None or not held:
            continue
        free = (cluster.nodes.allocatable[rows, column] - cluster.usage.requested[rows, column]).clip(0)
        total, available = by_role.total(), held + int(free[cluster.present.mask[rows]].sum())
        if total > available:
            needs, has, missing, *amounts = format_distinct_amounts(
                resource, (total, available, total - available, *by_role.values())
            )
            roles = ", ".join(f"{role} {amount}" for role, amount in zip(by_role, amounts, strict=True))
            cause = RootCause(
                code="WholeJob",
                summary=f"a distributed job needs more {resource} than is available to it",
                text=f"{job.kind} {job.name} needs {needs} {resource} at once ({roles}), but only {has} are available "
                "to it. Its running pods wait for this one, so they free nothing",
                next_step=f"Lower the job's total by {missing}, from {needs} to {has} {resource}",
                object=NamedObject(kind=job.kind, namespace=job.namespace, name=job.name),
                decisive=True,
            )
            return OwnerCause(cause)
    return None
