"""Custom resources known to create no pods. Any other unsupported kind gets a caveat."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

_ALL_KINDS: Final[frozenset[str]] = frozenset()

_KINDS: Final[Mapping[str, frozenset[str]]] = MappingProxyType(
    {
        "monitoring.coreos.com": frozenset(
            ("AlertmanagerConfig", "PodMonitor", "Probe", "PrometheusRule", "ScrapeConfig", "ServiceMonitor")
        ),
        "cert-manager.io": _ALL_KINDS,
        "external-secrets.io": _ALL_KINDS,
        "bitnami.com": frozenset(("SealedSecret",)),
        "secrets-store.csi.x-k8s.io": _ALL_KINDS,
        "networking.istio.io": _ALL_KINDS,
        "security.istio.io": _ALL_KINDS,
        "telemetry.istio.io": _ALL_KINDS,
        "traefik.io": _ALL_KINDS,
        "traefik.containo.us": _ALL_KINDS,
        "projectcontour.io": frozenset(("HTTPProxy", "TLSCertificateDelegation")),
        "crd.projectcalico.org": _ALL_KINDS,
        "projectcalico.org": _ALL_KINDS,
        "cilium.io": _ALL_KINDS,
        "elbv2.k8s.aws": _ALL_KINDS,
        "cloud.google.com": frozenset(("BackendConfig",)),
        "networking.gke.io": frozenset(("FrontendConfig", "ManagedCertificate")),
        "linkerd.io": frozenset(("ServiceProfile",)),
        "policy.linkerd.io": _ALL_KINDS,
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
        "route.openshift.io": _ALL_KINDS,
    }
)
"""Kinds by API group. An empty entry covers the whole group."""


def creates_no_pods(api_version: str, kind: str) -> bool:
    """Return whether a kind is known not to create pods."""
    kinds = _KINDS.get(api_version.rpartition("/")[0])
    return kinds is not None and (not kinds or kind in kinds)
