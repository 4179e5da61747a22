"""Checks for the Pod Security level that a namespace enforces on the new pods of live workloads."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.admission.pod_security_standards import ENFORCE_LABEL, VERSION_LABEL, security_violations
from kschedctl.admission.webhook_rules import intercepts_pod_create, may_select
from kschedctl.causes.base import named
from kschedctl.findings.checks.references import new_pods, ownership_of
from kschedctl.findings.checks.rejections import POD_SECURITY, host_access_step
from kschedctl.findings.finding import Finding, blocker_if
from kschedctl.findings.registry import runs_on
from kschedctl.findings.subjects import CreatedPods
from kschedctl.objects.admission_policies import MutatingAdmissionPolicyBinding
from kschedctl.objects.apps import CronJob
from kschedctl.objects.core import Namespace
from kschedctl.objects.extensions import MutatingWebhookConfiguration
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import Setting
from kschedctl.objects.security_fields import security_template
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.workload import pod_template


@runs_on(CreatedPods)
def security_of_live_workloads(created: CreatedPods) -> Iterator[Finding]:
    """Report the workloads outside the release whose pods their namespace no longer admits."""
    objects, workloads_by_reason = created.session.cluster.objects, dict[tuple[str, str, bool], set[WorkloadKey]]()
    applied, server_version = set(map(workload_key, created.manifests)), created.cluster.scheduler.version.minor
    for pod in created.cached(new_pods):
        namespace = objects.find(Namespace, pod.namespace)
        if namespace is None or not (level := namespace.metadata.labels.get(ENFORCE_LABEL)):
            continue
        owners = (ownership := created.cached(ownership_of)).owner_chain(pod)
        templates = [
            pod_template(each) for each in map(ownership.workload, owners) if each and type(each) is not CronJob
        ]
        # In a List that an earlier release wrote, only the Deployment shows that the fields were dropped.
        is_stored = templates and all(each.kschedctl_security for each in templates)
        if not is_stored or isinstance(pod.spec, ManifestPodSpec) or not applied.isdisjoint(owners):
            continue
        template, version = (
            security_template(templates[0]),
            namespace.metadata.labels.get(VERSION_LABEL, "latest"),
        )
        if template and (violations := security_violations(template, level, server_version, version)):
            reason = f'violates PodSecurity "{level}:{version}": {", ".join(violations)}'
            key = pod.namespace, reason, _may_be_mutated(created, pod, namespace)
            workloads_by_reason.setdefault(key, set()).add(owners[-1])
    for (name, reason, may_be_mutated), keys in workloads_by_reason.items():
        label = Setting(
            object=named(WorkloadKey("Namespace", "", name)), path=pointer("metadata", "labels", ENFORCE_LABEL)
        )
        yield POD_SECURITY.finding(
            f"Namespace {name} rejects new pods{', unless a webhook changes them' * may_be_mutated}: {reason}",
            sorted(keys),
            weight=blocker_if(not may_be_mutated),
            blocks=() if may_be_mutated else sorted(keys),
            next_step=host_access_step(reason, name),
            settings=[label],
        )


def _may_be_mutated(created: CreatedPods, pod: Pod, namespace: Namespace) -> bool:
    """Return whether a webhook or a policy may add the missing security context, which Pod Security would see."""
    objects = created.session.cluster.objects
    webhooks = (each for config in objects.all(MutatingWebhookConfiguration).values() for each in config.webhooks)
    return objects.has_any(MutatingAdmissionPolicyBinding) or any(
        intercepts_pod_create(each) and may_select(each, pod.namespace, namespace, pod.metadata.labels)
        for each in webhooks
    )
