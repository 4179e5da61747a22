"""On the Kubernetes versions next to the supported ones, only what may differ makes a verdict uncertain."""

import pytest
import yaml

from kschedctl.control_plane.scheduler.framework.versions import NEWEST
from kschedctl.diagnosis.findings.version_differences import differences_in_manifest, differences_in_pod
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.products.other_kubernetes import NEARBY_VERSIONS, NEXT_VERSION, VERSION_DIFFERENCES
from tests.support import cli
from tests.support.builders import node, pod
from tests.support.releases import CLUSTER, OWNER, deployment, with_spec

pytestmark = pytest.mark.usefixtures("in_tmp_path")

POD_LEVEL = {"resources": {"requests": {"cpu": "1"}}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
EXAMPLES = [
    ("resources: @", "{limits: {cpu: 1}}", "{}"),
    ("resourceClaims: @", "[{name: gpu}]", "[]"),
    ("kind: DeviceClass, apiVersion: @/v1", "resource.k8s.io", "example.com"),
    ("volumes: [ephemeral: {volumeClaimTemplate: {spec: {volumeAttributesClassName: @}}}]", "fast", "''"),
    ("kind: PersistentVolumeClaim, spec: {volumeAttributesClassName: @}", "fast", "null"),
    ("initContainers: [{restartPolicy: @, ports: [hostPort: 80]}]", "Always", "null"),
    (
        f"affinity: {{podAffinity: {{{REQUIRED}: [namespaceSelector: {{matchExpressions: [operator: @]}}]}}}}",
        "NotIn",
        "In",
    ),
    ("kind: Deployment, metadata: {name: @}", "a" * 243, "a" * 242),
    ("kind: Service, spec: {trafficDistribution: @}", "PreferSameZone", "PreferClose"),
    ("containers: [lifecycle: {preStop: {sleep: {seconds: @}}}]", "0", "10"),
    ("dnsConfig: {searches: [@]}", "_tcp.example.com", "example.com."),
    ("@: web", "hostnameOverride", "hostname"),
    ("containers: [restartPolicyRules: @]", "[action: Restart]", "[]"),
    ("containers: [env: [valueFrom: {@: {key: a}}]]", "fileKeyRef", "secretKeyRef"),
    ("volumes: [projected: {sources: [@: {name: a}]}]", "podCertificate", "secret"),
    ("kind: MutatingAdmissionPolicy, apiVersion: admissionregistration.k8s.io/@", "v1beta1", "v1alpha1"),
    ("kind: @, apiVersion: networking.k8s.io/v1", "ServiceCIDR", "Ingress"),
    ("containers: [lifecycle: {stopSignal: @}]", "SIGINT", "null"),
    ("kind: HorizontalPodAutoscaler, spec: {behavior: {scaleUp: {@: 1}}}", "tolerance", "stabilizationWindowSeconds"),
    ("kind: CSIDriver, spec: {nodeAllocatableUpdatePeriodSeconds: @}", "60", "null"),
    ('kind: ValidatingAdmissionPolicy, spec: {validations: [expression: "a ||\\n@(b)"]}', "isSemver", "isURL"),
    ("kind: ValidatingAdmissionPolicy, spec: {validations: [expression: 'a.all(@, v > 0)']}", "k, v", "v"),
    ("kind: Service, spec: {type: @, ports: [port: 10250]}", "LoadBalancer", "ClusterIP"),
    ("kind: StatefulSet, spec: {revisionHistoryLimit: @}", "3", "10"),
    ("kind: CronJob, spec: {rules: [onPodConditions: [{type: A, status: @}]]}", "null", "'True'"),
    ("hostUsers: @", "false", "true"),
    ("containers: [securityContext: {procMount: @}]", "Unmasked", "Default"),
    ("hostUsers: @, containers: [volumeDevices: [name: a]]", "false", "true"),
    (
        f"affinity: {{nodeAffinity: {{{REQUIRED}: {{nodeSelectorTerms: [matchExpressions: [values: [@, b]]]}}}}}}",
        "a/b",
        "m5.large",
    ),
    ("containers: [livenessProbe: {httpGet: {host: @}}]", "localhost", "''"),
    ("containers: [env: [name: @]]", "'Logging:Level'", "spring.log-level_2"),
    ("kind: Job, spec: {managedBy: @}", "kueue.x-k8s.io/multikueue", "kubernetes.io/job-controller"),
    ("securityContext: {@: Recursive}", "seLinuxChangePolicy", "fsGroupChangePolicy"),
    ("kind: ValidatingAdmissionPolicy, spec: {validations: [expression: '@(b)']}", "format.named", "a.format"),
    ("schedulingGroup: @", "{podGroupName: a}", "null"),
    ("kind: Job, spec: {scheduling: @}", "{policy: {gang: {minCount: 2}}}", "null"),
    ("tolerations: [operator: @]", "Gt", "Exists"),
    ("containers: [volumeMounts: [bindMountOptions: @]]", "[noexec]", "[]"),
    ("evictionResponders: @", "[name: a]", "[]"),
    ("kind: PersistentVolumeClaim, spec: {dataSourceRef: {@: a}}", "namespace", "name"),
    ("hostNetwork: true, hostUsers: @", "false", "true"),
    ("resourceClaims: @", "[{name: gpu}]", "[]"),
    ("kind: Gateway, apiVersion: @.k8s.io/v1beta1", "networking", "gateway.networking"),
]
"""For each row, a pod spec or manifest, and the values of `@` with which it does and does not apply."""


def differences(version, text):
    data = yaml.safe_load(f"{{{text}}}")
    if "kind" in data:
        return list(differences_in_manifest(version, data, {}))
    return differences_in_pod(version, ManifestPodSpec(written={"spec": data}), is_rejected=True)


@pytest.mark.parametrize(("row", "example"), list(zip(VERSION_DIFFERENCES, EXAMPLES, strict=True)))
def test_row_applies_to_its_example_but_not_to_the_twin(row, example):
    text, differing, harmless = example
    for version in NEARBY_VERSIONS:
        assert (row in differences(version, text.replace("@", differing))) == (version in row.versions)
        assert row not in differences(version, text.replace("@", harmless))
        assert version not in row.versions or not differences(version, text.replace("@", harmless))


def outcome(command, version, cluster, release=(), **files):
    """Return the exit code, and how many doubts are about the version."""
    flags = ["--no-fixes", *(["--kubernetes-version", version] if version else [])]
    result = cli.ask_json(command, cluster, release, *flags, exit_codes=cli.ANY_VERDICT, **files)
    report = result.report["scenarios"][0]["simulation"] if command.startswith("gate") else result.report
    doubts = [caveat["code"] for caveat in report["cluster"]["caveats"] if caveat["weight"] != "note"]
    return result.exit_code, sum("version" in code for code in doubts)


@pytest.mark.parametrize("version", ["1.31", "1.32", "v1.33.5-eks-113cf36"])
@pytest.mark.parametrize("command", ["gate", "simulate", "explain", "capacity"])
@pytest.mark.rotates("version")
def test_only_a_release_that_uses_a_difference_is_uncertain(command, version):
    assert outcome(command, version, CLUSTER, [deployment("web", 2)]) == (0, 0)
    assert outcome(command, version, CLUSTER, [deployment("web", 2, "99")]) == (1, 0)
    assert outcome(command, version, CLUSTER, [deployment("web", 2, **POD_LEVEL)]) == (2, 1)
    assert outcome(command, "1.34", CLUSTER, [deployment("web", 2, **POD_LEVEL)]) == (0, 0)


def test_next_version_follows_the_newest_supported_one():
    assert int(NEXT_VERSION.removeprefix("1.")) == int(NEWEST.minor.removeprefix("1.")) + 1


@pytest.mark.parametrize("command", ["gate", "simulate", "explain", "capacity"])
def test_next_version_is_uncertain_only_for_what_is_disabled_or_unknown(command):
    assert outcome(command, "1.39", CLUSTER, [deployment("web", 2, **POD_LEVEL)]) == (0, 0)
    assert outcome(command, "1.39", CLUSTER, [deployment("web", 2, schedulingGroup={"podGroupName": "a"})]) == (2, 1)
    assert outcome(command, "1.39", CLUSTER, [deployment("web", 2, securityContext={"newerField": 1})]) == (2, 1)


@pytest.mark.parametrize("version", ["1.30", "1.40"])
def test_farther_version_is_always_uncertain(version):
    assert outcome("gate", version, CLUSTER, [deployment("web", 2)]) == (2, 1)


def test_template_without_pods_counts():
    assert outcome("gate", "1.32", CLUSTER, [deployment("web", 0, dnsConfig={"searches": ["."]})]) == (2, 1)


def test_only_the_pods_that_a_drain_moves_count():
    cluster = [node(name, nodeInfo={"kubeletVersion": "v1.33.4"}) for name in "ab"]
    cluster += [pod("plain", "a", owner=OWNER), pod("sized", "b", owner=OWNER | {"name": "api-1"}, **POD_LEVEL)]
    assert [outcome(f"drain {name}", "", cluster)[1] for name in "ab"] == [0, 1]


def test_more_lenient_version_matters_only_for_a_rejected_pod():
    assert outcome("gate", "1.32", CLUSTER, [deployment("web", 1, hostUsers=False)]) == (0, 0)
    assert outcome("gate", "1.32", CLUSTER, [deployment("web", 1, hostUsers=False, hostPID=True)])[1] == 1


def test_immutable_field_matters_only_if_it_may_change():
    old = deployment("db", 0) | {"kind": "StatefulSet"}
    new = with_spec(old, revisionHistoryLimit=3)
    assert outcome("gate", "1.32", CLUSTER, [new]) == (0, 0)
    assert outcome("gate", "1.32", [*CLUSTER, old], [new]) == (2, 1)
    assert not list(differences_in_manifest("1.32", new, new))
    assert list(differences_in_manifest("1.32", old, new))
