"""What every plan must get right: labels of new nodes, the lower bound, and the limits of the search."""

import random

import pytest

from kschedctl.errors import UsageError
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from tests.support.builders import node, pod
from tests.support.node_planning import HIGH, counts, from_scratch, node_type, one_per, plan_nodes
from tests.support.whatif import owned_replica_set, replica, workload

EBS_ZONE = "topology.ebs.csi.aws.com/zone"
TOLERANT = {"tolerations": [{"operator": "Exists"}]}


def tainted(name, cpu):
    return node(name, "a", cpu=cpu) | {"spec": {"taints": [{"key": "db", "effect": "NoSchedule"}]}}


@pytest.mark.parametrize("copied", [True, False])
@pytest.mark.parametrize("zone", ["a", "b"])
def test_new_node_has_the_storage_label_of_its_own_zone(copied, zone):
    cluster = [node("a1", "a", cpu="2", labels={EBS_ZONE: "a"}), pod("full", "a1", cpu="2")]
    offer = NodeType("std", like="a1", zones=("b",)) if copied else node_type("std", 2, 1, zones=("b",))
    fleet = plan_nodes(cluster, [workload("Deployment", "db", 1, pod={"nodeSelector": {EBS_ZONE: zone}})], [offer])

    assert (fleet.meets_requirements, fleet.cost) == ((True, 1) if zone == "b" else (False, 0))


@pytest.mark.parametrize("selector", [{"kubernetes.io/os": "linux"}, {"kubernetes.io/arch": "amd64"}])
def test_daemon_sets_selecting_os_or_arch_use_capacity_on_new_nodes(selector):
    agent = workload("DaemonSet", "agent", pod={"nodeSelector": selector})
    fleet = plan_nodes([agent], [workload("Deployment", "web", 12)], [node_type("std", 4, 1)])

    assert (fleet.cost, fleet.lower_bound) == (4, pytest.approx(4))


@pytest.mark.parametrize("tolerant", [0, 1])
def test_bound_ignores_capacity_that_the_pods_cannot_use(tolerant):
    release = [workload("Deployment", name, 4) for name in ("web", "api")]
    release.append(workload("Deployment", "db", tolerant, pod=TOLERANT))
    fleet = plan_nodes([tainted("big", "64"), node("n1", cpu="4")], release, [node_type("std", 1, 1)])

    assert fleet.cost >= fleet.lower_bound >= 3 - 1e-4
    assert fleet.unusable_nodes == ([] if tolerant else ["big"])


def test_search_that_runs_out_of_trials_raises_instead_of_failing():
    with pytest.raises(UsageError, match="one may exist"):
        plan_nodes([], [workload("Deployment", "web", 8)], [node_type("std", 4, 1)], max_trials=1)


@pytest.mark.parametrize("key", [ZONE, "rack"])
def test_anti_affinity_across_node_types_adds_expensive_types_too(key):
    shapes = [node_type(name, 8, price, labels={key: name}) for price, name in enumerate("abc", 1)]
    fleet = plan_nodes([], [workload("Deployment", "db", 3, pod=one_per(key, "db"))], shapes)

    assert (fleet.meets_requirements, fleet.mix) == (True, (1, 1, 1))


def test_dominated_node_types_add_no_search_trials():
    release = [workload("Deployment", "web", 3, pod=one_per(ZONE, "web"))]
    shapes = [node_type(f"t{i}", 4, 1 + i / 100, zones=("a", "b", "c")) for i in range(100)]
    few = plan_nodes([], release, shapes[:2])
    many = plan_nodes([], release, shapes)

    assert (many.cost, many.trials) == (3, few.trials)


def test_without_prices_the_smallest_type_of_a_known_architecture_wins():
    shapes = [node_type(f"x{cpu}", cpu, 1) for cpu in (64, 4, 8, 16)]
    shapes.append(node_type("arm", 6, 1, labels={"kubernetes.io/arch": "arm64"}))

    assert counts(plan_nodes([], [workload("Deployment", "web", 6)], shapes), shapes) == {("x8", ""): 1}


def random_problem(rng):
    """Return a busy cluster and a release that may preempt, roll out and avoid nodes."""
    old = workload("Deployment", "web", 0)
    cluster = [HIGH, old, owned_replica_set("web-abc", old), tainted("db", rng.choice(("2", "16")))]
    for name in ("n1", "n2"):
        cluster.append(node(name, "a", cpu="4"))
        for index in range(rng.randint(1, 4)):
            kind = rng.choice(("bare", "web", "batch"))
            running = pod(f"{name}-{index}", name, cpu="1")
            if kind != "bare":
                labels = {"app": kind, "pod-template-hash": "abc"}
                running = replica(f"{name}-{index}", name, f"{kind}-abc", cpu="1", labels=labels)
            running["spec"] |= TOLERANT if kind == "batch" else {}
            old["spec"]["replicas"] += kind == "web"
            cluster.append(running)
    release = [workload("DaemonSet", "agent", cpu="250m", pod={"priorityClassName": "high"})][: rng.randint(0, 1)]
    for name in rng.sample(("web", "api", "cache"), rng.randint(1, 3)):
        spec = rng.choice(({}, {"priorityClassName": "high"})) | rng.choice(({}, TOLERANT, one_per(HOSTNAME, name)))
        kind = "StatefulSet" if name == "cache" else "Deployment"
        release.append(workload(kind, name, rng.randint(1, 6), cpu=rng.choice(("500m", "1", "3")), pod=spec))
    return cluster, release


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(25))
def test_lower_bound_never_exceeds_the_cost_of_a_feasible_plan(seed):
    rng = random.Random(seed)
    cluster, release = random_problem(rng)
    shapes = [NodeType("same", like="n1"), node_type("other", rng.choice((2, 8)), rng.choice((0.4, 1.7)))]
    fleet = plan_nodes(cluster, release, shapes)

    assert fleet.meets_requirements
    assert fleet.lower_bound is not None
    assert fleet.lower_bound <= fleet.cost
    # The search skips mixes below the bound, so try the largest of those here.
    for same in range(int(fleet.lower_bound + 0.999)):
        mix = same, int((fleet.lower_bound - same - 0.001) / shapes[1].price)
        result = from_scratch(cluster, release, shapes, mix, fleet.columns)
        assert result.unscheduled or result.stuck_rollouts


def test_new_nodes_do_not_share_the_hostname_of_their_template():
    shapes = [node_type(name, 4, 1, limit=1, labels={HOSTNAME: "template"}) for name in ("x", "y")]

    assert plan_nodes([], [workload("Deployment", "db", 2, pod=one_per(HOSTNAME, "db"))], shapes).meets_requirements
