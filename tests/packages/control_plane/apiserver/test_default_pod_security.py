"""An operating system may set the Pod Security level of namespaces that have no label."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.input_files import write_files
from tests.support.moving_clusters import OLD, deployment, hosts, in_namespace, revision, spec

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TALOS = "Talos (v1.12.6)"
UBUNTU = "Ubuntu 24.04.2 LTS"
ENFORCE = "pod-security.kubernetes.io/enforce"
PRIVILEGED = spec(100)
PRIVILEGED["containers"][0]["securityContext"] = {"privileged": True}
HOST_PATH = spec(100, volumes=[{"name": "data", "hostPath": {"path": "/var/lib/data"}}])
HOST_NETWORK = spec(100, hostNetwork=True)
DOUBT = ("unknown", ["pod-security"])
PASS = ("yes", [])


def nodes(control_plane=TALOS, workers=TALOS):
    def node(name, image, **labels):
        return patched(s.node(name), metadata={"labels": labels}, status={"nodeInfo": {"osImage": image}})

    role = {"node-role.kubernetes.io/control-plane": ""}
    return [node("a1", control_plane, **role), node("b1", workers), node("c1", workers)]


def namespace(name=m.NAMESPACE, level=None):
    return s.aged(m.manifest("v1", "Namespace", name), OLD, labels={ENFORCE: level} if level else {})


def cluster(*objects, machines=None, level=None):
    namespaces = [namespace("kube-system"), namespace(level=level)]
    return [*(machines or nodes()), *namespaces, *deployment("web", hosts(1)), *objects]


def running(pod_spec, new_spec=None):
    live = s.observed(m.deployment("agent", 1, new_spec or pod_spec, paused=True), OLD, replicas=1)
    return [live, *revision(live, "old", pod_spec, hosts(1))]


def storage(pod_spec=PRIVILEGED, kind="DaemonSet"):
    return m.workload(kind, "storage", pod_spec)


def summary(report):
    return report["verdict"], [finding["code"] for finding in report["findings"] if finding["weight"] != "note"]


def outcome(objects, release, *flags):
    return summary(cli.ask_json("gate --no-fixes", objects, release, *flags).report)


@pytest.mark.parametrize("kind", ["DaemonSet", "Deployment"])
@pytest.mark.parametrize("pod_spec", [PRIVILEGED, HOST_PATH, HOST_NETWORK], ids=["privileged", "path", "network"])
def test_default_level_is_a_doubt(kind, pod_spec):
    assert outcome(cluster(), [storage(pod_spec, kind)]) == DOUBT


HEALTHY = {
    "the pods meet the level": (cluster(), [storage(spec(100))]),
    "the namespace has a label": (cluster(level="privileged"), [storage()]),
    "the release labels it": (cluster(), [namespace(level="privileged"), storage()]),
    "the namespace is exempt": (cluster(), in_namespace("kube-system", [storage()])),
    "another system": (cluster(machines=nodes(UBUNTU, UBUNTU)), [storage()]),
    "only the workers run it": (cluster(machines=nodes(UBUNTU)), [storage()]),
    "the labels are not in the input": ([*nodes(), *deployment("web", hosts(1))], [storage()]),
    "such pods run there": (cluster(*running(HOST_PATH)), [storage()]),
    "or without a controller": (cluster(s.pod("tool", spec=HOST_NETWORK)), [storage()]),
    "or in another namespace": (cluster(namespace("ops"), *in_namespace("ops", running(PRIVILEGED))), [storage()]),
}


@pytest.mark.parametrize(("objects", "release"), HEALTHY.values(), ids=HEALTHY)
@pytest.mark.usefixtures("certain_answers")
def test_healthy_twin_passes(objects, release):
    assert outcome(objects, release) == PASS


STALLED = s.observed(m.workload("DaemonSet", "agent", PRIVILEGED), OLD, desiredNumberScheduled=3)
REFUSAL = s.event(STALLED, "FailedCreate", s.DENIED, component="daemonset-controller")
NO_EVIDENCE = {
    "an exempt namespace": in_namespace("kube-system", running(PRIVILEGED)),
    "a labeled namespace": [namespace("ops", "privileged"), *in_namespace("ops", running(PRIVILEGED))],
    "an older revision": running(spec(100), PRIVILEGED),
    "an update that lacks pods": [STALLED, REFUSAL, s.pod("agent-x", STALLED, spec=spec(100))],
}


@pytest.mark.parametrize("objects", NO_EVIDENCE.values(), ids=NO_EVIDENCE)
def test_pods_that_the_default_allows_do_not_lift_the_doubt(objects):
    assert outcome(cluster(*objects), [storage()]) == DOUBT


def test_label_makes_it_certain():
    assert outcome(cluster(level="baseline"), [storage()]) == ("no", ["pod-security"])


def test_namespace_that_the_deploy_tool_creates_has_no_label():
    verdict, codes = outcome(cluster(), in_namespace("new", [storage()]), "--allow-caveat", "namespace-missing")

    assert (verdict, "pod-security" in codes) == ("unknown", True)


def test_snapshot_keeps_only_the_name_of_a_known_system():
    write_files(dump=cluster(machines=nodes(workers="Example Corp Linux")), release=[storage()])
    cli.run("snapshot", "convert", "dump.json", "-o", "snapshot.json")
    items = json.loads(Path("snapshot.json").read_text())["items"]

    images = [item["status"]["nodeInfo"].get("osImage") for item in items if item["kind"] == "Node"]
    assert images == ["Talos", None, None]
    assert summary(cli.run("gate", "-f", "release.json", "-c", "snapshot.json", "-o", "json").report) == DOUBT
