"""Manifests of a base revision and a change, and the cluster that runs them."""

from pathlib import Path

import yaml

import kschedctl
from kschedctl.operations.simulate.api import SimulationQuestion, simulate_without_report
from kschedctl.sources.snapshots.list_writer import save_list
from kschedctl.whatif.manifests import load_manifests
from tests.support import manifests as m

NODES = [m.node("a1", "a"), m.node("b1", "b")]
NAMESPACE = m.manifest("v1", "Namespace", m.NAMESPACE)
CONFIG_MAP = m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE, data={"a": "b"})
SYSTEM = [m.manifest("v1", "Namespace", name) for name in ("default", "kube-system")]


def app(name, replicas=2, cpu=500, **spec):
    return m.deployment(name, replicas, m.pod_spec(cpu, **spec))


def key(name):
    return f"{m.NAMESPACE}/Deployment/{name}"


def write(path, objects):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(yaml.safe_dump_all(objects))
    return path


def deploy(running, nodes=NODES):
    """Write a cluster in which the manifests have been applied."""
    cluster = kschedctl.Cluster.load(write("nodes.yaml", [*nodes, NAMESPACE]))
    manifests = load_manifests([write("running.yaml", [app("system", 1, 0), *running])])
    save_list(simulate_without_report(cluster, SimulationQuestion(), manifests).simulator.objects(), "cluster.json")


STUCK = app("big", 1, 9000)


def resource(api_version, kind, name, **spec):
    return m.manifest(api_version, kind, name, m.NAMESPACE, spec=spec)


def job(name, spec, **annotations):
    result = resource("batch/v1", "Job", name, template={"spec": spec | {"restartPolicy": "Never"}})
    result["metadata"]["annotations"] = annotations
    return result


def save(path, documents):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(
        "---\n".join(document if isinstance(document, str) else yaml.safe_dump(document) for document in documents)
    )
    return path
