"""Follow the recipe for a new kind in a copy of the package: add a second Workload beside the built-in one."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.input_files import write_list

ROOT = Path(__file__).parents[3]
GROUP = "queues.example.com"

TYPES = """
from kschedctl.objects.meta import Condition, KubeObject, TopLevel
from kschedctl.objects.pod import PodTemplateSpec

class PodSet(KubeObject, frozen=True):
    template: PodTemplateSpec = PodTemplateSpec()

class ToyWorkloadSpec(KubeObject, frozen=True):
    queue_name: str = ""
    priority_class_source: str = ""
    node_name: str = ""
    pod_sets: tuple[PodSet, ...] = ()

    unread_fields = "active"

class ToyWorkloadStatus(KubeObject, frozen=True):
    conditions: tuple[Condition, ...] = ()

class ToyWorkload(TopLevel, frozen=True):
    spec: ToyWorkloadSpec = ToyWorkloadSpec()
    status: ToyWorkloadStatus = ToyWorkloadStatus()
"""
KIND = f"""
Kind(toy.ToyWorkload, "{GROUP}", "Workload", "workloads", True, ("v1beta1",), auxiliary=True,
     short_names=("twl",), if_missing="queued jobs are unknown", stored_since=(0, 2, 0)),
"""
ENTRIES = {
    "objects/kinds.py": [("\nKINDS:", "\n)\n", KIND)],
    "sources/redaction/field_policy.py": [
        ("\nKEPT:", "\n    }\n", 'toy.ToyWorkloadSpec: ("priority_class_source",),'),
        ("\nREFERENCES:", "\n    }\n", 'toy.ToyWorkloadSpec: {"node_name": n.Node},'),
    ],
}
"""File -> the start and end of a table, and its new last entry."""

METADATA = {"name": "private-job", "namespace": "private-team"}
TEMPLATE = {"metadata": {"annotations": {"note": "secret"}}, "spec": {"containers": [{"name": "private"}]}}
OBJECTS = [
    {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "private-node"}},
    {"apiVersion": "scheduling.k8s.io/v1alpha1", "kind": "Workload", "metadata": METADATA},
    {
        "apiVersion": f"{GROUP}/v1beta1",
        "kind": "Workload",
        "metadata": METADATA,
        "spec": {
            "active": True,
            "queueName": "private-queue",
            "priorityClassSource": "pod",
            "nodeName": "private-node",
            "podSets": [{"template": TEMPLATE}],
        },
        "status": {"conditions": [{"type": "Admitted", "status": "True", "message": "secret"}]},
    },
]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("new-kind")
    package = shutil.copytree(ROOT / "kschedctl", folder / "kschedctl")
    shutil.copytree(ROOT / "commands", package / "commands")
    (package / "objects/toy.py").write_text(TYPES)
    for name, entries in ENTRIES.items():
        text = (package / name).read_text()
        for start, end, entry in entries:
            at = text.index(end, text.index(start))
            text = f"{text[:at]}\n{entry}{text[at:]}"
        anchor = "\nfrom kschedctl.objects"
        (package / name).write_text(text.replace(anchor, f"{anchor} import toy{anchor}", 1))
    write_list(folder / "cluster.json", OBJECTS)
    return folder


def python(folder, *arguments):
    environment = os.environ | {"PYTHONPATH": str(folder)}
    done = subprocess.run(
        [sys.executable, *arguments], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    return done.stdout


def snapshot(folder, *arguments):
    return python(folder, "-m", "kschedctl", "snapshot", *arguments)


@pytest.mark.parametrize("form", ["snapshot", "list", "directory"])
def test_both_kinds_survive_a_round_trip(folder, form):
    snapshot(folder, "convert", "cluster.json", "--to", form, "-o", form)
    report = json.loads(snapshot(folder, "info", form, "-q", "-o", "json"))
    counts = {entry["resource"]: entry["count"] for entry in report["objects"]}
    assert counts == {"nodes": 1, "workloads.scheduling.k8s.io": 1, f"workloads.{GROUP}": 1}
    snapshot(folder, "diff", "cluster.json", form)


def test_templates_and_conditions_are_reduced(folder):
    text = snapshot(folder, "convert", "cluster.json")
    assert "private-queue" in text
    assert "secret" not in text


def test_names_are_redacted_consistently(folder):
    text = snapshot(folder, "convert", "cluster.json", "--redact", "names")
    assert "private" not in text
    node, built_in, added = json.loads(text)["items"]
    assert [built_in["apiVersion"], added["apiVersion"]] == [obj["apiVersion"] for obj in OBJECTS[1:]]
    assert added["spec"]["nodeName"] == node["metadata"]["name"]
    assert added["spec"]["priorityClassSource"] == "pod"


def test_role_lists_both_kinds(folder):
    lines = snapshot(folder, "rbac", "-o", "table").splitlines()
    assert {"list  workloads.scheduling.k8s.io", f"list  workloads.{GROUP}"} <= set(lines)


def test_names_messages_and_versions_belong_to_their_own_kind(folder):
    script = f"""
from kschedctl.control_plane.scheduler.framework.versions import parse_version
from kschedctl.control_plane.scheduler.framework.versions.served_apis import unserved_api_error
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import BY_GROUP_KIND, kind_of
from kschedctl.sources.snapshots.missing_kinds import forbidden
from kschedctl.sources.load import load

built_in, added = BY_GROUP_KIND["scheduling.k8s.io", "Workload"], BY_GROUP_KIND["{GROUP}", "Workload"]
assert find_kind("workloads") is kind_of("scheduling.k8s.io/v9", "Workload") is built_in
assert find_kind("workloads.{GROUP}") is find_kind("twl") is kind_of("{GROUP}/v9", "Workload") is added
assert not added.is_in_group_of("scheduling.k8s.io/v9")
assert forbidden(added, "").weakens == "queued jobs are unknown" != forbidden(built_in, "").weakens
assert not unserved_api_error("Workload", "{GROUP}/v1beta1", parse_version("1.34"))
assert not load(["cluster.json"], check_fields=True).unknown
assert added.type in load([{str(ROOT / "tests/compat/releases/e71f75c/snapshot.json")!r}]).unstored
"""
    python(folder, "-c", script)
