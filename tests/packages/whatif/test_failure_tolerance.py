"""Node failures after a simulation, and the cluster that remains."""

from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.observer import SilentObserver
from kschedctl.parallel import Workers
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.simulate import SimulationResult, settled_session
from tests.support.whatif import Data, controlled, fatal_losses, node, pod, replica, run, workload

ZONE = "topology.kubernetes.io/zone"


def lost_nodes(found: SimulationResult, at_once: int = 1) -> list[tuple[str, ...]]:
    session = settled_session(found)
    return [loss.failed for loss in fatal_losses(FailureUnit.NODES, session, at_once)]


def lost_zones(found: SimulationResult) -> list[tuple[str, ...]]:
    session = settled_session(found)
    return [loss.failed for loss in fatal_losses(FailureUnit.ZONES, session, 1)]


def test_node_failure_is_survived_only_if_its_pods_fit_elsewhere():
    cluster = [
        node("n1", cpu="4"),
        node("n2", cpu="2"),
        replica("a", "n1", cpu="2"),
        replica("b", "n2", cpu="1"),
    ]
    result = run(cluster)

    assert lost_nodes(result) == [("n1",)]


def test_half_full_cluster_survives_two_but_not_three_of_four_nodes():
    cluster = [node(f"n{i}", cpu="2") for i in range(4)]
    cluster += [replica(f"p{i}", f"n{i}", cpu="1") for i in range(4)]

    assert lost_nodes(run(cluster), 2) == []
    assert len(lost_nodes(run(cluster), 3)) == 4


def test_parallel_workers_find_the_same_failures():
    cluster = [node(f"n{i}", cpu="4" if i else "8") for i in range(5)]
    cluster += [replica(f"p{i}", f"n{i}", cpu="3" if i % 2 else "1") for i in range(5)]
    result = run(cluster)
    session = settled_session(result)

    def told(workers):
        losses = fatal_losses(FailureUnit.NODES, session, 3, workers=workers)
        return [(loss.failed, [task.name for task in loss.pending]) for loss in losses]

    alone = told(Workers(1))
    assert 0 < len(alone) < 10
    assert told(Workers(2)) == alone


def test_daemon_set_static_and_bare_pods_need_no_new_node():
    static = pod("static", "n1", cpu="4")
    static["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "x"}
    cluster = [
        node("n1"),
        node("n2"),
        static,
        pod("agent", "n1", owner=controlled("DaemonSet", "agent")),
        pod("bare", "n2", cpu="4"),
    ]

    assert lost_nodes(run(cluster)) == []


def test_failure_is_not_survived_if_a_preempted_pod_stays_pending():
    cluster = [
        node("n1", cpu="2"),
        node("n2", cpu="2"),
        replica("high", "n1", cpu="2", priority=10),
        replica("low", "n2", owner="low-abc", cpu="2", priority=1),
    ]

    assert lost_nodes(run(cluster)) == [("n1",), ("n2",)]


def test_failure_trials_leave_the_cluster_unchanged():
    result = run([node("n1"), node("n2"), replica("a", "n1", cpu="1")], manifests=[pod("new", cpu="1")])
    session = settled_session(result)
    before = session.cluster.usage.requested.copy()

    assert list(fatal_losses(FailureUnit.NODES, session, 1)) == []
    assert (session.cluster.usage.requested == before).all()
    assert session.cluster.nodes.count == 2


def test_nodes_without_a_zone_are_not_failed_as_a_zone():
    cluster = [
        node("n1", "a", cpu="2"),
        node("n2", cpu="2"),
        replica("p", "n2", cpu="2"),
        replica("q", "n1", cpu="1"),
    ]

    assert lost_zones(run(cluster)) == [("a",)]


def _storage_class(provisioner: str = "csi.example.com") -> Data:
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "fast"},
        "provisioner": provisioner,
        "volumeBindingMode": "WaitForFirstConsumer",
    }


CLAIM = {
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "fast"},
}


def _csi_node(name: str, keys: list[str]) -> Data:
    driver = {"name": "csi.example.com", "nodeID": name, "topologyKeys": keys}
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": name},
        "spec": {"drivers": [driver]},
    }


def test_provisioned_volume_pins_its_pod_to_the_original_zone():
    release = [workload("StatefulSet", "db", 1, volumeClaimTemplates=[CLAIM])]
    nodes = [node("n1", "a"), node("n2", "a"), node("n3", "b", cpu="500m")]
    result = run([*nodes, _storage_class()], manifests=release)

    assert lost_nodes(result) == []
    assert lost_zones(result) == [("a",)]
    settled = settled_session(result)
    (claim,) = settled.cluster.objects.all(PersistentVolumeClaim).values()
    volume = settled.cluster.objects.find(PersistentVolume, claim.spec.volume_name)
    assert volume is not None
    assert volume.spec.claim_ref is not None
    assert volume.spec.claim_ref.name == "data-db-0"


def test_provisioned_volume_topology_follows_csi_node_topology_keys():
    release = [workload("StatefulSet", "db", 1, volumeClaimTemplates=[CLAIM])]
    nodes = [node("n1", "a"), node("n2", "b", cpu="1")]
    host = [_csi_node(name, ["kubernetes.io/hostname"]) for name in ("n1", "n2")]
    anywhere = [_csi_node(name, []) for name in ("n1", "n2")]

    assert lost_nodes(run([*nodes, _storage_class(), *host], manifests=release)) == [("n1",)]
    assert lost_zones(run([*nodes, _storage_class(), *anywhere], manifests=release)) == []


def test_scheduled_pods_are_bound_in_the_final_cluster():
    result = run(
        [node("n1", cpu="2"), replica("old", "n1", cpu="1")],
        manifests=[pod("new", cpu="1"), pod("no", cpu="9")],
    )
    session = settled_session(result)

    running = {r.name: r.pod.node_name for r in session.cluster.pods.records}
    assert running == {"old": "n1", "new": "n1", "no": ""}
    assert [record.name for record in session.pending()] == ["no"]
    assert [t.origin for t in result.tasks] == [PodOrigin.NEW, PodOrigin.NEW]
    assert all(isinstance(r.pod.source, Pod) for r in session.cluster.pods.records)


def test_repeated_failure_trials_do_not_accumulate_state(monkeypatch):
    monkeypatch.setattr(SpareNodes, "covers_failure", lambda *_: False)
    count = 6
    cluster = [node(f"n{i}", cpu="2") for i in range(count)]
    cluster += [replica(f"p{i}", f"n{i}", cpu="1") for i in range(count)]
    result = run(cluster)
    session = settled_session(result)

    assert list(fatal_losses(FailureUnit.NODES, session, 3)) == []
    assert session.added_pods == []
    kept = [seen for seen in range(session.cluster.changes.end) if session.cluster.changes.since(seen)]
    assert len(kept) <= 2 * 64 < session.cluster.changes.end


def test_progress_is_reported_during_failure_trials():
    reported = []

    class Told(SilentObserver):
        def progress(self, what: str, done: int, total: int | None) -> None:
            reported.append((what, done, total))

    result = run([node(f"n{i}") for i in range(40)])
    assert list(fatal_losses(FailureUnit.NODES, settled_session(result), 1, Told())) == []
    assert reported == [("node losses", done_count, 40) for done_count in range(40)]
