"""Removed API versions of kinds that do not affect scheduling.

The objects are skipped, but the API server would reject them in a release. See `older_api_versions` for the kinds that
do affect scheduling.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from msgspec import Struct


class RemovedVersion(Struct, frozen=True):
    """A removed API version.

    Attributes:
        removed_in: The Kubernetes release that removed it.
        replacement: The replacement apiVersion, or empty if the kind was removed.
    """

    removed_in: str
    replacement: str = ""

    def __str__(self) -> str:
        return f"was removed in Kubernetes {self.removed_in}{self.replacement and f': use {self.replacement}'}"


_RBAC: Final = RemovedVersion("1.22", "rbac.authorization.k8s.io/v1")
_REVIEWS: Final = RemovedVersion("1.22", "authorization.k8s.io/v1")
_INGRESS: Final = RemovedVersion("1.22", "networking.k8s.io/v1")
_FLOW_CONTROL_GROUP: Final = "flowcontrol.apiserver.k8s.io"

_BY_VERSION: Final[Mapping[str, Mapping[str, RemovedVersion]]] = {
    "extensions/v1beta1": {
        "Ingress": _INGRESS,
        "NetworkPolicy": RemovedVersion("1.16", "networking.k8s.io/v1"),
        "PodSecurityPolicy": RemovedVersion("1.16"),
    },
    "policy/v1beta1": {"PodSecurityPolicy": RemovedVersion("1.25")},
    "networking.k8s.io/v1beta1": {"Ingress": _INGRESS, "IngressClass": _INGRESS},
    "apps/v1beta1": {"ControllerRevision": RemovedVersion("1.16", "apps/v1")},
    "apps/v1beta2": {"ControllerRevision": RemovedVersion("1.16", "apps/v1")},
    "discovery.k8s.io/v1beta1": {"EndpointSlice": RemovedVersion("1.25", "discovery.k8s.io/v1")},
    "events.k8s.io/v1beta1": {"Event": RemovedVersion("1.25", "events.k8s.io/v1")},
    "apiextensions.k8s.io/v1beta1": {"CustomResourceDefinition": RemovedVersion("1.22", "apiextensions.k8s.io/v1")},
    "apiregistration.k8s.io/v1beta1": {"APIService": RemovedVersion("1.22", "apiregistration.k8s.io/v1")},
    "authentication.k8s.io/v1beta1": {"TokenReview": RemovedVersion("1.22", "authentication.k8s.io/v1")},
    "authorization.k8s.io/v1beta1": dict.fromkeys(
        ("LocalSubjectAccessReview", "SelfSubjectAccessReview", "SubjectAccessReview"), _REVIEWS
    ),
    "certificates.k8s.io/v1beta1": {"CertificateSigningRequest": RemovedVersion("1.22", "certificates.k8s.io/v1")},
    "coordination.k8s.io/v1beta1": {"Lease": RemovedVersion("1.22", "coordination.k8s.io/v1")},
    **{
        f"rbac.authorization.k8s.io/{version}": dict.fromkeys(
            ("ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"), _RBAC
        )
        for version in ("v1alpha1", "v1beta1")
    },
    **{
        f"{_FLOW_CONTROL_GROUP}/{version}": dict.fromkeys(
            ("FlowSchema", "PriorityLevelConfiguration"), RemovedVersion(until, f"{_FLOW_CONTROL_GROUP}/v1")
        )
        for version, until in (("v1beta1", "1.26"), ("v1beta2", "1.29"), ("v1beta3", "1.32"))
    },
}

REMOVED_VERSIONS: Final[Mapping[tuple[str, str], RemovedVersion]] = MappingProxyType(
    {(version, kind): gone for version, kinds in _BY_VERSION.items() for kind, gone in kinds.items()}
)
"""Removed versions by `(apiVersion, kind)`."""
