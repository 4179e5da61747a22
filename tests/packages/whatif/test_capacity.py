"""Checks capacity against one-by-one scheduling and against precomputed numbers."""

import random
from collections import Counter
from collections.abc import Sequence

import pytest

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.control_plane.workloads import Workload
from kschedctl.errors import UsageError
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.bulk import fill_cluster, node_copies
from kschedctl.simulation.session import Session
from kschedctl.whatif.capacity.fill_cluster import CapacityCounter, CapacityResult, FillRequest
from kschedctl.whatif.capacity.headroom import parse_headroom
from kschedctl.whatif.changes.changes import AddNode, DrainNodes, RemoveNode
from kschedctl.whatif.changes.replicas import ReplicaSource
from tests.support.builders import profile
from tests.support.call_limit import max_calls
from tests.support.whatif import CONFIGURATION, Data, controlled, node, objects, pod, replica, workload

ZONE = "topology.kubernetes.io/zone"
HOST = "kubernetes.io/hostname"
OPTIONS = SchedulingOptions()


def replica_source(data: Data, share: int = 1) -> ReplicaSource:
    (source,) = objects(data)
    assert isinstance(source, Pod | Workload)
    return ReplicaSource(source, share)


def capacity(
    cluster: Sequence[Data], *asks: ReplicaSource, options=OPTIONS, configuration=CONFIGURATION, **more
) -> CapacityResult:
    return CapacityCounter(Session(objects(cluster), configuration), options).count_capacity(FillRequest(asks, **more))


def counts(found: CapacityResult) -> dict[str, list[int]]:
    return dict(sorted(found.fill_result.by_node.items()))


def random_cluster(choose: random.Random) -> list[Data]:
    nodes = [
        node(
            f"n{i}",
            choose.choice(["", "a", "b", "c"]),
            cpu=str(choose.randint(1, 6)),
            memory=f"{choose.randint(1, 8)}Gi",
            pods=str(choose.randint(2, 12)),
            labels={"disk": choose.choice(["ssd", "hdd"])},
            taints=choose.choice([[], [], ["dedicated=gpu:NoSchedule"], ["old=:PreferNoSchedule"]]),
            cordoned=choose.random() < 0.1,
        )
        for i in range(choose.randint(1, 8))
    ]
    pods = [
        pod(
            f"p{i}",
            choose.choice(nodes)["metadata"]["name"],
            labels={"app": choose.choice(["web", "db"])},
            cpu=f"{choose.randint(0, 10) * 100}m",
            memory=f"{choose.randint(0, 10) * 100}Mi",
        )
        for i in range(choose.randint(0, 12))
    ]
    return [*nodes, *pods]


def random_pod(choose: random.Random, name: str = "more") -> Data:
    mine = {"matchLabels": {"app": "web"}}
    spec: Data = {}
    if choose.random() < 0.3:
        spec["topologySpreadConstraints"] = [
            {
                "maxSkew": choose.randint(1, 3),
                "topologyKey": choose.choice([ZONE, HOST]),
                "whenUnsatisfiable": choose.choice(["DoNotSchedule", "ScheduleAnyway"]),
                "labelSelector": mine,
            }
        ]
    if choose.random() < 0.3:
        kind = choose.choice(["required", "preferred"])
        term: Data = {"topologyKey": choose.choice([ZONE, HOST]), "labelSelector": mine}
        terms = [term if kind == "required" else {"weight": 5, "podAffinityTerm": term}]
        spec["affinity"] = {
            choose.choice(["podAffinity", "podAntiAffinity"]): {f"{kind}DuringSchedulingIgnoredDuringExecution": terms}
        }
    if choose.random() < 0.3:
        spec["tolerations"] = [{"operator": "Exists"}]
    if choose.random() < 0.3:
        spec["nodeSelector"] = {"disk": "ssd"}
    data = pod(
        name,
        labels={"app": "web"},
        cpu=f"{choose.randint(0, 15) * 100}m",
        memory=f"{choose.randint(0, 15) * 100}Mi",
        **spec,
    )
    if choose.random() < 0.2:
        data["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 8080}]
    return data


def brute_force(cluster: Sequence[Data], asked: Data) -> Counter[str]:
    """Schedule copies one at a time, each with a full scheduling cycle, until none fits."""
    options = SchedulingOptions(preemption=False, reuse=False)
    session = Session(objects(cluster), CONFIGURATION, options)
    placed: Counter[str] = Counter()
    while True:
        (candidate,) = objects({**asked, "metadata": {**asked["metadata"], "name": f"m{placed.total()}"}})
        assert isinstance(candidate, Pod)
        record = session.add_candidate(candidate)
        assert not isinstance(record, AdmissionRejection)
        decision = session.scheduler.decide(record, session.cluster)
        if decision.outcome is not Outcome.SCHEDULED or place_pod(decision) is not None:
            return placed
        assert decision.selected_node is not None
        placed[decision.selected_node] += 1


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(100))
def test_capacity_matches_scheduling_pods_one_by_one(seed):
    choose = random.Random(seed)
    cluster = random_cluster(choose)
    asked = random_pod(choose)

    result = capacity(cluster, replica_source(asked))
    expected = brute_force(cluster, asked)
    assert {name: count for name, (count,) in result.fill_result.by_node.items()} == dict(expected)
    assert result.fill_result.sets == expected.total()
    assert result.fill_result.blocking_supply == 0


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(60))
def test_bulk_filling_matches_filling_one_set_at_a_time(seed, monkeypatch):
    """Some nodes fit hundreds of pods. Once the others are full, few pods are scheduled individually."""
    choose = random.Random(f"sets {seed}")
    monkeypatch.setattr(fill_cluster, "_BULK_STREAK", choose.choice([1, 2, 5]))
    monkeypatch.setattr(node_copies, "MAX_HYPOTHETICAL_ROWS", choose.choice([3, 16, 4096]))
    huge = [huge_node(choose, name) for name in choose.choice([["big"], ["big"], ["big", "bigger"]])]
    cluster = [*random_cluster(choose), *huge]
    cluster += [pod(f"q{i}", "big", labels={"app": "web"}, **repelling(choose)) for i in range(2)]
    kinds = [
        replica_source(random_pod(choose, f"kind{i}"), choose.choice([1, 1, 2, 3]))
        for i in range(choose.choice([1, 2, 3]))
    ]
    limit = choose.choice([40, 200, 1_000])
    options = SchedulingOptions(
        tie_break=choose.choice([TieBreak.UPSTREAM, *TieBreak]),
        sampling=choose.choice([Sampling.OFF, *Sampling]),
    )

    at_once = capacity(cluster, *kinds, options=options, max_sets=limit)
    with monkeypatch.context() as patch:
        patch.setattr(fill_cluster, "count_sets_that_fit", lambda *_: 0)
        patch.setattr(fill_cluster, "max_copies_per_node", lambda *_: None)
        one_by_one = capacity(cluster, *kinds, options=options, max_sets=limit)

    assert at_once.fill_result == one_by_one.fill_result
    result = at_once.session.cluster
    expected = one_by_one.session.cluster
    assert result.usage.requested.tolist() == expected.usage.requested.tolist()
    assert result.usage.non_zero.tolist() == expected.usage.non_zero.tolist()
    assert [len(pods) for pods in result.usage.pods] == result.usage.pod_count.tolist()
    assert result.next_start == expected.next_start
    if len(kinds) > 1:  # with a single pod class, pods are added node by node
        assert named_places(result) == named_places(expected)


def named_places(cluster: ClusterState) -> list[tuple[str, int, int, int]]:
    """Return each pod with its node, its position on that node, and its class."""
    table = cluster.pods
    columns = (table.node.tolist(), table.place.tolist(), table.pod_class.tolist())
    return [(r.full_name, *values) for r, *values in zip(table.records, *columns, strict=True)]


def huge_node(choose: random.Random, name: str) -> Data:
    """Build a node that fits hundreds of pods and may share a zone with others."""
    amounts = {
        "cpu": choose.choice(["60", "500", "8Ei"]),
        "memory": choose.choice(["1Ti", "1Ei"]),
        "pods": choose.choice(["90", "700", "8Ei"]),
    }
    return node(name, choose.choice(["", "a", "d"]), **amounts, labels={"disk": "ssd"})


def repelling(choose: random.Random) -> Data:
    """Randomly return an anti-affinity whose topology key some nodes may lack."""
    if choose.random() < 0.5:
        return {}
    term = {"topologyKey": choose.choice(["rack", ZONE]), "labelSelector": {}}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


REPELS = {"topologyKey": "disk", "labelSelector": {}}
REPELLING = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [REPELS]}}


@pytest.mark.slow
@pytest.mark.parametrize("kinds", [1, 2, 3])
@pytest.mark.parametrize(
    ("cluster", "most"),
    [
        pytest.param(
            [node("n1", pods="8Ei"), node("n2", taints=["old=:NoSchedule"]), pod("p", "n1", affinity=REPELLING)],
            {"n1": 100_000},
            id="one, with a pod that repels others elsewhere",
        ),
        pytest.param(
            [node("n1", pods="8Ei"), node("n2", pods="8Ei")], {"n1": 99_960, "n2": 40}, id="several, full at last"
        ),
        pytest.param(
            [node("n1", cpu="8Ei", memory="8Ei", pods="8Ei"), node("n2", cpu="8Ei", memory="4Ei", pods="8Ei")],
            {"n1": 100_000},
            id="several, one of them always better",
        ),
    ],
)  # fmt: skip
def test_huge_nodes_are_filled_without_a_decision_per_pod(kinds, cluster, most, monkeypatch):
    decisions = Counter[str]()
    decide = Scheduler.decide

    def counted(scheduler: Scheduler, pod: PodRecord, state: ClusterState, **options) -> Decision:
        decisions[pod.name] += 1
        return decide(scheduler, pod, state, **options)

    monkeypatch.setattr(Scheduler, "decide", counted)
    result = capacity(cluster, *(replica_source(pod(f"kind{i}")) for i in range(kinds)), max_sets=100_000)
    assert result.fill_result.sets == 100_000
    if kinds == 1:
        assert counts(result) == {name: [count] for name, count in most.items()}
    assert decisions.total() < 2_000


def test_capacity_per_node_is_limited_by_cpu_memory_or_pod_count():
    cluster = [
        node("n1", cpu="4"),
        node("n2", cpu="10", memory="3Gi"),
        node("n3", pods="2"),
        pod("x", "n3"),
        pod("p", "n1", cpu="1500m"),
    ]
    result = capacity(cluster, replica_source(pod("more", cpu="1", memory="1Gi")))

    assert counts(result) == {"n1": [2], "n2": [3], "n3": [1]}
    assert result.fill_result.outcome is Outcome.UNSCHEDULABLE
    assert (
        result.utilization_after.total()["cpu"].requested - result.utilization_before.total()["cpu"].requested == 6000
    )


def test_counting_stops_at_the_limit():
    result = capacity([node("n1", cpu="100")], replica_source(pod("more", cpu="1")), max_sets=7)

    assert result.fill_result.sets == 7
    assert result.fill_result.blocking_supply is None


@pytest.mark.parametrize(
    ("past_room", "share", "sets"),
    [
        pytest.param(False, 1, 7, id="one more than all nodes take"),
        pytest.param(False, 4, 2, id="one set more than all nodes take"),
        pytest.param(True, 1, 50, id="up to a target"),
    ],
)
def test_counting_stops_at_node_pod_limits_if_the_fit_filter_is_off(past_room, share, sets):
    config = profile(plugins={"filter": {"disabled": [{"name": "NodeResourcesFit"}]}})
    result = capacity(
        [node("n1", pods="4"), node("n2", pods="2"), node("n3", pods="-1")],
        replica_source(pod("more"), share),
        configuration=load_configuration(config, DEFAULT, feature_gates(DEFAULT), IN_TREE),
        past_room=past_room,
        max_sets=50,
    )
    assert (result.fill_result.sets, result.max_sets) == (sets, sets)
    assert result.fill_result.blocking_supply is None


@pytest.mark.parametrize("pods", ["1", "110", "8Ei"])
def test_pod_limit_cutoff_does_not_change_the_count_with_the_fit_filter(pods):
    cluster = [node("n1", cpu="3", pods=pods), node("n2", cpu="2", pods=pods)]
    (first, second) = (
        capacity(cluster, replica_source(pod("more", cpu="1")), past_room=past_room) for past_room in (False, True)
    )
    assert first.fill_result.sets == second.fill_result.sets
    assert first.fill_result.blocking_supply == second.fill_result.blocking_supply == 0


def test_only_complete_sets_of_pods_are_counted():
    cluster = [node("n1", cpu="10")]
    result = capacity(cluster, replica_source(pod("a", cpu="1"), 3), replica_source(pod("b", cpu="2")))

    assert result.fill_result.sets == 2
    assert counts(result) == {"n1": [6, 2]}
    assert result.fill_result.blocking_supply == 0
    assert result.utilization_after.total()["cpu"].requested == 10_000


def test_pod_that_blocks_the_next_set_is_identified():
    cluster = [node("n1", cpu="4"), node("n2", cpu="4", labels={"disk": "ssd"})]
    result = capacity(
        cluster, replica_source(pod("a", cpu="1")), replica_source(pod("b", cpu="3", nodeSelector={"disk": "ssd"}))
    )

    assert result.fill_result.sets == 1
    assert result.fill_result.blocking_supply == 1


@pytest.mark.parametrize(
    ("headroom", "fits"),
    [
        ("cpu=0%", 10),
        ("cpu=10%", 9),
        ("cpu=15%", 8),
        ("cpu=2500m", 7),
        ("cpu=100%", 0),
        ("example.com/x=5", 10),
    ],
)
def test_headroom_reduces_the_pod_count(headroom, fits):
    result = capacity([node("n1", cpu="10")], replica_source(pod("m", cpu="1")), headroom=[parse_headroom(headroom)])

    assert result.fill_result.sets == fits


@pytest.mark.parametrize("text", ["cpu", "cpu=", "cpu=100.5%", "cpu=110%", "cpu=ten", "=10%"])
def test_invalid_headroom_is_a_usage_error(text):
    with pytest.raises(UsageError, match="invalid headroom"):
        parse_headroom(text)


def test_pending_pods_use_capacity_first():
    cluster = [node("n1", cpu="4"), pod("waits", cpu="3"), pod("too-large", cpu="5")]

    assert capacity(cluster, replica_source(pod("m", cpu="1"))).fill_result.sets == 1


@pytest.mark.parametrize("kind", ["Deployment", "ReplicaSet", "StatefulSet", "Job"])
def test_capacity_counts_additional_replicas_of_each_workload_kind(kind):
    cluster = [node("n1", cpu="5"), workload(kind, "w", 1), pod("w-0", "n1", cpu="1")]

    assert capacity(cluster, replica_source(workload(kind, "w", 1))).fill_result.sets == 4


@pytest.mark.parametrize(
    ("changes", "sets", "daemons"),
    [
        pytest.param([], 6, (2, 2), id="on the nodes that are there"),
        pytest.param([AddNode(2, like="n1")], 12, (4, 4), id="and on those that are added"),
    ],
)
def test_new_daemon_set_is_placed_before_counting(changes, sets, daemons):
    agent = objects(workload("DaemonSet", "agent", cpu="1"))
    cluster = [node("n1", cpu="4"), node("n2", cpu="4")]
    result = capacity(cluster, replica_source(workload("Deployment", "w", 1)), other_objects=agent, changes=changes)

    assert result.fill_result.sets == sets
    assert list(result.daemon_set_pod_counts.values()) == [daemons]


def test_existing_daemon_set_pods_are_not_counted_twice():
    agent = workload("DaemonSet", "agent", cpu="1")
    running = pod("agent-x", "n1", cpu="1", owner=controlled("DaemonSet", "agent"))
    cluster = [node("n1", cpu="4"), agent, running]

    assert (
        capacity(
            cluster, replica_source(workload("Deployment", "w", 1)), other_objects=objects(agent)
        ).fill_result.sets
        == 3
    )


def test_capacity_of_a_daemon_set_is_a_usage_error():
    with pytest.raises(UsageError, match="runs one pod per node"):
        capacity([node("n1")], replica_source(workload("DaemonSet", "agent")))


def test_stateful_set_capacity_is_limited_by_available_pvs():
    zone = {"key": ZONE, "operator": "In", "values": ["a"]}
    volumes = [
        {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": f"pv{i}"},
            "status": {"phase": "Available"},
            "spec": {
                "capacity": {"storage": "1Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "local",
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [zone]}]}},
            },
        }
        for i in range(3)
    ]
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "local"},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    claim = {
        "metadata": {"name": "data"},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "local",
            "resources": {"requests": {"storage": "1Gi"}},
        },
    }
    asked = replica_source(workload("StatefulSet", "db", 1, cpu="100m", volumeClaimTemplates=[claim]))
    result = capacity([node("n1", "a"), node("n2", "b"), storage_class, *volumes], asked)

    assert counts(result) == {"n1": [3]}


def test_capacity_counts_150_replicas_that_each_need_a_pvc():
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "fast"},
        "provisioner": "csi.example.com",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "fast"},
    }
    asked = replica_source(workload("StatefulSet", "db", 1, cpu="1m", volumeClaimTemplates=[claim]))
    result = capacity([node("n1", pods="150"), storage_class], asked)

    assert result.fill_result.sets == 150


def test_nodes_needed_for_a_target_account_for_daemon_set_pods():
    cluster = [
        node("n1", cpu="4"),
        replica("p", "n1", cpu="2"),
        pod("agent", "n1", cpu="1", owner=controlled("DaemonSet", "agent")),
    ]
    estate = CapacityCounter(Session(objects(cluster), CONFIGURATION), OPTIONS)
    question = FillRequest([replica_source(pod("m", cpu="1"))])

    assert estate.count_capacity(question).fill_result.sets == 1
    # A copy of n1 fits 3 pods: it gets the DaemonSet pod, but not the other pods of n1.
    result = [estate.find_missing_nodes(question, wanted, [AddNode(like="n1")]).nodes for wanted in (2, 4, 5, 40)]
    assert result == [1, 1, 2, 13]


def test_nodes_needed_alternate_between_node_types_for_zone_spread():
    shapes = []
    for name, zone in (("a", "a"), ("b", "b")):
        (shape,) = objects(node(name, zone, cpu="1"))
        assert isinstance(shape, Node)
        shapes.append(AddNode(template=shape))
    spread = [
        {
            "maxSkew": 1,
            "topologyKey": ZONE,
            "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchLabels": {"app": "w"}},
        }
    ]
    asked = replica_source(pod("m", cpu="1", labels={"app": "w"}, topologySpreadConstraints=spread))
    estate = CapacityCounter(Session([], CONFIGURATION), OPTIONS)

    assert estate.find_missing_nodes(FillRequest([asked]), 6, shapes).nodes == 6


def test_nodes_needed_is_none_if_the_pod_exceeds_the_node_type():
    estate = CapacityCounter(Session(objects([node("n1", cpu="1")]), CONFIGURATION), OPTIONS)
    result = estate.find_missing_nodes(FillRequest([replica_source(pod("m", cpu="2"))]), 1, [AddNode(like="n1")])

    assert result.nodes is None
    assert result.result_at_max is not None


@pytest.mark.parametrize("names", [("n1",), ("n1", "n2")], ids=["one node", "several"])
def test_huge_nodes_reach_the_limit_quickly(names):
    """If one node fits everything, there is no choice to make, so pods need not be scheduled one by one."""
    with max_calls(150_000):
        result = capacity(
            [node(name, cpu="8Ei", pods="8Ei") for name in names], replica_source(pod("more")), max_sets=3_000
        )
    assert result.fill_result.sets == 3_000
    assert sum(taken for (taken,) in result.fill_result.by_node.values()) == 3_000
    assert set(result.fill_result.by_node) == set(names)


@pytest.mark.parametrize("change", [DrainNodes("n1"), RemoveNode("n1")], ids=["drain", "remove-node"])
def test_pods_that_a_change_displaces_preempt_before_the_count(change):
    cluster = [
        node("n1", cpu="2"),
        node("n2", cpu="3"),
        replica("important", "n1", cpu="2", priority=1000),
        pod("batch", "n2", cpu="3", priority=0),
    ]
    assert counts(capacity(cluster, replica_source(pod("probe", cpu="1")), changes=[change])) == {"n2": [1]}
