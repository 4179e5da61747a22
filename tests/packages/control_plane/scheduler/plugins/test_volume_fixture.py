"""The storage fixture: which nodes reject which pods, and with which messages."""

from pathlib import Path

import pytest

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.session import Session
from kschedctl.sources.load import load

STORAGE = Path(__file__).parents[5] / "fixtures" / "storage"

ZONE_B = "PVC archive is bound to PV disk-archive, which is only reachable in zone eu-1b"
ZONE_A = "PVC ledger is bound to PV disk-ledger, which is only reachable in zone eu-1a"
LEDGER = "PVC ledger is ReadWriteOncePod and in use by shop/ledger-writer on worker-a1"
NEW_DISK = "PVC scratch: StorageClass gp3 provisions only in zone eu-1a or eu-1b"


MISMATCHES = "PV ssd-c1 is too small; PVs ssd-a1-small, ssd-b1, ssd-a1-big are only usable on other nodes"


def no_local_volume(counts):
    return f"PVC cache: {counts}, and StorageClass local-ssd cannot provision one"


@pytest.fixture(scope="module")
def session():
    gates = feature_gates(V1_36)
    return Session(
        load([str(STORAGE / "cluster.yaml")]).objects,
        load_configuration(None, V1_36, gates, IN_TREE),
        SchedulingOptions(every_failure=True),
    )


@pytest.fixture(scope="module")
def candidates():
    return {pod.name: pod for pod in load([str(STORAGE / "pod.yaml")]).objects}


@pytest.mark.parametrize(
    ("candidate", "expected"),
    [
        pytest.param(
            "cache",
            {
                "worker-a2": [no_local_volume(MISMATCHES)],
                "worker-c1": [no_local_volume(MISMATCHES)],
            },
            id="local volumes",
        ),
        pytest.param("reader", {name: [ZONE_B] for name in ("worker-a1", "worker-a2", "worker-c1")}, id="zonal disk"),
        pytest.param("builder", {"worker-c1": [NEW_DISK]}, id="class of two zones"),
        pytest.param(
            "auditor",
            {
                "worker-a1": [LEDGER],
                "worker-a2": [LEDGER],
                "worker-b1": [LEDGER, ZONE_A],
                "worker-c1": [LEDGER, ZONE_A],
            },
            id="claim for one pod",
        ),
        pytest.param(
            "importer",
            {
                "worker-a1": [ZONE_B],
                "worker-a2": [ZONE_B],
                "worker-b1": [
                    "Volume attach limit for ebs.csi.aws.com: 1 of 2 used on worker-b1, this pod needs 2 more"
                ],
                "worker-c1": [ZONE_B, NEW_DISK],
            },
            id="attach limit",
        ),
    ],
)
def test_storage_fixture_gives_the_expected_reason_for_each_node(session, candidates, candidate, expected):
    record = session.add_candidate(candidates[candidate])
    with session.deciding(record) as decision:
        result = {
            name: [detail.text for detail in decision.row_details(row)]
            for row, name in enumerate(session.cluster.nodes.names)
        }
        assert {name: texts for name, texts in result.items() if texts} == expected
