"""The admission plugins, in the order of kube-apiserver's AllOrderedPlugins."""

from __future__ import annotations

from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.plugins.admission_policies import (
    MutatingPolicyAdmission,
    ValidatingPolicyAdmission,
)
from kschedctl.control_plane.apiserver.plugins.classes import (
    PriorityAdmission,
    PriorityClassAdmission,
    RuntimeClassAdmission,
)
from kschedctl.control_plane.apiserver.plugins.limit_ranger import LimitRanger
from kschedctl.control_plane.apiserver.plugins.namespace_lifecycle import NamespaceLifecycle
from kschedctl.control_plane.apiserver.plugins.object_validation import ObjectValidation
from kschedctl.control_plane.apiserver.plugins.other_kinds import OtherKindValidation
from kschedctl.control_plane.apiserver.plugins.pod_node_selector import PodNodeSelector
from kschedctl.control_plane.apiserver.plugins.pod_security import PodSecurity
from kschedctl.control_plane.apiserver.plugins.pod_validation import PodDefaults, PodValidation
from kschedctl.control_plane.apiserver.plugins.resource_quota import ResourceQuotaAdmission
from kschedctl.control_plane.apiserver.plugins.server_dry_run import ServerDryRun
from kschedctl.control_plane.apiserver.plugins.service_account import ServiceAccountAdmission
from kschedctl.control_plane.apiserver.plugins.storage import DefaultStorageClass, PersistentVolumeClaimResize
from kschedctl.control_plane.apiserver.plugins.tolerations import (
    DefaultTolerationSeconds,
    ExtendedResourceToleration,
    PodTolerationRestriction,
)
from kschedctl.control_plane.apiserver.plugins.webhooks import MutatingAdmissionWebhook

PLUGINS: list[type[AdmissionPlugin]] = [
    ServerDryRun,
    PodDefaults,
    NamespaceLifecycle,
    LimitRanger,
    ServiceAccountAdmission,
    PodSecurity,
    PodNodeSelector,
    PriorityAdmission,
    PriorityClassAdmission,
    DefaultTolerationSeconds,
    PodTolerationRestriction,
    ExtendedResourceToleration,
    DefaultStorageClass,
    PersistentVolumeClaimResize,
    RuntimeClassAdmission,
    MutatingPolicyAdmission,
    MutatingAdmissionWebhook,
    PodValidation,
    ObjectValidation,
    OtherKindValidation,
    ValidatingPolicyAdmission,
    ResourceQuotaAdmission,
]
"""The dry run, the defaults and validation are not plugins upstream, but run at these places."""
