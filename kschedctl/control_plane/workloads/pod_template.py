"""Creation of a pod from a pod template."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

from kschedctl.control_plane.workloads.workload import controller_references
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.pod import Pod, PodSpec, PodTemplateSpec

_EMPTY: Mapping[str, str] = MappingProxyType({})
_TEMPLATE_PATHS: Mapping[str, tuple[str, ...]] = MappingProxyType(
    {"Pod": (), "CronJob": ("spec", "jobTemplate", "spec", "template")}
)


def template_path(kind: str) -> tuple[str, ...]:
    """Return the field path of the pod template in a workload kind. The path is empty for a Pod."""
    return _TEMPLATE_PATHS.get(kind, ("spec", "template"))


def pod_from_template(
    template: PodTemplateSpec,
    owner: TopLevel,
    name: str,
    *,
    labels: Mapping[str, str] = _EMPTY,
    annotations: Mapping[str, str] = _EMPTY,
    spec: PodSpec | None = None,
) -> Pod:
    """Create a pod as the controller of `owner` would.

    Args:
        template: Supplies labels, annotations and spec. Its name, namespace and owners are ignored.
        owner: Supplies the namespace and the controller reference.
        name: The pod's name.
        labels: Added to the template's labels.
        annotations: Added to the template's annotations.
        spec: Replaces the template's spec.
    """
    metadata = ObjectMeta(
        name=name,
        namespace=owner.namespace,
        labels={**template.metadata.labels, **labels},
        annotations={**template.metadata.annotations, **annotations},
        owner_references=controller_references(owner),
    )
    return Pod(api_version="v1", kind="Pod", metadata=metadata, spec=template.spec if spec is None else spec)
