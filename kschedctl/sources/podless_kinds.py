"""Custom resources known to create no pods. Any other unsupported kind gets a caveat."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

_EVERY: Final[frozenset[str]] = frozenset()

_KINDS: Final[Mapping[str, frozenset[str]]] = MappingProxyType(
    {
        "monitoring.coreos.com": frozenset(
            ("AlertmanagerConfig", "PodMonitor", "Probe", "PrometheusRule", "ScrapeConfig", "ServiceMonitor")
        ),
        "cert-manager.io": _EVERY,
        "external-secrets.io": _EVERY,
        "bitnami.com": frozenset(("SealedSecret",)),
        "secrets-store.csi.x-k8s.io": _EVERY,
        "networking.istio.io": _EVERY,
        "security.istio.io": _EVERY,
        "telemetry.istio.io": _EVERY,
        "traefik.io": _EVERY,
        "traefik.containo.us": _EVERY,
        "projectcontour.io": frozenset(("HTTPProxy", "TLSCertificateDelegation")),
        "crd.projectcalico.org": _EVERY,
        "projectcalico.org": _EVERY,
        "cilium.io": _EVERY,
        "elbv2.k8s.aws": _EVERY,
        "cloud.google.com": frozenset(("BackendConfig",)),
        "networking.gke.io": frozenset(("FrontendConfig", "ManagedCertificate")),
        "linkerd.io": frozenset(("ServiceProfile",)),
        "policy.linkerd.io": _EVERY,
        "grafana.integreatly.org": frozenset(("GrafanaDashboard", "GrafanaDatasource", "GrafanaFolder")),
        "keda.sh": frozenset(("TriggerAuthentication", "ClusterTriggerAuthentication")),
        "argoproj.io": frozenset(
            (
                "AnalysisTemplate",
                "ClusterAnalysisTemplate",
                "WorkflowTemplate",
                "ClusterWorkflowTemplate",
                "AppProject",
            )
        ),
        "postgresql.cnpg.io": frozenset(
            (
                "Backup",
                "ScheduledBackup",
                "Database",
                "ImageCatalog",
                "ClusterImageCatalog",
                "Publication",
                "Subscription",
            )
        ),
        "serving.knative.dev": frozenset(("Route", "DomainMapping")),
        "monitoring.googleapis.com": frozenset(("PodMonitoring", "ClusterPodMonitoring", "Rules")),
        "route.openshift.io": _EVERY,
    }
)
"""Kinds by API group. An empty entry covers the whole group."""


def makes_no_pods(api_version: str, kind: str) -> bool:
    """Return whether a kind is known not to create pods."""
    kinds = _KINDS.get(api_version.rpartition("/")[0])
    return kinds is not None and (not kinds or kind in kinds)
