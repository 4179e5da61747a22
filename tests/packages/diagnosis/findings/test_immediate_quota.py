"""Immediate effects ignore the quota that terminating pods hold, and say so."""

import pytest

from tests.support.builders import node, pod


@pytest.mark.parametrize("command", ["drain a", "simulate --drain a"])
@pytest.mark.parametrize(
    ("effects", "limit", "expected"),
    [("immediate", 3, True), ("immediate", 4, False), ("in-flight", 3, False)],
)
def test_caveat_if_old_and_new_pods_together_exceed_a_quota(ask, command, effects, limit, expected):
    pods = [pod(name, "a") for name in ("web-x", "web-y")]
    for listed_pod in pods:
        listed_pod["metadata"]["ownerReferences"] = [
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "controller": True}
        ]
    spec = {"hard": {"pods": str(limit)}}
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "team"}, "spec": spec}
    code, report = ask(f"{command} -c cluster.json --effects {effects}", cluster=[node("a"), node("b"), quota, *pods])
    assert code == 0
    assert any(caveat["code"] == "quota-delay-ignored" for caveat in report["cluster"]["caveats"]) == expected
