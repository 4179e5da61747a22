"""Topology spread constraints that are violated at the end of a rolling update."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.simulation.controllers.rollout import RolloutResult
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.whatif.rollout_spread import spreads_after_rollout
from tests.support.builders import HOST, enter, node, pod, session

_KEY = WorkloadKey("Deployment", "default", "web")
_SPREAD = {
    "maxSkew": 1,
    "topologyKey": HOST,
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app": "web"}},
}


@pytest.mark.parametrize(
    ("places", "stuck", "counts"),
    [
        pytest.param("00012", "", (3, 1, 1), id="uneven"),
        pytest.param("00112", "", None, id="even enough"),
        pytest.param("00012", "why", None, id="not done"),
    ],
)
def test_max_skew_violation_is_reported_only_after_a_finished_rollout(places, stuck, counts):
    loaded = session([node(f"n{i}") for i in range(3)])
    tasks = []
    for i, at in enumerate(places):
        data = pod(f"web-{i}", labels={"app": "web"}, topologySpreadConstraints=[_SPREAD])
        record = enter(loaded, data)
        loaded.cluster.assume(record.id, int(at))
        task = TrackedPod(record.pod.source, record, _KEY, PodOrigin.NEW)
        task.node = f"n{at}"
        tasks.append(task)
    rollouts = [RolloutResult(_KEY, 1, 5, 0, stuck)]
    result = [spread for spread in spreads_after_rollout(loaded, tasks, rollouts) if spread.is_violated]
    assert [item.domain_counts for item in result] == ([] if counts is None else [counts])
    ends = [(item.is_violated, item.is_per_revision) for item in spreads_after_rollout(loaded, tasks, rollouts)]
    assert ends == ([] if stuck else [(counts is not None, False)])
