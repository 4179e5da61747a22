"""PodNodeSelector, and OpenShift's project node selector."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import with_defaults
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPhase, AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.scheduler.cache.mutation.platform_admission import namespace_selector
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import (
    NODE_SELECTOR_ANNOTATION,
    namespace_metadata,
)
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import setting_of
from kschedctl.objects.core import Namespace
from kschedctl.objects.node import Node
from kschedctl.objects.platforms import OpenShiftScheduler, selector_labels
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.products.platforms import OPENSHIFT

_ANNOTATIONS: Final = {
    NODE_SELECTOR_ANNOTATION: "if the PodNodeSelector admission plugin is enabled",
    "openshift.io/node-selector": "on OpenShift",
}
"""Namespace annotations that admission merges into a pod's nodeSelector, and when each applies."""


class PodNodeSelector(AdmissionPlugin):
    """Merges a namespace's selector where the platform is known to. Elsewhere, the annotation leaves a doubt."""

    name = "PodNodeSelector"
    reads = (Namespace, OpenShiftScheduler)
    phase = AdmissionPhase.MUTATING

    @property
    def is_enabled(self) -> bool:
        """See `AdmissionPlugin.is_enabled`."""
        namespaces = self.state.objects.all(Namespace).values()
        is_annotated = any(_ANNOTATIONS.keys() & namespace.metadata.annotations.keys() for namespace in namespaces)
        return is_annotated or bool(self.inputs.platform.selector_annotation)

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`. Without the Namespace, the old pod shows best which selector applies."""
        has_namespace = self.state.objects.find(Namespace, request.key.namespace) is not None
        return request.creates_pod and (has_namespace or request.predecessor is None)

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        pod = request.pod
        platform = self.inputs.platform
        selector = namespace_selector(pod.namespace, platform, self.state.objects)
        merged = with_defaults(pod.spec.node_selector or {}, selector_labels(selector))
        if len(merged) == len(pod.spec.node_selector or ()):
            return request
        is_own = platform.selector_annotation in namespace_metadata(pod, self.state.objects).annotations
        source = f"for namespace {pod.namespace}" if is_own else f"by {platform.default_selector_setting}"
        note = f"added nodeSelector {selector} (set {source} on {platform.name})"
        is_new = request.predecessor is None or request.predecessor.spec.node_selector != merged
        return request.with_spec(replace(pod.spec, node_selector=merged), note if is_new else "")

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        pod = request.pod
        platform = self.inputs.platform
        key = WorkloadKey("Namespace", "", pod.namespace)
        if not _has_selector(pod, selector := namespace_selector(pod.namespace, platform, self.state.objects)):
            scope = "project" if platform == OPENSHIFT else "namespace"
            annotation_setting = setting_of(key, "metadata", "annotations", platform.selector_annotation)
            yield RuleViolation(
                "spec.nodeSelector",
                f"pod node label selector conflicts with its {scope} node label selector",
                f"Change the nodeSelector. The {scope} requires {selector}.",
                culprit=key,
                required=selector,
                settings=(Setting(path="/spec/nodeSelector"), annotation_setting),
                is_invalid=True,
            )
            return
        if request.is_answered or pod.metadata.creation_timestamp:
            return
        annotations = namespace_metadata(pod, self.state.objects).annotations
        for annotation, condition in _ANNOTATIONS.items():
            if not _has_selector(pod, selector := annotations.get(annotation, "")):
                yield RuleViolation(
                    "",
                    f"namespace {pod.namespace} has the annotation {annotation}={selector}, which applies only "
                    f"{condition}. This result ignores it. If it applies, {self._matching_nodes_text(selector)}",
                    rule="namespace-node-selector",
                    culprit=key,
                    required=selector,
                    is_certain=False,
                )

    def _matching_nodes_text(self, selector: str) -> str:
        nodes = self.inputs.cluster.store.all(Node).values()
        labels = selector_labels(selector).items()
        count = sum(labels <= node.metadata.labels.items() for node in nodes)
        if not count:
            return "the pod is unschedulable, as no node has these labels"
        return f"{count} of {len(nodes)} nodes {'has' if count == 1 else 'have'} these labels"


def _has_selector(pod: Pod, selector: str) -> bool:
    return selector_labels(selector).items() <= (pod.spec.node_selector or {}).items()
