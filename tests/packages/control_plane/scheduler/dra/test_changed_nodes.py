"""Cached device data for all nodes, after some nodes are updated."""

import pytest
from msgspec.structs import replace

from tests.support import dra

LABELLED = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "gpu", "operator": "In", "values": ["yes"]}]}]}


@pytest.mark.parametrize(
    ("later", "total"),
    [
        pytest.param(replace(dra.node("n2"), spec=replace(dra.node("n2").spec, unschedulable=True)), 0, id="cordoned"),
        pytest.param(dra.node("n2", {"gpu": "yes"}), 2, id="labelled"),
    ],
)
def test_device_counts_per_node_are_updated_when_a_node_changes(later, total):
    slices = [
        dra.resource_slice("a", dra.devices("d0"), on="n1"),
        dra.resource_slice("b", dra.devices("d1", "d2"), on=None, pool="p2", nodeSelector=LABELLED),
    ]
    allocator = dra.ledger(*slices).allocator
    first = dra.device_class()
    every = [dra.node("n1"), dra.node("n2")]
    assert allocator.class_counts(first, every).total.tolist() == [1, 0]
    assert allocator.class_counts(first, [every[0], later]).total.tolist() == [1, total]
    assert allocator.class_counts(first, every).total.tolist() == [1, 0]
