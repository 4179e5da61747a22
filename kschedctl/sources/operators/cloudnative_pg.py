"""CloudNativePG: the instances of a Cluster, each with its own PVCs."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from msgspec.structs import replace

from kschedctl.sources.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.templates import (
    REQUIRED_AFFINITY_FIELD,
    claim_volume,
    container,
    deep_merge,
    resource_name,
    with_labels,
    with_spec,
)


def postgres_cluster(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield one template per instance. Its PVCs have their real names, so existing volumes are reused."""
    name, spec = resource_name(resource), resource["spec"]
    labels = {"cnpg.io/cluster": name, "cnpg.io/podRole": "instance"}
    pod = {
        **spec.pick("priorityClassName", "schedulerName", "topologySpreadConstraints"),
        **spec["affinity"].pick("nodeSelector", "tolerations"),
        "affinity": _affinity(spec["affinity"], labels),
        "containers": [container("postgres", spec["resources"].resources(), spec["imageName"].text())],
    }
    annotations = resource["metadata"]["annotations"]
    pod_template = EmbeddedTemplate(
        {
            "metadata": {key: spec["inheritedMetadata"][key].mapping() for key in ("labels", "annotations")},
            "spec": pod,
        },
        (),
        int(annotations["cnpg.io/hibernation"].value != "on"),
        "",
        is_synthesized=True,
        unmodeled=(
            *spec.paths_in_use("plugins", "ephemeralVolumeSource"),
            *annotations.paths_in_use("cnpg.io/podPatch"),
        ),
        unmodeled_update=spec.paths_in_use("instances"),
    )
    storage = {"": spec["storage"], "-wal": spec["walStorage"]}
    for tablespace in spec["tablespaces"].entries():
        storage[f"-tbs-{re.sub('[_$]', '-', tablespace['name'].text()).lower()}"] = tablespace["storage"]
    for serial in range(1, spec["instances"].group_count() + 1):
        claims = {f"{name}-{serial}{suffix}": _claim(config) for suffix, config in storage.items() if config}
        volumes = [claim_volume(f"data-{index}", claim) for index, claim in enumerate(claims)]
        yield replace(
            with_spec(with_labels(pod_template, labels), volumes=volumes), name=str(serial), claims=claims
        )


def _claim(storage: CustomField) -> dict[str, Any]:
    claim = storage["pvcTemplate"].claim_spec()
    if storage["storageClass"]:
        claim["storageClassName"] = storage["storageClass"].text()
    if storage["size"].value:
        claim["resources"] = {"requests": {"storage": storage["size"].quantity()}}
    return claim


def _affinity(config: CustomField, labels: Mapping[str, str]) -> dict[str, Any]:
    """Follow CreateAffinitySection."""
    term = {
        "labelSelector": {"matchLabels": labels},
        "topologyKey": config["topologyKey"].text("kubernetes.io/hostname"),
    }
    by_type = {
        "required": {REQUIRED_AFFINITY_FIELD: [term]},
        "preferred": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": term}]
        },
    }
    enabled = config["enablePodAntiAffinity"].flag(default=True)
    generated = by_type.get(config["podAntiAffinityType"].text("preferred"), {}) if enabled else {}
    return config.pick("nodeAffinity") | {
        "podAffinity": config["additionalPodAffinity"].mapping(),
        "podAntiAffinity": deep_merge(config["additionalPodAntiAffinity"], generated),
    }
