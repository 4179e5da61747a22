"""Well-known sidecar injectors: when each applies, and which containers it adds."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod
from kschedctl.products.fact import ProductFact

_ISTIO: Final = "sidecar.istio.io/inject"
_ISTIO_NAMESPACE: Final = "istio-injection"
_ISTIO_REVISION: Final = "istio.io/rev"
_LINKERD: Final = "linkerd.io/inject"
_VAULT: Final = "vault.hashicorp.com/agent-inject"
_VAULT_INIT_ONLY: Final = "vault.hashicorp.com/agent-pre-populate-only"
_VAULT_INIT: Final = "vault.hashicorp.com/agent-pre-populate"
_DAPR: Final = "dapr.io/enabled"


class Injector(ProductFact, frozen=True, eq=False):
    """A mutating webhook that adds containers.

    Attributes:
        name: The product name.
        containers: The containers that it may add, the main one first.
        applies: Given a pod and its namespace's metadata, returns True if it opts in, False if it opts out, or None.
        request_annotations: The annotation that overrides the containers' request, by resource.
        limit_annotations: The annotation that overrides their limit, by resource.
        drops_defaults: Whether any one of these annotations discards all default requests and limits.
        inherits_annotations: Whether a pod inherits these annotations from its namespace.
    """

    name: str
    containers: tuple[str, ...]
    applies: Callable[[Pod, ObjectMeta], bool | None]
    request_annotations: Mapping[str, str]
    limit_annotations: Mapping[str, str] = {}
    drops_defaults: bool = False
    inherits_annotations: bool = False

    def overrides(self, pod: Pod, namespace: ObjectMeta) -> dict[str, str]:
        """Return the annotations that set the containers' resources for a pod."""
        annotations = pod.metadata.annotations
        if self.inherits_annotations:
            annotations = namespace.annotations | annotations
        keys = (*self.request_annotations.values(), *self.limit_annotations.values())
        return {key: annotations[key] for key in keys if key in annotations}


def _parse_toggle(settings: Mapping[str, str], toggle_key: str) -> bool | None:
    toggle_text = settings.get(toggle_key)
    return toggle_text.lower() in ("true", "t", "1", "y", "yes", "on", "enabled", "ingress") if toggle_text else None


def _istio_applies(pod: Pod, namespace: ObjectMeta) -> bool | None:
    labels = pod.metadata.labels
    namespace_setting = _parse_toggle(namespace.labels, _ISTIO_NAMESPACE)
    pod_setting = _parse_toggle(labels if _ISTIO in labels else pod.metadata.annotations, _ISTIO)
    if pod.spec.host_network or pod_setting is False or namespace_setting is False:
        return False
    # The webhook selects by label, so the deprecated annotation can only opt out.
    has_revision = _ISTIO_REVISION in labels or _ISTIO_REVISION in namespace.labels
    return namespace_setting or has_revision or _parse_toggle(labels, _ISTIO)


def _linkerd_applies(pod: Pod, namespace: ObjectMeta) -> bool | None:
    annotations = pod.metadata.annotations
    return not pod.spec.host_network and _parse_toggle(
        annotations if _LINKERD in annotations else namespace.annotations, _LINKERD
    )


def _vault_applies(pod: Pod, _: ObjectMeta) -> bool | None:
    annotations = pod.metadata.annotations
    return not _parse_toggle(annotations, _VAULT_INIT_ONLY) and _parse_toggle(annotations, _VAULT)


def _vault_init_applies(pod: Pod, _: ObjectMeta) -> bool | None:
    annotations = pod.metadata.annotations
    return _parse_toggle(annotations, _VAULT_INIT) is not False and _parse_toggle(annotations, _VAULT)


def _dapr_applies(pod: Pod, _: ObjectMeta) -> bool | None:
    return _parse_toggle(pod.metadata.annotations, _DAPR)


_VAULT_REQUESTS: Final = {
    "cpu": "vault.hashicorp.com/agent-requests-cpu",
    "memory": "vault.hashicorp.com/agent-requests-mem",
}
_VAULT_LIMITS: Final = {
    "cpu": "vault.hashicorp.com/agent-limits-cpu",
    "memory": "vault.hashicorp.com/agent-limits-mem",
}
_VAULT_SOURCE: Final = "hashicorp/vault-k8s v1.7.6: agent-inject/agent/annotations.go"
INJECTORS: Final = (
    Injector(
        "Istio",
        ("istio-proxy", "istio-init", "istio-validation"),
        _istio_applies,
        {"cpu": "sidecar.istio.io/proxyCPU", "memory": "sidecar.istio.io/proxyMemory"},
        {"cpu": "sidecar.istio.io/proxyCPULimit", "memory": "sidecar.istio.io/proxyMemoryLimit"},
        drops_defaults=True,
        source="istio/istio 1.30.3: manifests/charts/istio-control/istio-discovery/files/injection-template.yaml",
    ),
    Injector(
        "Linkerd",
        ("linkerd-proxy", "linkerd-init", "linkerd-network-validator"),
        _linkerd_applies,
        {"cpu": "config.linkerd.io/proxy-cpu-request", "memory": "config.linkerd.io/proxy-memory-request"},
        {"cpu": "config.linkerd.io/proxy-cpu-limit", "memory": "config.linkerd.io/proxy-memory-limit"},
        inherits_annotations=True,
        source="linkerd/linkerd2 b24cd4059: pkg/inject/inject.go, AppendNamespaceAnnotations",
    ),
    Injector("Vault", ("vault-agent",), _vault_applies, _VAULT_REQUESTS, _VAULT_LIMITS, source=_VAULT_SOURCE),
    Injector(
        "Vault", ("vault-agent-init",), _vault_init_applies, _VAULT_REQUESTS, _VAULT_LIMITS, source=_VAULT_SOURCE
    ),
    Injector(
        "Dapr",
        ("daprd",),
        _dapr_applies,
        {"cpu": "dapr.io/sidecar-cpu-request", "memory": "dapr.io/sidecar-memory-request"},
        {"cpu": "dapr.io/sidecar-cpu-limit", "memory": "dapr.io/sidecar-memory-limit"},
        source="dapr/dapr v1.18.3: pkg/injector/annotations/annotations.go",
    ),
)
INJECTED_CONTAINERS: Final = frozenset(name for injector in INJECTORS for name in injector.containers)
INJECTION_LABELS: Final = (_ISTIO, _ISTIO_NAMESPACE)
"""The labels whose values matter."""
INJECTION_ANNOTATIONS: Final = (
    *(_ISTIO, _LINKERD, _VAULT, _VAULT_INIT, _VAULT_INIT_ONLY, _DAPR),
    *(key for injector in INJECTORS for key in injector.request_annotations.values()),
    *(key for injector in INJECTORS for key in injector.limit_annotations.values()),
)


def injector_of(container: str) -> Injector | None:
    """Return the well-known injector that adds a container."""
    return next((injector for injector in INJECTORS if container in injector.containers), None)
