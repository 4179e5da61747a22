"""Edits of a custom resource whose operator is not simulated."""

import json
from functools import reduce
from pathlib import Path

import pytest

from kschedctl.whatif.base_revision import with_unchanged_resources
from kschedctl.whatif.manifests import load_manifests
from tests.support import manifests as m
from tests.support.pull_requests import CONFIG_MAP, NODES, SYSTEM, app, deploy, resource, write

pytestmark = pytest.mark.usefixtures("in_tmp_path")
OWNER = {"apiVersion": "example.com/v1", "kind": "Search", "name": "logs", "uid": "1", "controller": True}


def search(path, value, api_version="example.com/v1", kind="Search"):
    spec = reduce(lambda inner, name: {name: inner}, reversed(path.split("/")), value)
    return resource(api_version, kind, "logs", **({} if value is None else spec))


def is_counted(base, head):
    revisions = load_manifests([write("base.yaml", base)]), load_manifests([write("head.yaml", head)])
    return (head[0]["apiVersion"], head[0]["kind"]) in with_unchanged_resources(*revisions).skipped_counts


def node_set(**container):
    return [{"name": "data", "count": 3, "podTemplate": {"spec": {"containers": [{"name": "config", **container}]}}}]


@pytest.mark.parametrize(
    ("path", "old", "new"),
    [
        ("config/server.publicBaseUrl", None, "https://storage.example.com"),
        ("version", "8.1", "9.4"),
        ("exporter/image", "node-exporter:1", "node-exporter:2"),
        ("image/tag", "1", "2"),
        ("logLevel", "info", None),
        ("broker/additionalConfig", "heartbeat = 30\n", "heartbeat = 60\n"),
        ("proxy/parameters/max_client_conn", 100, 200),
        ("script/source", "df --block-size 1", "du --block-size 1"),
        ("config", "disk_limit = 1\n", "disk_limit = 1\n# Enable it\nheartbeat = 60\n"),
        ("listeners", [], [{"name": "a", "tls": {"mode": "Terminate"}}]),
        ("extraArgs", ["-v=1"], ["-v=2"]),
        ("listeners", [{"name": "a", "port": 80}], [{"name": "b", "port": 443}, {"name": "a", "port": 80}]),
        ("nodeSets", node_set(), node_set(env=[{"name": "TZ", "value": "UTC"}])),
        ("nodeSets", node_set(), node_set(readinessProbe={"periodSeconds": 5})),
    ],
)
def test_application_setting_is_not_counted(path, old, new):
    assert not is_counted([search(path, old)], [search(path, new)])
    assert is_counted([CONFIG_MAP], [search(path, new)])


@pytest.mark.parametrize(
    ("path", "old", "new"),
    [
        ("count", 1, 2),
        ("anythingElse", "small", "large"),
        ("exporter", None, {}),
        ("exporter/image", None, "exporter:1"),
        ("sentinelConfig/quorum", None, 2),
        ("exporterImage", None, "exporter:1"),
        ("config/replicas", 3, None),
        ("config/readers", 1, 5),
        ("config/ui/enabled", False, True),
        ("config/ui", False, True),
        ("config/ui", "disabled", "enabled"),
        ("config/heap", "1Gi", "8Gi"),
        ("config/taskmanager.memory.process", "1g", "8g"),
        ("config/tolerations", [{"key": "a"}], []),
        ("config", "nodeSelector:\n  disk: a\n", "nodeSelector:\n  disk: b\n"),
        ("config", "[workers]\nmax = 1\n", "[workers]\nmax = 9\n"),
        ("config/mode", "single", "cluster"),
        ("nodeSelector/version", "1", "2"),
        ("podLabels/version", "1", "2"),
        ("storage/parameters/type", "a", "b"),
        ("podAnnotations", None, {"linkerd.io/inject": "ingress"}),
        ("args", ["--shards", "1"], ["--shards", "2"]),
        ("env", [{"name": "WORKER_COUNT", "value": "1"}], [{"name": "WORKER_COUNT", "value": "9"}]),
        ("env", [{"name": "READERS", "value": "1"}], [{"name": "READERS", "value": "9"}]),
        ("nodeSets", node_set(), node_set(resources={"limits": {"cpu": 9}})),
        ("nodeSets", node_set(), node_set(ports=[{"hostPort": 80}])),
        ("nodeSets", node_set(), node_set() * 2),
    ],
)
def test_any_other_field_is_counted(path, old, new):
    assert is_counted([search(path, old)], [search(path, new)])


@pytest.mark.parametrize(
    "kind",
    [
        ("helm.cattle.io/v1", "HelmChart"),
        ("upgrade.cattle.io/v1", "Plan"),
        ("controlplane.cluster.x-k8s.io/v1beta1", "KubeadmControlPlane"),
        ("example.com/v1", "TrainJob"),
        ("policy/v9", "PodDisruptionBudget"),
        ("extensions/v1beta1", "Ingress"),
    ],
)
def test_version_of_a_package_node_or_run_is_counted(kind):
    assert is_counted([search("version", "1", *kind)], [search("version", "2", *kind)])


def test_changed_config_map_counts_for_the_resource_that_names_it():
    reader = search("config/name", "settings")

    assert is_counted([reader, CONFIG_MAP], [reader, CONFIG_MAP | {"data": {"replicas": "9"}}])


def stateful_set(strategy):
    workload = m.workload("StatefulSet", "logs", m.pod_spec(3000))
    workload["spec"]["updateStrategy"] = {"type": strategy}
    return workload


@pytest.mark.parametrize(
    ("workload", "owner", "code"),
    [
        (app("logs", 2, 3000), OWNER, 2),  # no node has capacity for the surge pod
        (app("logs", 2, 500), OWNER, 0),
        (app("logs", 2, 3000), OWNER | {"name": "other"}, 0),
        (app("logs", 2, 500), OWNER | {"kind": "SearchPodSet", "name": "data"}, 2),
        (app("logs", 2, 500), None, 2),  # the operator sets no owner
        (stateful_set("RollingUpdate"), OWNER, 0),
        (stateful_set("OnDelete"), OWNER, 2),
        (m.pod("logs", m.pod_spec(500)), OWNER, 2),
    ],
)
def test_setting_restarts_what_the_resource_owns(run, workload, owner, code):
    assert restart(run, workload, owner) == code


@pytest.mark.parametrize("workload", [app("logs"), stateful_set("RollingUpdate")])
def test_restart_on_cordoned_nodes_does_not_pass(run, workload):
    assert restart(run, workload, OWNER, is_cordoned=True) != 0


def test_restart_needs_quota_for_its_surge_pod(run):
    assert [restart(run, app("logs"), OWNER, m.quota({"pods": pods})) == 0 for pods in "39"] == [False, True]


def restart(run, workload, owner, *others, is_cordoned=False):
    deploy([workload], [*NODES, *SYSTEM, *others])
    cluster = json.loads(Path("cluster.json").read_text())
    for obj in cluster["items"]:
        if obj["metadata"]["name"] == "logs":
            obj["metadata"]["ownerReferences"] = [owner] if owner else []
        if obj["kind"] == "Node":
            obj["spec"] = {"unschedulable": is_cordoned}
    Path("cluster.json").write_text(json.dumps(cluster))
    base, head = (write(f"{version}.yaml", [search("version", version)]) for version in "12")
    flags = ("-c", "cluster.json", "--kubernetes-version=1.37", "--orders=1", "--base", base)

    assert run("gate", "-f", base, *flags).code == 0
    return run("gate", "-f", head, *flags).code


@pytest.mark.parametrize(
    ("group", "kind", "code"),
    [
        ("gateway.networking.k8s.io", "Gateway", 0),
        ("metallb.io", "IPAddressPool", 0),
        ("secrets.hashicorp.com", "VaultStaticSecret", 0),
        ("gateway.envoyproxy.io", "SecurityPolicy", 0),
        ("gateway.envoyproxy.io", "EnvoyProxy", 2),
        ("grafana.integreatly.org", "GrafanaContactPoint", 0),
        ("grafana.integreatly.org", "Grafana", 2),
    ],
)
def test_new_resource_passes_only_if_its_kind_creates_no_pods(run, group, kind, code):
    deploy([], [*NODES, *SYSTEM])
    head = write("head.yaml", [resource(f"{group}/v1", kind, "new", gatewayClassName="cilium")])

    assert run("gate", "-f", head, "-c", "cluster.json", "--kubernetes-version=1.37").code == code
