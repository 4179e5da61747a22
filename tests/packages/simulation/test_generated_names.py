"""A pod that a rollout has planned gets a name of its own, whatever was created meanwhile."""

import pytest

from kschedctl.control_plane.workloads.daemon_set import expand_daemon_set, pinned_node
from kschedctl.objects.apps import DaemonSet
from kschedctl.simulation.state.api_state import ApiState, ShutdownMode
from kschedctl.simulation.store import pod_key
from tests.support import manifests as m
from tests.support.cases import parsed
from tests.support.running_workloads import running


@pytest.mark.parametrize("is_waiting", [False, True])
def test_pod_of_a_new_node_does_not_block_a_rollout(is_waiting):
    agent = m.workload("DaemonSet", "agent", m.pod_spec(10))
    api_state = ApiState(parsed(m.node("a1"), m.node("b1"), agent, running(agent, "agent-old", m.pod_spec(10))))
    (old_pod,) = api_state.pods
    (daemon_set,) = api_state.all(DaemonSet)
    planned, added = (expand_daemon_set(daemon_set, [node]).pods[0] for node in api_state.nodes)
    assert planned.name == added.name

    api_state.delete_pod(old_pod, ShutdownMode.GRACEFUL)
    for pod in (planned, added) if is_waiting else (added, planned):
        api_state.create_pod(pod, after=pod_key(old_pod) if pod is planned else None)
    api_state.delete_pod(old_pod)

    assert sorted(map(pinned_node, api_state.pods)) == ["a1", "b1"]
    assert not any(pod.blocked for pod in api_state.tracked_pods)
