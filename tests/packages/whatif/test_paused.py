"""Paused Deployments are scaled but not rolled out."""

from typing import Any

import pytest

from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.changes.changes import Patch, Scale
from kschedctl.whatif.simulate import SimulationResult
from tests.support.whatif import Data, node, owned_replica_set, remaining_old_pods, replica, run, workload

NODES = [node("n1", cpu="20")]
LABELS = {"app": "web", "pod-template-hash": "abc"}
PODS = [replica(f"web-abc-{i}", "n1", cpu="1", labels=LABELS) for i in range(2)]


def web(replicas: int, cpu: str, **spec: Any) -> Data:
    return workload("Deployment", "web", replicas, cpu=cpu, **spec)


def cluster(*, replica_set: bool = True, paused: bool = False, changed: bool = False) -> list[Data]:
    """Build two 1-CPU pods. With `changed`, the template was raised to 3 CPUs while the Deployment was paused."""
    more = {"paused": True} if paused else {}
    sets = [owned_replica_set("web-abc", web(2, "1"))] if replica_set else []
    return [*NODES, web(2, "3" if changed else "1", **more), *sets, *PODS]


def sizes(found: SimulationResult) -> list[str]:
    """Return the CPU requests of the newly scheduled pods."""
    return [str(t.pod.spec.containers[0].resources.requests["cpu"]) for t in found.tasks if t.placed]


@pytest.mark.parametrize("rollout", RolloutMode)
@pytest.mark.parametrize("replica_set", [True, False])
@pytest.mark.parametrize(("replicas", "made", "kept"), [(2, [], 2), (3, ["1"], 2), (1, [], 1)])
def test_applying_a_paused_deployment_changes_only_its_replica_count(rollout, replica_set, replicas, made, kept):
    result = run(cluster(replica_set=replica_set), manifests=[web(replicas, "3", paused=True)], rollout=rollout)

    assert sizes(result) == made
    assert len(remaining_old_pods(result)) == kept
    assert result.rollouts == []
    assert result.notes == ["Deployment/web: no rollout, as it is paused"]


def test_paused_deployment_scales_with_its_running_template():
    result = run(cluster(paused=True, changed=True), Scale("deployment/web", 3))

    assert sizes(result) == ["1"]


@pytest.mark.parametrize("rollout", [RolloutMode.ROLLING, RolloutMode.RECREATE])
def test_resumed_deployment_is_rolled_out(rollout):
    resume = Patch({"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"paused": None}}, rollout)
    result = run(cluster(paused=True, changed=True), resume)

    assert sizes(result) == ["3", "3"]
    assert remaining_old_pods(result) == []


@pytest.mark.parametrize("rollout", RolloutMode)
def test_new_paused_deployment_has_no_pods(rollout):
    result = run(NODES, manifests=[web(2, "1", paused=True)], rollout=rollout)

    assert result.tasks == []
    assert result.notes == ["Deployment/web: no pods before its first rollout, as it is paused"]
