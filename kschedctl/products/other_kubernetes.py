"""How the versions next to the supported ones differ from those that are simulated in their place.

The rows for older versions come from comparing v1.32.13 and v1.33.13 with v1.34.4: default feature gates, API schemas,
validation, admission, workload controllers and scheduler plugins. Differences in scores, timing and messages are left
out. v1.31.14 was compared with v1.32.13 in its gates, schemas and validation, and otherwise by the changelog.

The next version cannot be compared. Kubernetes adds a field in a disabled state first, so its rows are what 1.38 has
not yet enabled or made stable. For a later version, even that list is unknown.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Final

from kschedctl.products.fact import ProductFact

_OLDER: Final = ("1.31", "1.32", "1.33")
_UNTIL_1_32: Final = ("1.31", "1.32")
NEXT_VERSION: Final = "1.39"
NEARBY_VERSIONS: Final = (*_OLDER, NEXT_VERSION)


class VersionDifference(ProductFact, frozen=True):
    """Something that another Kubernetes treats differently.

    Attributes:
        feature: Its name in reports.
        pattern: Matches the start of a field that uses it, written as `path=value` without list indexes.
        effect: What the other version does with it.
        versions: The versions that differ.
        kinds: A pattern for the kinds that have the field. If empty, the path starts at a pod's spec.
        condition: A pattern that another field of the object must match.
        is_lenient: Whether the other version only accepts more, so that it matters only for a rejected pod.
        is_about_updates: Whether it matters only if the field of an existing object changes.
    """

    feature: str
    pattern: str
    effect: str
    versions: tuple[str, ...] = _OLDER
    kinds: str = ""
    condition: str = ""
    is_lenient: bool = False
    is_about_updates: bool = False

    def matches(self, fields: str) -> list[str]:
        """Return the fields that use the feature, given one field on each line."""
        lines = re.finditer(rf"(?m)^(?:{self.pattern}).*", fields)
        return [line[0] for line in lines if re.search(rf"(?m)^{self.condition}", fields)]


_1_31: Final = "kubernetes/kubernetes v1.31.14: "
_1_32: Final = "kubernetes/kubernetes v1.32.13: "
_1_33: Final = "kubernetes/kubernetes v1.33.13: "
_CONTAINER: Final = r"(containers|initContainers)\."
_RELAXED_VARIABLE: Final = r"(env\.name|envFrom\.prefix)=(\d|.*[^-.\w\n])"
_CHANGING_GROUPS: Final = "admissionregistration|certificates|coordination|networking|resource|scheduling|storage"
_DISABLED: Final = "disables by default"
_UNKNOWN: Final = "does not have"
_REJECTED: Final = "rejects"

_until_1_32 = partial(VersionDifference, versions=_UNTIL_1_32)
_gate = partial(VersionDifference, effect=_DISABLED, source=f"{_1_33}pkg/features/kube_features.go")
_gate_until_1_32 = partial(_until_1_32, effect=_DISABLED, source=f"{_1_32}pkg/features/versioned_kube_features.go")
_new_api = partial(VersionDifference, effect=_UNKNOWN, source=f"{_1_33}api/openapi-spec/swagger.json")
_new_api_until_1_32 = partial(_until_1_32, effect=_UNKNOWN, source=f"{_1_32}api/openapi-spec/swagger.json")
_new_cel = partial(
    VersionDifference,
    effect=_REJECTED,
    kinds=r"\w+(AdmissionPolicy|WebhookConfiguration)",
    source="kubernetes/apiserver v0.34.4: pkg/cel/environment/base.go, usable one version after IntroducedVersion",
)
_in_1_31 = partial(VersionDifference, versions=("1.31",), source=f"{_1_31}pkg/features/kube_features.go")
_in_next = partial(
    VersionDifference,
    effect="may enable",
    versions=(NEXT_VERSION,),
    source="kubernetes/kubernetes v1.38.0-rc.0: pkg/features/kube_features.go",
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
    _gate_until_1_32("a sleep of 0 seconds", rf"{_CONTAINER}lifecycle\.\w+\.sleep\.seconds=0$"),
    _gate_until_1_32('"_" or a lone "." in a DNS search domain', r"dnsConfig\.searches=(\.$|.*_)"),
    _new_api("hostnameOverride", "hostnameOverride="),
    _new_api("restartPolicyRules", rf"{_CONTAINER}restartPolicyRules\."),
    _new_api("fileKeyRef", rf"{_CONTAINER}env\.valueFrom\.fileKeyRef\."),
    _new_api("podCertificate", r"volumes\.projected\.sources\.podCertificate\."),
    _new_api("API version v1beta1", r"apiVersion=.*\.k8s\.io/v1beta1", kinds=r"MutatingAdmissionPolicy\w*"),
    _new_api_until_1_32("API version v1", r"apiVersion=networking\.k8s\.io/v1$", kinds="IPAddress|ServiceCIDR"),
    _new_api_until_1_32("stopSignal", rf"{_CONTAINER}lifecycle\.stopSignal="),
    _new_api_until_1_32("a scaling tolerance", r"spec\.behavior\.\w+\.tolerance=", kinds="HorizontalPodAutoscaler"),
    _new_api_until_1_32("nodeAllocatableUpdatePeriodSeconds", r"spec\.nodeAllocatableUpdate", kinds="CSIDriver"),
    _new_cel("semver in CEL", r"[\w.]+xpression=.*\b(semver|isSemver)\("),
    _new_cel(
        "a CEL macro with two variables",
        r"[\w.]+xpression=.*\.(all|exists\w*|transform\w+)\( *\w+ *, *\w+ *,",
        versions=_UNTIL_1_32,
    ),
    _until_1_32(
        "port 10250 of a load balancer",
        r"spec\.ports\.port=10250$",
        _REJECTED,
        kinds="Service",
        condition=r"spec\.type=LoadBalancer",
        source=f"{_1_32}pkg/apis/core/validation/validation.go, ValidateService",
    ),
    _until_1_32(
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
    _gate_until_1_32("hostUsers: false", "hostUsers=False", is_lenient=True),
    _gate_until_1_32("procMount: Unmasked", rf"{_CONTAINER}securityContext\.procMount=Unmasked", is_lenient=True),
    VersionDifference(
        "volumeDevices in a user namespace",
        rf"{_CONTAINER}volumeDevices\.",
        "accepts",
        ("1.33",),
        condition="hostUsers=False",
        is_lenient=True,
        source=f"{_1_33}pkg/apis/core/validation/validation.go, validateHostUsers",
    ),
    _until_1_32(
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
    # Only 1.31
    _in_1_31("a variable name with special characters", rf"{_CONTAINER}{_RELAXED_VARIABLE}", _REJECTED),
    _in_1_31("managedBy", r"spec\.(jobTemplate\.spec\.)?managedBy=(?!kubernetes\.io/)", _DISABLED, kinds="(Cron)?Job"),
    _in_1_31(
        "seLinuxChangePolicy",
        r"securityContext\.seLinuxChangePolicy=",
        _UNKNOWN,
        source=f"{_1_31}api/openapi-spec/swagger.json",
    ),
    _new_cel(
        "a format or an authorizer's selector in CEL",
        r"[\w.]+xpression=.*(\bformat\.\w+\(|\.(field|label)Selector\()",
        versions=("1.31",),
    ),
    # What the next version may change
    _in_next("a pod group", r"schedulingGroup\."),
    _in_next("a pod group", r"spec\.(jobTemplate\.spec\.)?scheduling\.", kinds="(Cron)?Job"),
    _in_next("a toleration with Lt or Gt", r"tolerations\.operator=[LG]t$"),
    _in_next("bindMountOptions", rf"{_CONTAINER}volumeMounts\.bindMountOptions="),
    _in_next("evictionResponders", r"evictionResponders\b"),
    _in_next("a data source in another namespace", r"[\w.]+\.dataSourceRef\.namespace=.", kinds=r"\w+"),
    _in_next("hostNetwork in a user namespace", "hostNetwork=True", condition="hostUsers=False", is_lenient=True),
    _in_next("dynamic resource allocation", r"resourceClaims\.", effect="may extend"),
    _in_next(
        "an alpha or beta API",
        rf"apiVersion=({_CHANGING_GROUPS})\.k8s\.io/v\d(alpha|beta)",
        effect="may no longer serve",
        kinds=r"\w+",
    ),
)
