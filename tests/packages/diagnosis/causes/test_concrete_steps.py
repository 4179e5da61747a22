"""A screen names the value at fault, and its step has an edit or a command."""

import re

import pytest

from kschedctl.control_plane.admission.refusal_wording import refusal_wording
from kschedctl.control_plane.admission.rejection import AdmissionRejection, FieldProblem, LimitBreach
from kschedctl.diagnosis.causes.steps.suspect import field_label
from tests.support import cli, kueue
from tests.support import cluster_autoscaler as ca
from tests.support import manifests as m
from tests.support.cases import container, labeled, patched, web
from tests.support.check_cases.common import CLAIM, MOUNT
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def test_job_above_its_quota_and_the_nodes_gets_a_lower_parallelism():
    cluster = [m.node("a1"), kueue.flavor(), kueue.cluster_queue(), kueue.local_queue()]

    screen = cli.ask("gate", cluster, kueue.job(pods=3, cpu=2000)).text

    assert "3 pods together, and each requests 2 cpu" in screen
    assert "(tested): lower parallelism from 3 to 2" in screen


@pytest.mark.parametrize(
    ("error", "bound", "worst"),
    [
        ("cpu max limit to request ratio per Container is 1, but provided ratio is", "maxLimitRequestRatio", "c8"),
        ("maximum cpu usage per Container is 1, but limit is", "max", "c8"),
        ("minimum cpu usage per Container is 9, but request is", "min", "c2"),
    ],
)
def test_limit_range_refusal_leads_with_the_worst_container(error, bound, worst):
    amounts = (4, 8, 2)
    problems = tuple(
        FieldProblem(
            "",
            f"forbidden: {error} {amount}",
            breach=LimitBreach(f"container c{amount}", f"{bound}.cpu", "shop/sizes", "cpu"),
        )
        for amount in amounts
    )

    words = refusal_wording(str(AdmissionRejection(problems)), "shop", problems=problems)

    assert f" {worst[1]}" in words.reason
    assert f"container {worst}" in " ".join([words.reason, *words.evidence])


def test_label_key_is_set_apart_from_its_field():
    assert field_label(("scheduling", "nodeSelector", "example.com/disk")) == "nodeSelector example.com/disk"


@pytest.mark.parametrize(
    ("instance_types", "resource", "may_have_device"),
    [
        (["m6i.xlarge", "c7i-flex.large"], "nvidia.com/gpu", False),
        (["e2-standard-4", "n2d-highmem-8"], "nvidia.com/gpu", False),
        (["Standard_D4s_v5"], "amd.com/gpu", False),
        (["m6i.xlarge", "g5.xlarge"], "nvidia.com/gpu", True),
        (["trn1.2xlarge"], "aws.amazon.com/neuron", True),
        (["n1-standard-4"], "nvidia.com/gpu", True),
        (["Standard_NC6s_v3"], "nvidia.com/gpu", True),
        (["k3s"], "nvidia.com/gpu", True),
        (["m6i.xlarge"], "example.com/fuse", True),
    ],
)
def test_device_plugin_is_advised_only_if_a_node_may_have_the_device(instance_types, resource, may_have_device):
    nodes = [
        labeled(m.node(f"n{index}"), {"node.kubernetes.io/instance-type": name})
        for index, name in enumerate(instance_types)
    ]

    fixes = cli.ask_json("gate", nodes, [web(**container(resources={"limits": {resource: 1}}))]).report["fixes"]

    assert any("device-plugin" in fix["kinds"] for fix in fixes) == may_have_device


HOST_PORT = container(ports=[{"containerPort": 80, "hostPort": 80}])
UNTESTED_EDITS = {
    "PriorityClass": (
        [
            m.priority_class("system-node-critical", 2_000_001_000),
            m.priority_class("system-cluster-critical", 2_000_000_000),
        ],
        [web(priorityClassName="urgent")],
    ),
    "RuntimeClass": (
        [m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", handler="kata")],
        [web(runtimeClassName="gvisor")],
    ),
    "access mode": (
        [m.storage_class() | {"provisioner": "ebs.csi.aws.com"}],
        [patched(CLAIM, spec={"accessModes": ["ReadWriteMany"]}), web(**MOUNT)],
    ),
    "host port": (app("api", "a1", pod=HOST_PORT), [web(**HOST_PORT)]),
}


@pytest.mark.parametrize("name", UNTESTED_EDITS)
def test_advice_to_edit_a_manifest_names_its_line(name):
    cluster, release = UNTESTED_EDITS[name]

    screen = cli.ask("gate --no-fixes", [m.node("a1"), *cluster], release).text

    assert re.search(r"\.json:\d", screen)


@pytest.mark.parametrize(("maximum", "is_at_maximum"), [(1, True), (2, False)])
def test_group_is_at_its_maximum_only_if_it_is_so_today(maximum, is_at_maximum):
    cluster = [ca.member("n1"), ca.status(ca.group(ca.asg("main"), size=1, maximum=maximum))]

    report = cli.ask_json("simulate --autoscale --no-fixes", cluster, [web(6, 3000)]).report

    cause = report["blocked"][0]["cause"]
    assert (cause["code"], "is at its maximum" in cause["reason"]) == ("NodePool", is_at_maximum)


def test_whole_spec_has_a_label():
    assert field_label(("spec",)) == "spec"
