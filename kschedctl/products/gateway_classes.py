"""The pods that implementations of the Gateway API create for a Gateway, by their default class names."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.products.fact import ProductFact


class GatewayImplementation(ProductFact, frozen=True):
    """What the Gateways of a class run on.

    Attributes:
        classes: A shell-style pattern for `gatewayClassName`.
        container: The container of the one pod that each Gateway gets. Empty if it gets none.
        resources: Its default requests and limits.
        labels: The pod's labels.
    """

    classes: str
    container: str = ""
    resources: Mapping[str, Mapping[str, str]] = {}
    labels: Mapping[str, str] = {}


GATEWAY_IMPLEMENTATIONS: Final = (
    GatewayImplementation(
        "istio",
        "istio-proxy",
        {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"cpu": "2", "memory": "1Gi"}},
        {"sidecar.istio.io/inject": "false"},
        source="istio/istio 1.30.3: manifests/charts/istio-control/istio-discovery/files/kube-gateway.yaml",
    ),
    GatewayImplementation("cilium", source="cilium/cilium 05cfa545b: operator/pkg/model/translation/gateway-api/"),
    GatewayImplementation("traefik", source="traefik/traefik-helm-chart v41.3.0: traefik/templates/gateway.yaml"),
    GatewayImplementation("gke-l7-*", source="https://cloud.google.com/kubernetes-engine/docs/concepts/gateway-api"),
)
