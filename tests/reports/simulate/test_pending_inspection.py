"""The decision summary in multi-pod reports agrees with the full explanation."""

import pytest
from builders import decide, node, pod, session

from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.reports.explain.pod_spec_fields import with_field_paths
from kschedctl.reports.explain.rejection_reasons import group_reasons
from kschedctl.reports.simulate.pending_inspection import Inspector
from kschedctl.scheduler.cycle.schedule_one import with_every_failure

NODES = [
    node("n1", cpu="1", taints=["a=b:NoSchedule"]),
    node("n2", cpu="1"),
    node("n3", cpu="4", cordoned=True),
    node("n4", cpu="3", labels={"disk": "ssd"}),
]
RIVAL = pod("rival", cpu="2", priority=5, nominated="n4")
PODS = {
    "too large": pod("p", cpu="2"),
    "wants a label": pod("p", cpu="9", nodeSelector={"disk": "ssd"}),
    "refused as a whole": pod("p", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "none"}}]),
}


@pytest.mark.parametrize("data", PODS.values(), ids=PODS)
@pytest.mark.parametrize("every", [True, False], ids=["every failure", "first failures"])
def test_pending_pod_reasons_match_explain(data, every):
    decision = decide(session(NODES, RIVAL, every_failure=every), data)
    rejected = [report for report in node_reports(with_every_failure(decision)) if not report.feasible]
    result = Inspector(keep_node_results=False).inspect(decision)
    assert (result.reasons, result.advice) == (
        with_field_paths(group_reasons(rejected), decision.pod.pod),
        decision.advice(),
    )


def daemon(on):
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [on]}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    owner = {"kind": "DaemonSet", "name": "agent", "apiVersion": "apps/v1"}
    return pod("agent", cpu="2", owner=owner, affinity={"nodeAffinity": required})


@pytest.mark.parametrize(
    ("data", "all_nodes", "kept"),
    [
        pytest.param(pod("p", cpu="9"), False, [], id="nobody looks at nodes"),
        pytest.param(pod("p", cpu="9"), True, ["n1", "n2", "n3", "n4"], id="somebody does"),
        pytest.param(daemon("n2"), False, ["n2"], id="a daemon has its own"),
    ],
)
def test_per_node_reports_are_kept_only_on_request_or_for_daemonsets(data, all_nodes, kept):
    decision = decide(session(NODES), data)
    assert [report.name for report in Inspector(keep_node_results=all_nodes).inspect(decision).nodes] == kept
