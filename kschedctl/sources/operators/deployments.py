"""Alternatives to a Deployment: the Argo Rollout and the OpenKruise CloneSet."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.sources.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.templates import (
    template_at,
)


def rollout(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield a Rollout's template, or a placeholder for the one that its `workloadRef` names."""
    spec = resource["spec"]
    reference, replicas = spec["workloadRef"], spec["replicas"].count()
    if reference:
        target = f"{reference['kind'].text()}/{reference['name'].text()}"
        pod_template = EmbeddedTemplate(
            {"spec": {}}, reference.path, replicas, "", is_synthesized=True, template_from=target
        )
        if reference["scaleDown"].text() == "progressively":
            pod_template = replace(pod_template, unmodeled=reference.paths_in_use("scaleDown"))
    else:
        pod_template = template_at(spec["template"], replicas)
    yield replace(pod_template, unmodeled_update=spec.paths_in_use("strategy"))


def clone_set(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield a CloneSet's template. Its PVCs are deleted with their pod, like generic ephemeral volumes."""
    spec = resource["spec"]
    pod_template = template_at(spec["template"], spec["replicas"].count())
    claims = {
        c["metadata"]["name"].text(): c["spec"].claim_spec() for c in spec["volumeClaimTemplates"].entries()
    }
    if claims:
        pod = spec["template"]["spec"]
        volumes = [
            {"name": name, "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
            for name, claim in claims.items()
        ]
        volumes += [
            volume.mapping() for volume in pod["volumes"].entries() if volume["name"].text() not in claims
        ]
        pod_template = replace(
            pod_template,
            data={**pod_template.data, "spec": pod.mapping() | {"volumes": volumes}},
            is_synthesized=True,
        )
    yield replace(pod_template, unmodeled_update=spec["updateStrategy"].paths_in_use("maxSurge", "partition"))
