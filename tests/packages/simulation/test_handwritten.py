"""What a handwritten cluster omits is supplied and reported, or named as the cause. Exports stay as they are."""

import json
from pathlib import Path

import pytest

from kschedctl import Cluster
from kschedctl.simulation.handwritten import MAX_SUPPLIED_PODS
from kschedctl.sources.load import load
from tests.support import cli
from tests.support import manifests as m
from tests.support.pull_requests import app, write

pytestmark = pytest.mark.usefixtures("in_tmp_path")
HEADLINE_COMMANDS = ["explain", "simulate", "preempt --dry-run"]
SIZE = {"cpu": "4", "memory": "8Gi"}
DNS = m.pod("dns", {"nodeName": "a", "containers": [{"name": "dns", "image": "dns"}]}, "kube-system")
USES_CLAIM = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
VOLUME_SPEC = {"capacity": {"storage": "99Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/data"}}
VOLUME = m.manifest("v1", "PersistentVolume", "disk", spec=VOLUME_SPEC)
CLASS = m.manifest("storage.k8s.io/v1", "StorageClass", "fast", provisioner=m.CSI_DRIVER)


def node(name="a", **status):
    return m.manifest("v1", "Node", name, status={"allocatable": SIZE} | status)


def new_pod(cpu=1000, **spec):
    return m.pod("new", m.pod_spec(cpu, **spec))


def claim(phase="", **spec):
    spec |= {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=spec, status={"phase": phase})


def exported(obj):
    return obj | {"metadata": obj["metadata"] | {"uid": obj["metadata"]["name"]}}


def report_from_yaml(command, cluster, *manifests):
    options = ["-f", write("new.yaml", manifests)] if manifests else []
    options += ["-c", write("cluster.yaml", [*cluster, DNS]), "--kubernetes-version=1.37", "-ojson"]
    return cli.run(*command.split(), *options).report


def codes(report):
    return {finding["code"] for finding in report["findings"]}


def assumed_paths(report):
    notes = (finding for finding in report["findings"] if finding["code"] == "field-assumed")
    return {setting["path"] for note in notes for setting in note["settings"]}


@pytest.mark.parametrize("command", HEADLINE_COMMANDS)
@pytest.mark.parametrize(
    ("cluster", "spec", "verdict", "path"),
    [
        ([node()], {}, "yes", "/status/allocatable/pods"),
        ([node(capacity=SIZE, allocatable={})], {}, "yes", "/status/allocatable/pods"),
        ([node(capacity=SIZE | {"pods": "1"})], {}, "no", "/status/allocatable/pods"),
        ([node()], {"nodeSelector": {m.HOSTNAME: "a"}}, "yes", "/metadata/labels/kubernetes.io~1hostname"),
        ([node()], {"nodeSelector": {"kubernetes.io/os": "linux"}}, "yes", "/metadata/labels/kubernetes.io~1os"),
        ([node()], {"nodeSelector": {"kubernetes.io/arch": "arm64"}}, "no", "/metadata/labels/kubernetes.io~1arch"),
        ([node(conditions=[{"type": "Ready", "status": "False"}])], {}, "no", "/spec/taints"),
        ([node(conditions=[{"type": "DiskPressure", "status": "True"}])], {}, "no", "/spec/taints"),
        ([node(), VOLUME, claim()], USES_CLAIM, "yes", "/status/phase"),
        ([node(), VOLUME, claim("Bound", volumeName="disk")], USES_CLAIM, "yes", "/status/phase"),
    ],
)
@pytest.mark.usefixtures("certain_answers")
@pytest.mark.rotates("command")
def test_omitted_field_is_supplied_and_reported(command, cluster, spec, verdict, path):
    report = report_from_yaml(f"{command} --no-fixes", cluster, new_pod(**spec))
    assert (report["verdict"], path in assumed_paths(report)) == (verdict, True)


def test_complete_node_gets_no_note():
    assert assumed_paths(report_from_yaml("explain", [m.node("a")], new_pod())) == set()


@pytest.mark.parametrize(("phase", "is_blocked"), [("", False), ("Pending", True)])
def test_pvc_is_provisioned_unless_it_is_stated_to_be_pending(phase, is_blocked):
    cluster = [node(), CLASS, claim(phase, storageClassName="fast")]
    assert bool(report_from_yaml("explain --no-fixes", cluster, new_pod(**USES_CLAIM))["blocked"]) == is_blocked


@pytest.mark.parametrize(
    ("nodes", "replicas", "verdict"),
    [
        ([node(), node("b")], 2, "yes"),
        ([node(), node("b")], 3, "no"),
        ([m.node("a"), node("b", allocatable=SIZE | {"pods": 9})], 3, "unknown"),
    ],
)
def test_anti_affinity_never_passes_for_lack_of_a_hostname_label(nodes, replicas, verdict):
    assert (
        report_from_yaml("simulate --no-fixes", nodes, app("web", replicas, **m.one_per_node("web")))["verdict"]
        == verdict
    )


@pytest.mark.parametrize("command", [*HEADLINE_COMMANDS, "gate"])
@pytest.mark.parametrize(
    ("nodes", "spec", "path"),
    [
        ([node(allocatable={})], {}, "/status/allocatable/cpu"),
        ([node(allocatable={"cpu": "4"})], {}, "/status/allocatable/memory"),
        ([exported(node())], {}, "/status/allocatable/pods"),
        ([node(), m.node("b", cpu=100)], {}, "/status/allocatable/pods"),
        (
            [node(allocatable=SIZE | {"pods": 9}), m.node("b")],
            {"nodeSelector": {m.HOSTNAME: "a"}},
            "/metadata/labels/kubernetes.io~1hostname",
        ),
    ],
)
@pytest.mark.rotates("command")
def test_field_that_cannot_be_supplied_is_the_cause_and_gets_no_fix(command, nodes, spec, path):
    report = report_from_yaml(command, nodes, new_pod(**spec))
    cause = report["blocked"][0]["cause"]
    setting = cause["settings"][0]
    assert (cause["code"], setting["object"]["name"], setting["path"]) == ("MissingNodeField", "a", path)
    assert report["fixes"] == []


def test_omission_is_not_the_cause_if_the_node_is_too_small_anyway():
    report = report_from_yaml("explain --no-fixes", [node(allocatable={"cpu": "4"})], new_pod(5000))
    assert report["blocked"][0]["cause"]["code"] == "InsufficientResource"


@pytest.mark.parametrize("running", [new_pod(nodeName="a"), app("web")])
def test_export_without_node_resources_gets_no_answer(running):
    path = write("cluster.yaml", [node(allocatable={}), running])
    assert "status.allocatable" in cli.run("check", "-c", path, exit_codes=[2]).stderr
    assert cli.run("snapshot", "info", path, "-ojson").passed


@pytest.mark.parametrize("command", [*HEADLINE_COMMANDS, "check"])
@pytest.mark.parametrize(("replicas", "verdict"), [(2, "yes"), (10, "no")])
def test_workload_in_the_cluster_gets_its_pods(command, replicas, verdict):
    report = report_from_yaml(f"{command} --no-fixes", [*map(node, "abc"), app("web", replicas, 3000)])
    assert (report["verdict"], "pods-assumed" in codes(report)) == (verdict, True)


@pytest.mark.parametrize(
    "workloads",
    [
        [app("web", 3, 1000)],
        [app("web", 3, 1000), m.pod("web", m.pod_spec(1000, nodeName="a"))],
        [m.stateful_set("db", 3, m.pod_spec(1000))],
        [m.stateful_set("db", 3, m.pod_spec(1000)) | {"status": {"replicas": 3}}],
        [m.workload("DaemonSet", "agent", m.pod_spec(3000))],
        [m.manifest("batch/v1", "Job", "run", spec={"template": {"spec": m.pod_spec(3000, restartPolicy="Never")}})],
    ],
)
def test_supplied_pods_take_capacity(workloads):
    verdicts = [
        report_from_yaml("explain --no-fixes", [node(), *workloads], new_pod(cpu))["verdict"] for cpu in (1000, 1001)
    ]
    assert verdicts == ["yes", "no"]


@pytest.mark.parametrize("command", HEADLINE_COMMANDS)
@pytest.mark.parametrize("objects", [[app("web", MAX_SUPPLIED_PODS + 1)], [exported(app("web"))]])
def test_pods_that_cannot_be_supplied_make_the_answer_unknown(command, objects):
    report = report_from_yaml(command, [node(), *objects])
    assert (report["verdict"], "workload-pods-missing" in codes(report)) == ("unknown", True)


@pytest.mark.parametrize("command", HEADLINE_COMMANDS)
@pytest.mark.parametrize(
    "objects",
    [
        [app("web"), m.quota({"pods": "1"})],
        [app("web", priorityClassName="absent")],
        [m.workload("DaemonSet", "no-image", {"containers": [{"name": "a"}]})],
    ],
)
def test_workload_whose_pods_are_refused_never_passes(command, objects):
    assert report_from_yaml(command, [node(), *objects])["verdict"] != "yes"


@pytest.mark.parametrize(("min_available", "victim"), [(0, "low"), (1, "middle")])
def test_preemption_uses_the_computed_status_of_a_pdb(min_available, victim):
    pods = [m.pod(name, m.pod_spec(2000, nodeName="a", priority=i)) for i, name in enumerate(("low", "middle"))]
    cluster = [node(), *pods, m.pdb("low", minAvailable=min_available), m.priority_class("high", 9)]
    report = report_from_yaml("preempt", cluster, new_pod(priorityClassName="high"))
    assert report["candidates"][0]["victims"] == [f"{m.NAMESPACE}/{victim}"]
    assert "pdb-status-missing" in codes(report)


def test_exported_objects_stay_as_they_are():
    objects = [node(), VOLUME, claim(), app("web"), m.pdb("web", minAvailable=1)]
    path = write("cluster.yaml", map(exported, objects))
    assert Cluster.load(path).objects == load([path]).objects


@pytest.mark.parametrize("form", ["yaml", "json", "list"])
@pytest.mark.parametrize(
    "fields", [{"spec": {"taint": []}}, {"status": {"capacity": SIZE, "alocatable": SIZE}}, {"labels": {"a": "b"}}]
)
def test_misspelled_field_makes_the_answer_unknown(form, fields):
    def result(obj):
        write("node", [obj])
        if form != "yaml":
            Path("node").write_text(json.dumps(m.as_list([obj]) if form == "list" else obj))
        report = report_from_yaml("simulate -c node", [])
        return report["verdict"], "cluster-field-unknown" in codes(report)

    assert result(node() | fields) == ("unknown", True)
    assert result(exported(node() | fields)) == ("yes", False)


@pytest.mark.parametrize("command", HEADLINE_COMMANDS)
def test_namespace_that_an_affinity_selects_is_named_if_it_is_missing(command):
    by_name = {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}}
    term = {"labelSelector": m.selector("dns"), "namespaceSelector": by_name, "topologyKey": m.HOSTNAME}
    pod = new_pod(affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})
    report = report_from_yaml(command, [node()], pod)
    assert (report["blocked"][0]["cause"]["code"], report["fixes"]) == ("MissingNamespaceObject", [])
    namespaces = [m.manifest("v1", "Namespace", name) for name in ("kube-system", m.NAMESPACE)]
    assert report_from_yaml(command, [node(), *namespaces], pod)["verdict"] == "yes"


def test_mistyped_node_name_makes_the_answer_unknown():
    lost = m.pod("lost", m.pod_spec(4000, nodeName="aa"))
    assert [report_from_yaml("explain", [node(), pod], new_pod())["verdict"] for pod in (lost, exported(lost))] == [
        "unknown",
        "yes",
    ]


@pytest.mark.parametrize(("classes", "verdict"), [([], "unknown"), ([m.priority_class("own", 1)], "yes")])
def test_victim_needs_a_known_priority(classes, verdict):
    victim = m.pod("victim", m.pod_spec(4000, nodeName="a", priorityClassName="own"))
    cluster = [node(), victim, m.priority_class("high", 9), *classes]
    assert report_from_yaml("preempt", cluster, new_pod(priorityClassName="high"))["verdict"] == verdict


@pytest.mark.parametrize("command", ["capacity --target 9 --shape type.yaml", "plan --catalogue types.yaml"])
@pytest.mark.parametrize(("template", "is_named"), [(node("b"), True), (m.node("b"), False)])
def test_node_type_without_a_pod_limit_is_named(command, template, is_named):
    shapes = [{"name": "b", "file": write("type.yaml", [template]), "pricePerHour": 1}]
    write("types.yaml", [{"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": shapes}])
    result = cli.run(*command.split(), write("new.yaml", [new_pod()]), "-c", write("cluster.yaml", [node()]))
    assert ("status.allocatable.pods" in result.stderr) == is_named


@pytest.mark.parametrize("command", HEADLINE_COMMANDS)
def test_applied_node_keeps_what_was_supplied_for_it(command):
    pod = new_pod(nodeSelector={m.HOSTNAME: "a", "kubernetes.io/os": "linux"})
    assert report_from_yaml(command, [node()], node(), pod)["verdict"] == "yes"


@pytest.mark.parametrize(
    ("fields", "verdict"),
    [
        ({}, "yes"),
        ({"capacity": {"storage": "1Gi"}}, "yes"),
        ({"capacity": {"storage": "1Mi"}}, "no"),
        ({"accessModes": ["ReadOnlyMany"]}, "no"),
    ],
)
def test_pvc_does_not_bind_to_a_named_pv_that_contradicts_it(fields, verdict):
    volume = VOLUME | {"spec": {"hostPath": {"path": "/data"}} | fields}
    cluster = [node(), volume, claim(volumeName="disk")]
    assert report_from_yaml("explain --no-fixes", cluster, new_pod(**USES_CLAIM))["verdict"] == verdict
