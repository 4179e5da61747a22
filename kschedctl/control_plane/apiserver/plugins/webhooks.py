"""MutatingAdmissionWebhook: what a dry run, existing pods and VPAs show about the cluster's webhooks."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.plugins.classes import PriorityAdmission, RuntimeClassAdmission
from kschedctl.control_plane.apiserver.plugins.limit_ranger import LimitRanger
from kschedctl.control_plane.apiserver.plugins.pod_validation import PodDefaults, PodValidation
from kschedctl.control_plane.apiserver.plugins.tolerations import DefaultTolerationSeconds
from kschedctl.control_plane.apiserver.predecessors import with_webhook_changes
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionState
from kschedctl.control_plane.scheduler.cache.mutation.mutator import assume_platform
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import PodDraft
from kschedctl.control_plane.scheduler.cache.mutation.vertical_autoscaler import apply_vpa
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import namespace_metadata
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.core import LimitRange, Namespace, ResourceQuota, RuntimeClass
from kschedctl.objects.manifest_spec import DryRunPod, dry_run_of
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler
from kschedctl.products.platforms import UNDETECTED

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.mutation.dry_run_pods import DryRunChanges


class MutatingAdmissionWebhook(AdmissionPlugin):
    """Takes the best evidence: the pod that is replaced, a dry run, or else the workload's or namespace's pods."""

    name = "MutatingAdmissionWebhook"
    reads = (Namespace, VerticalPodAutoscaler, LimitRange, ResourceQuota, RuntimeClass)
    is_webhook = True

    def __init__(self, state: AdmissionState) -> None:
        super().__init__(state)
        self._last_dry_run: DryRunChanges | None = None

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        if request.predecessor is not None and request.dry_run is None:
            request = request.with_spec(with_webhook_changes(request, request.predecessor, self.state))
        if (mutator := self.inputs.mutator) is None:
            return request
        pod = request.pod
        objects = self.state.objects
        owners = request.owners or (request.key,)
        vpa = mutator.vpa_of(owners, objects)
        draft = PodDraft(pod, str(request.workload), pod.spec)
        if request.predecessor is None or request.dry_run is not None:
            if (dry_run := request.dry_run or dry_run_of(pod.spec)) is not None:
                draft = self._changes_in(dry_run).draft(pod, draft.workload)
            elif not pod.metadata.creation_timestamp:  # otherwise, it has been through the webhooks
                mutator.run_webhooks(draft, owners, namespace_metadata(pod, objects), vpa)
                mutator.add_refused_size(draft, pod, owners, objects)
            if mutator.platform == UNDETECTED and draft.spec.scheduler_name not in self.inputs.scheduler_names:
                assume_platform(draft)
        elif request.controller is not None:  # A refusal is newer than any running pod of its workload.
            template = pod_template(request.controller)
            sent = Pod(metadata=replace(template.metadata, namespace=pod.namespace), spec=template.spec)
            mutator.add_refused_size(draft, sent, owners, objects)
        if vpa is not None:  # even after a dry run, in which its webhook skips a pod whose owner is new
            apply_vpa(draft, vpa, self.state.context.limit_ranges.get(pod.namespace, ()))
        return replace(
            request,
            object=replace(draft.pod, spec=draft.spec),
            notes=(*request.notes, *draft.notes),
            is_final=draft.is_final,
        )

    def _changes_in(self, dry_run: DryRunPod) -> DryRunChanges:
        from kschedctl.control_plane.scheduler.cache.mutation.dry_run_pods import DryRunChanges

        if self._last_dry_run is None or self._last_dry_run.dry_run is not dry_run:
            self._last_dry_run = DryRunChanges(dry_run, ExistingPodAdmission(self.state.context), self._built_in_spec)
        return self._last_dry_run

    def _built_in_spec(self, pod: Pod) -> PodSpec | None:
        """Return what every API server makes of a pod, or None if it is invalid."""
        request = AdmissionRequest.write(pod)
        for plugin in self._built_in_plugins:
            request = plugin.mutate(request)
        return None if any(any(plugin.validate(request)) for plugin in self._built_in_plugins) else request.pod.spec

    @cached_property
    def _built_in_plugins(self) -> list[AdmissionPlugin]:
        types = (
            PodDefaults,
            LimitRanger,
            PriorityAdmission,
            DefaultTolerationSeconds,
            RuntimeClassAdmission,
            PodValidation,
        )
        return [plugin_type(self.state) for plugin_type in types]
