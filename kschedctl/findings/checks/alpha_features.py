"""Check for alpha features that are enabled or in use, but not simulated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.admission.validation.field import Field
from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    AppliedObjects,
    ClusterInput,
    CreatedPods,
)
from kschedctl.objects.apps import Deployment
from kschedctl.objects.dra import DeviceClass, ResourceSlice
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.storage import CsiNode
from kschedctl.scheduler.framework.versions import NEWEST
from kschedctl.simulation.stages import Stage

FEATURE_NOT_SIMULATED = register(
    "feature-not-simulated",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "An alpha feature that is not simulated is enabled or in use.",
    "an alpha feature is not simulated",
)

_NOT_SIMULATED: Final = frozenset(name for name, gate in NEWEST.gates.items() if not gate.simulated)
_KINDS: Final = frozenset({Node, ResourceSlice, DeviceClass, CsiNode, Deployment})

_Evidence = Iterator[tuple[str, str]]
"""Feature gates, each with what shows that it is in use."""


@runs_on(ClusterInput)
def features_of_cluster(cluster: ClusterInput) -> list[Finding]:
    """Report the enabled feature gates, and the features that objects use. For existing pods, nodes declare them."""
    enabled = ((name, "its feature gate is enabled") for name in cluster.scheduler.gates.on & _NOT_SIMULATED)
    return [*_findings(enabled), *_object_findings(cluster.objects)]


@runs_on(AppliedObjects)
def features_of_manifests(manifests: AppliedObjects) -> list[Finding]:
    """Report the features that the applied objects use."""
    return _object_findings(manifests.release.objects)


@runs_on(CreatedPods)
def features_of_pods(new: CreatedPods) -> list[Finding]:
    """Report the features that pods from manifests use."""
    pods = [*(record.pod.source for record in new.pods), *new.rejected]
    specs = (pod.spec for pod in pods if pod is not None)
    written = (spec.written.get("spec") for spec in specs if isinstance(spec, ManifestPodSpec))
    distinct = {id(spec): spec for spec in written}.values()  # equal parts of documents are shared
    return _findings(use for spec in distinct for use in _used_by_pod(Field("", {"spec": spec})["spec"]))


def _object_findings(objects: Iterable[TopLevel]) -> list[Finding]:
    return _findings(use for obj in objects if type(obj) in _KINDS for use in _used_by(obj))


def _findings(uses: Iterable[tuple[str, str]]) -> list[Finding]:
    first = dict(sorted(uses, reverse=True))
    return [
        FEATURE_NOT_SIMULATED.finding(f"the alpha feature {name} is not simulated, but {evidence}")
        for name, evidence in sorted(first.items())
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
