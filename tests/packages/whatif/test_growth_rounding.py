"""The total grows by the asked percentage, and no blocker hides in the rounding."""

import random
from collections import Counter
from fractions import Fraction
from math import ceil, floor

import pytest

from kschedctl import Cluster, Grow
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.whatif.changes.growth_order import GrowthOrder
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, gate, labeled, patched
from tests.support.check_clusters import app, hpa, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

PERCENTAGES = (0, 0.5, 1, 3, 6, 10, 12.5, 20, 33, 50, 75, 100, 130)


def nodes(names, pool="main", cpu=8000):
    return [labeled(m.node(name, cpu=cpu), {"pool": pool}) for name in names]


def pairs(count, hosts="abcd", cpu=250, prefix="app", **options):
    """Return Deployments of two replicas each."""
    return [
        obj
        for index in range(count)
        for obj in app(f"{prefix}-{index}", *(hosts[(2 * index + n) % len(hosts)] for n in (0, 1)), cpu=cpu, **options)
    ]


CLUSTER = [*nodes("abcd"), *pairs(24)]


def added_replicas(report):
    return Counter(pod["workload"].rpartition("/")[2] for pod in report["pods"])


def simulated(options, cluster, release=()):
    return Case(f"simulate --no-fixes --orders 1 {options}", cluster, release).report()


def rounding_notes(report):
    return [note["message"] for note in report["findings"] if note["code"] == "growth-rounded-up"]


def random_sizes(seed, counts):
    rng = random.Random(seed)
    keys = [WorkloadKey("Deployment", "shop", f"app-{index}") for index in range(rng.randint(1, 30))]
    return {key: (rng.choice(counts), rng.choice((10, 100, 250, 1000, 4000))) for key in keys}


@pytest.mark.parametrize("seed", range(30))
def test_replicas_never_fall_and_stay_between_rounding_down_and_up(seed):
    sizes = random_sizes(seed, (1, 2, 2, 3, 5, 8, 20, 60))
    order = GrowthOrder(sizes)
    for key, (replicas, _) in sizes.items():
        counts = [order.added(key, percent) for percent in PERCENTAGES]
        exact = [replicas * Fraction(str(percent)) / 100 for percent in PERCENTAGES]
        assert counts == sorted(counts)
        assert all(floor(share) <= count <= ceil(share) for count, share in zip(counts, exact, strict=True))
        assert counts[3] == GrowthOrder(dict(reversed(sizes.items()))).added(key, PERCENTAGES[3])


@pytest.mark.parametrize("seed", range(30))
def test_total_exceeds_the_percentage_by_less_than_one_pod(seed):
    """Only a replica that rounding down demands can come on top."""
    sizes = random_sizes(seed, (1, 2, 3, 5, 8, 20) if seed % 2 else (seed % 7 + 1,))
    order = GrowthOrder(sizes)
    total = sum(replicas * size for replicas, size in sizes.values())
    for percent in PERCENTAGES:
        share = Fraction(str(percent)) / 100
        excess = sum(order.added(key, percent) * size for key, (_, size) in sizes.items()) - total * share
        is_guarded = seed % 2 and any(
            order.added(key, percent) == floor(n * share) > 0 for key, (n, _) in sizes.items()
        )
        assert excess >= 0
        assert is_guarded or excess < max(size for _, size in sizes.values())


@pytest.mark.parametrize("seed", range(4))
def test_each_pool_of_a_generated_cluster_grows_by_the_percentage(seed):
    rng = random.Random(seed)
    workloads = {
        f"{pool}-{index}": (pool, rng.randint(2, 5), rng.choice((400, 600, 900)))
        for pool in "ab"
        for index in range(rng.randint(4, 10))
    }
    cluster = [*nodes("a", "a", 32000), *nodes("b", "b", 32000)]
    for name, (pool, replicas, cpu) in workloads.items():
        cluster += app(name, *pool * replicas, cpu=cpu, pod={"nodeSelector": {"pool": pool}})
    earlier = Counter()
    for percent in (1, 6, 15):
        added = added_replicas(simulated(f"--grow {percent}%", cluster))
        assert added >= earlier
        earlier = added
        for pool in "ab":
            own = {name: (replicas, cpu) for name, (home, replicas, cpu) in workloads.items() if home == pool}
            excess = sum((100 * added[name] - percent * replicas) * cpu for name, (replicas, cpu) in own.items())
            assert 0 <= excess < 100 * max(cpu for _, cpu in own.values())


@pytest.mark.parametrize(("percent", "pods"), [(1, 1), (6, 3), (12, 6), (50, 24), (51, 25)])
def test_total_grows_by_the_percentage(percent, pods):
    report = simulated(f"--grow {percent}%", CLUSTER)

    assert (len(report["pods"]), rounding_notes(report)) == (pods, [])


@pytest.mark.parametrize("options", ["--add-node like=a=2", "--cordon d", "--seed 5", "--remove-node d"])
def test_nodes_and_orders_have_no_say_in_the_replicas(options):
    cluster = [*nodes("abcd"), *pairs(12, "abc"), *app("large", "a", "b", "c", cpu=5000)]

    assert added_replicas(simulated(f"{options} --grow 6%", cluster)) == added_replicas(
        simulated("--grow 6%", cluster)
    )


ONE_PER_ZONE = {
    "affinity": {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "pool", "labelSelector": {"matchLabels": {"app": "web"}}}
            ]
        }
    }
}
MANY = app("many", *"abcd" * 5, cpu=400)
"""It comes first in the order, and its next replica is more than 1% of the pool."""


@pytest.mark.parametrize(
    ("blocked", "healthy"),
    [
        ([*app("web", "a", "b"), hpa(1, 2)], [*app("web", "a", "b"), hpa(1, 3)]),
        (app("web", *"abcd", cpu=3500), app("web", *"abcd", cpu=2500)),
        (
            [*app("web", "a", "b", cpu=1000), m.quota({"requests.cpu": "10500m"})],
            [*app("web", "a", "b", cpu=1000), m.quota({"requests.cpu": "11500m"})],
        ),
        (
            [*nodes("e", "other"), *app("web", "a", "e", pod=ONE_PER_ZONE)],
            [*nodes("e", "other"), *nodes("f", "third"), *app("web", "a", "e", pod=ONE_PER_ZONE)],
        ),
    ],
    ids=["maximum", "size", "quota", "anti-affinity"],
)
def test_blocked_workload_is_not_rounded_away(blocked, healthy):
    failed, passed = (gate({"growth": "1%"}, [*nodes("abcd"), *MANY, *own]).report() for own in (blocked, healthy))

    assert (failed["verdict"], passed["verdict"]) == ("no", "yes")
    assert [entry["workload"]["name"] for entry in failed["blocked"]] == ["web"]
    assert added_replicas(simulated("--grow 1%", [*nodes("abcd"), *MANY, *healthy])) == {"many": 1}


def test_quota_that_a_release_fills_is_not_rounded_away():
    cluster = [*nodes("abcd"), *MANY, *app("web", "a", "b", cpu=1000), m.quota({"requests.cpu": "11500m"})]

    assert simulated("--grow 1%", cluster, [m.deployment("new", 1, m.pod_spec(1000))])["verdict"] == "no"


def test_only_the_largest_of_those_without_room_rounds_up():
    filler = [obj for node in "abcd" for obj in app(f"filler-{node}", node, cpu=4000)]
    cluster = [*nodes("abcd"), *MANY, *filler, *app("big", "a", "b", cpu=1900), *app("medium", "c", "d", cpu=1500)]

    assert added_replicas(simulated("--grow 1%", cluster)) == {"many": 1, "big": 1}


@pytest.mark.parametrize("has_keda", [False, True])
@pytest.mark.parametrize(
    ("tolerance", "percent", "added"), [(None, 10, 0), (None, 11, 1), ("0.02", 2, 0), ("20m", 3, 1), (0.2, 11, 0)]
)
def test_autoscaled_workload_rounds_up_beyond_its_tolerance(tolerance, percent, added, has_keda):
    autoscalers = [patched(hpa(1, 9), spec={"behavior": {"scaleUp": {"tolerance": tolerance}}})]
    spec = {"scaleTargetRef": {"name": "web"}, "minReplicaCount": 1, "maxReplicaCount": 9}
    autoscalers += [m.manifest("keda.sh/v1alpha1", "ScaledObject", "web", m.NAMESPACE, spec=spec)] * has_keda
    cluster = [*nodes("abcd"), *app("many", *"abc" * 3, cpu=400), *app("web", "a", "b", cpu=10), *autoscalers]

    assert added_replicas(simulated(f"--grow {percent}%", cluster))["web"] == added


@pytest.mark.parametrize(
    ("entry", "tight", "roomy"),
    [
        ("requests.storage", "11Gi", "15Gi"),
        ("persistentvolumeclaims", "11", "15"),
        ("zonal.storageclass.storage.k8s.io/requests.storage", "11Gi", "15Gi"),
        ("pods", "11", "15"),
        ("requests.memory", "1408Mi", "1920Mi"),
    ],
)
def test_growth_beyond_any_entry_of_a_quota_fails(entry, tight, roomy):
    cluster = [m.storage_class(), *nodes("abcd", cpu=32000), *app("many", *"abcd" * 4, cpu=2000, namespace="other")]
    for index in range(5):
        store = m.stateful_set(f"db-{index}", 2, m.pod_spec(50), zonal=True)
        cluster += running(store, "a", "b", zones={"a": "a", "b": "a"})
    options = "--allow-caveat kind-absent"

    verdicts = [
        gate({"growth": "15%"}, [*cluster, m.quota({entry: hard})], options=options).report()["verdict"]
        for hard in (tight, roomy)
    ]

    assert verdicts == ["no", "yes"]


@pytest.mark.parametrize(("cpu", "verdict"), [(1100, "no"), (1500, "yes")])
def test_growth_beyond_the_room_of_a_zone_fails(cpu, verdict):
    small = labeled(m.node("e", "b", cpu), {"pool": "main"})
    in_zone = pairs(5, "e", cpu=100, pod={"nodeSelector": {m.ZONE: "b"}})
    cluster = [*nodes("abcd", cpu=32000), small, *app("many", *"abcd" * 4, cpu=2000), *in_zone]

    assert gate({"growth": "15%"}, cluster).report()["verdict"] == verdict


def test_workload_without_requests_rounds_up():
    assert added_replicas(simulated("--grow 1%", [*nodes("abcd"), *MANY, *app("web", "a", "b", cpu=0)]))["web"] == 1


@pytest.mark.parametrize("growth", ["1%", "shop/deploy/web=1%"])
@pytest.mark.parametrize("command", ["simulate", "plan", "gate"])
def test_screen_says_if_much_more_was_simulated(command, growth):
    cluster = [*nodes("ab", cpu=4000), *app("web", "a", "b", cpu=3000)]
    case = gate({"growth": growth}, cluster) if command == "gate" else Case(f"{command} --grow {growth}", cluster)

    case.report()

    assert "1% adds 1 pod, which is 50% more" in " ".join(cli.run(*case.arguments).stdout.split())


@pytest.mark.parametrize("command", ["simulate", "plan"])
def test_screen_is_silent_about_rounding_that_decides_nothing(command):
    case = Case(f"{command} --grow 1%", [*nodes("ab"), *app("web", "a", "b")])

    assert rounding_notes(case.report())
    assert "50% more" not in " ".join(cli.run(*case.arguments).stdout.split())


def test_capacity_has_no_note_on_rounding():
    report = Case("capacity", [*nodes("ab", cpu=4000), *app("web", "a", "b", cpu=3000)]).report()

    assert (report["growth"]["percent"], len(rounding_notes(report))) == (0, 0)


def test_replicas_are_counted_after_the_same_growth():
    report = Case("capacity shop/deploy/app-0 --grow 6%", CLUSTER).report()

    assert report["sets"] == 32000 // 250 - 48 - 3


def test_capacity_and_gate_agree_on_a_small_growth():
    cluster = [*nodes("abcd", cpu=3500), *pairs(24)]

    assert Case("capacity", cluster).report()["growth"]["percent"] == 16
    assert [gate({"growth": text}, cluster).report()["verdict"] for text in ("16%", "17%")] == ["yes", "no"]


def test_transaction_rounds_as_a_simulation_does():
    expected = simulated("--grow 6%", CLUSTER)

    with Cluster.load("cluster.json").transaction() as transaction:
        transaction.apply(Grow(6))
        assert len(transaction.settle()) == len(expected["pods"])


def test_nodes_of_a_plan_pass_for_less_growth():
    cluster = [*nodes("abcd", cpu=4000), *pairs(12, cpu=400), *app("large", *"abcd", cpu=1500)]
    count = sum(entry["count"] for entry in Case("plan --grow 40%", cluster).report()["nodes"])

    assert count
    for percent in (1, 7, 20, 33, 39):
        assert simulated(f"--add-node like=a={count} --grow {percent}%", cluster)["verdict"] == "yes", percent
