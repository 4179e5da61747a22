import pytest

from kschedctl.control_plane.scheduler.volumes.provisioning import NO_CAPACITY, Provisioning
from kschedctl.control_plane.scheduler.volumes.topology import NodeTopology
from tests.support.storage import ZONE, capacity, catalog, claim, cluster, csi_driver, node, storage_class


def offer(wanted, *objects, cls=None):
    nodes = cluster(node("n1", "a"), node("n2", "b")).nodes
    made = Provisioning(cls or storage_class("fast"), catalog(*objects), NodeTopology(nodes))
    return made.options_for(wanted)


@pytest.mark.parametrize(
    ("published", "fits"),
    [
        pytest.param({"capacity": "4Gi"}, False, id="too little"),
        pytest.param({"capacity": "5Gi"}, True, id="just enough"),
        pytest.param({"capacity": "100Gi", "maximumVolumeSize": "1Gi"}, False, id="a maximum limits"),
        pytest.param({"capacity": "1Gi", "maximumVolumeSize": "10Gi"}, True, id="a maximum alone counts"),
        pytest.param({}, False, id="nothing published"),
        pytest.param({"capacity": "0"}, False, id="zero"),
    ],
)
def test_pvc_must_fit_maximum_volume_size_or_else_capacity(published, fits):
    offered = offer(claim("c", size="5Gi"), csi_driver(storageCapacity=True), capacity("fast", {}, **published))
    assert offered.has_enough_capacity.tolist() == [fits, fits]


@pytest.mark.parametrize(
    ("wanted", "objects", "expected"),
    [
        pytest.param({}, [], [True, True], id="no CSIDriver: not checked"),
        pytest.param({}, [csi_driver()], [True, True], id="the driver publishes none"),
        pytest.param({}, [csi_driver(storageCapacity=True)], [False, False], id="no capacity object"),
        pytest.param({"size": None}, [csi_driver(storageCapacity=True)], [True, True], id="no size asked for"),
        pytest.param(
            {},
            [
                csi_driver(storageCapacity=True),
                capacity("fast", {"matchLabels": {ZONE: "a"}}, capacity="1Ti"),
            ],
            [True, False],
            id="of one zone",
        ),
        pytest.param(
            {},
            [csi_driver(storageCapacity=True), capacity("fast", None, capacity="1Ti")],
            [False, False],
            id="without topology: for no node",
        ),
        pytest.param(
            {},
            [csi_driver(storageCapacity=True), capacity("slow", {}, capacity="1Ti")],
            [False, False],
            id="of another class",
        ),
    ],
)
def test_capacity_must_match_node_and_class_if_the_driver_publishes_it(wanted, objects, expected):
    assert offer(claim("c", **wanted), *objects).has_enough_capacity.tolist() == expected


def test_first_sufficient_csi_storage_capacity_by_name_is_used():
    zone_a = {"matchLabels": {ZONE: "a"}}
    result = offer(
        claim("c"),
        csi_driver(storageCapacity=True),
        capacity("fast", {}, "z-all", capacity="1Ti"),
        capacity("fast", zone_a, "a-zone", capacity="1Ti"),
        capacity("fast", zone_a, "0-small", capacity="1Gi"),
    )
    assert result.capacities is not None
    assert [result.capacities[i].name for i in result.source] == ["a-zone", "z-all"]


def test_capacity_check_is_correct_for_successive_pvc_sizes():
    nodes = cluster(node("n1", "a"), node("n2", "b")).nodes
    objects = [
        csi_driver(storageCapacity=True),
        capacity("fast", {"matchLabels": {ZONE: "a"}}, "one", capacity="5Gi"),
        capacity("fast", {"matchLabels": {ZONE: "b"}}, "two", capacity="10Gi"),
    ]
    made = Provisioning(storage_class("fast"), catalog(*objects), NodeTopology(nodes))
    sizes = ["1Gi", "5Gi", "5368709120.5", "10Gi", "11Gi", None, "5Gi", "1"]
    assert [made.options_for(claim("c", size=size)).has_enough_capacity.tolist() for size in sizes] == [
        [True, True],
        [True, True],
        [False, True],
        [False, True],
        [False, False],
        [True, True],
        [True, True],
        [True, True],
    ]


@pytest.mark.parametrize("provisioner", ["", "kubernetes.io/no-provisioner"])
def test_storage_class_without_a_provisioner_cannot_provision(provisioner):
    assert not offer(claim("c"), cls=storage_class("local", provisioner)).has_provisioner


def test_largest_provisionable_size_is_computed_per_node():
    nodes = cluster(node("n1", "a"), node("n2", "b")).nodes
    zone_a = {"matchLabels": {ZONE: "a"}}
    objects = [
        csi_driver(storageCapacity=True),
        capacity("fast", zone_a, "one", capacity="100Gi", maximumVolumeSize="1Gi"),
        capacity("fast", zone_a, "two", capacity="20Gi"),
    ]
    made = Provisioning(storage_class("fast"), catalog(*objects), NodeTopology(nodes))
    assert made.max_volume_sizes.tolist() == [20 * 2**30, NO_CAPACITY]
