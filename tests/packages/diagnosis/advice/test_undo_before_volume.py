"""A change that makes a pod unschedulable is found, even if a ReadWriteOnce volume stops every rollout."""

import pytest

from tests.support import cli
from tests.support.builders import node, pod
from tests.support.releases import CLAIM, LABELS, OWNER, VOLUMES, annotated, deployment, with_spec

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CPU = "/spec/template/spec/containers/0/resources/requests/cpu"
DISK = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "csi": {"driver": "d", "volumeHandle": "v"}}
CLUSTER = [
    node("n1"),
    node("n2"),
    {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"}, "spec": DISK},
    annotated(with_spec(CLAIM, volumeName="v"), {"pv.kubernetes.io/bind-completed": "yes"}),
    deployment("web", 1, volumes=VOLUMES),
    pod("web-1-a", "n1", cpu="1", owner=OWNER, labels=LABELS, volumes=VOLUMES),
]


@pytest.mark.parametrize(
    ("cpu", "image", "expected"),
    [
        ("5", "app", {CPU: "3600m", "/spec/strategy": {"type": "Recreate"}}),
        ("5", "app:2", {CPU: "3600m", "/spec/strategy": {"type": "Recreate"}}),
        ("2", "app:2", {"/spec/strategy": {"type": "Recreate"}}),
    ],
)
def test_request_is_lowered_only_if_it_is_at_fault(cpu, image, expected):
    release = deployment("web", 1, cpu, volumes=VOLUMES)
    release["spec"]["template"]["spec"]["containers"][0]["image"] = image

    first, *_ = cli.ask_json("gate", CLUSTER, [release]).report["fixes"]

    assert {edit["path"]: edit["value"] for change in first["changes"] for edit in change["patch"]} == expected
