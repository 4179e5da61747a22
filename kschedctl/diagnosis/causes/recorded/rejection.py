"""The cause of a pending pod as kube-scheduler recorded it, for an input that is too incomplete to simulate.

A message such as `0/4 nodes are available: 1 node(s) had untolerated taint(s), 3 Insufficient cpu` gives each node's
first failure. The nodes that passed the most filters came closest, so their reason leads: here, the cpu request.
What the pod's own namespace proves comes before that rule; see `evidence.py`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.fit_error import without_post_filter
from kschedctl.control_plane.scheduler.framework.recorded_message import parse_message
from kschedctl.control_plane.scheduler.framework.rejection_cause import POD_CONFLICTS, SHORTAGES, CauseCode
from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set import pinned_node
from kschedctl.diagnosis.causes.base import BlockCause, Remark, named
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.diagnosis.causes.recorded.claims import missing_claim_wording, unbound_claim_wording
from kschedctl.diagnosis.causes.recorded.evidence import (
    conflicts,
    neighbors_of,
    ready_old_pods,
    template_edits,
    unmet_affinity,
    with_bound_volumes,
)
from kschedctl.diagnosis.causes.recorded.reason_kinds import REASON_KINDS, UNFAMILIAR_REASON, ReasonKind
from kschedctl.diagnosis.causes.recorded.spread import with_taint_policy
from kschedctl.diagnosis.causes.stages.quota_demand import max_unavailable_pods
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import host_ports, pod_requests
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.objects.text.units import format_quantity
from kschedctl.simulation.recorded.records import SCALE_UP_REASONS, SILENT_GRACE, Records
from kschedctl.sources.recorded.evidence import bounded
from kschedctl.whatif.changes.losses import with_price_of_restart
from kschedctl.whatif.changes.object_changes import StrategicPatch

_UNBOUND_CLAIMS: Final = "pod has unbound immediate PersistentVolumeClaims"
_SELECTIONS: Final = (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)
_TAINTED: Final = (CauseCode.UNTOLERATED_TAINT, CauseCode.CORDONED)


class RecordedRejection(BlockCause, frozen=True, kw_only=True):
    """Why kube-scheduler rejects a pod, going by its `message` alone."""

    message: str
    wording: Wording

    def text(self) -> str:
        """See `BlockCause.text`."""
        return self.wording.reason

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield from (Remark("Recorded", fact) for fact in self.wording.evidence)
        message = bounded(without_post_filter(self.message)).rstrip(". ")
        yield Remark("Recorded", f"kube-scheduler recorded: {message}")

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return self.wording.advice

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return list(self.wording.commands)


class _CountedReason(NamedTuple):
    """One entry of a message, such as `3 Insufficient cpu`."""

    kind: ReasonKind
    text: str
    node_count: int


def recorded_rejection(pod: Pod, message: str, records: Records, *, has_all_pods: bool = False) -> RecordedRejection:
    """Explain kube-scheduler's message about a pod with what the pod's own namespace shows.

    `has_all_pods` says that the input is known to have every pod of that namespace, as a snapshot does.
    """
    parsed = parse_message(message)
    if not (parsed.nodes and parsed.reasons):
        # The scheduler rejected the pod before it tried any node.
        return _claim_rejection(pod, message, records) or _unfamiliar_rejection(pod, message)
    reasons = [_CountedReason(_kind_of(text), text, count) for text, count in parsed.reasons.items()]
    if _only_node(pod):  # All other nodes fail the affinity that ties the pod to its own.
        reasons = [reason for reason in reasons if reason.kind.code not in _SELECTIONS] or reasons
    can_check_affinity = has_all_pods or _dump_can_explain_affinity(reasons, pod, records)
    if can_check_affinity and (unmet := unmet_affinity(pod, records.store)):
        # This rules out every node, so neither another reason nor a new node matters yet.
        edits = islice(template_edits(CauseCode.POD_AFFINITY, "", pod, records.store), 1)
        unmet = replace(unmet, evidence=(*unmet.evidence, *edits))
        return RecordedRejection(
            code=CauseCode.POD_AFFINITY, field="spec.affinity.podAffinity", message=message, wording=unmet
        )
    evidence = {reason: _namespace_evidence(reason, pod, records) for reason in reasons}
    leading_reasons = _with_proven_first(_leading_reasons(reasons), [reason for reason in reasons if evidence[reason]])
    main = leading_reasons[0]
    clauses = [_reason_clause(reason, pod, parsed.nodes, is_first=reason is main) for reason in leading_reasons]
    wording = Wording(", and ".join(clauses), evidence[main], _advice(main, reasons, pod, records))
    if _spread_needs_tainted_nodes(reasons):
        wording = with_taint_policy(wording, pod, records.store)
    if main.kind.code in POD_CONFLICTS:
        wording = _with_rollout_advice(wording, pod, main.node_count, records)
    if not _only_node(pod) and any(reason.kind.code == CauseCode.VOLUME_TOPOLOGY for reason in leading_reasons):
        wording = with_bound_volumes(wording, main.kind.code, pod, records.store)
    wording = _with_cluster_response(wording, pod, records)
    cause = RecordedRejection(code=main.kind.code, field=main.kind.field, message=message, wording=wording)
    if main.kind.code == CauseCode.NODE_SELECTOR and not pod.spec.node_selector:
        # kube-scheduler has one text for both a nodeSelector and a node affinity.
        return replace(cause, code=CauseCode.NODE_AFFINITY, field="spec.affinity.nodeAffinity")
    return cause


def _dump_can_explain_affinity(reasons: Sequence[_CountedReason], pod: Pod, records: Records) -> bool:
    """Return whether the scheduler blames the pod affinity, and the input has more than the pod's own workload."""
    if all(reason.kind.code != CauseCode.POD_AFFINITY for reason in reasons):
        return False
    store = records.store
    return any(store.workload_of(other) != store.workload_of(pod) for other in neighbors_of(pod, store))


def _namespace_evidence(reason: _CountedReason, pod: Pod, records: Records) -> tuple[str, ...]:
    """Return the first conflict with another pod and the first template edit that explain a reason, if any do."""
    code = reason.kind.code
    resource = reason.text.removeprefix(reason.kind.prefix)
    first_conflict = islice(conflicts(code, pod, records.store), 1)
    first_edit = islice(template_edits(code, resource, pod, records.store), 1)
    return (*first_conflict, *first_edit)


def _with_proven_first(leading: list[_CountedReason], proven: Sequence[_CountedReason]) -> list[_CountedReason]:
    """Lead with a reason that the namespace explains, unless it rules out fewer nodes than the one that leads now."""
    widest = max(proven, key=lambda reason: reason.node_count, default=None)
    if widest is None or leading[0] in proven or widest.node_count < leading[0].node_count:
        return leading
    return [widest, leading[0]]


def _spread_needs_tainted_nodes(reasons: Sequence[_CountedReason]) -> bool:
    """Return whether the emptiest domain of a spread seems to have only tainted or cordoned nodes.

    A node with another obstacle, such as too little cpu, may be in that domain, which would then count in any case.
    """
    codes = {reason.kind.code for reason in reasons}
    uncounted = (CauseCode.NODE_SELECTOR, CauseCode.SPREAD_LABEL)
    return not codes.isdisjoint(_TAINTED) and codes.difference(_TAINTED, uncounted) == {CauseCode.SPREAD_SKEW}


def _advice(main: _CountedReason, reasons: Sequence[_CountedReason], pod: Pod, records: Records) -> str:
    """Return the next step for `main`, the first reason of the headline."""
    codes = {reason.kind.code for reason in reasons}
    values = _template_values(pod, main)
    is_device_shortage = main.kind.code == CauseCode.INSUFFICIENT_RESOURCE and "/" in main.text
    if node := _only_node(pod):
        template = main.kind.pinned_advice or main.kind.advice
        if is_device_shortage:
            template = "Ask an administrator whether {node} has {request} {rest} that can be freed"
        return template.format(owner=records.store.workload_of(pod).full_name, node=node, **values)
    if is_device_shortage:
        # A request for a device cannot be lowered by a fraction, and nodes with devices are usually tainted.
        advice = f"Ask an administrator for a node with {values['request']} {values['rest']} free"
        if CauseCode.UNTOLERATED_TAINT in codes and not _has_scheduled_replica(pod, records):
            advice += ", and whether it needs a toleration"
    else:
        advice = main.kind.advice.format(owner=records.store.workload_of(pod).full_name, **values)
    if main.kind.code in SHORTAGES and CauseCode.NODE_SELECTOR in codes:
        advice += f". The node must match the pod's {' and '.join(_node_selections(pod))}"
    if main.kind.code == CauseCode.NODE_SELECTOR and CauseCode.UNTOLERATED_TAINT in codes:
        # Taints are checked first, so the message does not show whether the tainted nodes match the selector.
        advice += ". If a tainted node matches, the pod needs its toleration"
    return advice


def _only_node(pod: Pod) -> str:
    """Return the node of a DaemonSet's pod, or an empty string for any other pod."""
    return pinned_node(pod) if is_daemon_set_pod(pod) else ""


def _has_scheduled_replica(pod: Pod, records: Records) -> bool:
    """Return whether another pod of the same controller has a node."""
    owner = pod.metadata.controller
    scheduled = (other for other in neighbors_of(pod, records.store) if other.spec.node_name)
    return owner is not None and any(other.metadata.controller == owner for other in scheduled)


def _kind_of(text: str) -> ReasonKind:
    """Return the kind whose prefix begins the text of a reason. If several prefixes do, the longest counts."""
    matches = [kind for kind in REASON_KINDS if text.startswith(kind.prefix)]
    return max(matches, key=lambda kind: len(kind.prefix), default=UNFAMILIAR_REASON)


def _leading_reasons(reasons: Sequence[_CountedReason]) -> list[_CountedReason]:
    """Return the one or two reasons for the headline, the one to act on first."""
    filter_order = [*REASON_KINDS, UNFAMILIAR_REASON]
    latest_filter_first = sorted(reasons, key=lambda reason: (-filter_order.index(reason.kind), -reason.node_count))
    closest, *others = latest_filter_first
    obstacles = [reason for reason in others if not reason.kind.is_routine]
    if not closest.kind.points_elsewhere:
        # Alone, "1 of 5 nodes is full" sounds as if four were fine. A few tainted nodes need no mention.
        limits = [
            reason for reason in others if reason.kind.points_elsewhere or reason.node_count > closest.node_count
        ]
        return [closest, *(obstacles or limits)[:1]]
    # The pod belongs on other nodes, such as those in its volume's zone, so what rejects it there is the cause.
    return [obstacles[0], closest] if obstacles else latest_filter_first[:2]


def _reason_clause(reason: _CountedReason, pod: Pod, total_nodes: int, *, is_first: bool) -> str:
    """Word a reason, as in `3 of 4 nodes are at the pod limit`. A second clause is shorter: `1 is cordoned`."""
    count = reason.node_count
    if not is_first:
        subject = f"{count:,}"
    elif count < total_nodes:
        subject = f"{count:,} of {total_nodes:,} nodes"
    else:
        subject = {1: "the only node", 2: "both nodes"}.get(total_nodes, f"all {total_nodes:,} nodes")
    if count == 1:
        verbs = {"are": "is", "have": "has", "fail": "fails"}
    else:
        verbs = {"are": "are", "have": "have", "fail": "fail"}
    predicate = reason.kind.predicate.format(**verbs, **_template_values(pod, reason))
    return f"{subject} {predicate}"


def _template_values(pod: Pod, reason: _CountedReason) -> dict[str, str]:
    """Return the pod's settings as text, for the placeholders in the templates of a `ReasonKind`.

    `rest` is what follows the kind's prefix, such as `cpu` in `Insufficient cpu`.
    """
    spec = pod.spec
    rest = bounded(reason.text.removeprefix(reason.kind.prefix))
    constraints = spec.topology_spread_constraints
    spread_keys = [rule.topology_key for rule in constraints if rule.when_unsatisfiable == "DoNotSchedule"]
    return {
        "rest": rest,
        "request": format_quantity(rest, pod_requests(spec).get(rest, 0)),
        "selection": " or ".join(_node_selections(pod)),
        "ports": format_names([str(port) for _, _, port in host_ports(spec)], 2),
        "claims": format_names(list(pvc_names(pod)), 2),
        "spread_keys": format_names(spread_keys, 2) or "the default keys",
    }


def _node_selections(pod: Pod) -> list[str]:
    """Name the settings with which a pod selects nodes."""
    labels = [f"{key}={value}" for key, value in (pod.spec.node_selector or {}).items()]
    selections = [f"nodeSelector {format_names(labels, 2)}"] if labels else []
    if required_node_affinity(pod.spec) is not None or not labels:
        selections.append("node affinity")
    return selections


def _with_rollout_advice(wording: Wording, pod: Pod, node_count: int, records: Records) -> Wording:
    """Blame the rollout if a Deployment's ready old pods run on as many nodes as reject the new pod.

    With one pod per node, the new pod then waits for an old pod to go, and the rollout waits for the new pod.
    """
    owner = records.store.workload_of(pod)
    workload = records.store.ownership.workload(owner)
    if workload is None or max_unavailable_pods(workload) > 0:
        return wording  # The strategy already lets an old pod stop first.
    old_nodes = {old_pod.spec.node_name for old_pod in ready_old_pods(pod, records.store)}
    if len(old_nodes) < node_count:
        return wording
    patch = '{"spec":{"strategy":{"rollingUpdate":{"maxUnavailable":1}}}}'
    advised = Wording(
        wording.reason,
        (f"its own old pods run on {plural(len(old_nodes), 'node')}, and the rollout keeps them until it is ready",),
        "Let the rollout remove an old pod first, if one replica may be down",
        (kubectl_command("patch", "deployment", owner.name, "-n", owner.namespace, "-p", patch),),
    )
    return with_price_of_restart(advised, records.store, owner, StrategicPatch(str(owner), json.loads(patch)))


def _with_cluster_response(wording: Wording, pod: Pod, records: Records) -> Wording:
    """Add what preemption, an autoscaler or a provisioner does about the pod. If help is under way, advise waiting."""
    watch_pod = kubectl_command("get", "pod", pod.name, "--watch", namespace=pod.namespace)
    if pod.status.nominated_node_name:
        preemption = f"it is preempting pods on {pod.status.nominated_node_name}"
        return Wording(wording.reason, (preemption,), "Wait until those pods are gone", (watch_pod,))
    latest_event = next(iter(records.of_unbound_pod(pod)), None)
    if latest_event is None:
        return wording
    evidence = (*wording.evidence, f"an Event says {latest_event.text}")
    is_scaling_up = latest_event.reason in SCALE_UP_REASONS and not records.is_older(SILENT_GRACE, latest_event.time)
    if is_scaling_up:
        return Wording(wording.reason, evidence, "Wait for the new node", (watch_pod,))
    return replace(wording, evidence=evidence)


def _claim_rejection(pod: Pod, message: str, records: Records) -> RecordedRejection | None:
    """Return the cause for the first missing or unbound PVC that the message is about, or None if there is none."""
    for name in pvc_names(pod):
        claim = records.store.find(PersistentVolumeClaim, name, pod.namespace)
        if f'persistentvolumeclaim "{name}" not found' in message:
            wording = missing_claim_wording(name, pod.namespace)
        elif claim is not None and claim.status.phase != "Bound" and _UNBOUND_CLAIMS in message:
            wording = unbound_claim_wording(claim, pod, records)
        else:
            continue
        cause = RecordedRejection(code=CauseCode.PVC_UNUSABLE, field="spec.volumes", message=message, wording=wording)
        return cause if claim is None else replace(cause, owner=named(claim), field="spec.storageClassName")
    return None


def _unfamiliar_rejection(pod: Pod, message: str) -> RecordedRejection:
    """Return a cause that only quotes a message which has no reasons per node, and refers the user to the Events."""
    reason = bounded(without_post_filter(message)).split("nodes are available: ", 1)[-1].rstrip(". ")
    describe = kubectl_command("describe", "pod", pod.name, namespace=pod.namespace)
    wording = Wording(reason, (), "Read the pod's Events", (describe,))
    return RecordedRejection(code=UNFAMILIAR_REASON.code, message=message, wording=wording)
