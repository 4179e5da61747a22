"""A decision's details depend on the cluster state at that time. Reading them after a change is an error."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.cycle.schedule_one import with_every_failure
from kschedctl.errors import StaleDecisionError
from tests.support.builders import enter, node, pod, session

READS: dict[str, Callable[[Decision], object]] = {
    "status": lambda decision: decision.row_status(0),
    "failures": lambda decision: decision.row_failures(0),
    "details": lambda decision: decision.row_details(0),
    "background": lambda decision: decision.plugin_tables(),
    "advice": lambda decision: decision.advice(),
    "every failure": lambda decision: with_every_failure(decision).row_failures(0),
}


@pytest.mark.parametrize("read", READS.values(), ids=READS.keys())
def test_reading_a_decision_after_a_cluster_change_raises_until_undone(
    read: Callable[[Decision], object],
) -> None:
    loaded = session([node("n1", cpu="1"), node("n2", cpu="1")], [pod("runs", "n1", cpu="1")])
    cluster = loaded.cluster
    decision = loaded.scheduler.decide(enter(loaded, pod("large", cpu="8")), cluster)
    before = repr(read(decision))

    mark = cluster.mark()
    cluster.remove(0)
    with pytest.raises(StaleDecisionError, match="the cluster has changed since the decision for default/large"):
        read(decision)
    cluster.undo_to(mark)

    assert repr(read(decision)) == before


def test_evaluating_another_pod_does_not_make_a_decision_stale() -> None:
    loaded = session([node("n1", cpu="1")], [])
    first = loaded.scheduler.decide(enter(loaded, pod("large", cpu="8")), loaded.cluster)
    loaded.scheduler.decide(enter(loaded, pod("other", cpu="9")), loaded.cluster)
    assert str(first.row_status(0)) != "None"
