import pytest

from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.messages import conflict_group_key, describe_conflict, describe_topology
from kschedctl.control_plane.scheduler.volumes.pod_volumes import PodVolumes, classify_claims
from kschedctl.objects.selectors import Requirement
from tests.support.storage import (
    HOST,
    ZONE,
    capacity,
    claim,
    cluster,
    csi_driver,
    local_class,
    node,
    pod,
    storage_class,
    volume,
)


@pytest.mark.parametrize(
    ("terms", "expected"),
    [
        pytest.param((), "nowhere", id="no term"),
        pytest.param(((),), "anywhere", id="no condition"),
        pytest.param(((Requirement(ZONE, "In", ("a", "b")),),), "in zone a or b", id="zones"),
        pytest.param(
            (
                (Requirement(HOST, "In", ("n1",)), Requirement("disk", "NotIn", ("hdd",))),
                (Requirement("gpu", "Exists"),),
            ),
            "on host n1 and where disk is not hdd, or where gpu is set",
            id="terms",
        ),
    ],
)
def test_volume_topology_is_described_in_plain_words(terms, expected):
    assert describe_topology(terms) == expected


def finding_texts(*objects, assume=None):
    """Return the subject and message of the only finding on n1."""
    state = cluster(node("n1", "a"), node("n2", "b"), storage_class("fast"), local_class(), *objects)
    storage = ClusterStorage.of(state)
    storage.assumed.node_by_claim.update(assume or {})
    volumes = classify_claims(pod("p", "data"), storage.catalog)
    assert isinstance(volumes, PodVolumes)
    (finding,) = (f for f in storage.binder.find_pod_volumes(volumes).conflicts if f.mask[0])
    return conflict_group_key(finding, storage.binder, 0), describe_conflict(finding, storage.binder, 0)


ZONE_B = {"matchLabels": {ZONE: "b"}}
ONLY_B = [{"matchLabelExpressions": [{"key": ZONE, "values": ["b"]}]}]


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        pytest.param(
            [claim("data", volume="pv-7"), volume("pv-7", zone="b")],
            (
                "PV pv-7 is only reachable in zone b",
                "PVC data is bound to PV pv-7, which is only reachable in zone b",
            ),
            id="zonal volume",
        ),
        pytest.param(
            [claim("data", volume="pv-7")],
            ("PV pv-7 does not exist", "PVC data is bound to PV pv-7, which does not exist"),
            id="missing volume",
        ),
        pytest.param(
            [claim("data", "local"), volume("v", "local", on="n2"), volume("w", "local", size="1Gi")],
            (
                "No PV of StorageClass local matches PVC data",
                (
                    "PVC data: PV w is too small; PV v is only usable on other nodes, and StorageClass local "
                    "cannot provision one"
                ),
            ),
            id="no local volume",
        ),
        pytest.param(
            [claim("data", "zonal"), storage_class("zonal", allowedTopologies=ONLY_B)],
            (
                "StorageClass zonal provisions only in zone b",
                "PVC data: StorageClass zonal provisions only in zone b",
            ),
            id="outside the topology",
        ),
        pytest.param(
            [claim("data"), csi_driver(storageCapacity=True), capacity("fast", {}, capacity="4Gi")],
            (
                "storage of class fast",
                "PVC data requests 10Gi: StorageClass fast can provision at most 4Gi here",
            ),
            id="too little capacity",
        ),
        pytest.param(
            [claim("data"), csi_driver(storageCapacity=True), capacity("fast", ZONE_B, capacity="4Ti")],
            (
                "StorageClass fast has no CSIStorageCapacity",
                "PVC data requests 10Gi: StorageClass fast has no CSIStorageCapacity for this node",
            ),
            id="no capacity here",
        ),
    ],
)
def test_each_volume_binding_failure_has_a_specific_message(objects, expected):
    assert finding_texts(*objects) == expected


def test_message_names_the_node_where_the_pvc_is_being_provisioned():
    assert finding_texts(claim("data"), assume={ClaimKey("default", "data"): "n2"}) == (
        "PVC data is being provisioned on node n2",
        "PVC data is being provisioned on node n2",
    )
