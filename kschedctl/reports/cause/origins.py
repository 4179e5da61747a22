"""Trace the requirements that reject a pod to the objects and fields that they come from."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.core import LimitRange, Namespace, RuntimeClass
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.meta import NodeSelector, TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import parse_quantities, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.products.accelerators import names_accelerator
from kschedctl.reports.cause.static_binding import missing_default_texts, named_volume_texts, unbound_claim_texts
from kschedctl.reports.explain.model import ReasonGroup
from kschedctl.reports.explain.request_breakdown import request_parts_text, request_setters
from kschedctl.reports.model import NamedObject, Setting
from kschedctl.scheduler.cache.mutation.platform_admission import platform_with_default_label
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION, claim_class_name
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.daemon_set import pinned_node
from kschedctl.workloads.replacement_pods import controller_template_spec
from kschedctl.workloads.stateful_set_update import keeps_pending_pods

NO_PROVISIONER = "kubernetes.io/no-provisioner"
_LIMIT_RANGER = "kubernetes.io/limit-ranger"
_PINNED_STEP = "Unless the pod needs that node's data or hardware, select a label that several nodes have"


class Origin(Struct, frozen=True):
    """Where the requirement behind a reason comes from.

    Attributes:
        requirement: A noun phrase for a requirement that selects nodes, such as `nodeSelector pool=gpu`.
        clause: The whole cause, if the object says more than the reason.
        remark: A clause that names the owner, if the requirement does not.
        owner: The object that sets it, unless the workload does.
        field: Its path in that object.
        next_step: How to change it there.
        is_on_one_host: Whether it is a volume that no new node can reach.
        bound_claim: The PVC, if the requirement is that of its bound volume, and the pod's other PVCs in that place.
        immediate_class: The StorageClass that placed that volume without regard to its pod, if one did.
        setters: The containers that determine a request.
        overhead: The part of that request that the RuntimeClass adds.
        is_static_binding: Whether a PVC waits for one of the PVs that an administrator creates, on any node.
        recurs: Whether the setting would affect other pods too.
        zones: The zones that a requirement on the zone could select instead.
        path: `field` as a JSON Pointer, if it has list indexes or keys with dots.
        is_removable: Whether `next_step` only removes that field.
        settings: The fields of further objects that are in the way.
    """

    requirement: str = ""
    remark: str = ""
    owner: NamedObject | None = None
    field: str = ""
    next_step: str = ""
    clause: str = ""
    is_on_one_host: bool = False
    bound_claim: str = ""
    immediate_class: str = ""
    setters: tuple[str, ...] = ()
    overhead: int = 0
    is_static_binding: bool = False
    recurs: bool = False
    zones: tuple[str, ...] = ()
    path: str = ""
    is_removable: bool = False
    settings: tuple[Setting, ...] = ()


class Origins(Struct, frozen=True):
    """The origin of each cause that has one, and the DaemonSet that pins the pod to a node, if any."""

    by_cause: dict[Cause, Origin] = {}
    daemon_set: NamedObject | None = None
    extended: dict[Cause, Origin] = {}
    """Replacements for entries of `by_cause` that also describe the pod's surroundings."""
    has_mislabeled_nodes: bool = False
    """Whether empty nodes would take the pod if they had the label that they nearly have."""
    outlives_template: bool = False
    """Whether the pod exists, and its StatefulSet would not replace it after a change of the template."""


def trace_origins(reasons: Iterable[ReasonGroup], pod: AdmittedPod, objects: ObjectStore) -> Origins:
    """Trace each reason. The work does not depend on the number of nodes."""
    controller = pod.metadata.controller
    is_pinned = controller is not None and is_daemon_set_pod(pod) and bool(pinned_node(pod))
    return Origins(
        {reason.cause: origin for reason in reasons if (origin := next(_trace(reason.cause, pod, objects), None))},
        NamedObject(kind="DaemonSet", namespace=pod.namespace, name=controller.name)
        if controller and is_pinned
        else None,
        outlives_template=_outlives_template(pod, objects),
    )


def _outlives_template(pod: AdmittedPod, objects: ObjectStore) -> bool:
    owner = pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet" or pod.node_name or not pod.metadata.creation_timestamp:
        return False
    stateful_set = objects.find(StatefulSet, owner.name, pod.namespace)
    return stateful_set is None or keeps_pending_pods(stateful_set)  # it does by default


def _trace(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    spec = pod.spec
    match cause.code:
        case CauseCode.INSUFFICIENT_RESOURCE:
            yield from _default_request(cause.key, pod, objects)
            parts = request_parts_text(cause.key, spec)
            remark = f"the {cause.key} request comes from {parts}" if parts else ""
            overhead = to_resource_units(cause.key, parse_quantities(spec.overhead).get(cause.key, ZERO))
            yield Origin(remark=remark, setters=request_setters(cause.key, spec), overhead=overhead)
        case CauseCode.NODE_SELECTOR:
            selector = f"nodeSelector {cause.key}={(spec.node_selector or {}).get(cause.key, '')}"
            runtime_class = objects.find(RuntimeClass, spec.runtime_class_name or "")
            if runtime_class and runtime_class.scheduling and cause.key in runtime_class.scheduling.node_selector:
                name = f"RuntimeClass {runtime_class.name}"
                step = f"Add nodes that run {name} and have its label, or use another runtimeClassName"
                yield Origin(f"{selector} of {name}", "", _named(runtime_class), "scheduling.nodeSelector", step)
            yield from _default_selector(cause.key, selector, pod, objects)
            yield Origin(selector, next_step=_PINNED_STEP if cause.key == HOSTNAME else "")
        case CauseCode.UNTOLERATED_TAINT if "/" in cause.key and not cause.key.startswith("node"):
            if names_accelerator(cause.key) and cause.key not in pod_requests(spec):
                yield Origin(
                    remark=f"that taint reserves nodes for pods that request {cause.key}, and this one does not",
                    next_step="Let the pod select other nodes, or add some. Tolerate the taint only if it must run "
                    "beside those pods",
                )
        case CauseCode.HOST_PORT if spec.host_network:
            yield Origin(remark="hostNetwork: true makes each containerPort a host port")
        case CauseCode.NODE_AFFINITY if spec.affinity and spec.affinity.node_affinity:
            affinity = f"node affinity {_terms_text(spec.affinity.node_affinity.required, cause.key)}".strip()
            yield Origin(affinity, next_step=_PINNED_STEP if cause.key == HOSTNAME else "")
        case CauseCode.NO_MATCHING_VOLUME:
            claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
            if claim and (texts := unbound_claim_texts(claim, objects)):
                yield Origin(clause=texts[0], next_step=texts[1])
        case CauseCode.VOLUME_TOPOLOGY | CauseCode.PVC_UNUSABLE:
            if claim := objects.find(PersistentVolumeClaim, cause.name, cause.namespace):
                remark = _ignored_template_remark(claim, pod, objects) if cause.code == CauseCode.PVC_UNUSABLE else ""
                for origin in _claim_origin(cause, claim, spec, objects):
                    yield replace(origin, remark=origin.remark or remark)
            elif cause.name:
                yield Origin(
                    clause=f"PVC {cause.namespace}/{cause.name} is not in the input",
                    next_step=f"Create PVC {cause.name}, or correct claimName. If it exists, add it to the input",
                )


def _default_selector(key: str, requirement: str, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the platform's default node selector, if neither the template nor the namespace asks for the label."""
    platform = platform_with_default_label(key, (pod.spec.node_selector or {}).get(key, ""), objects)
    if platform is None or pod.source is None:
        return
    written = controller_template_spec(pod.source, objects.find) or pod.source.spec
    namespace, annotation = objects.find(Namespace, pod.namespace), platform.selector_annotation
    if key in (written.node_selector or {}) or (namespace and annotation in namespace.metadata.annotations):
        return
    yield Origin(
        requirement,
        f"that selector comes from {platform.default_selector_setting}",
        NamedObject(kind="Namespace", namespace=None, name=pod.namespace),
        "metadata.annotations",
        f'Annotate namespace {pod.namespace} with {annotation}=""'
        + ", and delete the pending pods" * bool(pod.metadata.creation_timestamp)
        + ". That turns the default selector off for all its new pods",
    )


def _default_request(resource: str, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the limit or LimitRange that supplies the largest request. A pod of the cluster already has it."""
    if pod.source is None or pod.spec.resources:
        return
    written: PodSpec = controller_template_spec(pod.source, objects.find) or pod.source.spec
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    amounts = {each.name: parse_quantities(each.resources.requests).get(resource) for each in containers}
    name, amount = max(((n, a) for n, a in amounts.items() if a is not None), key=lambda p: p[1], default=("", None))
    defaulted = {
        each.name: value
        for each in written.containers
        if resource not in each.resources.requests and (value := amounts.get(each.name)) is not None
    }
    if amount is not None and defaulted and sum(defaulted.values(), ZERO) > amount:  # sidecars add up
        name, amount = max(defaulted.items(), key=lambda pair: pair[1])
    container = next((each for each in (*written.init_containers, *written.containers) if each.name == name), None)
    if container is None or resource in container.resources.requests or "/" in resource:
        return
    if resource in container.resources.limits:
        step = f"Set resources.requests.{resource} on container {name} to what it needs"
        yield Origin(remark=f"container {name} sets no request, so its limit applies", next_step=step)
    unset = [
        each.name for each in written.containers if resource not in (*each.resources.requests, *each.resources.limits)
    ]
    names = format_names(list(dict.fromkeys([name, *unset])))
    subject, verb, need = (
        (f"containers {names}", "set", "they need") if names != name else (f"container {name}", "sets", "it needs")
    )
    was_defaulted = pod.metadata.creation_timestamp and _LIMIT_RANGER in pod.metadata.annotations
    for limit_range in objects.all(LimitRange).values():
        for index, item in enumerate(limit_range.spec.limits) if limit_range.namespace == pod.namespace else ():
            defaults = {"defaultRequest": item.default_request, "default": item.default, "max": item.max}
            for key, values in (defaults | {"min": item.min}).items() if item.type == "Container" else ():
                default = parse_quantities(values).get(resource)
                setting = f"{key}.{resource} of LimitRange {limit_range.full_name}"
                if default == amount:
                    yield Origin(
                        remark=f"{subject} {verb} no request, so {setting} applies",
                        owner=_named(limit_range),
                        field=f"spec.limits.{key}.{resource}",
                        path=pointer("spec", "limits", index, key, resource),
                        next_step=f"Set resources.requests.{resource} on {subject} to what {need}, or lower {setting}"
                        + " and delete the pending pods" * bool(pod.metadata.creation_timestamp),
                    )
                elif was_defaulted and default is not None and amount is not None and default < amount:
                    yield Origin(
                        remark=f"the pod was created with a higher default request than {setting} gives now",
                        owner=_named(limit_range),
                        field=f"spec.limits.{key}.{resource}",
                        path=pointer("spec", "limits", index, key, resource),
                        next_step="Delete the pending pods, so that their replacements get the current default",
                    )
                if default is not None:
                    break  # the other fields are only fallbacks


def _ignored_template_remark(claim: PersistentVolumeClaim, pod: AdmittedPod, objects: ObjectStore) -> str:
    """Say that an unbound PVC keeps its class, if its StatefulSet's template names another."""
    owner = pod.metadata.controller
    if owner is None or owner.kind != "StatefulSet" or claim.spec.volume_name:
        return ""
    stateful_set = objects.find(StatefulSet, owner.name, pod.namespace)
    for template in stateful_set.spec.volume_claim_templates if stateful_set else ():
        class_name = claim_class_name(template)
        if claim.name == f"{template.name}-{pod.name}" and class_name not in ("", claim_class_name(claim)):
            return (
                f"the StatefulSet reuses this existing PVC, so storageClassName: {class_name} in its "
                "volumeClaimTemplates has no effect"
            )
    return ""


def _claim_origin(cause: Cause, claim: PersistentVolumeClaim, spec: PodSpec, objects: ObjectStore) -> Iterator[Origin]:
    storage_class = objects.find(StorageClass, claim_class_name(claim))
    is_immediate = storage_class is not None and storage_class.volume_binding_mode != "WaitForFirstConsumer"
    if cause.code == CauseCode.PVC_UNUSABLE:
        if not claim.metadata.deletion_timestamp and (texts := unbound_claim_texts(claim, objects)):
            yield Origin(owner=_named(claim), clause=texts[0], next_step=texts[1], is_static_binding=True)
        volume = None if claim.metadata.deletion_timestamp else objects.find(PersistentVolume, claim.spec.volume_name)
        if volume and (named := named_volume_texts(claim, volume)):
            clause, step, field = named
            origin = Origin(owner=_named(volume), field=field, next_step=step, clause=clause, is_static_binding=True)
            yield replace(origin, is_removable=field == "spec.claimRef.uid" and volume.status.phase != "Failed")
        yield from _unusable_claim(claim, storage_class, objects)
    elif volume := objects.find(PersistentVolume, claim.spec.volume_name):
        location, remark = _location(volume), ""
        others = [name for name in _claims_in(location, spec, claim.namespace, objects) if name != claim.name]
        if storage_class and is_immediate and storage_class.provisioner != NO_PROVISIONER:
            remark = (
                f"StorageClass {storage_class.name} has volumeBindingMode: Immediate, so it places volumes without "
                "regard to their pods (WaitForFirstConsumer avoids that)"
            )
        pinned_too = f"PVC {' and '.join(others)} {'are' if others[1:] else 'is'} there too" if others else ""
        requirement, is_local = f"PV {volume.name} of PVC {claim.name} ({location})", f"{HOSTNAME}=" in location
        yield Origin(
            requirement,
            "; ".join(filter(None, (pinned_too, remark))),
            _named(volume),
            "spec.nodeAffinity",
            is_on_one_host=is_local,
            bound_claim=" and ".join([claim.name, *others]),
            immediate_class=claim_class_name(claim) if remark else "",
        )
    elif node := claim.metadata.annotations.get(SELECTED_NODE_ANNOTATION):
        step = f"If {node} is gone, remove the annotation {SELECTED_NODE_ANNOTATION} from PVC {claim.name}"
        origin = Origin(
            f"the selected node of PVC {claim.name} ({node})", "", _named(claim), "metadata.annotations", step
        )
        yield replace(origin, path=pointer("metadata", "annotations", SELECTED_NODE_ANNOTATION), is_removable=True)
    elif storage_class:
        step = f"Use a StorageClass whose allowedTopologies include the pod's nodes for PVC {claim.name}"
        requirement = f"allowedTopologies of StorageClass {storage_class.name}"
        yield Origin(requirement, "", _named(storage_class), "allowedTopologies", step)


def _location(volume: PersistentVolume) -> str:
    labels = ", ".join(f"zone {value}" for key, value in volume.metadata.labels.items() if key.endswith("/zone"))
    return _terms_text(volume.spec.node_affinity.required if volume.spec.node_affinity else None) or labels


def _claims_in(location: str, spec: PodSpec, namespace: str, objects: ObjectStore) -> Iterator[str]:
    """Yield a pod's PVCs that are bound in one place. The scheduler stops at the first, but each pins the pod."""
    sources = (each.persistent_volume_claim for each in spec.volumes)
    for name in dict.fromkeys(source.claim_name for source in sources if source):
        claim = objects.find(PersistentVolumeClaim, name, namespace)
        volume = objects.find(PersistentVolume, claim.spec.volume_name) if claim else None
        if volume and location and _location(volume) == location:
            yield name


def _unusable_claim(
    claim: PersistentVolumeClaim, storage_class: StorageClass | None, objects: ObjectStore
) -> Iterator[Origin]:
    name, class_name = f"PVC {claim.name}", claim_class_name(claim)
    if claim.metadata.deletion_timestamp:
        step = (
            f"To keep its data, set the reclaim policy of its PV to Retain now. Once {name} is gone, recreate it with "
            "that PV as volumeName, and remove the PV's spec.claimRef"
        )
        yield Origin(next_step=step if claim.spec.volume_name else f"Recreate {name} once it is gone")
    if claim.spec.volume_name or claim.metadata.deletion_timestamp:
        return  # the reason says what state it is in
    if storage_class is None:
        problem = f"its StorageClass {class_name} is not in the input" if class_name else "it has no StorageClass"
        step = f"Recreate {name} with the storageClassName of an existing class, or create a PV that matches it"
        if default := missing_default_texts(claim, objects):
            problem, step = f"it sets no storageClassName, and {default[0]}", default[1]
        yield Origin(
            owner=_named(claim),
            field="spec.storageClassName",
            next_step=step,
            clause=f"{name} is not bound: {problem}",
            recurs=default is not None,
        )
    elif storage_class.volume_binding_mode != "WaitForFirstConsumer":
        command = f"kubectl describe pvc {claim.name} -n {claim.namespace}"
        yield Origin(
            clause=f"{name} is not bound, and StorageClass {class_name} has volumeBindingMode: Immediate, so the pod "
            "waits for it",
            owner=_named(storage_class),
            field="volumeBindingMode",
            next_step=f"Create a PV that matches {name}, and recreate the class with WaitForFirstConsumer"
            if storage_class.provisioner == NO_PROVISIONER
            else f"Find out why {storage_class.provisioner} has not provisioned it ({command})",
        )


def _terms_text(selector: NodeSelector | None, key: str = "") -> str:
    """Describe a node selector, or only its requirements on `key`."""
    terms = [
        " and ".join(
            _requirement_text(each.key, each.operator, each.values)
            for each in (*term.match_expressions, *term.match_fields)
            if key in ("", each.key)
        )
        for term in (selector.node_selector_terms if selector else ())
    ]
    return " or ".join(list(dict.fromkeys(filter(None, terms)))[:3])


def _requirement_text(key: str, operator: str, values: Sequence[str]) -> str:
    if operator == "In" and len(values) == 1:
        return f"zone {values[0]}" if key.endswith("/zone") else f"{key}={values[0]}"
    return f"{key} {operator} [{format_names(values, 3)}]" if values else f"{key} {operator}"


def _named(obj: TopLevel) -> NamedObject:
    return NamedObject(kind=type(obj).__name__, namespace=obj.metadata.namespace or None, name=obj.name)
