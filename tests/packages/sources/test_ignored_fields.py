"""Fields that real objects carry and scheduling ignores change no verdict and no fix."""

import copy
import json
import random
import re
from pathlib import Path

import pytest

from tests.support.builders import node, pod
from tests.support.input_files import write_list
from tests.support.report_json import read_report

pytestmark = pytest.mark.usefixtures("in_tmp_path")

IGNORED_VOLUMES = [
    {"name": "info", "downwardAPI": {}},
    {"name": "config", "configMap": {"name": "settings", "optional": True}},
    {"name": "tls", "secret": {"secretName": "tls", "optional": True}},
    {"name": "logs", "hostPath": {"path": "/var/log"}},
    {"name": "kube-api-access-x7k2p", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}},
]
PVC_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
DISK = {"name": "disk", "iscsi": {"targetPortal": "10.0.0.1", "iqn": "iqn.2001-04.com.example:a", "lun": 0}}
HOST_PORT = {"name": "main", "image": "app", "ports": [{"containerPort": 80, "hostPort": 80}]}


def pvc_volumes(*names):
    return {"volumes": [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in names]}


POD_SPECS = {
    "fits": {},
    "missing-pvc": pvc_volumes("missing"),
    "unbound-pvc": pvc_volumes("unbound"),
    "two-pvcs": pvc_volumes("unbound", "missing"),
    "ephemeral": {"volumes": [{"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": PVC_SPEC}}}]},
    "disk-conflict": {"volumes": [DISK]},
    "host-port": {"containers": [HOST_PORT]},
    "cpu": pod("web", cpu="5")["spec"],
    "selector": {"nodeSelector": {"pool": "gpu"}},
}
COMMANDS = [
    "explain web.json --suggest",
    "explain web.json --node n1",
    "explain",
    "preempt web.json",
    "simulate -f web.json",
    "simulate -c web.json --scale deployment/web=3",
    "explain deployment/web -c web.json",
    "drain n1 --force",
    "capacity web.json --limit 4",
    "compare web.json --cordon n2",
    "plan web.json --catalogue catalogue.json",
    "plan --shrink",
    "gate scenario.json -f web.json",
    "sweep sweep.json -j 1",
]
OWN_FILES = {
    "Catalogue": {"shapes": [{"name": "standard", "like": "n1", "pricePerHour": 1}]},
    "Scenario": {"metadata": {"name": "release"}, "expectations": {"schedulable": "all"}},
    "Sweep": {"metadata": {"name": "loss"}, "manifests": ["web.json"], "axes": [{"loseNodes": "n1"}]},
}
# These address list entries by index, which added entries shift, or hash or time the input.
VARYING_KEYS = {"path", "fieldPath", "words", "commands", "key", "placements", "seconds"}
GENERATED_NAME = re.compile(r"(web-|hash=)[0-9a-f]{6,10}(-\w{5})?")


def inputs(spec):
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": pod("web", cpu="1")["spec"] | spec}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": {"replicas": 2, "selector": {"matchLabels": labels}, "template": template},
    }
    cluster = [
        *(node(name) for name in ("n1", "n2")),
        *(
            pod(f"on-{name}", name, namespace="kube-system", volumes=[DISK], containers=[HOST_PORT])
            for name in ("n1", "n2")
        ),
        pod("pending") | {"spec": template["spec"]},
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": "unbound"},
            "spec": PVC_SPEC,
        },
    ]
    for obj in (deployment, *cluster):
        obj["metadata"]["resourceVersion"] = "1"  # a handwritten object would be completed
    deployment["status"] = {"observedGeneration": 1}
    return {"web.json": [deployment], "cluster.json": cluster}


def with_ignored_fields(original, rng):
    obj = copy.deepcopy(original)
    obj["metadata"] |= {
        "resourceVersion": "4711",
        "managedFields": [{"manager": "helm", "operation": "Update", "fieldsV1": {"f:spec": {}}}],
    }
    if obj["kind"] == "Node":
        obj["status"]["addresses"] = [{"type": "InternalIP", "address": "10.0.0.7"}]
    elif obj["kind"] == "Pod":
        obj.setdefault("status", {}).update(qosClass="Burstable", podIP="10.1.0.9")
        add_to_pod_spec(obj["spec"], rng)
    elif obj["kind"] == "Deployment":
        obj["status"] = {"observedGeneration": 3}
        add_to_pod_spec(obj["spec"]["template"]["spec"], rng)
    return obj


def add_to_pod_spec(spec, rng):
    volumes = spec.setdefault("volumes", [])
    first, *others = rng.sample(IGNORED_VOLUMES, rng.randint(2, len(IGNORED_VOLUMES)))
    volumes.insert(0, first)
    for volume in others:
        volumes.insert(rng.randint(0, len(volumes)), volume)
    for container in spec["containers"]:
        container["env"] = [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]
        container["readinessProbe"] = {"httpGet": {"path": "/ready", "port": 9090}}
        container["volumeMounts"] = [{"name": v["name"], "mountPath": f"/{v['name']}"} for v in volumes]
        container.setdefault("ports", []).insert(0, {"name": "metrics", "containerPort": 9090})


def results(run, files):
    for name, objects in files.items():
        write_list(name, objects)
    for kind, fields in OWN_FILES.items():
        document = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": kind} | fields
        Path(f"{kind.lower()}.json").write_text(json.dumps(document))
    for command in COMMANDS:
        result = run(*command.split(), "-c", "cluster.json", "-o", "json")
        assert result.out, f"{command}: {result.err}"
        # Two causes share a reference only if their paths have the same indexes, which added volumes shift.
        whole = json.dumps(read_report(result.out))
        report = json.loads(GENERATED_NAME.sub("web-x", whole), object_hook=without_varying_keys)
        # An error exits with 2 as well, so only an uncertain report may.
        assert result.code in (0, 1) or report.get("verdict") == "unknown", f"{command}: {result.err}"
        assert "error:" not in result.err
        yield command, result.code, report


def without_varying_keys(fields):
    if isinstance(fields.get("field"), str):  # the added volumes and ports shift the indexes in a path
        fields["field"] = re.sub(r"\.\d+", ".N", fields["field"])
    if isinstance(fields.get("parent"), str):
        fields["parent"] = re.sub(r"\[\d+]", "[N]", fields["parent"])
    return {key: value for key, value in fields.items() if key not in VARYING_KEYS}


@pytest.mark.slow
@pytest.mark.parametrize("name", POD_SPECS)
def test_ignored_fields_change_no_report(run, name):
    rng = random.Random(name)
    minimal = inputs(POD_SPECS[name])
    realistic = {file: [with_ignored_fields(obj, rng) for obj in objects] for file, objects in minimal.items()}
    for expected, actual in zip(list(results(run, minimal)), results(run, realistic), strict=True):
        assert json.dumps(actual, indent=1).splitlines() == json.dumps(expected, indent=1).splitlines()
