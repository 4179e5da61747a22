"""Custom resources known to create no pods. Any other unsupported kind gets a caveat."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import Final

from kschedctl.products.fact import ProductFact


class PodlessKinds(ProductFact, frozen=True):
    """Kinds that only configure something.

    Attributes:
        groups: Their API groups, separated by spaces.
        kinds: Their names or shell-style patterns, separated by spaces. Empty covers the whole groups.
        mutation_key: The key in a manifest that makes it change other objects, if one does.
        engine: The name of the policy engine that runs such rules.
        value_path: Where a rule has the value for the field that its `mutation_key` names, if it names one.
        generation_key: The key of a rule that creates objects of some `kind`, if it can have one.
        actions_key: The key that lists what a policy does about a violation. Without it, the policy denies.
    """

    groups: str
    kinds: str = ""
    mutation_key: str = ""
    generation_key: str = ""
    engine: str = "policy"
    value_path: tuple[str, ...] = ()
    actions_key: str = ""


PODLESS_KINDS: Final = (
    PodlessKinds("argocd-image-updater.argoproj.io", source="argoproj-labs/argocd-image-updater de2cfec67: config/"),
    PodlessKinds("argoproj.io", "AppProject", source="argoproj/argo-cd v3.5.1: manifests/crds/"),
    PodlessKinds("argoproj.io", "*AnalysisTemplate", source="argoproj/argo-rollouts v1.9.1: manifests/crds/"),
    PodlessKinds("argoproj.io", "*WorkflowTemplate", source="argoproj/argo-workflows v4.1.2: manifests/base/crds/"),
    PodlessKinds(
        "bitnami.com", "SealedSecret", source="bitnami-labs/sealed-secrets v0.36.6: helm/sealed-secrets/crds/"
    ),
    PodlessKinds("cert-manager.io", source="cert-manager/cert-manager v1.21.1: deploy/crds/"),
    PodlessKinds("cilium.io", source="cilium/cilium 20d7be9448: pkg/k8s/apis/cilium.io/client/crds/v2/"),
    PodlessKinds(
        "cloud.google.com", "BackendConfig", source="kubernetes/ingress-gce acbcf5d66: pkg/apis/backendconfig/"
    ),
    PodlessKinds("configuration.konghq.com", source="Kong/kubernetes-configuration b6e8d4f7c: config/crd/"),
    PodlessKinds(
        "crd.projectcalico.org projectcalico.org",
        source="projectcalico/calico 118f5f4f07: api/pkg/apis/projectcalico/v3/register.go",
    ),
    PodlessKinds("elbv2.k8s.aws", source="kubernetes-sigs/aws-load-balancer-controller v3.5.0: config/crd/bases/"),
    PodlessKinds("external-secrets.io", source="external-secrets/external-secrets v2.9.0: config/crds/bases/"),
    PodlessKinds(
        "config.gatekeeper.sh constraints.gatekeeper.sh templates.gatekeeper.sh",
        source="open-policy-agent/gatekeeper v3.23.0: charts/gatekeeper/crds/",
    ),
    PodlessKinds(
        "mutations.gatekeeper.sh",
        engine="Gatekeeper",
        mutation_key="location",
        value_path=("spec", "parameters", "assign", "value"),
        source="open-policy-agent/gatekeeper v3.23.0: apis/mutations/v1/",
    ),
    PodlessKinds("gateway.envoyproxy.io", "Backend *Filter *Policy", source="envoyproxy/gateway fbc86faa0: charts/"),
    PodlessKinds("gateway.nginx.org", "*Filter *Policy", source="nginx/nginx-gateway-fabric fc76091de: config/crd/"),
    PodlessKinds("generators.external-secrets.io", source="external-secrets/external-secrets 6b48ad07e: config/crds/"),
    PodlessKinds("grafana.integreatly.org", "Grafana?*", source="grafana/grafana-operator v5.24.0: config/crd/bases/"),
    PodlessKinds("isindir.github.com", source="isindir/sops-secrets-operator 2cfc1e0a6: config/crd/"),
    PodlessKinds(
        "kafka.strimzi.io",
        "KafkaConnector KafkaRebalance KafkaTopic KafkaUser",
        source="strimzi/strimzi-kafka-operator 1.2.0: install/cluster-operator",
    ),
    PodlessKinds("keda.sh", "*TriggerAuthentication", source="kedacore/keda v2.20.2: config/crd/bases/"),
    PodlessKinds(
        "kyverno.io",
        "CleanupPolicy ClusterCleanupPolicy ClusterPolicy Policy PolicyException",
        engine="Kyverno",
        mutation_key="mutate",
        generation_key="generate",
        source="kyverno/kyverno v1.19.0: config/crds/kyverno",
    ),
    PodlessKinds(
        "policies.kyverno.io",
        "*ValidatingPolicy",
        engine="Kyverno",
        actions_key="validationActions",
        source="kyverno/kyverno d2a916434: config/crds/policies.kyverno.io/",
    ),
    PodlessKinds("policies.kyverno.io", "PolicyException", source="kyverno/kyverno cedf71ddb: config/crds/"),
    PodlessKinds("linkerd.io", "ServiceProfile", source="linkerd/linkerd2 b24cd4059: charts/linkerd-crds"),
    PodlessKinds("policy.linkerd.io", source="linkerd/linkerd2 b24cd4059: charts/linkerd-crds"),
    PodlessKinds("metallb.io", "B* Community IPAddressPool L2*", source="metallb/metallb 7938d3f89: config/crd/"),
    PodlessKinds(
        "monitoring.coreos.com",
        "AlertmanagerConfig PodMonitor Probe PrometheusRule ScrapeConfig ServiceMonitor",
        source="prometheus-operator/prometheus-operator v0.93.0: example/prometheus-operator-crd/",
    ),
    PodlessKinds(  # not Rules: the first one starts the rule evaluator and Alertmanager
        "monitoring.googleapis.com",
        "PodMonitoring ClusterPodMonitoring",
        source="GoogleCloudPlatform/prometheus-engine v0.17.2: manifests/setup.yaml, pkg/operator/rules.go",
    ),
    PodlessKinds(
        "networking.gke.io", "FrontendConfig", source="kubernetes/ingress-gce acbcf5d66: pkg/apis/frontendconfig/"
    ),
    PodlessKinds(
        "networking.gke.io", "ManagedCertificate", source="GoogleCloudPlatform/gke-managed-certs v1.2.12: deploy/"
    ),
    PodlessKinds(
        "networking.istio.io security.istio.io telemetry.istio.io", source="istio/istio 1.30.3: manifests/charts/base"
    ),
    PodlessKinds("onepassword.com", source="1Password/onepassword-operator 9c3b1b940: config/crd/"),
    PodlessKinds(
        "operator.victoriametrics.com",
        "VMAlertmanagerConfig VM*Scrape VMProbe VMRule VMScrapeConfig VMUser",
        source="VictoriaMetrics/operator v0.74.1: api/operator/v1beta1/",
    ),
    PodlessKinds(
        "postgresql.cnpg.io",
        "Backup ScheduledBackup Database ImageCatalog ClusterImageCatalog Publication Subscription",
        source="cloudnative-pg/cloudnative-pg v1.30.0: config/crd/bases/",
    ),
    PodlessKinds(
        "projectcontour.io",
        "HTTPProxy TLSCertificateDelegation",
        source="projectcontour/contour v1.33.6: examples/contour/01-crds.yaml",
    ),
    PodlessKinds(
        "rabbitmq.com",
        "Binding Exchange Federation *Permission *Policy Queue Shovel SuperStream User Vhost",
        source="rabbitmq/messaging-topology-operator e736e2df9: config/crd/",
    ),
    PodlessKinds("route.openshift.io", source="openshift/api 2a3d73913: route/v1/types.go"),
    PodlessKinds("secrets.hashicorp.com", source="hashicorp/vault-secrets-operator 9b840a5a0: config/crd/"),
    PodlessKinds("secrets.infisical.com", source="Infisical/kubernetes-operator 8a8a6c7ba: config/crd/"),
    PodlessKinds(
        "secrets-store.csi.x-k8s.io", source="kubernetes-sigs/secrets-store-csi-driver v1.6.0: config/crd/bases/"
    ),
    PodlessKinds(
        "serving.knative.dev", "Route DomainMapping", source="knative/serving v0.50.0: config/core/300-resources/"
    ),
    PodlessKinds(
        "source.toolkit.fluxcd.io notification.toolkit.fluxcd.io image.toolkit.fluxcd.io",
        source="fluxcd/flux2 v2.9.4: manifests/crds",
    ),
    PodlessKinds("traefik.io traefik.containo.us", source="traefik/traefik-helm-chart v41.3.0: traefik/crds/"),
    PodlessKinds("trust.cert-manager.io", source="cert-manager/trust-manager fc1b53ddc: deploy/crds/"),
    PodlessKinds("velero.io", "*Location Schedule", source="vmware-tanzu/velero b135abf48: config/crd/v1/bases/"),
)
MACHINE_KINDS: Final = (
    PodlessKinds(
        "cluster.x-k8s.io controlplane.cluster.x-k8s.io",
        source="kubernetes-sigs/cluster-api v1.14.0: core/reconcilers/machinedeployment/",
    ),
    PodlessKinds("machine.openshift.io", source="openshift/machine-api-provider-aws 10718580c: pkg/actuators/machine"),
)
"""Kinds whose FailedCreate Events are about nodes. In a release they can change the nodes, so they keep the caveat."""


def podless_kind(api_version: str, kind: str, known: tuple[PodlessKinds, ...] = PODLESS_KINDS) -> PodlessKinds | None:
    """Return the row of a kind that is known not to create pods."""
    rows = (row for row in known if api_version.rpartition("/")[0] in row.groups.split())
    return next(
        (row for row in rows if any(fnmatchcase(kind, listed_kind) for listed_kind in row.kinds.split() or ["*"])),
        None,
    )


def creates_no_pods(api_version: str, kind: str) -> bool:
    """Return whether a kind is known not to create pods."""
    return podless_kind(api_version, kind) is not None
