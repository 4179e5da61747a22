"""Names for the API version and kind of a manifest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

SERVICE_TYPE: Final = "v1/Service"
INGRESS_TYPE: Final = "networking.k8s.io/v1/Ingress"
DEFINITION_TYPE: Final = "apiextensions.k8s.io/v1/CustomResourceDefinition"


def type_of(document: Mapping[str, Any]) -> str:
    """Return the API version and kind of a manifest, as in `v1/Service`."""
    return f"{document.get('apiVersion')}/{document.get('kind')}"
