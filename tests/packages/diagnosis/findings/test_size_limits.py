"""With a size limit set very low, no failure or doubt becomes a plain pass."""

import pytest

from tests.support import karpenter as k
from tests.support import manifests as m
from tests.support.cases import Case, patched, web
from tests.support.check_cases.common import A1, LIVE, NODES, SPEC, simulate
from tests.support.findings import scaled_object
from tests.support.whatif import replica

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def scheduled_scale(replicas):
    triggers = [{"type": "cron", "metadata": {"start": "0 6 * * *", "desiredReplicas": str(replicas)}}]
    return simulate([m.deployment("api", 1, SPEC), scaled_object(triggers=triggers)], LIVE)


def beside_handwritten(workload, pod_slots):
    return simulate([web()], [workload], nodes=[patched(A1, status={"allocatable": {"pods": str(pod_slots)}})])


def raised_limit(cpu):
    """A NodePool at its limit cannot replace its node with a cheaper one."""
    cluster = [*k.managed("n1", "a"), k.pool(limits={"cpu": 0}), k.node_class(), replica("web", "n1", cpu="1")]
    shapes = [
        {"name": name, "pricePerHour": size, "node": {"status": {"allocatable": RESOURCES | {"cpu": size}}}}
        for name, size in {"m5.large": 2, "m5.xlarge": 4}.items()
    ]
    types = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": shapes}
    return Case("simulate --instance-types types.json", cluster, [k.pool(limits={"cpu": cpu})], types=types)


RESOURCES = {"memory": "8Gi", "pods": 110}
IDLE_AGENT = m.workload("DaemonSet", "agent", {"containers": [{"name": "main", "image": "agent"}]})
GANG = patched(web(schedulerName="volcano"), spec={"template": {"metadata": {"labels": {"pod-group": "train"}}}})
BEYOND_POOL = Case("simulate --autoscale", k.cluster(k.pool(limits={"cpu": 16})), [k.web(20)])
BEYOND_QUOTA = Case("simulate", [m.quota({"pods": "2"})], [m.stateful_set("db", 3, SPEC)])

TRIAL_PODS = {"diagnosis.findings.checks.dormant_workloads._FIRST_TRIAL_PODS": 1}
SUPPLIED_PODS = {"simulation.handwritten.MAX_SUPPLIED_PODS": 0}
SCALE_DOWN = {f"whatif.disruption.scale_down.check_nodes.{name}": 0 for name in ("_MAX_NODES", "_MAX_NODE_PAIRS")}
UNAFFECTED = {
    "later pods": (TRIAL_PODS, scheduled_scale(16), "unknown"),
    "later pods fit": (TRIAL_PODS, scheduled_scale(15), "yes"),
    "pod groups": ({"diagnosis.findings.checks.foreign_control._MAX_TRIED_GROUPS": 0}, simulate([GANG]), "no"),
    "pod slots": (SUPPLIED_PODS, beside_handwritten(IDLE_AGENT, 1), "no"),
    "pod slots suffice": (SUPPLIED_PODS, beside_handwritten(IDLE_AGENT, 2), "yes"),
    "consolidation": (SCALE_DOWN, raised_limit(100), "unknown"),
    "consolidation stays blocked": (SCALE_DOWN, raised_limit(1), "yes"),
}
FAILURES = {
    "supplied pods": (SUPPLIED_PODS, beside_handwritten(m.deployment("api", 1, SPEC), 1)),
    "new nodes": ({"simulation.controllers.node_autoscalers.MAX_NEW_NODES": 1}, BEYOND_POOL),
    "ties": ({"control_plane.autoscaling.karpenter.pod_attempt._MAX_TIE_COMBINATIONS": 1}, BEYOND_POOL),
    "counted replicas": (
        {"control_plane.workloads.limits.MIN_GENERATED_PODS": 1},
        Case("simulate", NODES, [web(300)]),
    ),
    "quota": (
        {
            "diagnosis.findings.checks.quota_without_nodes._MAX_REPLICAS": 1,
            "control_plane.workloads.limits.MIN_GENERATED_PODS": 1,
        },
        BEYOND_QUOTA,
    ),
}


def outcome(case, limits):
    with pytest.MonkeyPatch.context() as monkeypatch:
        for name, value in limits.items():
            monkeypatch.setattr(f"kschedctl.{name}", value)
        report = case.report()
    return report["verdict"], {finding["code"] for finding in report["findings"] if finding["weight"] != "note"}


@pytest.mark.parametrize("name", UNAFFECTED)
def test_limit_does_not_change_the_result(name):
    limits, case, verdict = UNAFFECTED[name]
    expected = outcome(case, {})
    assert expected[0] == verdict
    assert outcome(case, limits) == expected


@pytest.mark.parametrize("name", FAILURES)
def test_limit_does_not_turn_a_failure_into_a_pass(name):
    limits, case = FAILURES[name]
    assert outcome(case, {})[0] == "no"
    assert outcome(case, limits)[0] != "yes"
