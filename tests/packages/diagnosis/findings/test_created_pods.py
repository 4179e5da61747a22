"""Every command that schedules pods reports those that fit but may not be created or started."""

import pytest

from kschedctl import Cluster, DrainQuestion, SimulationQuestion, drain, explain, simulate
from tests.support import manifests as m
from tests.support.builders import node, pod
from tests.support.cases import Case, patched, web
from tests.support.check_clusters import app
from tests.support.input_files import write_list

MOUNTED = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
    "spec": {"accessModes": ["ReadWriteOnce"], "volumeName": "pv"},
}
VOLUME = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "pv"},
    "spec": {
        "accessModes": ["ReadWriteOnce"],
        "claimRef": {"name": "data", "namespace": "default"},
        "csi": {"driver": "d", "volumeHandle": "h"},
    },
}
NAMESPACE = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "metadata": {"name": "default", "annotations": {"openshift.io/node-selector": "a=b"}},
}
OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "old"}


@pytest.fixture
def cluster(tmp_path):
    objects = [
        node("n1", cpu="1"),
        node("n2"),
        pod("old", "n1", owner=OWNER, volumes=MOUNTED),
        *(CLAIM, VOLUME, NAMESPACE),
    ]
    path = tmp_path / "cluster.json"
    write_list(path, objects)
    return Cluster.load(str(path))


@pytest.fixture
def manifests(tmp_path):
    path = tmp_path / "new.json"
    pods = [pod(name, cpu="1500m", volumes=MOUNTED) for name in ("new-1", "new-2")]
    write_list(path, pods)
    return [str(path)]


def caveat_counts(summary):
    codes = [caveat.code for caveat in summary.caveats]
    return codes.count("multi-attach"), codes.count("namespace-node-selector")


def test_explain_warns_of_multi_attach_and_namespace_node_selector(cluster, manifests):
    assert [caveat_counts(answer.cluster) for answer in explain(cluster, *manifests)] == [(1, 1), (1, 1)]


def test_simulate_warns_of_multi_attach_once_per_pvc(cluster, manifests):
    answer = simulate(cluster, SimulationQuestion(manifests=manifests))
    assert answer.placed == 2
    assert caveat_counts(answer.cluster) == (1, 1)


def test_drained_pod_gets_no_multi_attach_warning_for_its_own_pvc(cluster):
    answer = drain(cluster, DrainQuestion(nodes=["n1"]))
    assert answer.completes
    assert caveat_counts(answer.cluster) == (0, 1)


BESIDE_WEB = {"labelSelector": m.selector("web"), "topologyKey": m.HOSTNAME}


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(
    ("replicas", "fields", "verdict"),
    [
        (2, {}, "unknown"),
        (1, {}, "yes"),
        (2, {"nodeSelector": {m.HOSTNAME: "large"}}, "yes"),
        (2, {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [BESIDE_WEB]}}}, "yes"),
    ],
)
def test_only_a_rule_keeps_the_users_of_a_volume_on_one_node(replicas, fields, verdict):
    avoided = patched(m.node("small"), spec={"taints": [{"key": "spare", "effect": "PreferNoSchedule"}]})
    storage = [
        m.manifest("storage.k8s.io/v1", "CSINode", "large", spec={"drivers": []}),
        patched(CLAIM, metadata={"namespace": m.NAMESPACE}),
        patched(VOLUME, spec={"claimRef": {"namespace": m.NAMESPACE}}),
    ]
    case = Case(
        "gate",
        [m.node("large"), avoided, *storage, *app("other", "large")],
        [web(replicas, volumes=MOUNTED, **fields)],
    )

    report = case.report()

    assert report["verdict"] == verdict
    assert ("multi-attach" in [finding["code"] for finding in report["findings"]]) == (verdict == "unknown")
