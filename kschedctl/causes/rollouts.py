"""Old pods that keep a rollout from continuing: those that are in the way, and those that stay pending."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.base import BlockCause, FixOrder, Remark
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.naming import domain_noun, kubectl_command, listed
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.edits import ObjectPatch, PodEviction, Reference
from kschedctl.causes.steps.kinds import FixKind, Risk, StepLoss
from kschedctl.objects.apps import Deployment, ReplicaSet, StatefulSet
from kschedctl.objects.json_patch import add_op
from kschedctl.objects.phrases import plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod, remove_existing_pod
from kschedctl.workloads import Workload, WorkloadKey, replica_count
from kschedctl.workloads.replica_sets import expand_deployment, is_same_template
from kschedctl.workloads.revisions import superseding_deployment
from kschedctl.workloads.stateful_set import REVISION_LABEL, expand_stateful_set, pod_ordinal
from kschedctl.workloads.stateful_set_update import is_deleted_by_update, uses_on_delete_strategy

_MAX_SINGLE_TRIALS: Final = 3


class OldRevision(BlockCause, frozen=True, kw_only=True):
    """A pending StatefulSet pod would fit with the current template ("forced rollback" upstream).

    Attributes:
        pod: The pod.
        stateful_set: The name of its StatefulSet.
        node: Where its replacement fits.
        is_outdated: Whether the question changes the template.
        symptom: What stops the pod with its old spec.
    """

    code: str = "OldRevision"
    field: str = f"metadata.labels.{REVISION_LABEL}"
    is_decisive: bool = True
    fix_order: FixOrder = FixOrder.CANDIDATES_THEN_HINT
    pod: NamedObject
    stateful_set: str
    node: str
    is_outdated: bool
    symptom: BlockCause

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"pod {self.pod.name} is from an old revision, and StatefulSet {self.stateful_set} does not replace it"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield from islice(self.symptom.facts_after("with the old spec"), 1)
        yield Remark("NotReplaced", "the current template fits, but the controller waits for the old pod to be ready")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return "a StatefulSet does not replace its pending pod of an old revision"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return f"Delete pod {self.pod.namespace}/{self.pod.name}" + " after applying the template" * self.is_outdated

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return [kubectl_command("delete", "pod", self.pod.name, namespace=self.pod.namespace)]

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        note = f"it is recreated from the current template, and fits on {self.node}"
        eviction = PodEviction(None, Reference("Pod", self.pod.namespace or "", self.pod.name), is_recreated=True)
        yield CandidateStep(
            FixKind.MOVE, self.hint(), (eviction,), risk=Risk.SAFE, consequence=note, fits_on=self.node
        )


def old_revision(facts: PodFacts) -> OldRevision | None:
    """Detect a pending pod that its StatefulSet does not replace."""
    session = facts.session
    pod = facts.pod.pod
    owner = facts.pod.pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet" or pod.node_name:
        return None
    stateful_set = session.cluster.objects.find(StatefulSet, owner.name, pod.namespace)
    ordinal = pod_ordinal(pod.name)
    if stateful_set is None or (existing := session.find(pod.namespace, pod.name)) is None or existing.pod.node_name:
        return None
    is_current = pod.labels.get(REVISION_LABEL, "") == stateful_set.status.update_revision != ""
    is_updated = uses_on_delete_strategy(stateful_set) or is_deleted_by_update(stateful_set, ordinal)
    if (is_current and not facts.is_outdated) or not is_updated:
        return None
    if (node := _selected_node(session, expand_stateful_set(stateful_set, [ordinal]).pods[0])) is None:
        return None
    target = NamedObject(kind="Pod", namespace=pod.namespace, name=pod.name)
    return OldRevision(
        owner=target,
        pod=target,
        stateful_set=owner.name,
        node=node,
        is_outdated=facts.is_outdated,
        symptom=facts.symptom,
    )


def with_old_template(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Say that a Deployment's pod is from an old template, if the present one does not share its problem."""
    pod = facts.pod.pod.source
    deployment = superseding_deployment(pod, facts.ownership.workload) if pod else None
    if deployment is None or _selected_node(facts.session, expand_deployment(deployment, (), 1).pods[0]) is None:
        return cause
    status = kubectl_command("rollout", "status", f"deployment/{deployment.name}", namespace=deployment.namespace)
    remark = Remark(
        "OldTemplate",
        f"the pod is from an old template, and a pod from the present template of {deployment.full_name} fits",
        "Get the rollout to finish, which deletes this pod",
        commands=(status,),
    )
    return cause.with_remarks(remark)


class OldPods(Remark, frozen=True, kw_only=True):
    """The old `pods` of a `workload`, without which the new pod fits on `node`.

    The limits are those of a Deployment's strategy, as numbers of pods.
    """

    workload: WorkloadKey
    pods: list[str]
    node: str
    are_terminating: bool
    replicas: int | None
    max_surge: int | None
    max_unavailable: int | None


def with_old_pods(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Name the old-revision pods without which the pod fits, verified by scheduling it again."""
    if facts.main.too_large or facts.main.excludes_nodes or not (blocking := _in_the_way(facts)):
        return cause
    key, pods, node = blocking
    workload = facts.ownership.workload(key)
    names = sorted(record.name for record in pods)
    max_surge, max_unavailable = _surge_limits(workload)
    are_terminating = all(record.pod.is_terminating for record in pods)
    if facts.is_settled and (are_terminating or max_unavailable):
        return cause  # the rollout has removed what it may
    if max_unavailable and not are_terminating and _is_rollout_stuck(facts, key):
        return cause
    subject = f"old pods {listed(names, 2)} are" if pods[1:] else f"old pod {names[0]} is"
    old_pods = OldPods(
        "OldPods",
        f"the {'new' if max_surge == 0 else 'surge'} pod fits on {node} once {subject} gone",
        settings=(Setting(path="/spec/strategy"),),
        is_detail=True,
        workload=key,
        pods=names,
        node=node,
        are_terminating=are_terminating,
        replicas=None if workload is None else replica_count(workload),
        max_surge=max_surge,
        max_unavailable=max_unavailable,
    )
    strategy = _strategy_remark(old_pods, workload, is_simulated=_pod_exists(facts))
    if _outlasts_rollout(cause):
        return cause.with_remarks(old_pods, replace(strategy, text="", hint=""))
    return cause.with_remarks(_with_reason(strategy, old_pods, facts), old_pods)


def _pod_exists(facts: PodFacts) -> bool:
    return facts.session.find(facts.pod.namespace, facts.pod.name) is not None


def _is_rollout_stuck(facts: PodFacts, key: WorkloadKey) -> bool:
    """Return whether a simulation shows that the pod's rollout does not end.

    The rollout of an update was simulated before, and its pod meets old pods only if that got stuck.
    """
    from kschedctl.whatif.stalled_rollouts import rollout_ends  # slow to import

    return not rollout_ends(facts.session, key) if _pod_exists(facts) else facts.is_update


def _outlasts_rollout(cause: BlockCause) -> bool:
    """Return whether some replica would lack a node even without the old pods."""
    return any(remark.code in ("LastingShortage", "TooFewNodes") for remark in cause.details())


def _with_reason(remark: Remark, old: OldPods, facts: PodFacts) -> Remark:
    """Say in the headline what the old pods take from the new one."""
    cause = facts.main.cause
    if old.are_terminating:
        return replace(remark, reason=f"it waits for its old pod {old.pods[0]} to finish terminating")
    if cause.code in (CauseCode.POD_ANTI_AFFINITY, CauseCode.EXISTING_POD_ANTI_AFFINITY):
        noun = domain_noun(cause.key)
        reason = f"its anti-affinity allows one pod per {noun}, and its old pods leave no {noun} for a new one"
        return replace(remark, reason=reason, covers_symptom=True)
    if cause.code == CauseCode.HOST_PORT:
        reason = f"its old pods still use host port {cause.key}, which the new pod needs"
        return replace(remark, reason=reason, covers_symptom=True)
    if cause.code == CauseCode.INSUFFICIENT_RESOURCE:
        return replace(remark, reason=f"there is not enough {cause.key} to start a new pod while the old pods run")
    if cause.code == CauseCode.SPREAD_SKEW:
        return replace(
            remark, reason="its spread constraint also counts the old pods, which leaves no node for a new one"
        )
    if cause.code == CauseCode.VOLUME_IN_USE:
        return replace(
            remark, reason="its old pod still uses a volume that only one pod can mount", covers_symptom=True
        )
    return replace(remark, reason="a new pod fits only after an old pod is gone")


def _no_removal_text(workload: Workload | None) -> str:
    strategy = workload.spec.strategy if isinstance(workload, Deployment) else None
    written = strategy.rolling_update.max_unavailable if strategy and strategy.rolling_update else None
    value = "0" if written in (0, "0%") else f"{written or '25%'} and rounds down to 0"
    return f"the rollout removes no old pod until a new one is ready, because maxUnavailable is {value}"


def _strategy_remark(old: OldPods, workload: Workload | None, *, is_simulated: bool) -> Remark:
    """Say what the workload's update strategy does about its old pods."""
    target = f"{old.workload.kind.lower()}/{old.workload.name}"
    watch = (kubectl_command("rollout", "status", target, namespace=old.workload.namespace),)
    if old.are_terminating:
        return Remark("Terminating", "", "Wait for the old pod to terminate", commands=watch)
    if old.max_unavailable:
        replicas = f"{old.max_unavailable} of {old.replicas} replicas"
        if not is_simulated:
            text = f"the rollout may remove {replicas} first, so this may be temporary"
            return Remark("Strategy", text, "Watch whether the rollout continues", commands=watch)
        text = f"the rollout removes {replicas} first, and then completes"
        return Remark("Strategy", text, "Wait for the rollout to finish", commands=watch)
    text = _no_removal_text(workload) if old.max_unavailable == 0 else ""
    if old.workload.kind == "Deployment" and len(old.pods) == 1:
        return Remark("Strategy", text)  # the search tries that strategy for every stuck Deployment
    step = CandidateStep(
        FixKind.ROLLOUT,
        f"Set maxSurge: 0 and maxUnavailable: {len(old.pods)}",
        (without_surge(Reference(*old.workload), len(old.pods)),),
        consequence=f"{plural(len(old.pods), 'pod')} fewer during rollouts",
        loss=StepLoss.OUTAGE if old.replicas is not None and old.replicas <= len(old.pods) else None,
        fits_on=old.node,
    )
    return Remark("Strategy", text, candidates=(step,))


def without_surge(workload: Reference, max_unavailable: int = 1) -> ObjectPatch:
    """Return the patch that makes a Deployment or DaemonSet delete old pods before it creates new ones."""
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": max_unavailable}}
    field = "updateStrategy" if workload.kind == "DaemonSet" else "strategy"
    return ObjectPatch(workload, (add_op(strategy, "spec", field),))


def _surge_limits(workload: Workload | None) -> tuple[int | None, int | None]:
    from kschedctl.simulation.controllers.deployment import resolve_fenceposts  # `explain` needs no other controller

    if not isinstance(workload, Deployment):
        return None, None
    replicas = replica_count(workload) or 0
    strategy = workload.spec.strategy
    return (0, replicas) if strategy and strategy.type == "Recreate" else resolve_fenceposts(workload, replicas)


def _in_the_way(facts: PodFacts) -> tuple[WorkloadKey, list[PodRecord], str] | None:
    """Return the workload, a small set of its old pods that is enough, and the node. Prefer terminating pods."""
    pod = facts.pod.pod.source
    if pod is None or (owner := pod.metadata.controller) is None or owner.kind not in ("ReplicaSet", "DaemonSet"):
        return None
    key = next(
        (owner for owner in facts.ownership.owner_chain(pod) if owner.kind in ("Deployment", "DaemonSet")), None
    )
    if key is None or not (pods := _old_pods(facts, pod, key)) or (node := node_without(facts, pods)) is None:
        return None
    on_node = [record for record in pods if record.pod.node_name == node]
    singles = ([record] for record in (on_node or pods)[:_MAX_SINGLE_TRIALS])
    for subset in ([record for record in pods if record.pod.is_terminating], *singles, on_node):
        if 0 < len(subset) < len(pods) and (other_node := node_without(facts, subset)) is not None:
            return key, subset, other_node
    return key, pods, node


def _revision(pod: Pod) -> tuple[str, str]:
    owner = pod.metadata.controller
    return owner.name if owner else "", pod.metadata.labels.get(REVISION_LABEL, "")


def _old_pods(facts: PodFacts, pod: Pod, key: WorkloadKey) -> list[PodRecord]:
    """List the workload's bound pods from earlier revisions than `pod`."""
    table = facts.session.cluster.pods
    ownership = facts.ownership
    groups = table.classes.groups.in_namespaces(pod.namespace.__eq__)
    siblings = [
        (record, _revision(source) != _revision(pod))
        for record in map(
            table.records.__getitem__, groups[table.classes.group[table.pod_class]].nonzero()[0].tolist()
        )
        if record is not facts.pod
        if (source := record.pod.source) is not None and key in ownership.owner_chain(source)
    ]
    if facts.is_extra_replica and all(differs for _, differs in siblings):
        return []  # the workload is not being rolled out
    others = [record for record, differs in siblings if differs and table.node[record.id] >= 0]
    workload = ownership.workload(key)
    replica_set = ownership.workload(ownership.owner_chain(pod)[0])
    if isinstance(workload, Deployment) and isinstance(replica_set, ReplicaSet):
        return others if is_same_template(workload.spec.template, replica_set.spec.template) else []
    created = pod.metadata.creation_timestamp
    return [record for record in others if not created or (record.pod.metadata.creation_timestamp or "") <= created]


def node_without(facts: PodFacts, records: Sequence[PodRecord]) -> str | None:
    """Return the node that the pod would get without some other pods."""
    with facts.session.cluster.fork():
        for record in records:
            remove_existing_pod(facts.session, record)
        return _selected_node(facts.session, facts.pod)


def _selected_node(session: Session, pod: Pod | PodRecord) -> str | None:
    with evaluate_pod(session, pod) as decision:
        return decision.selected_node if isinstance(decision, Decision) else None
