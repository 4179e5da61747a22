"""Alternatives to a Deployment: the Argo Rollout and the OpenKruise CloneSet."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.sources.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.templates import template_at


def rollout(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield a Rollout's template, or a placeholder for the one that its `workloadRef` names."""
    spec = resource["spec"]
    workload_ref, replicas = spec["workloadRef"], spec["replicas"].count()
    if workload_ref:
        referenced_workload = f"{workload_ref['kind'].text()}/{workload_ref['name'].text()}"
        pod_template = EmbeddedTemplate(
            {"spec": {}}, workload_ref.path, replicas, "", is_synthesized=True, template_from=referenced_workload
        )
        if workload_ref["scaleDown"].text() == "progressively":
            pod_template = replace(pod_template, unmodeled=workload_ref.paths_in_use("scaleDown"))
    else:
        pod_template = template_at(spec["template"], replicas)
    yield replace(pod_template, unmodeled_update=spec.paths_in_use("strategy"))


def clone_set(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield a CloneSet's template. Its PVCs are deleted with their pod, like generic ephemeral volumes."""
    spec = resource["spec"]
    pod_template = template_at(spec["template"], spec["replicas"].count())
    claim_specs_by_name = {
        claim_template["metadata"]["name"].text(): claim_template["spec"].claim_spec()
        for claim_template in spec["volumeClaimTemplates"].entries()
    }
    if claim_specs_by_name:
        pod = spec["template"]["spec"]
        volumes = [
            {"name": name, "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
            for name, claim in claim_specs_by_name.items()
        ]
        volumes += [
            volume.mapping() for volume in pod["volumes"].entries() if volume["name"].text() not in claim_specs_by_name
        ]
        pod_template = replace(
            pod_template, data={**pod_template.data, "spec": pod.mapping() | {"volumes": volumes}}, is_synthesized=True
        )
    yield replace(pod_template, unmodeled_update=spec["updateStrategy"].paths_in_use("maxSurge", "partition"))
