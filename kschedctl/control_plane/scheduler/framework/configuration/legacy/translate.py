"""Detection of legacy configuration formats, and the entry point for translating them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.control_plane.scheduler.framework.configuration.base import API_VERSION, GROUP, KIND
from kschedctl.control_plane.scheduler.framework.configuration.legacy.beta import BETA_VERSIONS, translate_beta
from kschedctl.control_plane.scheduler.framework.configuration.legacy.policy import translate_policy
from kschedctl.control_plane.scheduler.framework.configuration.legacy.translation import Translation
from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates, Version
from kschedctl.errors import ConfigurationError

_BETA_API_VERSIONS: Final = tuple(f"{GROUP}/{version}" for version in BETA_VERSIONS)
_POLICY_KIND: Final = "Policy"
_POLICY_API_VERSIONS: Final = ("v1", f"{GROUP}/v1")
_POLICY_KEY: Final = "policy.cfg"
"""The ConfigMap key from which kube-scheduler read a Policy."""


def is_legacy(data: Mapping[str, Any]) -> bool:
    """Return whether this is a configuration that `translate` takes, or a ConfigMap with one."""
    return _is_policy(data) or _is_beta(data) or policy_text(data) is not None


def policy_text(data: object) -> str | None:
    """Return the Policy text from a ConfigMap, or None if `data` is not a Policy ConfigMap."""
    if not isinstance(data, Mapping):
        return None
    config_map_data = data.get("data")
    if data.get("kind") != "ConfigMap" or not isinstance(config_map_data, Mapping):
        return None
    embedded_policy = config_map_data.get(_POLICY_KEY)
    return embedded_policy if isinstance(embedded_policy, str) else None


def translate(data: object, version: Version, gates: FeatureGates, registry: Registry) -> Translation:
    """Translate a Policy or a v1beta1 to v1beta3 KubeSchedulerConfiguration to v1 for `version`.

    Raises:
        ConfigurationError: `data` is malformed or in another format.
    """
    if not isinstance(data, Mapping):
        raise ConfigurationError("expected an object with apiVersion and kind")
    if _is_policy(data):
        default_plugins = version.default_plugins(gates.enabled)
        return translate_policy(data, default_plugins, version.available_points(registry.points))
    if _is_beta(data):
        return translate_beta(data)
    kind = data.get("kind")
    api_version = data.get("apiVersion")
    if (kind, api_version) == (KIND, API_VERSION):
        raise ConfigurationError(f"nothing to translate: this is already {KIND} {API_VERSION}")
    beta_kinds = f"{KIND} {', '.join(BETA_VERSIONS)}"
    hint = f"Supported: Policy (v1), a ConfigMap with a Policy in {_POLICY_KEY}, and {beta_kinds}."
    raise ConfigurationError(f"cannot translate kind {kind} of {api_version} to {API_VERSION}", hint=hint)


def _is_policy(raw_config: Mapping[str, Any]) -> bool:
    return raw_config.get("kind") == _POLICY_KIND and raw_config.get("apiVersion") in _POLICY_API_VERSIONS


def _is_beta(raw_config: Mapping[str, Any]) -> bool:
    return raw_config.get("kind") == KIND and raw_config.get("apiVersion") in _BETA_API_VERSIONS
