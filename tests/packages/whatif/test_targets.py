"""Selecting nodes by name or labels, and the errors for nodes that are not found."""

import pytest

from kschedctl.errors import UsageError
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.targets import find_nodes, find_object
from tests.support.whatif import node, objects, pod

NODES = [node("w1", labels={"zone": "a"}), node("w2", labels={"zone": "b", "disk": "ssd"}), node("w3")]


def names(target, nodes=NODES):
    return [item.name for item in find_nodes(ApiState(objects(nodes)), target)]


@pytest.mark.parametrize("target", ["w2", "node/w2", "nodes/w2", "no/w2", "zone=b", "zone,zone!=a", "disk "])
def test_node_is_selected_by_name_resource_prefix_or_labels(target):
    assert names(target) == ["w2"]


@pytest.mark.parametrize(
    ("target", "message", "hint"),
    [
        (
            "w1,w2",
            "expected one node or a label selector, got the list 'w1,w2'",
            "w1, w2: name each node on its own",
        ),
        (
            "w1 w2",
            "expected one node or a label selector, got the list 'w1 w2'",
            "w1, w2: name each node on its own",
        ),
        (
            "w1, w9",
            "expected one node or a label selector, got the list 'w1, w9'",
            "w1: name each node on its own",
        ),
        ("x1,x2", "no node matches 'x1,x2'", "No node has the label x1."),
        ("zone=c", "no node matches 'zone=c'", "The values of zone are a, b."),
        ("a in (b", "invalid label selector 'a in (b'", "Write key=value"),
        ("a=b,=c", "invalid label selector 'a=b,=c': cannot parse '=c'", "Write key=value"),
        ("node/w11", "node 'w11' not found", "Did you mean w1"),
    ],
)
def test_invalid_or_unmatched_node_target_gives_a_hint(target, message, hint):
    with pytest.raises(UsageError) as raised:
        names(target)
    assert raised.value.message == message
    assert raised.value.hint.startswith(hint)


def test_wildcard_on_an_empty_cluster_is_a_usage_error():
    with pytest.raises(UsageError, match="the cluster has no nodes"):
        names("*", [])


@pytest.mark.parametrize(
    ("reference", "hint"),
    [
        ("pod/web", "It exists in shop: use shop/pod/web."),
        ("pod/wed", "Did you mean web?"),
        ("pod/other", None),
    ],
)
def test_missing_object_hint_suggests_another_namespace_or_name(reference, hint):
    with pytest.raises(UsageError) as raised:
        find_object(ApiState(objects([pod("web", namespace="shop")])), reference)
    assert raised.value.hint == hint
