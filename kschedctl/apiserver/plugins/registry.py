"""The admission plugins, in the order of kube-apiserver's AllOrderedPlugins."""

from __future__ import annotations

from kschedctl.apiserver.plugin import AdmissionPlugin
from kschedctl.apiserver.plugins.admission_policies import MutatingPolicyAdmission, ValidatingPolicyAdmission
from kschedctl.apiserver.plugins.classes import PriorityAdmission, PriorityClassAdmission, RuntimeClassAdmission
from kschedctl.apiserver.plugins.limit_ranger import LimitRanger
from kschedctl.apiserver.plugins.namespace_lifecycle import NamespaceLifecycle
from kschedctl.apiserver.plugins.object_validation import ObjectValidation
from kschedctl.apiserver.plugins.pod_node_selector import PodNodeSelector
from kschedctl.apiserver.plugins.pod_security import PodSecurity
from kschedctl.apiserver.plugins.pod_validation import PodDefaults, PodValidation
from kschedctl.apiserver.plugins.resource_quota import ResourceQuotaAdmission
from kschedctl.apiserver.plugins.server_dry_run import ServerDryRun
from kschedctl.apiserver.plugins.service_account import ServiceAccountAdmission
from kschedctl.apiserver.plugins.storage import DefaultStorageClass, PersistentVolumeClaimResize
from kschedctl.apiserver.plugins.tolerations import DefaultTolerationSeconds, ExtendedResourceToleration
from kschedctl.apiserver.plugins.webhooks import MutatingAdmissionWebhook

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
    ExtendedResourceToleration,
    DefaultStorageClass,
    PersistentVolumeClaimResize,
    RuntimeClassAdmission,
    MutatingPolicyAdmission,
    MutatingAdmissionWebhook,
    PodValidation,
    ObjectValidation,
    ValidatingPolicyAdmission,
    ResourceQuotaAdmission,
]
"""The dry run, the defaults and validation are not plugins upstream, but run at these places."""
