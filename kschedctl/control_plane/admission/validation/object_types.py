"""Names for the API version and kind of a manifest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

SERVICE_TYPE: Final = "v1/Service"
INGRESS_TYPE: Final = "networking.k8s.io/v1/Ingress"
DEFINITION_TYPE: Final = "apiextensions.k8s.io/v1/CustomResourceDefinition"
_STABLE_VERSIONS: Final = {
    "admissionregistration.k8s.io/v1beta1": "admissionregistration.k8s.io/v1",
    "resource.k8s.io/v1beta1": "resource.k8s.io/v1",
    "resource.k8s.io/v1beta2": "resource.k8s.io/v1",
    "storage.k8s.io/v1beta1": "storage.k8s.io/v1",
}
"""The betas that a supported version may serve, and whose kinds have the rules of a stable version."""


def type_of(document: Mapping[str, Any]) -> str:
    """Return the API version and kind of a manifest, as in `v1/Service`. A beta counts as its stable version."""
    api_version = str(document.get("apiVersion"))
    return f"{_STABLE_VERSIONS.get(api_version, api_version)}/{document.get('kind')}"
