"""How Kubernetes 1.32 and 1.33 differ from 1.34, which is simulated in their place.

The rows come from comparing v1.32.13 and v1.33.13 with v1.34.4: default feature gates, API schemas, validation,
admission, workload controllers and scheduler plugins. Differences in scores, timing and messages are left out.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Final

from kschedctl.products.fact import ProductFact

COMPARED_VERSIONS: Final = ("1.32", "1.33")


class VersionDifference(ProductFact, frozen=True):
    """Something that an older Kubernetes treats differently.

    Attributes:
        feature: Its name in reports.
        pattern: Matches the start of a field that uses it, written as `path=value` without list indexes.
        effect: What the older version does with it.
        versions: The versions that differ.
        kinds: A pattern for the kinds that have the field. If empty, the path starts at a pod's spec.
        condition: A pattern that another field of the object must match.
        is_lenient: Whether the older version only accepts more, so that it matters only for a rejected pod.
        is_about_updates: Whether it matters only if the field of an existing object changes.
    """

    feature: str
    pattern: str
    effect: str
    versions: tuple[str, ...] = COMPARED_VERSIONS
    kinds: str = ""
    condition: str = ""
    is_lenient: bool = False
    is_about_updates: bool = False

    def matches(self, fields: str) -> list[str]:
        """Return the fields that use the feature, given one field on each line."""
        lines = re.finditer(rf"(?m)^(?:{self.pattern}).*", fields)
        return [line[0] for line in lines if re.search(rf"(?m)^{self.condition}", fields)]


_1_32: Final = "kubernetes/kubernetes v1.32.13: "
_1_33: Final = "kubernetes/kubernetes v1.33.13: "
_CONTAINER: Final = r"(containers|initContainers)\."
_DISABLED: Final = "disables by default"
_UNKNOWN: Final = "does not have"
_REJECTED: Final = "rejects"

_in_1_32 = partial(VersionDifference, versions=("1.32",))
_gate = partial(VersionDifference, effect=_DISABLED, source=f"{_1_33}pkg/features/kube_features.go")
_gate_in_1_32 = partial(_in_1_32, effect=_DISABLED, source=f"{_1_32}pkg/features/versioned_kube_features.go")
_new_api = partial(VersionDifference, effect=_UNKNOWN, source=f"{_1_33}api/openapi-spec/swagger.json")
_new_api_in_1_32 = partial(_in_1_32, effect=_UNKNOWN, source=f"{_1_32}api/openapi-spec/swagger.json")
_new_cel = partial(
    VersionDifference,
    effect=_REJECTED,
    kinds=r"\w+(AdmissionPolicy|WebhookConfiguration)",
    source="kubernetes/apiserver v0.34.4: pkg/cel/environment/base.go, usable one version after IntroducedVersion",
)

VERSION_DIFFERENCES: Final = (
    # Scheduling
    _gate("pod-level resources", r"resources\."),
    _gate("dynamic resource allocation", r"resourceClaims\."),
    _gate("dynamic resource allocation", r"apiVersion=resource\.k8s\.io/", kinds=r"Device\w+|Resource\w+"),
    _gate("a VolumeAttributesClass", r"volumes\.ephemeral\.\S+\.volumeAttributesClassName=."),
    _gate(
        "a VolumeAttributesClass",
        r"[\w.]+\.volumeAttributesClassName=.|[\w.]+=VolumeAttributesClass$",
        kinds="PersistentVolume(Claim)?|ResourceQuota|StatefulSet|VolumeAttributesClass",
    ),
    VersionDifference(
        "a sidecar's hostPort",
        r"initContainers\.ports\.hostPort=[1-9]",
        "may ignore in scheduling",
        condition=r"initContainers\.restartPolicy=Always",
        source=f"{_1_32}pkg/scheduler/framework/plugins/nodeports/node_ports.go; corrected in v1.33.6",
    ),
    VersionDifference(
        "a negative namespaceSelector",
        r"affinity\.\w+\.required\w+\.namespaceSelector\.matchExpressions\.operator=(NotIn|DoesNotExist)",
        "matches with fewer namespaces",
        source=f"{_1_33}pkg/scheduler/framework/plugins/interpodaffinity/plugin.go",
    ),
    # Controllers
    VersionDifference(
        "a name of over 242 characters",
        r"metadata\.name=.{243}",
        "does not shorten for the ReplicaSet",
        kinds="Deployment",
        source=f"{_1_33}pkg/controller/deployment/sync.go",
    ),
    # What the older API server rejects
    _gate("a PreferSame trafficDistribution", r"spec\.trafficDistribution=PreferSame", kinds="Service"),
    _gate_in_1_32("a sleep of 0 seconds", rf"{_CONTAINER}lifecycle\.\w+\.sleep\.seconds=0$"),
    _gate_in_1_32('"_" or a lone "." in a DNS search domain', r"dnsConfig\.searches=(\.$|.*_)"),
    _new_api("hostnameOverride", "hostnameOverride="),
    _new_api("restartPolicyRules", rf"{_CONTAINER}restartPolicyRules\."),
    _new_api("fileKeyRef", rf"{_CONTAINER}env\.valueFrom\.fileKeyRef\."),
    _new_api("podCertificate", r"volumes\.projected\.sources\.podCertificate\."),
    _new_api("API version v1beta1", r"apiVersion=.*\.k8s\.io/v1beta1", kinds=r"MutatingAdmissionPolicy\w*"),
    _new_api_in_1_32("API version v1", r"apiVersion=networking\.k8s\.io/v1$", kinds="IPAddress|ServiceCIDR"),
    _new_api_in_1_32("stopSignal", rf"{_CONTAINER}lifecycle\.stopSignal="),
    _new_api_in_1_32("a scaling tolerance", r"spec\.behavior\.\w+\.tolerance=", kinds="HorizontalPodAutoscaler"),
    _new_api_in_1_32("nodeAllocatableUpdatePeriodSeconds", r"spec\.nodeAllocatableUpdate", kinds="CSIDriver"),
    _new_cel("semver in CEL", r"[\w.]+xpression=.*\b(semver|isSemver)\("),
    _new_cel(
        "a CEL macro with two variables",
        r"[\w.]+xpression=.*\.(all|exists\w*|transform\w+)\( *\w+ *, *\w+ *,",
        versions=("1.32",),
    ),
    _in_1_32(
        "port 10250 of a load balancer",
        r"spec\.ports\.port=10250$",
        _REJECTED,
        kinds="Service",
        condition=r"spec\.type=LoadBalancer",
        source=f"{_1_32}pkg/apis/core/validation/validation.go, ValidateService",
    ),
    _in_1_32(
        "revisionHistoryLimit",
        r"spec\.revisionHistoryLimit=(?!10$)",  # the default counts as unset
        "does not let you change",
        kinds="StatefulSet",
        is_about_updates=True,
        source=f"{_1_32}pkg/apis/apps/validation/validation.go, ValidateStatefulSetUpdate",
    ),
    VersionDifference(
        "onPodConditions",
        r"[\w.]+\.onPodConditions\.type=",
        "rejects without a status",
        kinds="CronJob",
        condition=r"\A(?![\s\S]*\.onPodConditions\.status=)",
        source="kubernetes/kubernetes v1.34.4: CHANGELOG/CHANGELOG-1.34.md",
    ),
    # What only 1.34 rejects
    _gate_in_1_32("hostUsers: false", "hostUsers=False", is_lenient=True),
    _gate_in_1_32("procMount: Unmasked", rf"{_CONTAINER}securityContext\.procMount=Unmasked", is_lenient=True),
    VersionDifference(
        "volumeDevices in a user namespace",
        rf"{_CONTAINER}volumeDevices\.",
        "accepts",
        ("1.33",),
        condition="hostUsers=False",
        is_lenient=True,
        source=f"{_1_33}pkg/apis/core/validation/validation.go, validateHostUsers",
    ),
    _in_1_32(
        "an invalid label value in node affinity",
        r"affinity\.nodeAffinity\.required[\w.]+\.matchExpressions\.values=(.*[^-\w.\n]|[-_.]|.*[-_.]$|.{64})",
        "accepts",
        is_lenient=True,
        source=f"{_1_32}pkg/apis/core/validation/validation.go, ValidateNodeSelectorRequirement",
    ),
    VersionDifference(
        "a host in a probe or lifecycle hook",
        rf"{_CONTAINER}[\w.]+\.(httpGet|tcpSocket)\.host=.",
        "allows at every Pod Security level",
        is_lenient=True,
        source="kubernetes/pod-security-admission v0.34.4: policy/check_hostProbesAndhostLifecycle.go",
    ),
)
