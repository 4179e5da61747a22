"""Knative Serving: the pods that a new revision needs to become ready."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.templates import container, resource_name, template_at, with_labels, with_spec

_REVISION_FIELDS: Final = (
    "containerConcurrency",
    "timeoutSeconds",
    "responseStartTimeoutSeconds",
    "idleTimeoutSeconds",
)
_QUEUE_PROXY: Final = container("queue-proxy", {"requests": {"cpu": "25m"}})
_DEFAULT_PORT: Final = 8080


def revision(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the revision of a Service or a Configuration."""
    template = resource["spec"]["template"]
    annotations = template["metadata"]["annotations"]

    def annotated_scale(scale_bound: str, default: int) -> int:
        prefix = f"autoscaling.knative.dev/{scale_bound}"
        return (annotations[f"{prefix}-scale"] or annotations[f"{prefix}Scale"]).count(default)

    replicas = max(annotated_scale("min", 0), annotated_scale("initial", 1))
    pod_template = template_at(template, min(replicas, annotated_scale("max", 0) or replicas))
    spec = {key: value for key, value in template["spec"].mapping().items() if key not in _REVISION_FIELDS}
    for key, base_name in (("containers", "user-container"), ("initContainers", "init-container")):
        containers = template["spec"][key].entries()
        spec[key] = [
            _defaulted_container(container, f"{base_name}-{i}" if len(containers) > 1 else base_name)
            for i, container in enumerate(containers)
        ]
    sidecar_keys = [key for key in annotations.mapping() if str(key).startswith("queue.sidecar.serving.knative.dev/")]
    pod_template = replace(
        pod_template,
        data={**pod_template.data, "spec": spec},
        unmodeled=annotations.paths_in_use(*sidecar_keys),
        resources_path=(*template.path, "spec", "containers", 0, "resources"),
        elastic=annotated_scale("max", 0) != pod_template.replicas,
    )
    kinds = ("Configuration", resource["kind"].text())
    labels = {f"serving.knative.dev/{kind.lower()}": resource_name(resource) for kind in kinds}
    yield with_spec(with_labels(pod_template, labels), containers=[_QUEUE_PROXY])


def _defaulted_container(container_field: CustomField, name: str) -> dict[str, Any]:
    """Name a container and its port. Drop its probes, which are valid only after Knative rewrites them."""
    probes = ("readinessProbe", "livenessProbe", "startupProbe")
    non_probe_fields = {key: value for key, value in container_field.mapping().items() if key not in probes}
    ports = [{"containerPort": _DEFAULT_PORT} | port for port in container_field["ports"].mappings()]
    return non_probe_fields | {"name": container_field["name"].text(name), "ports": ports}
