"""Nodes are matched to node groups by their provider's naming."""

import pytest

from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_group_members import GroupMatcher


@pytest.mark.parametrize(("name", "group"), [("spare-1a2b3c4d5e6f7a8b", "spare"), ("spare-1", None)])
def test_node_named_after_its_group_with_a_random_suffix(name, group):
    assert GroupMatcher(["spare"]).group_for_node(Node(metadata=ObjectMeta(name=name))) == group
