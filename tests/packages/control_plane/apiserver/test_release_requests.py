"""Pruning sends a deletion for every kind, unless an annotation keeps the object."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, annotated, web
from tests.support.check_clusters import app
from tests.support.reference_cluster import policy

PRUNED = [
    m.pdb("web", maxUnavailable=1),
    m.manifest("v1", "ConfigMap", "old", "shop"),
    m.manifest("networking.k8s.io/v1", "Ingress", "old", "shop"),
]


@pytest.mark.parametrize("pruned", PRUNED, ids=lambda obj: obj["kind"])
@pytest.mark.parametrize("fate", ["pruned", "kept", "still applied"])
def test_policy_sees_the_deletion_of_a_pruned_object(tmp_path, monkeypatch, pruned, fate):
    monkeypatch.chdir(tmp_path)
    rules = policy("no-deletions", ["*"], "false")
    rules[0]["spec"]["matchConstraints"]["resourceRules"][0]["operations"] = ["DELETE"]
    obj = annotated(pruned, {"helm.sh/resource-policy": "keep"}) if fate == "kept" else pruned
    release = [web(), obj] if fate == "still applied" else [web()]
    cluster = [m.node("a1"), *app("web", "a1"), obj, *rules]
    report = Case("gate --base base.json", cluster, release, base=[web(), obj]).report()
    refused = [
        finding["objects"][0]["kind"] for finding in report["findings"] if finding["code"] == "admission-policy"
    ]
    assert refused == ([pruned["kind"]] if fate == "pruned" else [])
    assert (report["verdict"] == "no") == (fate == "pruned")
