"""Pods that filters cannot tell apart share cached failures, and other pods never do."""

import pytest

from kschedctl.control_plane.scheduler.cycle import schedule_one
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from tests.support.builders import ZONE, decide, node, pod, session

FULL = [
    *(node(f"n{i}", f"z{i % 2}", cpu="2", taints=["a=b:NoSchedule"] * (i == 3)) for i in range(4)),
    *(pod(f"low{i}", f"n{i}", cpu="500m", priority=5) for i in range(4)),
    *(pod(f"high{i}", f"n{i}", cpu="1500m", priority=50) for i in range(4)),
]
FIRST = pod("first", cpu="1", priority=10, labels={"app": "a"}, namespace="one")
SPREAD = {
    "topologySpreadConstraints": [
        {
            "maxSkew": 1,
            "topologyKey": ZONE,
            "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchLabels": {"app": "a"}},
        }
    ]
}
OTHERS = {
    "equal": (FIRST, False),
    "other labels": (pod("p", cpu="1", priority=10, labels={"app": "b"}, namespace="one"), False),
    "another namespace": (pod("p", cpu="1", priority=10, namespace="two"), False),
    "more": (pod("p", cpu="1100m", priority=10), True),
    "less important": (pod("p", cpu="1", priority=0), True),
    "never preempts": (pod("p", cpu="1", priority=10, preemptionPolicy="Never"), True),
    "tolerates a taint": (
        pod("p", cpu="1", priority=10, tolerations=[{"key": "a", "operator": "Exists"}]),
        True,
    ),
    "wants a label": (pod("p", cpu="1", priority=10, nodeSelector={"disk": "ssd"}), True),
    "spreads": (pod("p", cpu="1", priority=10, **SPREAD), True),
    "has a node named": (pod("p", cpu="1", priority=10, nominated="n1"), True),
}


def decision_summary(decision):
    preemption = decision.preemption
    return (
        decision.outcome,
        decision.event,
        decision.unschedulable_plugins,
        None if preemption is None else (preemption.message, dict(preemption.failed), preemption.eligible),
    )


@pytest.mark.parametrize(("other", "asked_anew"), OTHERS.values(), ids=OTHERS)
def test_cached_failure_is_reused_only_if_filter_inputs_are_equal(other, asked_anew, monkeypatch):
    asked = session(FULL, score_single=False)
    evaluated = []

    def noted(*args, of=schedule_one.evaluate_filters, **more):
        evaluated.append(args[1].name)
        return of(*args, **more)

    monkeypatch.setattr(schedule_one, "evaluate_filters", noted)
    assert decide(asked, FIRST).outcome is Outcome.UNSCHEDULABLE
    result = decide(asked, other)
    assert evaluated == ["first"] + [other["metadata"]["name"]] * asked_anew
    assert result.pod.name == other["metadata"]["name"]
    assert decision_summary(result) == decision_summary(decide(session(FULL, reuse=False), other))


def test_removing_a_pod_invalidates_cached_failures():
    loaded = session(FULL, score_single=False)
    decide(loaded, FIRST)
    loaded.cluster.remove(loaded.find("default", "high1").id)
    assert decide(loaded, OTHERS["other labels"][0]).selected_node == "n1"
