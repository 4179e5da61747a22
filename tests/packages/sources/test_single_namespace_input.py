"""Input with pods from only one namespace, as kubectl prints without -A."""

import json

import pytest

from kschedctl.objects.text.phrases import as_clause
from kschedctl.operations.cluster import Cluster
from kschedctl.sources.load import load
from kschedctl.sources.snapshot_conversion import to_snapshot
from tests.support.sources import json_bytes, list_of, node, pod


def printed(namespace, name):
    """Build a pod as the API server returns it."""
    made = pod(name, nodeName="n1", containers=[{"name": "c"}])
    made["metadata"] |= {"namespace": namespace, "resourceVersion": "7"}
    return made


def namespace_caveats(path):
    """Return the `namespace-only` messages, asserting that the caveats and the snapshot notes agree."""
    caveats = [c for c in Cluster.load(path).summary.caveats if c.code == "namespace-only"]
    notes = [note.text for note in to_snapshot(load([path]), [path]).header.notes]
    assert ["; ".join([caveat.reason, *map(as_clause, caveat.evidence)]) for caveat in caveats] == notes
    assert all(caveat.may_change_answer for caveat in caveats)
    return notes


def test_pods_from_only_one_namespace_get_a_caveat(tmp_path):
    path = tmp_path / "c.json"
    path.write_bytes(json_bytes(list_of(node("n1"), printed("shop", "a"), printed("shop", "b"))))
    assert namespace_caveats(str(path)) == [
        "the input has pods for only namespace shop; other pods on the nodes are not counted (use kubectl get pods -A)"
    ]


@pytest.mark.parametrize(
    "pods",
    [
        pytest.param([], id="none"),
        pytest.param([printed("shop", "a"), printed("kube-system", "b")], id="two namespaces"),
        pytest.param([printed("kube-system", "a")], id="a cluster that runs nothing else"),
        pytest.param([pod("a", nodeName="n1")], id="written by somebody"),
    ],
)
def test_complete_or_handwritten_input_gets_no_namespace_caveat(tmp_path, pods):
    path = tmp_path / "c.json"
    path.write_text(json.dumps(list_of(node("n1"), *pods)))
    assert namespace_caveats(str(path)) == []
