import gc
from collections.abc import Callable

import pytest

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.whatif.capacity.fill_cluster import CapacityCounter, FillRequest
from kschedctl.whatif.changes.replicas import ReplicaSource
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support.whatif import CONFIGURATION, node, objects, replica, workload

OPTIONS = SchedulingOptions()
CLUSTER = [
    node("n1"),
    node("n2"),
    workload("ReplicaSet", "web-abc", 3),
    *(replica(f"web-{i}", "n1", labels={"app": "web"}, cpu="100m") for i in range(3)),
]
LIMITS = {
    "apiVersion": "v1",
    "kind": "LimitRange",
    "metadata": {"name": "limits", "namespace": "default"},
    "spec": {"limits": [{"type": "Container", "default": {"cpu": "1"}}]},
}


def alive(kind: type) -> int:
    gc.collect()
    return sum(isinstance(item, kind) for item in gc.get_objects())


def draining(session: Session) -> None:
    drain(session, OPTIONS, ["n1"])


def releasing(session: Session) -> None:
    simulate(session, OPTIONS, SimulationSpec(objects(workload("Deployment", "api", 3))))


def other_admission(session: Session) -> None:
    simulate(session, OPTIONS, SimulationSpec(objects(LIMITS, workload("Deployment", "api", 3))))


def counting(session: Session) -> None:
    (obj,) = objects(workload("Deployment", "api", 3))
    CapacityCounter(session, OPTIONS).count_capacity(FillRequest([ReplicaSource(obj, 1, False)], max_sets=20))


@pytest.mark.parametrize("ask", [draining, releasing, other_admission, counting])
def test_repeated_simulations_do_not_leak_pod_objects(ask: Callable[[Session], None]):
    session = Session(objects(CLUSTER), CONFIGURATION)
    ask(session)
    before = alive(AdmittedPod), alive(PodClass)
    for _ in range(3):
        ask(session)
    assert (alive(AdmittedPod), alive(PodClass)) == before


def test_derived_session_shares_unchanged_pod_objects():
    session = Session(objects(CLUSTER), CONFIGURATION)
    twin = session.with_objects([*session.objects, *objects(replica("web-9", "n2"))], OPTIONS)
    mine, theirs = ({r.name: r.pod for r in item.cluster.pods.records} for item in (session, twin))
    assert theirs.keys() - mine.keys() == {"web-9"}
    assert all(theirs[name] is pod for name, pod in mine.items())
