"""JobSet: replicated Jobs, their exclusive placement and their shared PVCs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.templates import (
    claim_volume,
    resource_name,
    template_at,
    with_exclusive_placement,
    with_labels,
    with_spec,
)

_PREFIX: Final = "jobset.sigs.k8s.io"
_EXCLUSIVE: Final = f"alpha.{_PREFIX}/exclusive-topology"
_BY_NODE_SELECTOR: Final = f"alpha.{_PREFIX}/node-selector"


def job_set(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield a template per replicated Job, or per Job if each gets its own topology domain."""
    job_set_name = resource_name(resource)
    annotations = resource["metadata"]["annotations"]
    for replicated_job in resource["spec"]["replicatedJobs"].entries():
        job = replicated_job["template"]
        job_name = replicated_job["name"].text()
        job_annotations = job["metadata"]["annotations"]
        parallelism = job["spec"]["parallelism"].count()
        pods_per_job = min(parallelism, job["spec"]["completions"].count(parallelism))
        pod_template = _with_claims(template_at(job["spec"]["template"], pods_per_job, job_name), resource)
        labels = {f"{_PREFIX}/jobset-name": job_set_name, f"{_PREFIX}/replicatedjob-name": job_name}
        pod_template = with_labels(pod_template, labels)
        unmodeled = (*annotations.paths_in_use(_BY_NODE_SELECTOR), *job_annotations.paths_in_use(_BY_NODE_SELECTOR))
        if any(dependency["status"].text() == "Complete" for dependency in replicated_job["dependsOn"].entries()):
            unmodeled += replicated_job.paths_in_use("dependsOn")
        pod_template = replace(pod_template, unmodeled=unmodeled)
        topology_key = (job_annotations[_EXCLUSIVE] or annotations[_EXCLUSIVE]).text()
        if not topology_key or not replicated_job["replicas"].count():
            yield replace(pod_template, replicas=pods_per_job * replicated_job["replicas"].count())
            continue
        for index in range(replicated_job["replicas"].group_count()):
            job_key = f"{resource['metadata']['namespace'].text()}/{job_set_name}-{job_name}-{index}"
            job_template = replace(pod_template, name=f"{job_name}-{index}")
            yield with_exclusive_placement(
                job_template, f"{_PREFIX}/job-key", job_key, topology_key, namespaceSelector={}
            )


def _with_claims(pod_template: EmbeddedTemplate, resource: CustomField) -> EmbeddedTemplate:
    """Add the shared PVCs that a container mounts (upstream addVolumes)."""
    pod = CustomField(pod_template.data, pod_template.path)["spec"]
    containers = (*pod["containers"].entries(), *pod["initContainers"].entries())
    mounted = {mount["name"].text() for container in containers for mount in container["volumeMounts"].entries()}
    for volume_claim_policy in resource["spec"]["volumeClaimPolicies"].entries():
        for template in volume_claim_policy["templates"].entries():
            if (volume := template["metadata"]["name"].text()) in mounted:
                claim = f"{volume}-{resource_name(resource)}"
                pod_template = with_spec(pod_template, volumes=[claim_volume(volume, claim)])
                claims = {**pod_template.claims, claim: template["spec"].claim_spec()}
                pod_template = replace(pod_template, claims=claims)
    return pod_template
