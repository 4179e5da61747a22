"""A cause names both sides of the comparison that failed, at their owners, on the node where the pod belongs."""

import json
from pathlib import Path

import pytest

from tests.support import cli, kueue
from tests.support import karpenter as k
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import GPU, NODES, SPEC, gpu_spec
from tests.support.input_files import write_list

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
CPU = f"{SPEC}/containers/0/resources/requests/cpu"
DRA = "resource.k8s.io/v1"
REQUEST = "/spec/spec/devices/requests/0/exactly"
BATCH = {"nodeSelector": {"pool": "batch"}}


def web(cpu=100, replicas=1, **fields):
    return m.deployment("web", replicas, m.pod_spec(cpu, **fields))


def reserved_node(name, cpu=4000, labels=(), **allocatable):
    node = m.node(name, cpu=cpu)
    node["metadata"]["labels"] |= {"pool": "reserved", **dict(labels)}
    node["status"] = node["status"] | {"allocatable": node["status"]["allocatable"] | allocatable}
    return node | {"spec": {"taints": [{"key": "team", "value": "ml", "effect": "NoSchedule"}]}}


def runtime_class(**fields):
    return m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc", **fields)


def local_storage(host="a1", **volume_fields):
    terms = [{"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": [host]}]}]
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local"}
    volume = common | {"capacity": {"storage": "9Gi"}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    storage_class = m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner", "metadata": {"name": "local"}}
    return [
        storage_class,
        m.manifest("v1", "PersistentVolume", "disk", spec=volume | volume_fields),
        s.pvc("data", **common, resources={"requests": {"storage": "5Gi"}}),
    ]


def required_driver():
    """No node has registered the driver of a bound volume."""
    csi = {"driver": "disk.example.com", "volumeHandle": "disk"}
    claim = {"namespace": m.NAMESPACE, "name": "data"}
    volume = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "9Gi"}, "csi": csi, "claimRef": claim}
    pvc = s.pvc("data", accessModes=["ReadWriteOnce"], volumeName="disk", resources={"requests": {"storage": "5Gi"}})
    return [
        m.manifest("storage.k8s.io/v1", "CSIDriver", csi["driver"], spec={"preventPodSchedulingIfMissing": True}),
        m.manifest("v1", "PersistentVolume", "disk", spec=volume),
        s.aged(pvc, 30, annotations={"pv.kubernetes.io/bind-completed": "yes"}) | {"status": {"phase": "Bound"}},
    ]


def published(**fields):
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"storageCapacity": True})
    defaults = {"storageClassName": "zonal", "capacity": "9Ti", "nodeTopology": {"matchLabels": {m.ZONE: "a"}}}
    capacity = m.manifest("storage.k8s.io/v1", "CSIStorageCapacity", "zone-a", "csi", **defaults | fields)
    return [m.storage_class(), driver, capacity]


def devices(request=(), **slice_fields):
    selector = {"cel": {"expression": 'device.attributes["nic.example.com"].speed == "fast"'}}
    exactly = {"deviceClassName": "nic", "selectors": [selector], **dict(request)}
    claim = {"spec": {"devices": {"requests": [{"name": "nic", "exactly": exactly}]}}}
    pool = {"name": "b1", "generation": 1, "resourceSliceCount": 1}
    fields = {"driver": "nic.example.com", "nodeName": "b1", "pool": pool, "devices": [device("fast")]}
    return [
        m.manifest(DRA, "DeviceClass", "nic", spec={}),
        m.manifest(DRA, "ResourceSlice", "nics", spec=fields | slice_fields),
        m.manifest(DRA, "ResourceClaimTemplate", "nic", m.NAMESPACE, spec=claim),
    ]


def device(speed):
    return {"name": "eth1", "attributes": {"speed": {"string": speed}}}


def beside(*apps, **fields):
    terms = [{"labelSelector": m.selector(app), "topologyKey": m.HOSTNAME, **fields} for app in apps]
    return {"podAffinity": {REQUIRED: terms}}


def neighbor(name):
    deployment, replica_set = s.deployment(name)
    return [deployment, replica_set, s.pod(f"{name}-abc-1", replica_set)]


def policy(expression):
    api = "admissionregistration.k8s.io/v1"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": expression}]}
    binding = {"policyName": "rules", "validationActions": ["Deny"]}
    return [
        m.manifest(api, "ValidatingAdmissionPolicy", "rules", spec=spec),
        m.manifest(api, "ValidatingAdmissionPolicyBinding", "rules", spec=binding),
    ]


WITH_NIC = web(resourceClaims=[{"name": "nic", "resourceClaimTemplateName": "nic"}])
WITH_PVC = m.deployment("web", 1, s.with_pvc("data"))
DATABASE = m.stateful_set("web", 1, m.pod_spec(100), zonal=True)
QUEUES = [kueue.flavor(), kueue.cluster_queue(), kueue.local_queue()]
AFFINITY = f"{SPEC}/affinity/podAffinity/{REQUIRED}"
QUOTA = "/spec/resourceGroups/0/flavors/0/resources/0/nominalQuota"
CLAIM_NAME = f"{SPEC}/volumes/0/persistentVolumeClaim/claimName"
QUEUE_LABEL = "/metadata/labels/kueue.x-k8s.io~1queue-name"
OVERSIZED = {
    "nodeSelector": {"pool": "general"},
    "containers": [{"name": "main", "image": "app", "resources": {"requests": {"cpu": "9", "memory": "32Gi"}}}],
}
DEFAULTS = {"limits": [{"type": "Container", "defaultRequest": {"cpu": "9"}}]}

CASES = {
    "CSI driver": (required_driver(), WITH_PVC, [("web", CLAIM_NAME), ("a1", "/spec/drivers")]),
    "label": (
        [],
        web(nodeSelector={"pool": "bacth"}, tolerations=[m.POOL_TAINT]),
        [("web", f"{SPEC}/nodeSelector/pool"), ("c1", "/metadata/labels/pool")],
    ),
    "taint": (
        [],
        web(**BATCH, tolerations=[m.POOL_TAINT | {"value": "bacth"}]),
        [("web", f"{SPEC}/tolerations/0"), ("c1", "/spec/taints/0/value")],
    ),
    "larger node is reserved": (
        [reserved_node("big", 64000)],
        web(9000),
        [("web", CPU), ("a1", "/status/allocatable/cpu")],
    ),
    "selected nodes are too small twice": (
        [reserved_node("big", 64000, memory="99Gi") | {"spec": {}}],
        m.deployment("web", 1, OVERSIZED),
        [("web", CPU), ("a1", "/status/allocatable/cpu")],
    ),
    "near label is on a reserved node": (
        [reserved_node("other", labels={"disk": "nvme"})],
        web(nodeSelector={"disk": "nvm"}),
        [("web", f"{SPEC}/nodeSelector/disk"), ("a1", "/metadata/labels/disk")],
    ),
    "only a tainted node has the hardware": (
        [reserved_node("gpu", **{GPU: "4"})],
        m.deployment("web", 1, gpu_spec(1)),
        [("web", f"{SPEC}/tolerations"), ("gpu", "/spec/taints/0")],
    ),
    "RuntimeClass selector": (
        [runtime_class(scheduling={"nodeSelector": {"pool": "sandboxed"}})],
        web(runtimeClassName="sandbox"),
        [("sandbox", "/scheduling/nodeSelector/pool"), ("a1", "/metadata/labels/pool")],
    ),
    "RuntimeClass overhead": (
        [runtime_class(overhead={"podFixed": {"cpu": "250"}})],
        web(runtimeClassName="sandbox"),
        [("sandbox", "/overhead/podFixed/cpu"), ("a1", "/status/allocatable/cpu")],
    ),
    "LimitRange default": (
        [m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec=DEFAULTS)],
        m.deployment("web", 1, {"containers": [{"name": "main", "image": "app"}]}),
        [("defaults", "/spec/limits/0/defaultRequest/cpu"), ("a1", "/status/allocatable/cpu")],
    ),
    "affinity label": (
        neighbor("cache"),
        web(affinity=beside("cahce")),
        [("web", f"{AFFINITY}/0/labelSelector/matchLabels/app"), ("cache", "/spec/template/metadata/labels/app")],
    ),
    "affinity namespace": (
        [*neighbor("cache"), m.manifest("v1", "Namespace", m.NAMESPACE)],
        web(affinity=beside("cache", namespaceSelector={"matchLabels": {"team": "a"}})),
        [("web", f"{AFFINITY}/0/namespaceSelector/matchLabels/team"), (m.NAMESPACE, "/metadata/labels/team")],
    ),
    "affinity terms met by different pods": (
        [*neighbor("cache"), *neighbor("proxy")],
        web(affinity=beside("cache", "proxy")),
        [("web", f"{AFFINITY}/0"), ("web", f"{AFFINITY}/1")],
    ),
    "PV size": (
        local_storage(capacity={"storage": "1Gi"}),
        WITH_PVC,
        [("data", "/spec/resources/requests/storage"), ("disk", "/spec/capacity/storage")],
    ),
    "PV class": (
        local_storage(storageClassName="locl"),
        WITH_PVC,
        [("data", "/spec/storageClassName"), ("disk", "/spec/storageClassName")],
    ),
    "PV on a tainted node": (
        local_storage("c1"),
        WITH_PVC,
        [("web", f"{SPEC}/tolerations"), ("c1", "/spec/taints/0")],
    ),
    "missing PV": ([s.pvc("data", volumeName="gone")], WITH_PVC, [("data", "/spec/volumeName"), ("gone", "")]),
    "storage capacity": (
        published(capacity="1Mi"),
        DATABASE,
        [("web", "/spec/volumeClaimTemplates/0/spec/resources/requests/storage"), ("zone-a", "/capacity")],
    ),
    "class of the capacity": (
        published(storageClassName="zonl"),
        DATABASE,
        [("web", "/spec/volumeClaimTemplates/0/spec/storageClassName"), ("zone-a", "/storageClassName")],
    ),
    "device attribute": (
        devices(devices=[device("fsat")]),
        WITH_NIC,
        [("nic", f"{REQUEST}/selectors/0/cel/expression"), ("nics", "/spec/devices/0/attributes/speed")],
    ),
    "device count": (devices({"count": 2}), WITH_NIC, [("nic", f"{REQUEST}/count"), ("nics", "/spec/devices")]),
    "DeviceClass": (
        devices({"deviceClassName": "other"}),
        WITH_NIC,
        [("nic", f"{REQUEST}/deviceClassName"), ("other", "")],
    ),
    "claim template": (
        devices()[:2],
        WITH_NIC,
        [("web", f"{SPEC}/resourceClaims/0/resourceClaimTemplateName"), ("nic", "")],
    ),
    "LocalQueue": (QUEUES, kueue.job(queue="mian"), [("train", QUEUE_LABEL), ("mian", "")]),
    "queue quota for one pod": (QUEUES, kueue.job(cpu=5000), [("train", CPU), ("team", QUOTA)]),
    "queue quota for all pods": (QUEUES, kueue.job(pods=5), [("train", "/spec/parallelism"), ("team", QUOTA)]),
    "flavor label": (
        [kueue.flavor(nodeLabels={"pool": "genral"}), *QUEUES[1:]],
        kueue.job(),
        [("default", "/spec/nodeLabels/pool"), ("a1", "/metadata/labels/pool")],
    ),
    "policy": (
        policy('"owner" in object.metadata.labels'),
        web(),
        [("rules", "/spec/validations/0"), ("web", "/spec/template/metadata/labels/owner")],
    ),
    "policy on containers": (
        policy("object.spec.containers.all(c, has(c.resources.limits))"),
        web(),
        [("rules", "/spec/validations/0"), ("web", f"{SPEC}/containers/0/resources/limits")],
    ),
}


def first_fields(report):
    """Return the first two fields. Equal nodes count once."""
    fields = {}
    for setting in report["blocked"][0]["cause"]["settings"]:
        fields.setdefault((setting["object"]["kind"], setting["path"]), (setting["object"]["name"], setting["path"]))
    return list(fields.values())[:2]


@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("command", ["gate", "explain"])
@pytest.mark.rotates("command")
def test_both_sides_are_named(report_for, command, case):
    cluster, workload, expected = CASES[case]

    assert first_fields(report_for(f"{command} -f r.json --no-fixes", cluster, [workload])) == expected


def test_cause_is_what_fails_on_the_closest_node(report_for):
    spec = s.with_pvc("data") | {"resourceClaims": WITH_NIC["spec"]["template"]["spec"]["resourceClaims"]}
    volume_elsewhere = [*local_storage("b1"), *devices(devices=[device("fsat")])]

    report = report_for("gate -f r.json --no-fixes", volume_elsewhere, [m.deployment("web", 1, spec)])

    assert report["blocked"][0]["cause"]["type"] == "Devices"
    assert first_fields(report) == CASES["device attribute"][2]


def test_sides_have_their_values_and_the_manifest_its_line(in_tmp_path):
    write_list("c.json", NODES)
    text = json.dumps(web(9000), indent=1)
    Path("r.json").write_text(text)
    command = ("gate", "-f", "r.json", "-c", "c.json", "--no-fixes")

    needs, has, *_ = cli.run(*command, "-o", "json").report["blocked"][0]["cause"]["settings"]

    assert (needs["side"], needs["value"], needs["file"]) == ("needs", "9000m", "r.json")
    assert '"cpu"' in text.splitlines()[needs["line"] - 1]
    assert (has["side"], has["value"], has["file"]) == ("has", "4000m", None)
    screen = " ".join(cli.run(*command).stdout.split())
    assert all(part in screen for part in ("requests 9 cpu", "4 cpu allocatable", f"r.json:{needs['line']}"))


@pytest.mark.parametrize(
    ("template", "fields", "expected"),
    [
        ({"taints": [m.POOL_TAINT]}, {}, "/spec/template/spec/taints/0"),
        ({}, {"limits": {"cpu": "1"}}, "/spec/limits/cpu"),
    ],
)
def test_pod_is_compared_with_the_pool_that_it_selects(in_tmp_path, template, fields, expected):
    pools = [k.pool(name="burst", labels={"tier": "burst"}, template=template, **fields), k.pool(name="other")]
    write_list("c.json", [*NODES, *pools, k.node_class()])
    Path("r.json").write_text(json.dumps(web(nodeSelector={"tier": "burst"})))
    Path("types.json").write_text(json.dumps({"InstanceTypes": [k.ec2()]}))
    flags = ("--autoscale", "--instance-types", "types.json", "--no-fixes", "-o", "json")

    assert first_fields(cli.run("gate", "-f", "r.json", "-c", "c.json", *flags).report)[1] == ("burst", expected)


@pytest.mark.parametrize(("request_cpu", "is_too_small"), [(1800, True), (1300, False)])
def test_pod_that_no_new_node_holds_gets_a_lower_request(in_tmp_path, request_cpu, is_too_small):
    agent = m.workload("DaemonSet", "agent", m.pod_spec(500))
    node = s.node("a1", cpu=2000)
    pods = [s.pod("agent-1", agent, spec=m.pod_spec(500)), s.pod("filler", spec=m.pod_spec(1400))]
    write_list("c.json", [node, agent, *pods, k.pool(), k.node_class()])
    Path("r.json").write_text(json.dumps(web(request_cpu)))
    Path("types.json").write_text(json.dumps({"InstanceTypes": [k.ec2()]}))
    flags = ("--autoscale", "--instance-types", "types.json", "-o", "json")

    report = cli.run("simulate", "-f", "r.json", "-c", "c.json", *flags).report

    assert [entry["cause"]["code"] for entry in report["blocked"]] == ["NodePool"] * is_too_small
    first_fix = [(fix["proof"], fix["risk"], fix["changes"][0]["patch"][0]["path"]) for fix in report["fixes"][:1]]
    assert first_fix == [("passes", "trade-off", CPU)] * is_too_small


@pytest.mark.parametrize("pool", ["sandboxed", "general"])
def test_pending_pod_of_a_typed_workload_keeps_what_admission_added(report_for, pool):
    cluster = [runtime_class(scheduling={"nodeSelector": {"pool": pool}}), web(runtimeClassName="sandbox")]

    report = report_for("explain deployment/web -n shop", cluster)

    assert report["verdict"] == ("yes" if pool == "general" else "no")
