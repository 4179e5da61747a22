"""Replay what Karpenter 1.15's own emptiness and single-node consolidation decided for each node of a cluster.

A line of `recorded_consolidation.jsonl.gz` has a `scenario`, and under `disruption` the results of 5 runs by node:
`delete`, `replace`, or `keep` with the message of Karpenter's event.
"""

import gzip
import json
from pathlib import Path

import msgspec
import pytest

from kschedctl import Cluster
from kschedctl.control_plane.autoscaling.instance_types.instance_type_file import InstanceTypeFile
from kschedctl.control_plane.autoscaling.instance_types.model import InstanceType, InstanceTypes
from kschedctl.whatif.disruption.scale_down.check_nodes import check_scale_down
from kschedctl.whatif.simulate import SimulationSpec
from tests.support import manifests as m
from tests.support.input_files import write_list

CODES_BY_EVENT = {
    "keep: budget": "node-pool-budget",
    "has consolidation": "disabled",
    "isn't initialized": "not-initialized",
    "do-not-disrupt": "pod-annotation",
    "Pdb prevents": "pdb",
    "Not all pods would schedule": "no-other-node",
    "Can't remove without creating": "several-new-nodes",
    "Can't replace with a cheaper node": "no-cheaper-node",
    "Filtering by price": "no-cheaper-node",
    "SpotToSpot": "spot-to-spot",
}
RECORDS = Path(__file__).with_name("recorded_consolidation.jsonl.gz")
RECORDER = m.deployment("karpenter", 1, m.pod_spec(0, image="karpenter/controller:1.15.0"))


class RecordedTypes(InstanceTypeFile, frozen=True):
    """Unlike a catalogue, these have a price for each zone and capacity type."""

    types: tuple[InstanceType, ...] = ()

    def resolve(self, *_):
        return InstanceTypes(self.types)


def results(scenario, nodes, folder):
    path = folder / "cluster.json"
    write_list(path, [*scenario["objects"], RECORDER])
    types = RecordedTypes("", types=msgspec.convert(scenario["instanceTypes"], tuple[InstanceType, ...]))
    cluster = Cluster.load(str(path)).with_autoscaling(False, instance_types=types)
    return check_scale_down(cluster.session, cluster.options, SimulationSpec(), nodes)


def agrees(result, recorded):
    codes = {blocker.code for blocker in result.blockers}
    if not recorded.startswith("keep"):
        return not codes and bool(result.replacement) == (recorded == "replace")
    # Karpenter records no event for a move that the Balanced policy rejects, and may not even simulate it.
    return any(code in codes for text, code in CODES_BY_EVENT.items() if text in recorded) or (
        recorded == "keep: " and bool(codes)
    )


def differences(record, folder):
    recorded = {node: runs for node, runs in record["disruption"].items() if "marked for deletion" not in runs[0]}
    return [
        (result, recorded[result.node])
        for result in results(record["scenario"], list(recorded), folder)
        if not any(agrees(result, run) for run in recorded[result.node])
    ]


def records():
    return [json.loads(line) for line in gzip.decompress(RECORDS.read_bytes()).splitlines()]


@pytest.mark.parametrize("record", records(), ids=lambda record: record["scenario"]["name"])
def test_each_node_is_deleted_replaced_or_kept_as_by_karpenter(record, tmp_path):
    assert differences(record, tmp_path) == []
