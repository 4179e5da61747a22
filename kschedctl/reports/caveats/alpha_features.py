"""Caveats about alpha features that are enabled or in use, but not simulated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.admission.validation.field import Field
from kschedctl.framework.versions import NEWEST, FeatureGates
from kschedctl.objects.apps import Deployment
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.resource import DeviceClass, ResourceSlice
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.written import WrittenPodSpec
from kschedctl.reports.model import Caveat

_NOT_SIMULATED: Final = frozenset(name for name, gate in NEWEST.gates.items() if not gate.simulated)
_KINDS: Final = frozenset({Node, ResourceSlice, DeviceClass, CsiNode, Deployment})

_Evidence = Iterator[tuple[str, str]]
"""Feature gates, each with what shows that it is in use."""


def alpha_gate_caveats(gates: FeatureGates) -> list[Caveat]:
    """Return a caveat for each enabled feature gate that is not simulated."""
    return _caveats((name, "its feature gate is enabled") for name in gates.on & _NOT_SIMULATED)


def alpha_object_caveats(objects: Iterable[TopLevel]) -> list[Caveat]:
    """Return a caveat for each such feature that objects use. For existing pods, their nodes declare it."""
    return _caveats(use for obj in objects if type(obj) in _KINDS for use in _used_by(obj))


def alpha_pod_caveats(pods: Iterable[Pod | None]) -> list[Caveat]:
    """Return a caveat for each such feature that pods from manifests use."""
    specs = (pod.spec for pod in pods if pod is not None)
    written = (spec.written.get("spec") for spec in specs if isinstance(spec, WrittenPodSpec))
    distinct = {id(spec): spec for spec in written}.values()  # equal parts of documents are shared
    uses = (use for spec in distinct for use in _used_by_pod(Field("", {"spec": spec})["spec"]))
    return _caveats(uses)


def _caveats(uses: Iterable[tuple[str, str]]) -> list[Caveat]:
    first = dict(sorted(uses, reverse=True))
    return [
        Caveat(
            code="feature-not-simulated",
            message=f"the alpha feature {name} is not simulated, but {why}",
            may_change_answer=True,
        )
        for name, why in sorted(first.items())
    ]


def _used_by(obj: TopLevel) -> _Evidence:
    match obj:
        case Node():
            for name in _NOT_SIMULATED.intersection(obj.status.declared_features):
                yield name, f"node {obj.name} declares it"
        case ResourceSlice():
            sets = [use.counters for device in obj.spec.devices for use in device.consumes_counters]
            sets += [counter_set.counters for counter_set in obj.spec.shared_counters]
            if any(c.consumption_policy or c.value_from for counters in sets for c in counters.values()):
                yield "DRASharedConsumableCapacity", f"the counters of ResourceSlice {obj.name} use it"
        case DeviceClass() if obj.spec.extended_resource_request is not None:
            yield "DRAExtendedResourceCapacity", f"DeviceClass {obj.name} sets spec.extendedResourceRequest"
        case CsiNode() if obj.spec.driver_registrations:
            yield "CSIControllerGetNodeInfo", f"CSINode {obj.name} sets spec.driverRegistrations"
        case Deployment() if obj.spec.scheduling is not None:
            yield "WorkloadWithDeployment", f"Deployment {obj.full_name} sets spec.scheduling"


def _used_by_pod(spec: Field) -> _Evidence:
    for part in (spec, *spec["initContainers"].items, *spec["containers"].items):
        security, limits = part["securityContext"], part["resources"]["limits"]
        if not (
            security.is_set
            or limits.is_set
            or part["podNetwork"].is_set
            or part["hostCgroupNamespace"].is_set
        ):
            continue
        for name, field, value in (
            ("NetworkIsolatedPods", part["podNetwork"], "Isolated"),
            ("SecurityProfileOCI", security["seccompProfile"]["type"], "OCI"),
            ("CgroupOptions", security["cgroupOptions"]["mountMode"], None),
            ("CgroupNamespacesSupport", part["hostCgroupNamespace"], None),
            ("PerPodPIDLimit", limits["pids"], None),
            ("WorkloadControlledSwap", limits["swap"], None),
        ):
            if field.is_set and value in (None, field.value):
                yield name, f"a new pod sets {field.path}"
