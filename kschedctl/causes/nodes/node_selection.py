"""Selectors, affinities and taints that keep a pod off nodes, and the nodes that nearly suit it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from textwrap import shorten
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.causes.base import ComparisonCause, Remark
from kschedctl.causes.facts import FailedAttempt, Origin, is_movable
from kschedctl.causes.inherited import inherited_field
from kschedctl.causes.naming import (
    USABLE,
    NamedNodes,
    alternatives,
    found_label,
    kubectl_command,
    requirement_text,
    title,
)
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.causes.reasons import only_rejected_by
from kschedctl.causes.rejection import FilterRejection
from kschedctl.causes.steps.candidate import patch_candidate
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.core import Namespace
from kschedctl.objects.json_patch import add_with_parents, pointer, to_document
from kschedctl.objects.meta import NodeSelector
from kschedctl.objects.node import Taint
from kschedctl.objects.phrases import nodes_phrase, plural
from kschedctl.objects.pod_requests import pod_requests
from kschedctl.objects.report_object import NamedObject
from kschedctl.objects.similar_names import closest_name
from kschedctl.objects.taint_roles import is_status_taint, is_system_taint
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import HOSTNAME, NOT_READY_TAINT, ZONE
from kschedctl.products.accelerators import names_accelerator
from kschedctl.scheduler.cache.mutation.platform_admission import platform_with_default_label
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.simulation.network_plugins import NETWORK_FAULT
from kschedctl.whatif.node_planning.shared_faults import shared_faults
from kschedctl.whatif.own_nodes import SELECTING_CAUSES
from kschedctl.workloads.replacement_pods import controller_template_spec

_PINNED_HINT: Final = "Unless the pod needs that node's data or hardware, select a label that several nodes have"
"""The reason that the kubelet passes on from the container runtime in its Ready condition."""
_SELECTOR_OFF: Final = "That turns the default selector off for all its new pods"
_MAX_QUOTE_LENGTH: Final = 200
_NODE_CHECKS: Final = (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY, CauseCode.UNTOLERATED_TAINT)
_HIDE_MISLABELING: Final = frozenset(
    {FixKind.NEW_NODE, FixKind.REQUEST, FixKind.SCALE_DOWN, FixKind.SELECTOR_DROP, FixKind.PRIORITY, FixKind.UNCORDON}
)


def selector_origin(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the RuntimeClass, platform or template that sets a nodeSelector."""
    label = f"{cause.key}={(pod.spec.node_selector or {}).get(cause.key, '')}"
    selector = f"nodeSelector {label}"
    inherited = inherited_field(pointer("spec", "nodeSelector", cause.key), pod.spec, pod.namespace, objects)
    if inherited and (runtime_class := inherited.source.object):
        name = title(runtime_class)
        hint = f"Add nodes that run {name} and have its label, or use another runtimeClassName"
        yield Origin(
            f"{selector} of {name}",
            runtime_class,
            "scheduling.nodeSelector",
            hint,
            demand=f"its {name} selects {label}",
            scope=f"with {label}",
        )
    yield from _default_selector(cause.key, label, pod, objects)
    hint = _PINNED_HINT if cause.key == HOSTNAME else ""
    yield Origin(selector, hint=hint, demand=f"its nodeSelector asks for {label}", scope=f"with {label}")


def _default_selector(key: str, label: str, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the platform's default node selector, if neither the template nor the namespace asks for the label."""
    platform = platform_with_default_label(key, (pod.spec.node_selector or {}).get(key, ""), objects)
    if platform is None or pod.source is None:
        return
    written = controller_template_spec(pod.source, objects.find) or pod.source.spec
    namespace = objects.find(Namespace, pod.namespace)
    annotation = platform.selector_annotation
    if key in (written.node_selector or {}) or (namespace and annotation in namespace.metadata.annotations):
        return
    owner = NamedObject(kind="Namespace", name=pod.namespace)
    instruction = f'Annotate namespace {pod.namespace} with {annotation}=""'
    remark = Remark("DefaultSelector", f"the selector {label} comes from {platform.default_selector_setting}")
    if pod.metadata.creation_timestamp:
        instruction += ", and delete the pending pods"
    yield Origin(
        f"nodeSelector {label}",
        owner,
        "metadata.annotations",
        f"{instruction}. {_SELECTOR_OFF}",
        (remark,),
        demand=f"the cluster's default node selector adds {label}",
        commands=(kubectl_command("annotate", "namespace", pod.namespace, f"{annotation}="),),
    )


def default_selector_override(attempt: FailedAttempt) -> Iterator[Remark]:
    """Offer to turn a platform's default node selector off for the pod's namespace."""
    objects = attempt.cluster.objects
    for cause, origin in attempt.origins.by_cause.items():
        if origin.owner is None or origin.owner.kind != "Namespace" or attempt.main.cause.code not in SELECTING_CAUSES:
            continue
        platform = platform_with_default_label(cause.key, (attempt.spec.node_selector or {})[cause.key], objects)
        if platform and (namespace := objects.find(Namespace, origin.owner.name)):
            annotation = platform.selector_annotation
            operation = add_with_parents(to_document(namespace), "", "metadata", "annotations", annotation)
            text = f'Annotate namespace {namespace.name} with {annotation}=""'
            step = patch_candidate(FixKind.SETTING, text, origin.owner, operation, f"{_SELECTOR_OFF}.")
            yield Remark("DefaultSelector", "", candidates=(step,))
            return


def affinity_origin(cause: Cause, pod: AdmittedPod, _: ObjectStore) -> Iterator[Origin]:
    """Yield the node affinity's requirements on the key that fails."""
    if pod.spec.affinity and pod.spec.affinity.node_affinity:
        required = pod.spec.affinity.node_affinity.required
        terms = terms_text(required, cause.key) or terms_text(required)
        yield Origin(
            f"node affinity {terms}".strip(),
            hint=_PINNED_HINT if cause.key == HOSTNAME else "",
            demand=f"its node affinity asks for {terms}" if terms else "its node affinity has an empty term",
            scope=f"{'in' if cause.key == ZONE else 'with'} {terms}" if terms else "",
        )


def taint_origin(cause: Cause, pod: AdmittedPod, _: ObjectStore) -> Iterator[Origin]:
    """Yield what a taint is for, if it is named after an accelerator."""
    key = cause.key
    if "/" in key and not key.startswith("node") and names_accelerator(key) and key not in pod_requests(pod.spec):
        text = f"that taint reserves nodes for pods that request {key}, and this one does not"
        hint = "Let the pod select other nodes, or add some. Tolerate the taint only if it must run beside those pods"
        yield Origin(remarks=(Remark("ReservedNodes", text),), hint=hint)


def terms_text(selector: NodeSelector | None, key: str = "") -> str:
    """Describe a node selector, or only its requirements on `key`."""
    terms = [
        " and ".join(
            requirement_text(requirement.key, requirement.operator, requirement.values)
            for requirement in (*term.match_expressions, *term.match_fields)
            if key in ("", requirement.key)
        )
        for term in (selector.node_selector_terms if selector else ())
    ]
    return " or ".join(list(dict.fromkeys(filter(None, terms)))[:3])


class WrongEffect(ComparisonCause, frozen=True, kw_only=True):
    """A toleration names a taint but not its effect, and nothing else keeps the pod off those nodes."""

    code: str = CauseCode.UNTOLERATED_TAINT
    field: str = "spec.tolerations"
    is_decisive: bool = True
    effect: str
    taint: Taint
    nodes: list[str]

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"its toleration for {self.taint.key} has effect {self.effect}, but the taint has {self.taint.effect}"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield Remark("IdleNodes", f"only the taint {self.taint} keeps it off {NamedNodes(self.nodes)}")

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return f"Set the effect of the toleration for {self.taint.key} to {self.taint.effect}"


def wrong_effect(attempt: FailedAttempt) -> WrongEffect | None:
    """Detect a toleration with the wrong effect."""
    tolerations = attempt.decision.pod.pod.spec.tolerations
    for reason in (reason for reason in attempt.reasons if reason.cause.code == CauseCode.UNTOLERATED_TAINT):
        key = reason.cause.key
        own = [toleration for toleration in tolerations if toleration.key == key and toleration.effect]
        if not own or _is_never_spare(reason):
            continue
        corrected = [*tolerations, *(replace(toleration, effect="") for toleration in own)]
        nodes = map(attempt.node, only_rejected_by(reason, attempt.reasons))
        taints = {node.name: [taint for taint in node.spec.taints if taint.is_hard] for node in nodes}
        names = [name for name, hard in taints.items() if hard and all(map(partial(is_tolerated, corrected), hard))]
        if names:
            taint = max(taints[names[0]], key=lambda taint: taint.key == key)
            after_hint = attempt.origins.after_template_change
            return WrongEffect(effect=own[0].effect, taint=taint, nodes=names, after_hint=after_hint)
    return None


def with_open_zones(origin: Origin, attempt: FailedAttempt) -> Origin:
    """Add the zones that no taint or cordon closes to a pod that selects another."""
    if attempt.main.cause.code not in SELECTING_CAUSES or attempt.main.cause.key != ZONE:
        return origin
    closing = (CauseCode.UNTOLERATED_TAINT, CauseCode.CORDONED)
    closed = {node for reason in attempt.reasons if reason.cause.code in closing for node in reason.nodes}
    zones = {attempt.node(node).metadata.labels.get(ZONE, "") for node in attempt.nodes if node not in closed}
    return replace(origin, zones=tuple(sorted(zones - {""})))


def shared_fault(attempt: FailedAttempt) -> Iterator[Remark]:
    """Quote the reason for which all of the pod's nodes are NotReady."""
    nodes = attempt.nodes
    faults = shared_faults(attempt.cluster.nodes.objects) if attempt.main.cause.key == NOT_READY_TAINT else {}
    if all(node in faults for node in nodes):
        message = shorten(faults[nodes[0]], _MAX_QUOTE_LENGTH, placeholder="...")
        subject = NamedNodes(nodes, attempt.origins.scope)
        remark = Remark(
            "SharedFault",
            f'{"their kubelets report" if nodes[1:] else "its kubelet reports"} "{message}"',
            "Repair that fault, which would make a new node NotReady too",
            commands=(kubectl_command("describe", "node", nodes[0]),),
        )
        if NETWORK_FAULT in faults[nodes[0]]:
            quote = shorten(faults[nodes[0]].rpartition(": ")[2], _MAX_QUOTE_LENGTH, placeholder="...")
            report = f'"{message}"' if NETWORK_FAULT in quote else f'{NETWORK_FAULT}, "{quote}"'
            remark = Remark(
                "SharedFault",
                f"{subject.are} NotReady with {report}",
                "Install or repair the cluster's network plugin (CNI). A new node would be NotReady too",
                reason=subject.lack("a working network plugin"),
                covers_symptom=True,
            )
        yield remark


def labels_of_own_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield what the nodes have in place of a selected label, if another requirement leaves only those."""
    key = attempt.main.cause.key
    if attempt.main.cause.code not in (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY) or key == HOSTNAME:
        return
    nodes = [name for name in attempt.nodes if key in attempt.node(name).metadata.labels]
    if attempt.origins.scope and (values := sorted({attempt.node(name).metadata.labels[key] for name in nodes})):
        is_whole_scope = attempt.origins.scope != USABLE and len(nodes) == len(attempt.nodes)
        subject = NamedNodes(nodes, attempt.origins.scope if is_whole_scope else None)
        yield Remark("NodeLabels", f"{subject.have} {key}={alternatives(values)}", is_aside=True)


def near_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield the nodes that fail only one check, the likeliest oversight first."""
    if not attempt.origins.daemon_set:
        yield from islice(_near_nodes(attempt), 1)


def _near_nodes(attempt: FailedAttempt) -> Iterator[Remark]:
    """Only a cordon or a label counts on used nodes, unless nothing else explains a shortage."""
    used = list[tuple[int, Remark]]()
    main = attempt.main
    for reason, fitting in _single_failures(attempt):
        code = reason.cause.code
        idle = [node for node in fitting if _is_idle(node, attempt)]
        check = attempt.origins.by_cause.get(reason.cause, Origin()).requirement or "node affinity"
        if code == CauseCode.NODE_SELECTOR:
            yield from _mislabeled(reason, fitting, idle, attempt)
        if reason is main or attempt.origins.bystanders.issuperset(fitting):
            continue
        if code == CauseCode.CORDONED:
            yield _cordoned(fitting, idle)
        elif idle and code == CauseCode.UNTOLERATED_TAINT:
            yield Remark(
                "IdleNodes", f'the taint "{reason.cause.key}" reserves {_empty_nodes_text(idle)} for other pods'
            )
        elif idle:
            yield Remark("IdleNodes", f"only {check} keeps it off {_empty_nodes_text(idle)}", requirement=check)
        elif code in SELECTING_CAUSES and main.cause.code not in SELECTING_CAUSES:
            text = f"the {check} rules out {plural(len(fitting), 'other node')} with enough free capacity"
            hint = f"Change {check} to allow nodes that stay, before draining" * attempt.is_drained
            used.append((len(fitting), Remark("OtherPool", text, hint, requirement=check)))
    if used and (attempt.is_drained or (attempt.is_shortage and not attempt.remarks)):
        yield max(used, key=lambda usage: usage[0])[1]


def _single_failures(attempt: FailedAttempt) -> Iterator[tuple[ReasonGroup, list[str]]]:
    """Yield each reason with the nodes that stay and fail only on it."""
    failure_counts = Counter(node for reason in attempt.reasons for node in reason.nodes)
    for code in (CauseCode.CORDONED, *_NODE_CHECKS):
        for reason in (
            reason for reason in attempt.reasons if reason.cause.code == code and reason.cause.key != HOSTNAME
        ):
            fitting = [node for node in reason.nodes if failure_counts[node] == 1 and not attempt.is_departing(node)]
            if fitting and not _is_never_spare(reason):
                yield reason, fitting


def _is_never_spare(reason: ReasonGroup) -> bool:
    """Return whether a taint shows that nodes are no spare capacity, however empty they are."""
    key = reason.cause.key
    return reason.cause.code == CauseCode.UNTOLERATED_TAINT and (is_status_taint(key) or is_system_taint(key))


def _is_idle(node: str, attempt: FailedAttempt) -> bool:
    """If the pod's own nodes are drained, a node counts as empty although other replacement pods have moved there."""
    sources = (record.pod.source for record in attempt.pods_on([node]) if is_movable(record))
    return all(source and not source.spec.node_name and attempt.is_drained for source in sources)


def _empty_nodes_text(nodes: Sequence[str]) -> str:
    return f"{len(nodes)} empty nodes such as {nodes[0]}" if nodes[1:] else f"the empty node {nodes[0]}"


def _cordoned(nodes: Sequence[str], idle: Sequence[str]) -> Remark:
    return Remark(
        "CordonedNodes",
        f"only a cordon keeps it off {_empty_nodes_text(idle) if idle else NamedNodes(nodes)}",
        f"Uncordon {nodes_phrase(idle)}, unless maintenance is still going on" if idle else "",
        commands=(kubectl_command("uncordon", *idle),) if idle else (),
        headline_clause=f"{NamedNodes(nodes).are} cordoned",
    )


def _mislabeled(
    reason: ReasonGroup, fitting: Sequence[str], idle: Sequence[str], attempt: FailedAttempt
) -> Iterator[Remark]:
    """Describe the nodes that have nearly the selected label. A used node with a similar value is another pool."""
    key = reason.cause.key
    value = (attempt.decision.pod.pod.spec.node_selector or {}).get(key, "")
    candidates = dict.fromkeys([*idle, *(node for node in fitting if key not in attempt.node(node).metadata.labels)])
    near_labels = {node: _near_label(key, value, attempt.node(node).metadata.labels) for node in candidates}
    if label := next(filter(None, near_labels.values()), ""):
        nodes = [node for node in candidates if near_labels[node] == label]
        subject = NamedNodes(nodes)
        origin = attempt.origins.by_cause[reason.cause]
        demand = origin.demand
        other_key, _, other_value = label.partition("=")
        if other_key == key:
            found = found_label(key, [other_value])
        elif "/" not in key:
            found = label
        else:  # the keys are long, and the values equal
            demand = f"its {title(origin.owner)} selects {key}" if origin.owner else f"its nodeSelector asks for {key}"
            found = other_key
        yield Remark(
            "MislabeledNodes",
            f"only that label keeps it off {_empty_nodes_text(nodes)}" if set(idle).issuperset(nodes) else "",
            f"Set {key}={value} on {subject} and in the node pool's labels, or change the nodeSelector to {label}",
            reason=f"{demand}, but {subject.have} {found}",
            covers_symptom=reason is attempt.main,
            is_detail=reason is attempt.main,
        )


def _near_label(key: str, value: str, labels: Mapping[str, str]) -> str:
    if key in labels:
        return f"{key}={labels[key]}" if closest_name(labels[key], [value]) else ""
    name = key.rpartition("/")[2].lower()
    for other_key in (label for label in labels if labels[label] == value):
        other_name = other_key.rpartition("/")[2].lower()
        if name in other_name or other_name in name or closest_name(other_name, [name]):
            return f"{other_key}={value}"
    return ""


def with_mislabeled_nodes(cause: FilterRejection) -> FilterRejection:
    """Blame the label of nodes that would take the pod, if the selector works for other nodes."""
    if cause.code == CauseCode.NODE_SELECTOR or all(remark.code != "MislabeledNodes" for remark in cause.surroundings):
        return cause
    return replace(
        cause,
        code="MislabeledNodes",
        is_decisive=True,
        rules_out=_HIDE_MISLABELING,
        after_hint=cause.origins.after_template_change,
    )
