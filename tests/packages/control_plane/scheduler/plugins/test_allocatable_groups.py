"""The resources that nodes provide without DRA, after some nodes are updated."""

import pytest

from kschedctl.control_plane.scheduler.plugins.allocatable_groups import (
    AllocatableGroupCache,
    AllocatableGroups,
    allocatable_amounts,
)
from tests.support import dra

GPU = "example.com/gpu"


def offers(found: AllocatableGroups) -> list[object]:
    return [found.allocatable_by_group[number] for number in found.group_by_row.tolist()]


@pytest.mark.parametrize(
    "later",
    [
        pytest.param([dra.node("n1"), dra.node("n2", allocatable={GPU: "3"})], id="another amount"),
        pytest.param([dra.node("n1", allocatable={GPU: "2"}), dra.node("n2")], id="one gets, one loses"),
        pytest.param([dra.node("n2", allocatable={GPU: "2"}), dra.node("n1")], id="other nodes"),
        pytest.param([dra.node("n1")], id="one fewer"),
    ],
)
def test_allocatable_index_follows_node_changes(later):
    index = AllocatableGroupCache()
    first = [dra.node("n1"), dra.node("n2", allocatable={GPU: "2"})]
    before = index.groups_for(first, (GPU,))
    assert offers(before) == [{}, {GPU: 2}]

    assert offers(index.groups_for(later, (GPU,))) == [allocatable_amounts(node, (GPU,)) for node in later]
    assert offers(before) == [{}, {GPU: 2}]
    assert offers(index.groups_for(first, (GPU,))) == [{}, {GPU: 2}]
