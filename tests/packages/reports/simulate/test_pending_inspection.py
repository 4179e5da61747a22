"""The decision summary in multi-pod reports agrees with the full explanation."""

import random

import pytest

from kschedctl.control_plane.scheduler.cycle.evaluation import evaluate_filters
from kschedctl.control_plane.scheduler.cycle.schedule_one import with_every_failure
from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.reports.explain.pod_spec_fields import with_field_paths
from kschedctl.reports.explain.rejection_reasons import group_reasons
from kschedctl.reports.simulate.pending_inspection import Inspector
from tests.support.builders import decide, node, pod, session
from tests.support.random_clusters import random_objects, random_pod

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


def test_summary_of_random_pods_equals_the_reasons_of_every_node(sample_size):
    reused_count = summarized_count = 0
    for seed in range(sample_size(12)):
        rng = random.Random(seed)
        load = [
            pod(f"load{i}", f"n{i}", cpu=f"{rng.randrange(1, 2000)}m", memory=f"{rng.randrange(1, 8000)}Mi")
            for i in range(24)
        ]
        small = [node(f"s{i}", "a", cpu=f"{rng.randrange(1, 4000)}m", pods=str(i % 2)) for i in range(6)]
        loaded = session(random_objects(rng, 24), load, small, every_failure=False, score_single=False)
        for index in range(12):
            data = random_pod(rng, f"p{index}")
            requests = {"cpu": rng.choice(("1", "3", "5")), "memory": rng.choice(("3Gi", "7Gi"))}
            data["spec"]["containers"][0]["resources"] = {"requests": requests}
            decision = decide(loaded, data)
            if not decision.event or decision.filters is None:
                continue
            nominated = decision.evaluation.nominated
            evaluation = evaluate_filters(decision.framework, decision.pod, loaded.cluster, nominated, run_all=True)
            expected = with_field_paths(
                group_reasons(node_reports(decision.updated(evaluation=evaluation))), decision.pod.pod
            )
            assert Inspector(keep_node_results=False).inspect(decision).reasons == expected
            reused_count += with_every_failure(decision) is decision
            summarized_count += 1
    assert 0 < reused_count < summarized_count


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
