"""Instance types from nodes, catalogues and EC2, and the nodes built from them."""

import json
import pickle

import msgspec
import pytest

from kschedctl.control_plane.autoscaling.instance_types.aws import AwsNodeClass
from kschedctl.control_plane.autoscaling.instance_types.aws_labels import PREFIX, labels_from_name
from kschedctl.control_plane.autoscaling.instance_types.from_nodes import instance_types_from_nodes
from kschedctl.control_plane.autoscaling.instance_types.instance_type_file import load_instance_types
from kschedctl.control_plane.autoscaling.instance_types.labels import ClusterLabels
from kschedctl.control_plane.autoscaling.instance_types.model import (
    CAPACITY_TYPE,
    INSTANCE_TYPE,
    InstanceType,
    Offering,
)
from kschedctl.control_plane.autoscaling.instance_types.new_node import build_csi_node, build_node
from kschedctl.errors import KschedError
from kschedctl.objects.node import Node
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.well_known import ARCH, OS, REGION, ZONE
from tests.support.karpenter import ec2

EBS_ZONE = "topology.ebs.csi.aws.com/zone"
ZONE_ID = "topology.k8s.aws/zone-id"
STATUS = {
    "capacity": {"cpu": "2", "memory": "7865464Ki", "hugepages-2Mi": "1Gi", "pods": "29"},
    "allocatable": {"cpu": "1930m", "memory": "6126712Ki", "hugepages-2Mi": "1Gi", "pods": "29"},
}


def node(name, zone, labels=None):
    located = {ZONE: zone, EBS_ZONE: zone, ZONE_ID: f"id-{zone}", REGION: "eu", INSTANCE_TYPE: "m5.large"}
    metadata = {"name": name, "labels": located | (labels or {})}
    return msgspec.convert({"metadata": metadata, "status": STATUS}, Node)


@pytest.fixture
def load(tmp_path):
    def load(**data):
        path = tmp_path / "types.json"
        path.write_text(json.dumps(data, indent=1))
        return pickle.loads(pickle.dumps(load_instance_types(str(path))))

    return load


def amounts(instance_type):
    allocatable = instance_type.allocatable()
    return [parse_quantity(allocatable[name]) for name in ("cpu", "memory", "pods", "ephemeral-storage")]


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        (ec2("m7g.medium", 1, 4096, 2, 4, "arm64"), "940m 3286Mi 8 17Gi"),
        (ec2(), "1930m 6903Mi 29 17Gi"),
        (ec2("c6i.xlarge", 4, 8192, 4, 15), "3920m 6584Mi 58 17Gi"),
        (ec2("r6i.4xlarge", 16, 131072, 8, 30), "15890m 118312Mi 234 17Gi"),
        (ec2("p4d.24xlarge", 96, 1179648, 15, 50), "95690m 1082712Mi 737 17Gi"),
    ],
)
def test_allocatable_matches_the_aws_provider_reference_values(load, entry, expected):
    (instance_type,) = load(InstanceTypes=[entry]).resolve([]).types
    assert amounts(instance_type) == list(map(parse_quantity, expected.split()))


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"max_pods": 110}, "1930m 6903Mi 110 17Gi"),
        ({"max_pods": 110, "ami_family": "Bottlerocket", "pods_per_core": 2}, "1930m 6012Mi 110 17Gi"),
        ({"ami_family": "Windows2022"}, "1930m 6012Mi 110 44Gi"),
        ({"pods_per_core": 2, "root_volume_size": "100Gi"}, "1930m 6903Mi 4 89Gi"),
        ({"kube_reserved": {"cpu": "200m"}, "system_reserved": {"cpu": "1"}}, "800m 6903Mi 29 17Gi"),
        ({"eviction_hard": {"memory.available": "100%", "nodefs.available": "4Gi"}}, "1930m 7003Mi 29 15Gi"),
    ],
)
def test_node_class_kubelet_settings_override_allocatable(load, settings, expected):
    (instance_type,) = load(InstanceTypes=[ec2()]).resolve([], (), AwsNodeClass(**settings)).types
    assert amounts(instance_type) == list(map(parse_quantity, expected.split()))


def test_ec2_description_yields_labels_gpus_and_offerings(load):
    gpus = {"Gpus": [{"Name": "Radeon Pro V520", "Manufacturer": "AMD", "Count": 2}]}
    entries = [ec2(), ec2("g4ad.8xlarge", GpuInfo=gpus), ec2("mac1.metal", arch="x86_64_mac")]
    types = load(InstanceTypes=entries, NextToken="more").resolve([node("n1", "a")])

    gpu, plain = types.types
    assert (types.partial, types.has_prices) == (True, False)
    assert (gpu.labels[f"{PREFIX}gpu-name"], gpu.capacity["amd.com/gpu"]) == ("radeon-pro-v520", "2")
    assert (f"{PREFIX}gpu-name", "DoesNotExist") in [(r.key, r.operator) for r in plain.requirements]
    assert plain.offerings == (Offering("a"), Offering("a", "spot"))
    assert plain.capacity["memory"] == STATUS["capacity"]["memory"]


def test_family_generation_and_size_labels_are_parsed_from_the_name():
    assert list(labels_from_name("m7i-flex.large").values()) == ["m7i-flex", "m", "7", "large"]
    assert list(labels_from_name("u-6tb1.metal").values()) == ["u-6tb1", "u", "1", "metal"]
    assert labels_from_name("n2-standard-4") == {}


@pytest.mark.parametrize(
    ("entries", "message"),
    [
        ([ec2(cpus="two")], r"line 15: InstanceTypes\[0\].VCpuInfo.DefaultVCpus: expected"),
        ([ec2(mib=-1)], r"line 18: InstanceTypes\[0\].MemoryInfo.SizeInMiB: .*at least 0"),
        ([ec2(MemoryInfo={})], r"line 17: InstanceTypes\[0\].MemoryInfo.SizeInMiB: missing"),
        ([], "line 2: InstanceTypes: no x86_64 or arm64"),
    ],
)
def test_ec2_errors_name_line_and_field(load, entries, message):
    with pytest.raises(KschedError, match=message):
        load(InstanceTypes=entries)


def test_instance_type_is_inferred_from_nodes_without_pool_labels():
    nodes = [node("n1", "a", {"pool": "db"}), node("n2", "b", {CAPACITY_TYPE: "spot"})]
    csi_node = build_csi_node(InstanceType("any", volume_limits={"ebs": 25}), "n1")
    types = instance_types_from_nodes(nodes, [csi_node])

    (instance_type,) = types.types
    assert types.partial
    assert instance_type.offerings == (Offering("a"), Offering("b", "spot"))
    assert instance_type.volume_limits == {"ebs": 25}
    new = build_node(instance_type, Offering("b"), ClusterLabels(nodes))
    assert new.status == nodes[0].status
    assert "pool" not in new.metadata.labels
    assert new.metadata.labels.items() >= {OS: "linux", ARCH: "amd64", ZONE_ID: "id-b"}.items()


def test_node_pool_labels_replace_those_of_the_catalogue_template(load):
    shapes = [{"name": "db", "like": "pool=db", "pricePerHour": 2, "zones": ["b"]}]
    file = load(apiVersion="kschedctl.dev/v1alpha1", kind="Catalogue", shapes=shapes)
    nodes = [node("n1", "a", {"pool": "db"})]
    (instance_type,) = file.resolve(nodes).types

    assert (instance_type.like, instance_type.offerings) == ("n1", (Offering("b", price=2),))
    arguments = instance_type, Offering("b"), ClusterLabels(nodes)
    assert build_node(*arguments).metadata.labels["pool"] == "db"
    assert "pool" not in build_node(*arguments, labels={"team": "x"}).metadata.labels
    with pytest.raises(KschedError, match=r"line 7: shapes\[0\].like: no node matches"):
        file.resolve([])


@pytest.mark.parametrize(("zone", "zone_id"), [("a", {ZONE_ID: "id-a"}), ("b", {ZONE_ID: "id-b"}), ("new", {})])
def test_moving_a_node_to_a_zone_updates_all_its_zone_labels(zone, zone_id):
    pool = {"pool": "a", "security-zone": "dmz", INSTANCE_TYPE: "m5.large"}
    nodes = [node("a1", "a", pool), node("a2", "a"), node("b1", "b")]
    expected = {ZONE: zone, EBS_ZONE: zone, REGION: "eu"} | zone_id

    assert ClusterLabels(nodes).labels_in_zone(nodes[0].metadata.labels, zone) == expected | pool
    assert ClusterLabels(nodes).labels_in_zone({}, zone) == expected
