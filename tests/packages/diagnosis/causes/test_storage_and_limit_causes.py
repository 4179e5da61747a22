"""Causes that the recorded messages leave out: near-miss PVs, split volumes and LimitRange settings."""

import json

import pytest

from tests.support import manifests as m
from tests.support import missing_providers as p
from tests.support.causes import DATA, bound_claim, result, run

pytestmark = pytest.mark.usefixtures("in_tmp_path")
NODE = [m.node("a1"), m.pod("agent", m.pod_spec(100, nodeName="a1"))]
STATIC = {"storageClassName": "disks", "accessModes": ["ReadWriteOnce"]}
CLAIM = m.manifest(
    "v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=STATIC | {"resources": {"requests": {"storage": "5Gi"}}}
)
OTHER_CLAIM = {"claimRef": {"namespace": m.NAMESPACE, "name": "other"}}


def static_volume(phase="Available", **fields):
    spec = STATIC | {"capacity": {"storage": "5Gi"}, "hostPath": {"path": "/data"}} | fields
    return m.manifest("v1", "PersistentVolume", "disk", spec=spec) | {"status": {"phase": phase}}


@pytest.mark.parametrize(
    ("volume", "fact"),
    [
        (static_volume("Bound", **OTHER_CLAIM), f"bound to PVC {m.NAMESPACE}/other"),
        (static_volume("Released", **OTHER_CLAIM), "Released"),
        (static_volume(capacity={"storage": "1Gi"}), "too small"),
        (static_volume(accessModes=["ReadOnlyMany"]), "ReadWriteOnce"),
        (static_volume(volumeMode="Block"), "volumeMode Block"),
    ],
)
def test_unbound_pvc_names_the_near_miss(volume, fact):
    report = result("explain", [m.node("a1"), CLAIM, volume], m.pod("app", m.pod_spec(100, volumes=DATA)))
    assert report["cause"]["code"] == "StaticBinding"
    assert fact in report["cause"]["text"]
    assert "new-class" not in json.dumps(report)


@pytest.mark.parametrize(("namespaces", "is_named"), [([], False), (["db"], True), (["db", "ci"], False)])
def test_missing_pvc_points_to_the_one_namespace_that_has_it(namespaces, is_named):
    claims = [CLAIM | {"metadata": {"name": "data", "namespace": namespace}} for namespace in namespaces]

    report = result("explain", [m.node("a1"), *claims], m.pod("app", m.pod_spec(100, volumes=DATA)))

    assert ("OtherNamespace" in [fact["code"] for fact in report["cause"]["facts"]]) is is_named


def test_matching_static_volume_needs_no_storage_class():
    release = [CLAIM, m.pod("app", m.pod_spec(100, volumes=DATA))]
    assert run("simulate", [*NODE, static_volume()], *release, flags=("-o", "json")).report["verdict"] == "yes"


def test_volumes_in_two_zones_need_one_copy():
    logs = json.loads(json.dumps(bound_claim("b")[:2]).replace('"data"', '"logs"').replace("pvc-1", "pvc-2"))
    nodes = [m.node("a1"), m.node("b1")]
    for node in nodes:
        node["metadata"]["labels"]["topology.kubernetes.io/zone"] = node["metadata"]["name"][0]
    volumes = [*DATA, {"name": "logs", "persistentVolumeClaim": {"claimName": "logs"}}]
    pod = m.pod("app", m.pod_spec(100, volumes=volumes))
    cause = result("explain", [*nodes, *bound_claim("a"), *logs], pod)["cause"]
    assert cause["decisive"]
    assert all(word in cause["nextStep"] for word in ("Copy the data", "Keep the old PVC"))


@pytest.mark.parametrize("command", ["simulate", "gate"])
@pytest.mark.parametrize(
    ("item", "field"),
    [
        ({"default": {"cpu": "100m"}}, "default.cpu"),
        ({"max": {"cpu": "100m"}}, "max.cpu"),
        ({"default": {"cpu": "2"}, "maxLimitRequestRatio": {"cpu": "2"}}, "maxLimitRequestRatio.cpu"),
        ({"default": {"cpu": "2"}}, None),
    ],
)
def test_pods_that_a_limit_range_rejects_are_a_no(command, item, field):
    limits = m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": [{"type": "Container", **item}]})
    release = m.deployment("web", 1, m.pod_spec(500))
    report = run(command, [*NODE, limits], release, flags=("--no-fixes", "-o", "json")).report
    assert report["verdict"] == ("no" if field else "yes")
    assert field is None or f"{field} of LimitRange {m.NAMESPACE}/bounds" in json.dumps(report)


def test_step_for_a_large_request_names_its_container_and_what_is_free():
    node = m.node("a1")
    node["status"]["allocatable"]["cpu"] = "1"
    init = [{"name": "setup", "image": "app", "resources": {"requests": {"cpu": "2"}}}]
    cluster = [node, m.pod("agent", m.pod_spec(300, nodeName="a1"))]
    report = result("explain", cluster, m.pod("app", m.pod_spec(100, initContainers=init)))
    assert "init container setup" in report["cause"]["nextStep"]
    assert ["700m"] in [[edit["value"] for edit in fix["changes"][0]["patch"]] for fix in report["fixes"]]


@pytest.mark.parametrize("template_class", ["disks", None])
def test_existing_pvc_outranks_the_class_of_its_template(template_class):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}}}
    claim = m.manifest("v1", "PersistentVolumeClaim", "data-db-0", m.NAMESPACE, spec=spec)
    template = {"metadata": {"name": "data"}, "spec": spec | {"storageClassName": template_class}}
    database = m.stateful_set("db", 1, m.pod_spec(100), volumeClaimTemplates=[template])
    report = result("simulate", [*NODE, claim], database)
    assert ("storageClassName: disks in its volumeClaimTemplates" in json.dumps(report)) == bool(template_class)


@pytest.mark.parametrize("host_network", [True, False])
def test_host_port_conflict_names_host_network(host_network):
    spec = m.pod_spec(100, hostNetwork=host_network)
    spec["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 0 if host_network else 80}]
    cluster = [m.node("a1"), m.pod("holder", spec | {"nodeName": "a1"})]
    assert ("hostNetwork" in result("explain", cluster, m.pod("app", spec))["cause"]["text"]) == host_network


@pytest.mark.parametrize("rules", [[], [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["retired"]}]])
def test_free_pv_on_no_node_is_exported_for_correction(rules):
    volume = static_volume(nodeAffinity={"required": {"nodeSelectorTerms": [{"matchExpressions": rules}]}})
    settings = {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
    storage_class = m.manifest("storage.k8s.io/v1", "StorageClass", "disks") | settings
    report = result("explain", [*NODE, storage_class, CLAIM, volume], m.pod("app", m.pod_spec(100, volumes=DATA)))
    assert "kubectl get pv disk -o yaml > pv-disk.yaml" in json.dumps(report)


@pytest.mark.parametrize(("is_full", "step"), [(True, "Free 600m cpu on a1"), (False, "Tolerate taint dedicated")])
def test_step_for_the_node_of_a_local_volume_follows_its_obstacle(is_full, step):
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": ["a1"]}]}
    claim, volume, storage_class = bound_claim("a")
    volume["spec"]["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    neighbor = m.pod("neighbor", m.pod_spec(3600 if is_full else 100, nodeName="a1"))
    cluster = [m.node("a1", tainted=not is_full), m.node("a2"), neighbor, claim, volume, storage_class]

    cause = result("explain", cluster, m.pod("app", m.pod_spec(1000, volumes=DATA)))["cause"]

    assert cause["nextStep"].startswith(step)


@pytest.mark.parametrize(("zone", "names_both"), [("b", True), ("a", False)])
def test_new_volume_is_contrasted_with_another_only_if_no_node_reaches_both(zone, names_both):
    log = {"name": "log", "persistentVolumeClaim": {"claimName": "data"}}
    objects = p.pod_with_volume_in_zone_a("12:00:02", volumes=[log])
    objects[-1]["spec"]["volumes"].append(log)  # the pod
    claim, volume, _ = bound_claim(zone)
    cluster = [m.node("a1", cpu=4000 if names_both else 400), m.node("b1", "b"), *objects, claim, volume]
    (entry,) = run("explain", cluster, flags=("--no-fixes", "-o", "json")).report["blocked"]
    assert ("both of the pod's volumes" in entry["cause"]["reason"]) == names_both


@pytest.mark.parametrize("class_name", ["", None])
def test_only_an_empty_class_name_is_said_to_turn_provisioning_off(class_name):
    claim = CLAIM | {"spec": CLAIM["spec"] | {"storageClassName": class_name}}
    cluster = [*NODE, claim, m.pod("app", m.pod_spec(100, volumes=DATA))]
    (entry,) = run("explain", cluster, flags=("--no-fixes", "-o", "json")).report["blocked"]
    assert ('storageClassName: ""' in entry["cause"]["reason"]) == (class_name == "")
