import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from tests.support.whatif import controlled, node, nodes_of, owned_replica_set, placements, pod, replica, run, workload


def test_existing_pending_pods_are_scheduled_if_they_fit():
    result = run([node("n1"), pod("a", "n1", cpu="3"), pod("b", cpu="1"), pod("c", cpu="1")])

    assert placements(result) == {"b": "n1", "c": None}
    (left,) = result.pending
    assert left.outcome is Outcome.UNSCHEDULABLE
    assert left.message.startswith("0/1 nodes are available: 1 Insufficient cpu.")
    assert [task.origin for task in result.tasks] == [PodOrigin.PENDING, PodOrigin.PENDING]


def test_pods_are_scheduled_by_priority_then_arrival_order():
    cluster = [node("n1", cpu="2"), pod("a", cpu="1"), pod("b", cpu="1"), pod("z", cpu="1", priority=5)]

    assert placements(run(cluster)) == {"a": "n1", "b": None, "z": "n1"}


def test_unschedulable_pod_releases_its_nominated_node():
    cluster = [
        node("n1", cpu="4"),
        pod("p0", cpu="6", priority=10, nominated="n1"),
        pod("p1", cpu="1", priority=10),
    ]

    assert placements(run(cluster)) == {"p0": None, "p1": "n1"}


def test_clearing_a_nomination_retries_pods_that_it_blocked():
    cluster = [
        node("n1", cpu="4"),
        pod("p0", cpu="1", priority=10),
        pod("p1", cpu="6", priority=10, nominated="n1"),
    ]
    result = run(cluster)

    assert placements(result) == {"p0": "n1", "p1": None}


def test_each_failed_equivalent_pod_advances_the_node_search_start():
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    large = [pod(name, cpu="9", affinity={"nodeAffinity": required}) for name in ("a1", "a2")]
    result = run([*(node(f"n{i}") for i in range(1, 5)), *large, pod("z", cpu="1")])

    assert placements(result) == {"a1": None, "a2": None, "z": "n3"}


def test_reapplied_workload_replaces_its_pods_unless_rollout_is_add():
    old = workload("Deployment", "web", 2, cpu="2")
    cluster = [
        node("n1", cpu="4"),
        old,
        owned_replica_set("web-abc", old),
        *(replica(f"web-abc-{i}", "n1", cpu="2") for i in range(2)),
    ]
    release = [workload("Deployment", "web", 2, cpu="2")]

    assert nodes_of(run(cluster, manifests=release), "Deployment/web") == ["n1", "n1"]
    kept = run(cluster, manifests=release, rollout=RolloutMode.ADD)
    assert nodes_of(kept, "Deployment/web") == [None, None]


def test_preempted_replica_is_recreated_on_another_node():
    cluster = [
        node("n1", cpu="2", labels={"disk": "ssd"}),
        node("n2", cpu="2"),
        replica("low", "n1", cpu="2", priority=1),
        pod("high", cpu="2", priority=10, nodeSelector={"disk": "ssd"}),
    ]
    result = run(cluster)

    assert placements(result) == {"high": "n1", "low": "n2"}
    (eviction,) = result.evictions
    assert (eviction.victim, eviction.preemptor, eviction.node) == ("default/low", "default/high", "n1")
    assert eviction.successor is not None
    assert eviction.successor.origin is PodOrigin.PREEMPTED


def test_preempted_bare_pod_is_not_recreated():
    cluster = [
        node("n1", cpu="2"),
        pod("low", "n1", cpu="2", priority=1),
        pod("high", cpu="2", priority=10),
    ]
    result = run(cluster)

    assert placements(result) == {"high": "n1"}
    assert result.evictions[0].successor is None


def test_no_pod_is_evicted_if_preemption_is_disabled():
    cluster = [
        node("n1", cpu="2"),
        replica("low", "n1", cpu="2", priority=1),
        pod("high", cpu="2", priority=10),
    ]
    result = run(cluster, preemption=False)

    assert placements(result) == {"high": None}
    assert not result.evictions


@pytest.mark.parametrize(("single_pass", "node_of_first"), [(True, None), (False, "n1")])
def test_pending_pod_is_retried_after_a_placement_unless_single_pass(single_pass, node_of_first):
    affinity = {
        "podAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "db"}}}
            ]
        }
    }
    cluster = [node("n1"), pod("a", affinity=affinity), pod("b", labels={"app": "db"})]

    result = run(cluster, single_pass=single_pass)
    assert placements(result) == {"a": node_of_first, "b": "n1"}


def test_pod_rejected_by_admission_has_the_invalid_outcome():
    result = run([node("n1")], manifests=[pod("a", priorityClassName="unknown")])

    (task,) = result.tasks
    assert task.outcome is Outcome.INVALID
    assert "no PriorityClass with name unknown was found" in task.message


def test_terminating_pods_are_not_scheduled():
    assert not run([node("n1"), pod("a", terminating=True)]).tasks


def test_priority_class_in_the_release_applies_to_its_pods():
    release = [
        {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": "gold"},
            "value": 7,
        },
        pod("a", priorityClassName="gold"),
    ]
    result = run([node("n1")], manifests=release)

    assert result.tasks[0].record is not None
    assert result.tasks[0].record.priority == 7


def test_daemon_set_in_a_release_reaches_every_node():
    result = run([node("n1"), node("n2", cordoned=True)], manifests=[workload("DaemonSet", "agent")])

    assert nodes_of(result, "DaemonSet/agent") == ["n1", "n2"]


def test_stateful_set_claims_are_provisioned():
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {
            "name": "fast",
            "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
        },
        "provisioner": "csi.example.com",
    }
    release = [workload("StatefulSet", "db", 2, volumeClaimTemplates=[claim])]

    waiting = {**storage_class, "volumeBindingMode": "WaitForFirstConsumer"}
    assert nodes_of(run([node("n1"), waiting], manifests=release), "StatefulSet/db") == ["n1", "n1"]
    immediate = run([node("n1"), storage_class], manifests=release)
    assert nodes_of(immediate, "StatefulSet/db") == ["n1", "n1"]
    assert any("Immediate" in note for note in immediate.notes)
    no_class = run([node("n1")], manifests=release)
    assert nodes_of(no_class, "StatefulSet/db") == [None, None]


def test_utilization_is_reported_before_and_after():
    result = run([node("n1", cpu="4"), pod("a", "n1", cpu="1")], manifests=[pod("b", cpu="2")])

    assert result.utilization_before.total()["cpu"].requested == 1000
    assert result.utilization_after.total()["cpu"].requested == 3000
    assert result.utilization_after.total()["cpu"].requested_fraction == 0.75
    assert result.utilization_after.requested_fractions("cpu") == {"n1": 0.75}


def test_applied_bare_pod_replaces_the_pod_with_the_same_name():
    result = run([node("n1", cpu="2"), pod("a", "n1", cpu="2")], manifests=[pod("a", cpu="2")])

    assert placements(result) == {"a": "n1"}


def test_victims_placed_earlier_in_the_run_are_requeued():
    # `high` has affinity to `db`, so it is scheduled in a second pass, after the low-priority pods.
    affinity = {
        "podAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "db"}}}
            ]
        }
    }
    cluster = [node("n1", cpu="4"), pod("db", cpu="1", labels={"app": "db"}, priority=5)]
    cluster += [replica(f"low-{i}", cpu="1", priority=-1) for i in range(3)]
    cluster += [pod("a-high", cpu="2", priority=5, affinity=affinity)]
    result = run(cluster)

    assert placements(result)["a-high"] == "n1"
    assert len(result.pending) == 2
    assert [e.successor in result.pending for e in result.evictions] == [True, True]
    assert len(result.tasks) == 5


def test_job_pods_are_attributed_to_their_job():
    result = run([node("n1")], manifests=[workload("Job", "once", parallelism=2, completions=2)])

    assert nodes_of(result, "Job/once") == ["n1", "n1"]


def test_pod_is_attributed_to_a_replica_set_missing_from_the_input():
    result = run([node("n1"), pod("x", owner=controlled("ReplicaSet", "api-1"))])

    assert str(result.tasks[0].workload) == "ReplicaSet/api-1"


@pytest.mark.parametrize("single_pass", [True, False])
def test_equivalent_pending_pods_are_diagnosed_only_once(single_pass):
    inspected = []
    cluster = [node("n1", cpu="4"), *(pod(f"big-{i}", cpu="3") for i in range(3)), pod("small", cpu="1")]
    result = run(cluster, single_pass=single_pass, inspect=lambda decision: inspected.append(decision) or "why")

    assert [task.inspected for task in result.pending] == ["why", "why"]
    assert len(inspected) == 1
