"""A translated configuration and the settings that could not be translated."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct

JsonObject = dict[str, Any]


class Translation(Struct, frozen=True):
    """The result of translating a legacy configuration.

    Attributes:
        configuration: A v1 KubeSchedulerConfiguration as plain data.
        lost: One sentence for each dropped setting that has no current equivalent.
        notes: Settings that are now expressed differently, and side effects of their replacements.
    """

    configuration: JsonObject
    lost: tuple[str, ...]
    notes: tuple[str, ...]


class TranslationMessages(Struct, frozen=True):
    """Messages collected during translation, in file order."""

    dropped_settings: list[str]
    notes: list[str]

    @classmethod
    def empty(cls) -> TranslationMessages:
        """Return an empty collection."""
        return cls([], [])


REMOVED_PLUGINS: Final[Mapping[str, str]] = {
    "AzureDiskLimits": "NodeVolumeLimits counts such volumes by their CSI driver",
    "CinderLimits": "NodeVolumeLimits counts such volumes by their CSI driver",
    "EBSLimits": "NodeVolumeLimits counts such volumes by their CSI driver",
    "GCEPDLimits": "NodeVolumeLimits counts such volumes by their CSI driver",
    "NodeLabel": "use NodeAffinityArgs.addedAffinity or node taints",
    "NodePreferAvoidPods": "taint the node with the effect PreferNoSchedule",
    "NodeResourceLimits": "no plugin scores by resource limits",
    "SelectorSpread": "PodTopologySpread spreads pods by its default constraints",
    "ServiceAffinity": "use pod affinity or topology spread constraints",
}
"""Removed plugins and what replaces them."""
IN_TREE_VOLUME_LIMIT_PLUGINS: Final = frozenset({"AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits"})
"""The removed plugins that NodeVolumeLimits fully replaces."""


def label_affinity(present_labels: list[str], absent_labels: list[str]) -> JsonObject:
    """Build an `addedAffinity` that requires the `present_labels` node labels and forbids the `absent_labels` ones."""
    expressions = [{"key": label_key, "operator": "Exists"} for label_key in present_labels]
    expressions += [{"key": label_key, "operator": "DoesNotExist"} for label_key in absent_labels]
    terms = [{"matchExpressions": expressions}]
    return {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
