"""CloudNativePG: the instances of a Cluster, each with its own PVCs, and its PDBs."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import BadValueError, EmbeddedTemplate
from kschedctl.sources.operators.templates import (
    REQUIRED_AFFINITY_FIELD,
    claim_volume,
    container,
    deep_merge,
    resource_name,
    with_labels,
    with_spec,
)

_ROLE: Final = "cnpg.io/instanceRole"


def postgres_cluster(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield one template per instance. Its PVCs have their real names, so existing volumes are reused."""
    cluster_name = resource_name(resource)
    spec = resource["spec"]
    if spec["instances"].count() == 0:  # The CRD has this minimum. Only hibernation stops all instances.
        raise BadValueError(spec["instances"].path, "a count greater than 0", 0)
    labels = {"cnpg.io/cluster": cluster_name, "cnpg.io/podRole": "instance"}
    pod = {
        **spec.pick("priorityClassName", "schedulerName", "serviceAccountName", "topologySpreadConstraints"),
        **spec["affinity"].pick("nodeSelector", "tolerations"),
        "affinity": _affinity(spec["affinity"], labels),
        "containers": [
            container("postgres", spec["resources"].resources(), spec["imageName"].text())
            | spec.pick("securityContext")
        ],
        "securityContext": spec.pick("seccompProfile") | spec["podSecurityContext"].mapping(),
    }
    annotations = resource["metadata"]["annotations"]
    metadata = {key: spec["inheritedMetadata"][key].mapping() for key in ("labels", "annotations")}
    pod_template = EmbeddedTemplate(
        {"metadata": metadata, "spec": pod},
        (),
        int(annotations["cnpg.io/hibernation"].value != "on"),
        "",
        is_synthesized=True,
        unmodeled=(
            *spec.paths_in_use("plugins", "ephemeralVolumeSource"),
            *annotations.paths_in_use("cnpg.io/podPatch"),
            # Other workloads have these fields, but a Cluster does not.
            *spec.paths_in_use("replicas", "image", "nodeSelector", "tolerations"),
            *spec["affinity"].paths_in_use("podAffinity", "podAntiAffinity"),
        ),
        unmodeled_update=spec.paths_in_use("instances"),
        is_instance=True,
        resources_path=spec["resources"].path,
    )
    storage_by_suffix = {"": spec["storage"], "-wal": spec["walStorage"]}
    for tablespace in spec["tablespaces"].entries():
        storage_by_suffix[f"-tbs-{re.sub('[_$]', '-', tablespace['name'].text()).lower()}"] = tablespace["storage"]
    budgets = _budgets(cluster_name, spec) if pod_template.replicas else {}
    for instance_number in range(1, spec["instances"].group_count() + 1):
        claims = {
            f"{cluster_name}-{instance_number}{suffix}": _pvc_spec(storage_config)
            for suffix, storage_config in storage_by_suffix.items()
            if storage_config
        }
        volumes = [claim_volume(f"data-{index}", claim) for index, claim in enumerate(claims)]
        is_primary = instance_number == 1
        role = {_ROLE: "primary" if is_primary else "replica"}
        yield replace(
            with_spec(with_labels(pod_template, labels | role), volumes=volumes),
            name=str(instance_number),
            full_name=f"{cluster_name}-{instance_number}",
            claims=claims,
            budgets=budgets if is_primary else {},
            deleted_budgets=tuple(name for name in (cluster_name, f"{cluster_name}-primary") if name not in budgets),
        )


def _budgets(cluster_name: str, spec: CustomField) -> dict[str, dict[str, Any]]:
    """Follow reconcilePodDisruptionBudget."""
    instances = spec["instances"].group_count()
    window = spec["nodeMaintenanceWindow"]
    is_in_maintenance = window["inProgress"].flag() and window["reusePVC"].flag(default=True)
    minimums = {
        (f"{cluster_name}-primary", "primary"): int(instances > 1 or not is_in_maintenance),
        (cluster_name, "replica"): 0 if is_in_maintenance else instances - 2,
    }
    return {
        name: {"minAvailable": minimum, "selector": {"matchLabels": {"cnpg.io/cluster": cluster_name, _ROLE: role}}}
        for (name, role), minimum in minimums.items()
        if minimum > 0 and spec["enablePDB"].flag(default=True)
    }


def _pvc_spec(storage: CustomField) -> dict[str, Any]:
    claim = storage["pvcTemplate"].claim_spec()
    if storage["storageClass"]:
        claim["storageClassName"] = storage["storageClass"].text()
    if storage["size"].value:
        claim["resources"] = {"requests": {"storage": storage["size"].quantity()}}
    return claim


def _affinity(affinity_config: CustomField, labels: Mapping[str, str]) -> dict[str, Any]:
    """Follow CreateAffinitySection."""
    expressions = [{"key": key, "operator": "In", "values": [value]} for key, value in labels.items()]
    affinity_term = {
        "labelSelector": {"matchExpressions": expressions},
        "topologyKey": affinity_config["topologyKey"].text("kubernetes.io/hostname"),
    }
    anti_affinity_by_type = {
        "required": {REQUIRED_AFFINITY_FIELD: [affinity_term]},
        "preferred": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": affinity_term}]
        },
    }
    is_anti_affinity_enabled = affinity_config["enablePodAntiAffinity"].flag(default=True)
    generated_anti_affinity = (
        anti_affinity_by_type.get(affinity_config["podAntiAffinityType"].text("preferred"), {})
        if is_anti_affinity_enabled
        else {}
    )
    return affinity_config.pick("nodeAffinity") | {
        "podAffinity": affinity_config["additionalPodAffinity"].mapping(),
        "podAntiAffinity": deep_merge(affinity_config["additionalPodAntiAffinity"], generated_anti_affinity),
    }
