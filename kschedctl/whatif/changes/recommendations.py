"""Match the recommendations of VPAs or KRR with workloads, and turn them into patches."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import container_requests
from kschedctl.control_plane.scheduler.cache.mutation.vertical_autoscaler import (
    recommendations,
    resized_spec,
    vpa_target,
)
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.right_sizing import EntryRemark, RightSizing
from kschedctl.control_plane.workloads.workload import Workload, WorkloadKey, pod_template
from kschedctl.errors import UsageError
from kschedctl.objects.apps import Job
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.core import LimitRange
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.patches.json_patch import add_op, to_document
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import parse_quantities
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler, VpaUpdatePolicy
from kschedctl.simulation.controllers.vpa_updater import vpas_by_precedence
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.sources.recorded.krr import KrrScan, ResourceValues
from kschedctl.sources.snapshots.missing_kinds import UNAVAILABLE

_Resize = Callable[[PodSpec], PodSpec]
_HINT_BY_REASON = {
    UNAVAILABLE: "Read the cluster again, for example with kschedctl snapshot take.",
    "Forbidden": "Grant the permissions that kschedctl snapshot rbac prints, and read the cluster again.",
}


def from_vpas(api_state: ApiState) -> RightSizing:
    """Compute what the VPA's admission controller would set if every VPA were switched on.

    Raises:
        UsageError: The input has no VPA.
    """
    if not api_state.has_any(VerticalPodAutoscaler):
        raise _no_vpa_error(api_state)
    result = RightSizing()
    limit_ranges = group_pairs((limits.namespace, limits) for limits in api_state.all(LimitRange))
    vpas_by_workload = group_pairs((vpa_target(vpa), _switched_on(vpa)) for vpa in vpas_by_precedence(api_state))
    for key, vpas in sorted(vpas_by_workload.items()):
        usable = [vpa for vpa in vpas if any(recommendations(vpa))]
        if not usable:
            result.remarks.append(EntryRemark(key, "", "no-recommendation", "the VPA has no recommendation"))
            continue
        for unused in usable[1:]:
            text = f"VPA {usable[0].name} is used instead of {unused.name}"
            result.remarks.append(EntryRemark(key, "", "duplicate", text))
        resize = partial(resized_spec, vpa=usable[0], limit_ranges=limit_ranges.get(key.namespace, ()))
        _add_workload(result, api_state, key, {name for name, _, _ in recommendations(usable[0])}, resize)
    return result


def _no_vpa_error(api_state: ApiState) -> UsageError:
    """Distinguish a cluster without VPAs from one whose VPAs could not be listed."""
    headers = api_state.admission_inputs.cluster.headers if api_state.admission_inputs else ()
    resource = KIND_BY_TYPE[VerticalPodAutoscaler].resource
    reasons = (gap.reason for header in headers for gap in header.missing if gap.resource == resource and gap.weakens)
    hint = "Add the output of kubectl get vpa -A -o json with -c, or pass a KRR report instead of vpa."
    if reason := next(reasons, ""):
        message = f"cannot right-size: the VerticalPodAutoscalers could not be read ({reason})"
        return UsageError(message, hint=_HINT_BY_REASON.get(reason, hint))
    return UsageError("cannot right-size: the input has no VerticalPodAutoscaler", hint=hint)


def _switched_on(vpa: VerticalPodAutoscaler) -> VerticalPodAutoscaler:
    return replace(vpa, spec=replace(vpa.spec, update_policy=VpaUpdatePolicy()))


def from_krr(api_state: ApiState, scans: Sequence[KrrScan]) -> RightSizing:
    """Compute the patches for a KRR report.

    Raises:
        UsageError: It covers several clusters, and nothing shows which one this is.
    """
    result = RightSizing()
    cluster = _own_cluster(api_state, scans)
    scans_by_workload: dict[WorkloadKey, dict[str, KrrScan]] = {}
    for scan in sorted(scans, key=lambda scan: (scan.workload, scan.container, scan.cluster)):
        key = WorkloadKey(*scan.workload)
        if scan.cluster != cluster:
            text = f"the entry is for cluster {scan.cluster or '<none>'}"
            result.remarks.append(EntryRemark(key, scan.container, "other-cluster", text))
            continue
        if unknown := [name for name in ("cpu", "memory") if f"requests.{name}" not in scan.recommended]:
            text = f"KRR has no {' or '.join(unknown)} value" + (f" ({scan.info})" if scan.info else "")
            result.remarks.append(EntryRemark(key, scan.container, "no-recommendation", text))
        if scan.recommended:
            scans_by_workload.setdefault(key, {})[scan.container] = scan
    for key, scan_by_container in scans_by_workload.items():
        _add_workload(result, api_state, key, scan_by_container, partial(_with_scans, scan_by_container))
        if key in result.patches:
            result.remarks += _stale_entries(api_state, key, scan_by_container)
            result.autoscaled += [key] if any(map(_raises_utilization, scan_by_container.values())) else []
    return result


def _raises_utilization(scan: KrrScan) -> bool:
    fields = (f"requests.{resource}" for resource in scan.hpa_resources)
    pairs = ((scan.allocations.get(field), scan.recommended.get(field)) for field in fields)
    return any(new and (not old or parse_quantity(new) < parse_quantity(old)) for old, new in pairs)


def _own_cluster(api_state: ApiState, scans: Sequence[KrrScan]) -> str | None:
    """Choose by the snapshot's context. That is only a local alias, so fall back to the names of the pods."""
    clusters = {scan.cluster for scan in scans}
    headers = api_state.admission_inputs.cluster.headers if api_state.admission_inputs else ()
    contexts = {header.origin.context for header in headers if header.origin.context}
    if clusters & contexts:
        return min(clusters & contexts)
    # The pods of a StatefulSet have the same names in every cluster.
    pods = [(scan, name) for scan in scans if scan.workload[0] != "StatefulSet" for name in scan.pods]
    matches = {scan.cluster for scan, name in pods if api_state.loaded.find(Pod, name, scan.workload[1])}
    if len(clusters) == 1:
        is_foreign = contexts and all(clusters) and pods and not matches
        return None if is_foreign else min(clusters)
    if len(matches) == 1:
        return min(matches)
    if api_state.admission_inputs is None:
        return None  # a scratch copy does not know the context
    raise UsageError(
        f"cannot right-size: the KRR report covers {format_names(sorted(clusters))}, and the input does not show "
        "which of them it is",
        hint="Run krr with a single --context.",
    )


def _with_scans(scan_by_container: Mapping[str, KrrScan], spec: PodSpec) -> PodSpec:
    containers = (
        _with_values(container, scan.recommended) if (scan := scan_by_container.get(container.name)) else container
        for container in spec.containers
    )
    return replace(spec, containers=tuple(containers))


def _with_values(container: Container, values: ResourceValues) -> Container:
    sections = {"requests": dict(container.resources.requests), "limits": dict(container.resources.limits)}
    for field, amount in values.items():
        section, resource = field.split(".")
        if amount is None:
            sections[section].pop(resource, None)
        else:
            sections[section][resource] = amount
    return replace(container, resources=replace(container.resources, **sections))


def _stale_entries(api_state: ApiState, key: WorkloadKey, scans: Mapping[str, KrrScan]) -> Iterator[EntryRemark]:
    """Yield the containers in which the patch overwrites a value that was set after the scan."""
    workload = api_state.loaded.ownership.workload(key)
    for container in pod_template(workload).spec.containers if workload else ():
        if (scan := scans.get(container.name)) is None:
            continue
        for field, scanned in scan.allocations.items():
            section, resource = field.split(".")
            current = getattr(container.resources, section).get(resource)
            recommended = scan.recommended.get(field, current)
            if not (_is_same_amount(current, scanned) or _is_same_amount(current, recommended)):
                text = f"{field} was {scanned or 'unset'} in the scan and is {current or 'unset'} now"
                yield EntryRemark(key, container.name, "stale", text)
                break


def _is_same_amount(first: RawQuantity | None, second: RawQuantity | None) -> bool:
    """Allow for KRR's floats, and for fractions of a byte as in 1.2Gi."""
    amounts = sorted(parse_quantity(amount or 0).nano for amount in (first, second))
    return (amounts[1] - amounts[0]) * 10**6 <= amounts[1]


def _add_workload(
    result: RightSizing, api_state: ApiState, key: WorkloadKey, containers: Collection[str], resize: _Resize
) -> None:
    workload = api_state.ownership.workload(key)
    if workload is None or isinstance(workload, Job) or workload.metadata.controller:
        result.remarks.append(_skipped_workload(api_state, key, workload, resize))
        return
    spec = pod_template(workload).spec
    names = {container.name for container in spec.containers}
    result.matched += len(names.intersection(containers))
    for name in sorted(set(containers) - names):
        result.remarks.append(EntryRemark(key, name, "unmatched", "not among the template's containers"))
    operations = [
        add_op(to_document(new.resources), *template_path(key.kind), "spec", "containers", index, "resources")
        for index, (old, new) in enumerate(zip(spec.containers, resize(spec).containers, strict=True))
        if _amounts(old.resources) != _amounts(new.resources)
    ]
    if operations:
        result.patches[key] = operations


def _amounts(resources: ResourceRequirements) -> object:
    return parse_quantities(resources.requests), parse_quantities(resources.limits)


def _skipped_workload(
    api_state: ApiState, key: WorkloadKey, workload: Workload | None, resize: _Resize
) -> EntryRemark:
    if isinstance(workload, Job) or key.kind == "GroupedJob":
        return EntryRemark(key, "", "not-patchable", "a Job's template is immutable")
    pods = api_state.descendant_pods(key)
    if workload and (owner := workload.metadata.controller):
        text = f"its {owner.kind} would undo a patch"
    elif not pods:
        return EntryRemark(key, "", "unmatched", "not found")
    elif any(kind.__name__ == key.kind for kind in WORKLOAD_TYPES):
        text = "only its pods are in the input"
    else:
        text = f"a live {key.kind} cannot be patched; pass its manifest with the new values"
    return EntryRemark(key, "", "not-patchable", text, any(_raises_requests(pod.spec, resize) for pod in pods))


def _raises_requests(spec: PodSpec, resize: _Resize) -> bool:
    return any(
        parse_quantities(container_requests(old)).get(resource, ZERO) < amount
        for old, new in zip(spec.containers, resize(spec).containers, strict=True)
        for resource, amount in parse_quantities(container_requests(new)).items()
    )
