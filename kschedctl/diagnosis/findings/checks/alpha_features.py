"""Check for alpha features that are enabled or in use, but not simulated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.scheduler.framework.versions import NEWEST
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, ClusterInput, CreatedPods
from kschedctl.objects.apps import Deployment
from kschedctl.objects.dra import DeviceClass, ResourceSlice
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.simulation.stages import Stage

FEATURE_NOT_SIMULATED = register(
    "feature-not-simulated",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "An alpha feature that is not simulated is enabled or in use.",
    "an alpha feature is not simulated",
    "Check in that feature's documentation whether it affects these pods, or try them in a test cluster",
    excuse=Excuse.SHARED,
)

_NOT_SIMULATED: Final = frozenset(feature_name for feature_name, gate in NEWEST.gates.items() if not gate.simulated)
_KINDS: Final = frozenset({Node, ResourceSlice, DeviceClass, CsiNode, Deployment})

_Evidence = Iterator[tuple[str, str]]
"""Feature gates, each with what shows that it is in use."""


@runs_on(ClusterInput)
def features_of_cluster(cluster: ClusterInput) -> list[Finding]:
    """Report the enabled feature gates, and the features that objects use. For existing pods, nodes declare them."""
    gate_uses = ((name, "its feature gate is enabled") for name in cluster.scheduler.gates.on & _NOT_SIMULATED)
    return [*_feature_findings(gate_uses), *_object_findings(cluster.objects)]


@runs_on(AppliedObjects)
def features_of_manifests(manifests: AppliedObjects) -> list[Finding]:
    """Report the features that the applied objects use."""
    return _object_findings(manifests.release.objects)


@runs_on(CreatedPods)
def features_of_pods(created: CreatedPods) -> list[Finding]:
    """Report the features that pods from manifests use."""
    pods = [*(record.pod.source for record in created.pods), *created.rejected]
    specs = (pod.spec for pod in pods if pod is not None)
    raw_specs = (spec.written.get("spec") for spec in specs if isinstance(spec, ManifestPodSpec))
    distinct_raw_specs = {id(spec): spec for spec in raw_specs}.values()  # equal parts of documents are shared
    return _feature_findings(
        use for spec in distinct_raw_specs for use in _features_used_by_pod(Field("", {"spec": spec})["spec"])
    )


def _object_findings(objects: Iterable[TopLevel]) -> list[Finding]:
    return _feature_findings(use for obj in objects if type(obj) in _KINDS for use in _features_used_by_object(obj))


def _feature_findings(feature_uses: Iterable[tuple[str, str]]) -> list[Finding]:
    evidence_by_feature = dict(sorted(feature_uses, reverse=True))
    return [
        FEATURE_NOT_SIMULATED.finding(
            f"the alpha feature {feature_name} is not simulated", evidence=[as_sentence(evidence)]
        )
        for feature_name, evidence in sorted(evidence_by_feature.items())
    ]


def _features_used_by_object(api_object: TopLevel) -> _Evidence:
    match api_object:
        case Node():
            for feature_name in _NOT_SIMULATED.intersection(api_object.status.declared_features):
                yield feature_name, f"node {api_object.name} declares it"
        case ResourceSlice():
            counter_sets = [use.counters for device in api_object.spec.devices for use in device.consumes_counters]
            counter_sets += [counter_set.counters for counter_set in api_object.spec.shared_counters]
            counters = (counter for counter_set in counter_sets for counter in counter_set.values())
            if any(counter.consumption_policy or counter.value_from for counter in counters):
                yield "DRASharedConsumableCapacity", f"the counters of ResourceSlice {api_object.name} use it"
        case DeviceClass() if api_object.spec.extended_resource_request is not None:
            yield ("DRAExtendedResourceCapacity", f"DeviceClass {api_object.name} sets spec.extendedResourceRequest")
        case CsiNode() if api_object.spec.driver_registrations:
            yield "CSIControllerGetNodeInfo", f"CSINode {api_object.name} sets spec.driverRegistrations"
        case Deployment() if api_object.spec.scheduling is not None:
            yield "WorkloadWithDeployment", f"Deployment {api_object.full_name} sets spec.scheduling"


def _features_used_by_pod(spec: Field) -> _Evidence:
    for part in (spec, *spec["initContainers"].items, *spec["containers"].items):
        security_context = part["securityContext"]
        limits = part["resources"]["limits"]
        if not (
            security_context.is_set or limits.is_set or part["podNetwork"].is_set or part["hostCgroupNamespace"].is_set
        ):
            continue
        for feature_name, field, triggering_value in (
            ("NetworkIsolatedPods", part["podNetwork"], "Isolated"),
            ("SecurityProfileOCI", security_context["seccompProfile"]["type"], "OCI"),
            ("CgroupOptions", security_context["cgroupOptions"]["mountMode"], None),
            ("CgroupNamespacesSupport", part["hostCgroupNamespace"], None),
            ("PerPodPIDLimit", limits["pids"], None),
            ("WorkloadControlledSwap", limits["swap"], None),
        ):
            if field.is_set and triggering_value in (None, field.value):
                yield feature_name, f"a new pod sets {field.path}"
