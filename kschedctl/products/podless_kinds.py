"""Custom resources known to create no pods. Any other unsupported kind gets a caveat."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class PodlessKinds(ProductFact, frozen=True):
    """Kinds that only configure something.

    Attributes:
        groups: Their API groups, separated by spaces.
        kinds: Their names, separated by spaces. Empty covers the whole groups.
        mutation_key: The key in a manifest that makes it change other objects, if one does.
    """

    groups: str
    kinds: str = ""
    mutation_key: str = ""


PODLESS_KINDS: Final = (
    PodlessKinds("argoproj.io", "AppProject", source="argoproj/argo-cd"),
    PodlessKinds("argoproj.io", "AnalysisTemplate ClusterAnalysisTemplate", source="argoproj/argo-rollouts"),
    PodlessKinds("argoproj.io", "WorkflowTemplate ClusterWorkflowTemplate", source="argoproj/argo-workflows"),
    PodlessKinds("bitnami.com", "SealedSecret", source="bitnami-labs/sealed-secrets"),
    PodlessKinds("cert-manager.io", source="cert-manager/cert-manager"),
    PodlessKinds("cilium.io", source="cilium/cilium"),
    PodlessKinds("cloud.google.com", "BackendConfig", source="kubernetes/ingress-gce"),
    PodlessKinds("crd.projectcalico.org projectcalico.org", source="projectcalico/calico"),
    PodlessKinds("elbv2.k8s.aws", source="kubernetes-sigs/aws-load-balancer-controller"),
    PodlessKinds("external-secrets.io", source="external-secrets/external-secrets"),
    PodlessKinds(
        "config.gatekeeper.sh constraints.gatekeeper.sh templates.gatekeeper.sh",
        source="open-policy-agent/gatekeeper: config/crd/bases",
    ),
    PodlessKinds("mutations.gatekeeper.sh", mutation_key="location", source="open-policy-agent/gatekeeper: apis"),
    PodlessKinds(
        "grafana.integreatly.org",
        "GrafanaDashboard GrafanaDatasource GrafanaFolder",
        source="grafana/grafana-operator",
    ),
    PodlessKinds(
        "kafka.strimzi.io",
        "KafkaConnector KafkaRebalance KafkaTopic KafkaUser",
        source="strimzi/strimzi-kafka-operator: install/cluster-operator",
    ),
    PodlessKinds("keda.sh", "TriggerAuthentication ClusterTriggerAuthentication", source="kedacore/keda: apis/keda"),
    PodlessKinds(
        "kyverno.io",
        "CleanupPolicy ClusterCleanupPolicy ClusterPolicy Policy PolicyException",
        mutation_key="mutate",
        source="kyverno/kyverno: config/crds/kyverno",
    ),
    PodlessKinds("linkerd.io", "ServiceProfile", source="linkerd/linkerd2: charts/linkerd-crds"),
    PodlessKinds("policy.linkerd.io", source="linkerd/linkerd2: charts/linkerd-crds"),
    PodlessKinds(
        "monitoring.coreos.com",
        "AlertmanagerConfig PodMonitor Probe PrometheusRule ScrapeConfig ServiceMonitor",
        source="prometheus-operator/prometheus-operator",
    ),
    PodlessKinds(
        "monitoring.googleapis.com",
        "PodMonitoring ClusterPodMonitoring Rules",
        source="GoogleCloudPlatform/prometheus-engine",
    ),
    PodlessKinds("networking.gke.io", "FrontendConfig", source="kubernetes/ingress-gce"),
    PodlessKinds("networking.gke.io", "ManagedCertificate", source="GoogleCloudPlatform/gke-managed-certs"),
    PodlessKinds(
        "networking.istio.io security.istio.io telemetry.istio.io", source="istio/istio: manifests/charts/base"
    ),
    PodlessKinds(
        "operator.victoriametrics.com",
        "VMAlertmanagerConfig VMNodeScrape VMPodScrape VMProbe VMRule VMScrapeConfig VMServiceScrape VMStaticScrape "
        "VMUser",
        source="VictoriaMetrics/helm-charts: charts/victoria-metrics-operator",
    ),
    PodlessKinds(
        "postgresql.cnpg.io",
        "Backup ScheduledBackup Database ImageCatalog ClusterImageCatalog Publication Subscription",
        source="cloudnative-pg/cloudnative-pg: api/v1",
    ),
    PodlessKinds("projectcontour.io", "HTTPProxy TLSCertificateDelegation", source="projectcontour/contour"),
    PodlessKinds("route.openshift.io", source="openshift/api"),
    PodlessKinds("secrets-store.csi.x-k8s.io", source="kubernetes-sigs/secrets-store-csi-driver"),
    PodlessKinds("serving.knative.dev", "Route DomainMapping", source="knative/serving"),
    PodlessKinds(
        "source.toolkit.fluxcd.io notification.toolkit.fluxcd.io image.toolkit.fluxcd.io",
        source="fluxcd/flux2: manifests/crds",
    ),
    PodlessKinds("traefik.io traefik.containo.us", source="traefik/traefik"),
)
MACHINE_KINDS: Final = (
    PodlessKinds("cluster.x-k8s.io controlplane.cluster.x-k8s.io", source="kubernetes-sigs/cluster-api"),
    PodlessKinds("machine.openshift.io", source="openshift/machine-api-provider-aws: pkg/actuators/machine"),
)
"""Kinds whose FailedCreate Events are about nodes. In a release they can change the nodes, so they keep the caveat."""


def podless_kind(api_version: str, kind: str, known: tuple[PodlessKinds, ...] = PODLESS_KINDS) -> PodlessKinds | None:
    """Return the row of a kind that is known not to create pods."""
    rows = (row for row in known if api_version.rpartition("/")[0] in row.groups.split())
    return next((row for row in rows if not row.kinds or kind in row.kinds.split()), None)


def creates_no_pods(api_version: str, kind: str) -> bool:
    """Return whether a kind is known not to create pods."""
    return podless_kind(api_version, kind) is not None
