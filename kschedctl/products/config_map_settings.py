"""The settings of controllers that are read from a ConfigMap among the manifests, or in an export."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.products.fact import ProductFact


class ConfigMapSetting(ProductFact, frozen=True):
    """One key of a ConfigMap.

    Attributes:
        key: The key.
        config_map: The name of the ConfigMap, if that is fixed.
        marker: Otherwise, a text that tells the value from that of another program.
    """

    key: str
    config_map: str = ""
    marker: str = ""

    def value_in(self, document: Mapping[str, Any]) -> str | None:
        """Return the value, which is empty if its ConfigMap lacks the key. Return None for any other object."""
        if document.get("kind") != "ConfigMap":
            return None
        metadata, data = document.get("metadata"), document.get("data")
        value = data.get(self.key) if isinstance(data, Mapping) else None
        text = value if isinstance(value, str) else ""
        if self.config_map:
            return text if isinstance(metadata, Mapping) and metadata.get("name") == self.config_map else None
        return text if self.marker in text else None


KUEUE_CONFIGURATION: Final = ConfigMapSetting(
    "controller_manager_config.yaml",
    marker="config.kueue.x-k8s.io",
    source="kubernetes-sigs/kueue v0.17.8: config/components/manager/controller_manager_config.yaml",
)
SYNC_TIMEOUT: Final = ConfigMapSetting(
    "controller.sync.timeout.seconds",
    "argocd-cmd-params-cm",
    source="https://argo-cd.readthedocs.io/en/stable/operator-manual/argocd-cmd-params-cm-yaml/",
)
CONFIG_MAP_SETTINGS: Final = (KUEUE_CONFIGURATION, SYNC_TIMEOUT)
