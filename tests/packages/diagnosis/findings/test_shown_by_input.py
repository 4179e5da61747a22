"""Failures outside the scheduler that the input shows, each with a healthy twin."""

import json

import pytest

from tests.support import agent_clusters as a
from tests.support import cli, kueue
from tests.support import manifests as m
from tests.support import usage as u
from tests.support.autoscaled_nodes import AUTOSCALERS
from tests.support.cases import Case, annotated, labeled, patched
from tests.support.check_clusters import running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

DRIVER = "files.csi.example.com"
NODES = [m.node("a1"), m.node("b1", "b")]
INLINE = {"name": "data", "csi": {"driver": DRIVER}}
MOUNT = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
COMMANDS = ["simulate", "gate", "explain"]


def weight(code, command, cluster, release=(), about=""):
    findings = (each for each in Case(command, cluster, release).report()["findings"] if about in each["message"])
    return next((finding["weight"] for finding in findings if finding["code"] == code), None)


def web(**fields):
    return m.deployment("web", 1, m.pod_spec(100, **fields))


def csi_node(name, *drivers):
    spec = {"drivers": [{"name": driver, "nodeID": name} for driver in drivers]}
    result = m.manifest("storage.k8s.io/v1", "CSINode", name, spec=spec)
    result["metadata"] |= {"uid": name, "resourceVersion": "1", "creationTimestamp": a.CREATED}
    return result


def bound_claim(name="data", zone=None, size="1Gi"):
    spec = m.CLAIM_SPEC | {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": size}}}
    claim = m.manifest("v1", "PersistentVolumeClaim", name, m.NAMESPACE, spec=spec, status={"phase": "Bound"})
    claim["metadata"] |= {"uid": name, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    volume = m.zonal_volume(claim, zone)
    volume["spec"]["csi"]["driver"] = DRIVER
    if zone is None:
        del volume["spec"]["nodeAffinity"]
    spec["volumeName"] = volume["metadata"]["name"]
    return [claim, volume]


ONE_DRIVER = [*NODES, csi_node("a1", DRIVER), csi_node("b1"), *bound_claim()]


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("volume", [INLINE, MOUNT], ids=["inline", "PVC"])
@pytest.mark.parametrize(("node", "expected"), [("a1", None), ("b1", "unknown")])
def test_node_must_have_the_driver_of_a_volume(command, volume, node, expected):
    release = [web(volumes=[volume], nodeSelector={m.HOSTNAME: node})]

    assert weight("csi-driver-absent", command, ONE_DRIVER, release) == expected


@pytest.mark.parametrize(("drivers", "expected"), [([DRIVER], None), ([], "unknown")])
def test_drained_pod_needs_its_driver_on_the_next_node(drivers, expected):
    running = a.running(a.model(gpus=0, volumes=[MOUNT]), "a1")
    cluster = [*NODES, csi_node("a1", DRIVER), csi_node("b1", *drivers), *bound_claim(), *running]

    assert weight("csi-driver-absent", "drain a1", cluster) == expected


def test_driver_may_come_with_the_release_or_be_proven_by_a_running_pod():
    release = [web(volumes=[MOUNT], nodeSelector={m.HOSTNAME: "b1"})]
    plugin = a.daemon_set("plugin", volumes=[{"name": "socket", "hostPath": {"path": "/var/lib/kubelet/plugins"}}])
    user = a.running(a.model(gpus=0, volumes=[MOUNT]), "b1")

    assert weight("csi-driver-absent", "simulate", ONE_DRIVER, [*release, plugin]) is None
    assert weight("csi-driver-absent", "simulate", [*ONE_DRIVER, *user], release) is None
    assert weight("csi-driver-absent", "simulate", ONE_DRIVER, [*release, a.daemon_set("logs")]) == "unknown"


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(
    ("code", "storage", "expected"),
    [
        ("pod-cannot-start", bound_claim(zone="a"), "blocker"),
        ("pod-cannot-start", bound_claim(zone="b"), None),
        ("pvc-missing", bound_claim("other"), "blocker"),
        ("pvc-missing", bound_claim(), None),
    ],
)
def test_pod_with_a_node_name_must_reach_its_volume(command, code, storage, expected):
    cluster = [*NODES, *storage, m.pod("other", m.pod_spec(1, nodeName="a1"))]

    assert weight(code, command, cluster, [web(volumes=[MOUNT], nodeName="b1")]) == expected


@pytest.mark.parametrize(
    ("source", "expected"),
    [(bound_claim("old"), None), (bound_claim("old", size="2Gi"), "unknown"), (bound_claim("other"), "unknown")],
    ids=["exists", "larger", "absent"],
)
def test_clone_needs_its_source(source, expected):
    spec = m.CLAIM_SPEC | {"dataSource": {"kind": "PersistentVolumeClaim", "name": "old"}}
    release = [m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=spec), web(volumes=[MOUNT])]
    cluster = [*NODES, m.storage_class() | {"provisioner": DRIVER}, *source]

    assert weight("pvc-not-provisioned", "simulate", cluster, release) == expected


def volume_snapshot(name="old", namespace=m.NAMESPACE, **status):
    snapshot = m.manifest("snapshot.storage.k8s.io/v1", "VolumeSnapshot", name, namespace, status=status)
    snapshot["metadata"]["ownerReferences"] = [{"apiVersion": "example.com/v1", "kind": "Backup", "name": "daily"}]
    return snapshot


def attributes_class(name="fast", driver=DRIVER):
    return m.manifest("storage.k8s.io/v1", "VolumeAttributesClass", name, driverName=driver, parameters={"iops": "9"})


RESTORE = {"dataSource": {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "old"}}
FAST = {"volumeAttributesClassName": "fast"}
CLAIM_REFERENCES = {
    "snapshot exists": (RESTORE, [volume_snapshot(restoreSize="1Gi")], [], None),
    "snapshot is larger": (RESTORE, [volume_snapshot(restoreSize="2Gi")], [], "unknown"),
    "snapshot has a malformed size": (RESTORE, [volume_snapshot(restoreSize="large")], [], None),
    "snapshot has failed": (RESTORE, [volume_snapshot(readyToUse=False, error={"message": "x"})], [], "unknown"),
    "snapshot is absent": (RESTORE, [volume_snapshot("other")], [], "unknown"),
    "snapshot is in the release": (RESTORE, [volume_snapshot("other")], [volume_snapshot()], None),
    "snapshots were not exported": (RESTORE, [volume_snapshot("other", "tools")], [], None),
    "class exists": (FAST, [attributes_class()], [], None),
    "class is absent": (FAST, [attributes_class("slow")], [], "unknown"),
    "class is in the release": (FAST, [attributes_class("slow")], [attributes_class()], None),
    "class has another driver": (FAST, [attributes_class(driver="disks.csi.example.com")], [], "unknown"),
    "classes were not exported": (FAST, [], [], None),
}


@pytest.mark.parametrize(("fields", "live", "applied", "expected"), CLAIM_REFERENCES.values(), ids=CLAIM_REFERENCES)
def test_new_claim_needs_what_it_names(fields, live, applied, expected):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | fields)
    cluster = [*NODES, m.storage_class() | {"provisioner": DRIVER}, *live]

    assert weight("pvc-not-provisioned", "simulate", cluster, [*applied, claim, web(volumes=[MOUNT])]) == expected


def with_deadline(kind, seconds, cpu):
    if kind == "Deployment":
        return m.deployment("web", 1, m.pod_spec(cpu), progressDeadlineSeconds=seconds)
    job = {"activeDeadlineSeconds": seconds, "template": {"spec": m.pod_spec(cpu, restartPolicy="Never")}}
    spec = job if kind == "Job" else {"schedule": "@daily", "jobTemplate": {"spec": job}}
    return m.manifest("batch/v1", kind, "web", m.NAMESPACE, spec=spec)


@pytest.mark.parametrize("autoscaler", AUTOSCALERS.values())
@pytest.mark.parametrize("kind", ["Job", "CronJob", "Deployment"])
@pytest.mark.parametrize(("seconds", "cpu", "expected"), [(60, 3000, "unknown"), (300, 3000, None), (60, 500, None)])
def test_short_deadline_may_end_before_a_new_node_starts(autoscaler, kind, seconds, cpu, expected):
    node = a.node("g1", gpus=0)
    cluster = [node, *autoscaler([node], 5), m.pod("other", m.pod_spec(3000, nodeName="g1"))]
    release = [with_deadline(kind, seconds, cpu)]

    assert weight("autoscaler-not-modeled", "simulate", cluster, release, about="DeadlineSeconds") == expected


@pytest.mark.parametrize(
    ("usage", "maximum", "expected"),
    [(1500, 20, "unknown"), (1500, 4, None), (1000, 20, None), (None, 20, None)],
    ids=["6 replicas", "maximum fits", "4 replicas", "no sample"],
)
def test_first_hpa_adds_replicas_at_the_sampled_usage(usage, maximum, expected):
    running = u.app("web", ["a1", "b1"], u.container(cpu=1000))
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "maxReplicas": maximum, "targetCPUUtilizationPercentage": 50}
    hpa = m.manifest("autoscaling/v1", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)
    cluster = [
        m.node("a1", cpu=2000),
        m.node("b1", cpu=2000),
        *(u.using(running, main=(usage, 100)) if usage else running),
    ]

    assert weight("hpa-load-unknown", "gate", cluster, [hpa]) == expected


@pytest.mark.parametrize(
    ("trigger", "usage", "maximum", "expected"),
    [("cpu", 1500, 20, "unknown"), ("cpu", 1500, 4, None), ("cpu", 1000, 20, None), ("prometheus", 1500, 20, None)],
    ids=["6 replicas", "maximum fits", "4 replicas", "no sample of its metric"],
)
def test_first_scaled_object_adds_replicas_at_the_sampled_usage(trigger, usage, maximum, expected):
    running = u.using(u.app("web", ["a1", "b1"], u.container(cpu=1000)), main=(usage, 100))
    triggers = [{"type": trigger, "metricType": "Utilization", "metadata": {"value": "50"}}]
    spec = {"scaleTargetRef": {"name": "web"}, "minReplicaCount": 1, "maxReplicaCount": maximum, "triggers": triggers}
    scaled_object = m.manifest("keda.sh/v1alpha1", "ScaledObject", "web", m.NAMESPACE, spec=spec)
    cluster = [m.node("a1", cpu=2000), m.node("b1", cpu=2000), *running]

    assert weight("hpa-load-unknown", "gate", cluster, [scaled_object]) == expected


@pytest.mark.parametrize(
    ("allowed", "running", "expected"),
    [("gpu", [], "unknown"), ("batch", [], None), ("", [], None), ("gpu", ["spot"], None)],
    ids=["other key", "listed", "every key", "not enforced"],
)
def test_namespace_may_restrict_tolerations(allowed, running, expected):
    def tolerations(*keys):
        return [{"key": key, "operator": "Exists"} for key in keys]

    namespace = m.manifest("v1", "Namespace", m.NAMESPACE)
    annotation = {"scheduler.alpha.kubernetes.io/tolerationsWhitelist": json.dumps(tolerations(allowed))}
    namespace["metadata"]["annotations"] = annotation
    cluster = [*NODES, namespace, m.pod("other", m.pod_spec(1, nodeName="a1", tolerations=tolerations(*running)))]

    assert weight("admission-denied", "simulate", cluster, [web(tolerations=tolerations("batch"))]) == expected


def dra(kind, namespace=None, **spec):
    return m.manifest("resource.k8s.io/v1", kind, "gpu", namespace, spec=spec)


GPUS = [{"name": f"gpu-{index}"} for index in range(8)]
GPU_POOL = {"name": "a1", "generation": 1, "resourceSliceCount": 1}
TWO_GPUS = {"name": "gpu", "exactly": {"deviceClassName": "gpu", "count": 2}}
WITH_DEVICES = [
    *NODES,
    dra("DeviceClass"),
    dra("ResourceSlice", driver="gpu.example.com", nodeName="a1", pool=GPU_POOL, devices=GPUS),
    dra("ResourceClaimTemplate", m.NAMESPACE, spec={"devices": {"requests": [TWO_GPUS]}}),
]
CLAIMS = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]


@pytest.mark.parametrize(
    ("limit", "hard"), [("count/resourceclaims.resource.k8s.io", 2), ("gpu.deviceclass.resource.k8s.io/devices", 4)]
)
@pytest.mark.parametrize(("replicas", "expected"), [(2, None), (3, "unknown")])
def test_quota_must_have_room_for_generated_claims(limit, hard, replicas, expected):
    release = [m.deployment("web", replicas, m.pod_spec(100, resourceClaims=CLAIMS))]

    assert weight("quota-object-count", "simulate", [*WITH_DEVICES, m.quota({limit: str(hard)})], release) == expected


@pytest.mark.parametrize(("hard", "max_unavailable", "expected"), [(1, 0, "unknown"), (2, 0, None), (1, 1, None)])
def test_quota_must_have_room_for_the_claim_of_a_surge_pod(hard, max_unavailable, expected):
    def revision(image):
        strategy = {"rollingUpdate": {"maxUnavailable": max_unavailable}}
        return m.deployment("web", 1, m.pod_spec(100, image=image, resourceClaims=CLAIMS), strategy=strategy)

    limit = "count/resourceclaims.resource.k8s.io"
    quota = m.quota({limit: str(hard)}) | {"status": {"hard": {limit: str(hard)}, "used": {limit: "1"}}}
    cluster = [*WITH_DEVICES, quota, *a.running(revision("app:1"), "a1")]

    assert weight("quota-object-count", "simulate", cluster, [revision("app:2")]) == expected


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(
    ("fields", "expected"), [({"nodeName": "a1"}, "blocker"), ({"nodeSelector": {m.HOSTNAME: "a1"}}, None)]
)
def test_pod_with_a_node_name_gets_no_device(command, fields, expected):
    assert weight("pod-cannot-start", command, WITH_DEVICES, [web(resourceClaims=CLAIMS, **fields)]) == expected


@pytest.mark.parametrize(("target", "maximum", "expected"), [(5, 20, "unknown"), (5, 4, "note"), (10, 20, None)])
def test_edited_scaling_modifiers_may_add_replicas(target, maximum, expected):
    def scaler(target):
        spec = {
            "scaleTargetRef": {"name": "web"},
            "minReplicaCount": 1,
            "maxReplicaCount": maximum,
            "advanced": {"scalingModifiers": {"formula": "queue", "target": str(target)}},
            "triggers": [{"name": "queue", "type": "prometheus", "metadata": {"threshold": "1"}}],
        }
        return m.manifest("keda.sh/v1alpha1", "ScaledObject", "web", m.NAMESPACE, spec=spec)

    cluster = [*NODES, *u.app("web", ["a1"], u.container(cpu=1000)), scaler(10)]

    result = cli.ask_json("gate --no-fixes --base base.json", cluster, [scaler(target)], base=[scaler(10)])

    assert {each["code"]: each["weight"] for each in result.report["findings"]}.get("hpa-load-unknown") == expected


def trusting(**source):
    return web(volumes=[{"name": "ca", "projected": {"sources": [{"clusterTrustBundle": {"path": "ca", **source}}]}}])


def as_account(name):
    return web(securityContext={"windowsOptions": {"gmsaCredentialSpecName": name}})


BUNDLE = m.manifest("certificates.k8s.io/v1beta1", "ClusterTrustBundle", "roots", spec={"signerName": "a.io/b"})
ACCOUNT = m.manifest("windows.k8s.io/v1", "GMSACredentialSpec", "shop")


@pytest.mark.parametrize(
    ("exported", "healthy", "harmful"),
    [
        (BUNDLE, trusting(name="roots"), trusting(name="root")),
        (BUNDLE, trusting(name="root", optional=True), trusting(signerName="a.io/c")),
        (ACCOUNT, as_account("shop"), as_account("shpo")),
    ],
)
def test_cluster_wide_credential_is_looked_up_in_an_export(exported, healthy, harmful):
    cases = (([exported], healthy), ([exported], harmful), ([], harmful))

    weights = [weight("config-missing", "simulate", [*NODES, *others], [each]) for others, each in cases]
    assert weights == [None, "unknown", None]


@pytest.mark.parametrize(("injected", "expected"), [({"mesh": "on"}, "unknown"), ({"team": "shop"}, None)])
def test_injected_label_may_meet_an_anti_affinity(injected, expected):
    term = {"labelSelector": {"matchLabels": {"mesh": "on"}}, "topologyKey": m.HOSTNAME}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    *owners, pod = running(web(), "a1")
    webhook = m.manifest("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", "mesh", webhooks=[])
    database = running(m.deployment("db", 1, m.pod_spec(100, affinity=affinity)), "b1")
    cluster = [*NODES, *owners, labeled(pod, injected), *database, webhook]

    assert weight("mutation-unknown", "simulate --scale shop/deploy/web=2", cluster) == expected


@pytest.mark.parametrize(("owner", "expected"), [("a", None), ("b", "blocker")])
def test_running_job_in_a_queue_keeps_its_template_annotations(owner, expected):
    def with_annotations(job, **annotations):
        return patched(job, spec={"template": {"metadata": {"annotations": annotations}}})

    job, *others = kueue.running_job("train", ["a1"])
    live = with_annotations(job, owner="a", **{"kueue.x-k8s.io/workload": "job-train-1a2b3"})
    cluster = [*NODES, kueue.flavor(), kueue.cluster_queue(), kueue.local_queue(), live, *others]
    manifest = with_annotations(kueue.job(suspend=False), owner=owner)

    assert weight("apply-rejected", "simulate", cluster, [manifest]) == expected


@pytest.mark.parametrize(("grace", "expected"), [(3600, "unknown"), (30, "yes")])
def test_hook_waits_for_the_pods_that_kueue_preempts(grace, expected):
    queue = kueue.cluster_queue(preemption={"withinClusterQueue": "LowerPriority"})
    victim = kueue.running_job("train", ["a1"], 3000, terminationGracePeriodSeconds=grace)
    cluster = [NODES[0], kueue.flavor(), queue, kueue.local_queue(), kueue.priority_class(), *victim]
    hook = annotated(kueue.job("migrate", cpu=3000, priority="urgent"), {"helm.sh/hook": "pre-install"})

    assert Case("simulate", cluster, [hook]).report()["verdict"] == expected
