"""The labels that a new node gets from its kubelet and from its zone."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Final

from kschedctl.autoscaling.instance_types.model import ARCH, OS
from kschedctl.objects.node import Node
from kschedctl.objects.well_known import BETA_ZONE, ZONE

_LOCATION_KEY: Final = re.compile(r"(^|[/._-])(zone|region|az|datacenter)([_-]?(id|name))?$", re.IGNORECASE)


def zone_from_labels(labels: Mapping[str, str]) -> str:
    """Return the zone in a node's labels, or ""."""
    return labels.get(ZONE) or labels.get(BETA_ZONE, "")


class ClusterLabels:
    """Infers the labels of new nodes from existing ones.

    A label belongs to a zone if its key names a location (`.../zone`, `.../zone-id`, `.../region`) and the nodes
    of each zone agree on its value.

    Attributes:
        zones: The zones that have nodes, sorted.
        architectures: The CPU architectures in use, most common first.
    """

    def __init__(self, nodes: Iterable[Node]) -> None:
        self._values_by_zone: dict[str, dict[str, str]] = {}
        self._not_zonal: set[str] = set()
        architectures, zones, labeled = Counter[str](), Counter[str](), Counter[tuple[str, str]]()
        for node in nodes:
            labels = node.metadata.labels
            architectures[labels.get(ARCH, "amd64")] += 1
            if zone := zone_from_labels(labels):
                zones[zone] += 1
                for key in filter(_is_location_key, labels):
                    labeled[key, zone] += 1
                    if self._values_by_zone.setdefault(key, {}).setdefault(zone, labels[key]) != labels[key]:
                        self._not_zonal.add(key)
        # A CSI driver may skip some nodes, but `security-zone: dmz` on some nodes describes a pool.
        self._not_zonal.update(
            key
            for (key, zone), count in labeled.items()
            if count < zones[zone]
            and self._values_by_zone[key][zone] != zone
            and not key.startswith(("topology.", "failure-domain."))
        )
        self.zones = tuple(sorted(zones))
        self.architectures = tuple(sorted(architectures, key=lambda name: (-architectures[name], name)))

    def labels_in_zone(self, labels: Mapping[str, str], zone: str) -> dict[str, str]:
        """Return a node's labels with all those of a zone. Drop labels that are unknown for that zone."""
        if not zone:
            return dict(labels)
        zone_labels, old_zone = dict(labels), zone_from_labels(labels)
        for key in dict.fromkeys([*self._values_by_zone, *filter(_is_location_key, labels)]):
            if key in self._not_zonal or (key in labels and old_zone in ("", zone)):
                continue
            by_zone = self._values_by_zone.get(key) or {old_zone: labels[key]}
            if zone in by_zone:
                zone_labels[key] = by_zone[zone]
            elif all(name == value for name, value in by_zone.items()):
                zone_labels[key] = zone
            elif "region" in key and len(set(by_zone.values())) == 1:
                zone_labels[key] = next(iter(by_zone.values()))
            elif key in self._values_by_zone or key.startswith("topology."):
                zone_labels.pop(key, None)
        return zone_labels | {ZONE: zone}

    def with_kubelet_labels(self, labels: Mapping[str, str]) -> dict[str, str]:
        """Add the OS and architecture labels, defaulting to Linux on the cluster's most common architecture."""
        defaults = {}
        for key, default in ((OS, "linux"), (ARCH, next(iter(self.architectures), "amd64"))):
            defaults[key] = defaults[f"beta.{key}"] = labels.get(key) or labels.get(f"beta.{key}", default)
        return defaults | dict(labels)


@cache
def _is_location_key(key: str) -> bool:
    return _LOCATION_KEY.search(key) is not None
