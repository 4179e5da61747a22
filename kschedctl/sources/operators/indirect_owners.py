"""Recognize pods whose owner references reach their custom resource only through objects that are not read."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kschedctl.objects.pod import Pod

_NAME_LABELS: Final = {
    "Service": "serving.knative.dev/service",
    "Configuration": "serving.knative.dev/configuration",
    "SparkApplication": "sparkoperator.k8s.io/app-name",
}
_GENERATED_RAY_CLUSTER: Final = re.compile(r"(.+)-[a-z0-9]{5}")


def indirect_owners(pod: Pod) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each custom resource that may have created a pod."""
    labels = pod.metadata.labels
    owner = pod.metadata.controller
    yield from ((kind, labels[label_key]) for kind, label_key in _NAME_LABELS.items() if label_key in labels)
    if owner and owner.kind == "RayCluster" and (cluster_name_match := _GENERATED_RAY_CLUSTER.fullmatch(owner.name)):
        for owner_name in (cluster_name_match[1], cluster_name_match[1].removesuffix("-raycluster")):
            yield from (("RayJob", owner_name), ("RayService", owner_name))
