"""PodSecurity: the level that a namespace's labels enforce, or else the API server's default."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.admission.pod_security_standards import (
    ENFORCE_LABEL,
    VERSION_LABEL,
    BrokenControl,
    security_violations,
)
from kschedctl.control_plane.admission.rejection import RequiredValues, RuleViolation
from kschedctl.control_plane.apiserver.default_security_level import system_with_default_level
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionState, KnownCluster
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import find_workload
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import selecting_webhooks
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Ownership, Workload, WorkloadKey
from kschedctl.control_plane.workloads.workload import key_of, pod_template, setting_of, user_facing_key
from kschedctl.objects.admission_policies import MutatingAdmissionPolicyBinding
from kschedctl.objects.apps import CronJob
from kschedctl.objects.core import Namespace
from kschedctl.objects.digests.security_fields import security_template
from kschedctl.objects.extensions import MutatingWebhookConfiguration
from kschedctl.objects.manifest_spec import ManifestPodSpec, PatchedPodSpec
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.patches.json_patch import value_at
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.products.verbatim_templates import VERBATIM_TEMPLATES
from kschedctl.sources.operators.embedded_template import (
    embedded_template_path,
    has_synthesized_template,
    running_pods,
)


class PodSecurity(AdmissionPlugin):
    """Reads a pod's manifest, or what the snapshot keeps of its template."""

    name = "PodSecurity"
    reads = (Namespace, MutatingWebhookConfiguration, MutatingAdmissionPolicyBinding)

    def __init__(self, state: AdmissionState) -> None:
        super().__init__(state)
        self._last_result: tuple[object, list[BrokenControl]] = None, []

    @property
    def is_enabled(self) -> bool:
        """See `AdmissionPlugin.is_enabled`."""
        namespaces = self.state.objects.all(Namespace).values()
        is_labeled = any(ENFORCE_LABEL in namespace.metadata.labels for namespace in namespaces)
        return is_labeled or self.inputs.cluster.cached(system_with_default_level) is not None

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        pod = request.pod
        namespace, origin = self._with_level(pod.namespace)
        if namespace is None or request.is_answered:
            return
        template = self._template(request)
        if template is None or not (controls := self._controls(template, namespace)):
            return
        mutator = "a webhook" if self._may_be_mutated(request, namespace) else ""
        if (manifest := self._completed_by_operator(request)) is not None:
            if not (controls := self._controls(self._as_completed(template, manifest), namespace)):
                return
            # An operator may add what is missing, but leaves what is written.
            if all(value_at(template, path) is None for control in controls for path in control.paths):
                mutator = "the operator"
        level, version = _policy(namespace)
        message = f'violates PodSecurity "{level}:{version}": {", ".join(map(str, controls))}'
        paths = (path for control in controls for path in control.paths)
        if not isinstance(pod.spec, ManifestPodSpec):  # of a live template's volumes, only the types are stored
            paths = ("/spec/volumes" if path.startswith("/spec/volumes/") else path for path in paths)
        fields = [Setting(path=path) for path in dict.fromkeys(paths)]
        # The pods of a live template were admitted once, so there the label is what has changed.
        label = setting_of(key_of(namespace), "metadata", "labels", ENFORCE_LABEL)
        own_first = int(isinstance(pod.spec, ManifestPodSpec))
        yield RuleViolation(
            "",
            f"{message}, unless {mutator} changes them" if mutator else message,
            rule="pod-security",
            culprit=key_of(namespace),
            required=namespace.metadata.labels[ENFORCE_LABEL],
            settings=(*fields[:own_first], label, *fields[own_first:]),
            required_values=_required_values(controls),
            origin=origin,
            is_certain=not (mutator or origin),
            next_step=_next_step(controls, pod.namespace),
        )

    def _with_level(self, name: str) -> tuple[Namespace | None, str]:
        """Return a namespace with its level as a label, if it has one. For a default, also say where it comes from."""
        namespace = self.state.objects.find(Namespace, name) or Namespace(metadata=ObjectMeta(name))
        if namespace.metadata.labels.get(ENFORCE_LABEL):
            return namespace, ""
        system = self.inputs.cluster.cached(system_with_default_level)
        if system is None or name in system.exempt_namespaces:
            return None, ""
        labels = {**namespace.metadata.labels, ENFORCE_LABEL: system.security_level}
        origin = f"the cluster runs {system.name}, whose default is that level in a namespace without an enforce label"
        return replace(namespace, metadata=replace(namespace.metadata, labels=labels)), origin

    def _template(self, request: AdmissionRequest) -> Mapping[str, Any] | None:
        """Return the fields to check, or None if they are unknown."""
        if isinstance(spec := request.pod.spec, ManifestPodSpec):
            return spec.written
        # In a List that an earlier release wrote, only the Deployment shows that the fields were dropped.
        owners = (owner for owner in self._live_owners(request) if type(owner) is not CronJob)
        is_stored = all(pod_template(owner).kschedctl_security for owner in owners)
        if request.controller is None or not (is_stored or isinstance(spec, PatchedPodSpec)):
            return None
        return security_template(pod_template(request.controller))

    def _completed_by_operator(self, request: AdmissionRequest) -> TopLevel | None:
        """Return the workload that stands for a custom resource, if its operator may add what the pod lacks."""
        manifest = self.inputs.manifest_of(request.owners)
        if manifest is None or embedded_template_path(manifest) is None or not (owner := manifest.metadata.controller):
            return None
        group = owner.api_version.partition("/")[0]
        is_verbatim = any((row.group, row.kind) == (group, owner.kind) for row in VERBATIM_TEMPLATES)
        # Only what a template asks for violates the baseline level, so no default can repair that.
        asks_for_privileges = security_violations(self._template(request) or {}, "baseline", self.inputs.minor_version)
        return None if asks_for_privileges or (is_verbatim and not has_synthesized_template(manifest)) else manifest

    def _as_completed(self, template: Mapping[str, Any], manifest: TopLevel) -> Mapping[str, Any]:
        from kschedctl.control_plane.apiserver.operator_security import with_operator_security  # rarely needed
        from kschedctl.products.operator_behavior import operator_behavior

        owner = manifest.metadata.controller
        assert owner is not None
        running = running_pods(manifest)
        live = self.inputs.cluster.cached(_controller_templates)
        pod_keys = [WorkloadKey("Pod", manifest.namespace, name) for name in (running.names if running else ())]
        shown = next(
            (security_template(live[key]) for key in (*pod_keys, user_facing_key(manifest)) if key in live), None
        )
        return with_operator_security(template, shown, operator_behavior(owner.api_version, owner.kind))

    def _controls(self, template: Mapping[str, Any] | None, namespace: Namespace) -> list[BrokenControl]:
        if template is None:
            return []
        if self._last_result[0] != (template, namespace):  # the pods of one template follow each other
            level, version = _policy(namespace)
            controls = security_violations(template, level, self.inputs.minor_version, version)
            self._last_result = (template, namespace), controls
        return self._last_result[1]

    def _may_be_mutated(self, request: AdmissionRequest, namespace: Namespace) -> bool:
        """Return whether a webhook or policy may add the security context, as the live template lacks it too."""
        objects = self.state.objects
        webhooks = selecting_webhooks(objects, namespace.name, request.pod.metadata.labels)
        if not (objects.has_any(MutatingAdmissionPolicyBinding) or any(webhooks)):
            return False
        templates = (security_template(pod_template(owner)) for owner in self._live_owners(request))
        return any(self._controls(template, namespace) for template in templates)

    def _live_owners(self, request: AdmissionRequest) -> Iterator[Workload]:
        return filter(None, (find_workload(owner, self.inputs.cluster.store) for owner in request.owners))


def _policy(namespace: Namespace) -> tuple[str, str]:
    return namespace.metadata.labels[ENFORCE_LABEL], namespace.metadata.labels.get(VERSION_LABEL) or "latest"


def _required_values(controls: Sequence[BrokenControl]) -> RequiredValues:
    """Return what meets all controls. There is nothing for a pod that asks for root or other privileges."""
    values = [
        (path, control.required) for control in controls if control.required is not None for path in control.paths
    ]
    return tuple(values) if all(control.required is not None for control in controls) else ()


def _controller_templates(cluster: KnownCluster) -> dict[WorkloadKey, PodTemplateSpec]:
    """Index the templates of running pods by pod and by indirect owner. Only templates store security fields."""
    from kschedctl.sources.operators.indirect_owners import indirect_owners

    ownership = Ownership(obj for obj in cluster.store if isinstance(obj, WORKLOAD_TYPES))
    templates = {}
    for pod in (obj for obj in cluster.objects if type(obj) is Pod):
        keys = [key_of(pod), *(WorkloadKey(kind, pod.namespace, name) for kind, name in indirect_owners(pod))]
        for workload in filter(None, map(ownership.workload, ownership.owner_chain(pod))):
            templates.update(dict.fromkeys(keys, pod_template(workload)))
    return templates


def _next_step(controls: Sequence[BrokenControl], namespace: str) -> str:
    """Return the step for host access, with the settings that ask for it, or else an empty string."""
    settings = [
        control.detail if control.name == "host namespaces" else f"the {control.name} setting"
        for control in controls
        if control.is_host_access
    ]
    return host_access_step(namespace, " and ".join(settings)) if settings else ""


def host_access_step(namespace: str, settings: str = "that access") -> str:
    """Return the step for pods that ask for access that no other field can give."""
    return (
        f"If the pods need this host access, ask the owner of namespace {namespace} to set "
        f"{ENFORCE_LABEL}=privileged, which allows privileged pods in the whole namespace. "
        f"If not, remove {settings} from the pod spec"
    )
