"""The search copes with a rule that a pod has only after admission. No edit of the pod can change such a rule."""

import pytest

from kschedctl import Cluster
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from tests.support import manifests as m
from tests.support.applied_fixes import find_pod_fixes
from tests.support.cases import container, parsed
from tests.support.input_files import write_list

IN_ZONE_C = {"nodeSelectorTerms": [{"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": ["c"]}]}]}
RULES = {
    "anti-affinity": m.one_per_node("web"),
    "spread": m.zone_spread("web", minDomains=2),
    "host port": container(ports=[{"containerPort": 80, "hostPort": 80}]),
    "node selector": {"nodeSelector": {"pool": "other"}},
    "node affinity": {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": IN_ZONE_C}}},
}
WITHOUT_FIX = {"node selector", "node affinity"}


@pytest.mark.parametrize("name", RULES)
def test_no_fix_edits_a_rule_that_the_pod_does_not_state(name, tmp_path):
    neighbor = m.pod("web", m.pod_spec(100, nodeName="a1") | RULES["host port"])
    neighbor["metadata"]["name"] = "neighbor"
    session = Cluster.load(write_list(tmp_path / "cluster.json", [m.node("a1"), neighbor])).session
    (written,) = parsed(m.pod("web", m.pod_spec(100)))
    (admitted,) = parsed(m.pod("web", m.pod_spec(100) | RULES[name]))

    with evaluate_pod(session, admitted) as decision:
        fixes = find_pod_fixes(session, written, decision, limits=SearchLimits(allow_disruptive=True))

    assert bool(fixes) == (name not in WITHOUT_FIX)
    assert {kind for fix in fixes for kind in fix.kinds} <= {"new-node", "label-node", "evict"}
