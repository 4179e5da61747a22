"""Karpenter's objects in manifests, dumps and snapshots."""

from pathlib import Path

import pytest
import yaml

from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE
from kschedctl.objects.well_known import ZONE
from tests.support.cli import NoAnswerError
from tests.support.karpenter import AWS, cluster, new_nodes, node_class, pool, requirement, web
from tests.support.mutated_workloads import counts, messages

MALFORMED = {
    "operator": pool(requirement("team", "Equals", "a")),
    "values": pool(requirement(CAPACITY_TYPE, "In", "SPOT")),
    "non-negative integer": pool(requirement(f"{AWS}cpu", "Gte", "four")),
    "restricted label": pool(requirement(f"{AWS}famly", "Exists")),
    "minValues": pool(requirement("team", "In", "a", minValues=2)),
    "limits.cpu": pool(limits={"cpu": "many"}),
    "weight": pool(weight=0),
    "effect": pool(template={"taints": [{"key": "a"}]}),
    "nodeClassRef.group": pool(template={"nodeClassRef": {"kind": "EC2NodeClass", "name": "a"}}),
    "nodes": pool(disruption={"budgets": [{"nodes": "half"}]}),
    "schedule and duration": pool(disruption={"budgets": [{"schedule": "@daily"}]}),
    "evictionHard": node_class(kubelet={"evictionHard": {"memory.available": "some"}}),
}


@pytest.mark.parametrize("field", MALFORMED)
def test_malformed_object_is_an_error_in_a_manifest_and_a_caveat_in_a_cluster(ask, field):
    _, report = ask("simulate -c c.json", c=cluster(MALFORMED[field]))
    assert field in messages(report, "object-malformed")[0]
    Path("m.yaml").write_text(yaml.safe_dump(MALFORMED[field]))
    with pytest.raises(NoAnswerError, match=rf"(?s)m\.yaml(:|, line )\d+.*{field}"):
        ask("simulate -c c.json -f m.yaml")


def test_snapshots_keep_the_result_but_no_secrets(ask):
    node_pool = pool(
        requirement(f"{AWS}generation", "Gte", "5"),
        requirement(CAPACITY_TYPE, "In", "on-demand"),
        requirement(ZONE, "In", "zone-b"),
        limits={"cpu": "16"},
    )
    node_pool["spec"]["template"]["metadata"]["annotations"] = {"token": "hunter2"}
    settings = node_class(userData="hunter2", role="hunter2", kubelet={"maxPods": 3})
    ask("snapshot convert c.json -o s.json", c=cluster(node_pool, settings), web=web(9))
    ask("snapshot convert c.json --redact names -o r.json")
    for file in ("c.json", "s.json", "r.json"):
        _, report = ask(f"simulate --autoscale --no-fixes -f web.json -c {file}")
        assert (counts(report), new_nodes(report, "capacityType")) == ((6, 3), ["on-demand"] * 2)
    assert "hunter2" not in Path("s.json").read_text()
    assert not [name for name in ("general", "private", "zone-b", "id-b") if name in Path("r.json").read_text()]
