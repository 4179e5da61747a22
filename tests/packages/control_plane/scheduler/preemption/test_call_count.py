"""Preemption is vectorized: more nodes mean longer columns, not more Python calls."""

import sys

import pytest

from tests.support.builders import enter, node, pod, session


def full(names):
    """Yield three kinds of nodes: candidates, nodes without victims, and nodes too full even without victims."""
    for i, name in enumerate(names):
        yield node(name)
        fixed = ("1", "4", "3")[i % 3]
        yield pod(f"fixed-{i:04d}", name, cpu=fixed, priority=100)
        if i % 3 != 1:
            for j in range(5):
                start = f"2026-01-0{j + 1}T00:00:00Z"
                yield pod(f"low-{i:04d}-{j}", name, cpu="200m", priority=j, start=start, labels={"app": "a"})


BUDGET = {
    "apiVersion": "policy/v1",
    "kind": "PodDisruptionBudget",
    "metadata": {"name": "b", "namespace": "default"},
    "spec": {"selector": {"matchLabels": {"app": "a"}}},
    "status": {"disruptionsAllowed": 2},
}


def calls_for(nodes):
    """Return the number of Python calls for one decision, and the number of candidates."""
    names = [f"n{i:04d}" for i in range(nodes)]
    loaded = session(full(names), BUDGET)
    record = enter(loaded, pod("vip", cpu="2500m", priority=50))
    loaded.scheduler.decide(record, loaded.cluster)
    count = 0

    def tracing(frame, event, argument):
        nonlocal count
        count += event == "call"

    sys.setprofile(tracing)
    try:
        decision = loaded.scheduler.decide(record, loaded.cluster)
    finally:
        sys.setprofile(None)
    assert decision.preemption is not None
    return count, len(decision.preemption.candidates), len(decision.preemption.failed)


@pytest.mark.parametrize("more", [2, 5])
def test_python_call_count_does_not_grow_with_node_count(more):
    few = calls_for(60)
    many = calls_for(60 * more)
    assert few[1:] == (20, 40)
    assert many[1:] == (20 * more, 40 * more)
    assert many[0] == few[0]
