"""Prometheus Operator: the StatefulSets of a Prometheus or an Alertmanager, under their real names."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.sources.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.templates import container, deep_merge, resource_name, with_labels, with_spec

_RELOADER: Final = {side: {"cpu": "10m", "memory": "50Mi"} for side in ("requests", "limits")}
"""The defaults of the operator's --config-reloader-* flags."""
_POD_FIELDS: Final = ("nodeSelector", "affinity", "tolerations", "priorityClassName", "schedulerName", "volumes")
_SHARD: Final = "operator.prometheus.io/shard"


def prometheus(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield one StatefulSet per shard."""
    name = resource_name(resource)
    spec = resource["spec"]
    containers = [container("prometheus", spec["resources"].resources(), spec["image"].text())]
    if spec["thanos"]:
        containers.append(container("thanos-sidecar", spec["thanos"]["resources"].resources()))
    for shard in range(max(spec["shards"].group_count(), 1)):
        pod_template = _stateful_set(resource, containers, {"operator.prometheus.io/name": name, _SHARD: str(shard)})
        yield (replace(pod_template, full_name=f"{pod_template.full_name}-shard-{shard}") if shard else pod_template)


def alertmanager(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the StatefulSet."""
    resources = resource["spec"]["resources"].resources()
    resources["requests"].setdefault("memory", "200Mi")
    yield _stateful_set(resource, [container("alertmanager", resources, resource["spec"]["image"].text())], {})


def _stateful_set(resource: CustomField, containers: list[dict[str, Any]], labels: dict[str, str]) -> EmbeddedTemplate:
    app_name = resource["kind"].text().lower()
    name = resource_name(resource)
    spec = resource["spec"]
    labels = labels | {
        app_name: name,
        "app.kubernetes.io/name": app_name,
        "app.kubernetes.io/instance": name,
        "app.kubernetes.io/managed-by": "prometheus-operator",
    }
    pod = spec.pick(*_POD_FIELDS) | {
        "containers": _merge_containers([*containers, container("config-reloader", _RELOADER)], spec["containers"]),
        "initContainers": _merge_containers([container("init-config-reloader", _RELOADER)], spec["initContainers"]),
        "topologySpreadConstraints": [
            _spread_constraint(constraint, labels) for constraint in spec["topologySpreadConstraints"].entries()
        ],
    }
    pod_template = EmbeddedTemplate(
        {"metadata": {key: spec["podMetadata"][key].mapping() for key in ("labels", "annotations")}, "spec": pod},
        (),
        spec["replicas"].count(),
        "",
        is_synthesized=True,
        full_name=f"{app_name}-{name}",
        unmodeled=spec.paths_in_use("hostNetwork", "shardingStrategy", "paused"),
    )
    storage = spec["storage"]
    volume = f"{app_name}-{name}-db"
    claim_templates = []
    if storage["ephemeral"] and not storage["emptyDir"]:
        pod_template = with_spec(pod_template, volumes=[{"name": volume, "ephemeral": storage["ephemeral"].mapping()}])
    elif (template := storage["volumeClaimTemplate"]) and not storage["emptyDir"]:
        metadata = template["metadata"].mapping() | {"name": template["metadata"]["name"].text(volume)}
        claim_templates.append({"metadata": metadata, "spec": template["spec"].claim_spec()})
    pod_management_policy = spec["podManagementPolicy"].text("Parallel")
    return replace(
        with_labels(pod_template, labels),
        stateful_set_spec={"volumeClaimTemplates": claim_templates, "podManagementPolicy": pod_management_policy},
    )


def _merge_containers(generated_containers: list[dict[str, Any]], patches: CustomField) -> list[dict[str, Any]]:
    """Merge containers by name. Mounts and probes are left out, as they refer to generated volumes and ports."""
    containers_by_name = {generated["name"]: generated for generated in generated_containers}
    for patch in patches.entries():
        fields = patch.pick("name", "image", "ports", "restartPolicy") | {"resources": patch["resources"].resources()}
        name = patch["name"].text()
        containers_by_name[name] = deep_merge(CustomField(containers_by_name.get(name), patch.path), fields)
    return list(containers_by_name.values())


def _spread_constraint(constraint: CustomField, labels: Mapping[str, str]) -> dict[str, Any]:
    """Follow MakeK8sTopologySpreadConstraint."""
    constraint_fields = constraint.mapping()
    if selector_scope := constraint_fields.pop("additionalLabelSelectors", None):
        added_labels = {key: value for key, value in labels.items() if key != _SHARD or selector_scope == "OnShard"}
        constraint_fields["labelSelector"] = deep_merge(constraint["labelSelector"], {"matchLabels": added_labels})
    return constraint_fields
