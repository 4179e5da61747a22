"""The totals by namespace agree with plain arithmetic, and an input that may lack their kinds gets no yes."""

import re
from collections import Counter
from itertools import combinations
from math import floor, log
from random import Random

import pytest

from kschedctl import Cluster, NamespaceQuestion, capacity_by_namespace
from kschedctl.whatif.namespaces.promises import tightest_promise
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, patched
from tests.support.check_clusters import annotated, running
from tests.support.input_files import write_files
from tests.support.own_formats import VERSION, catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

BY_NAMESPACE = "capacity --by namespace"
NODE_MEMORY = 16069004 * 1024
POD_MEMORY = 128 * 2**20
SIZES = {"general": 8000, "batch": 16000}
PRICES = {"general": 0.4, "batch": 0.9}
AGENT_CPU = 100


def team(namespace, cpu, *nodes, pool="general", name="app"):
    spec = m.pod_spec(
        cpu, nodeSelector={"pool": pool}, tolerations=[{"key": m.POOL_TAINT["key"], "operator": "Exists"}]
    )
    return running(m.workload("Deployment", name, spec, namespace, replicas=len(nodes)), *nodes)


def quota(namespace, hard, name="team", **spec):
    return m.manifest("v1", "ResourceQuota", name, namespace, spec={"hard": hard, **spec})


def hpa(namespace, maximum, name="app"):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    spec = {"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": maximum}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", name, namespace, spec=spec)


class Company:
    """A generated cluster, and its figures as a spreadsheet would have them."""

    def __init__(self, rng):
        self.pools = {f"{pool}-{i}": pool for pool in SIZES for i in range(rng.randint(1, 3))}
        self.objects = [m.node(name, cpu=SIZES[pool], tainted=pool == "batch") for name, pool in self.pools.items()]
        agent = m.workload("DaemonSet", "agent", m.pod_spec(AGENT_CPU, tolerations=[{"operator": "Exists"}]), "team0")
        self.objects += running(agent, *self.pools)
        self.free = {name: SIZES[pool] - AGENT_CPU for name, pool in self.pools.items()}
        self.requested, self.peak, self.cost, self.hard, self.pool_of = Counter(), Counter(), Counter(), {}, {}
        for index in range(rng.randint(1, 10)):
            self._add_team(f"team{index}", rng)

    def _add_team(self, name, rng):
        pool = self.pool_of[name] = rng.choice(list(SIZES))
        cpu = rng.randrange(50, 250, 10)
        hosts = rng.choices([node for node, own in self.pools.items() if own == pool], k=rng.randint(1, 3))
        self.objects += team(name, cpu, *hosts, pool=pool)
        self.requested[name] = self.peak[name] = cpu * len(hosts)
        self.cost[name] = len(hosts) * monthly_cost(pool, cpu)
        for host in hosts:
            self.free[host] -= cpu
        if rng.random() < 0.5:
            maximum = len(hosts) + rng.randint(0, 40)
            self.objects.append(hpa(name, maximum))
            self.peak[name] = cpu * maximum
        if name != "team0" and rng.random() < 0.7:
            self.hard[name] = self.requested[name] + rng.randrange(0, 20000, 100)
            self.objects.append(quota(name, {"requests.cpu": f"{self.hard[name]}m"}))

    def shortage(self, names):
        pools = {self.pool_of[name] for name in names}
        free = sum(amount for node, amount in self.free.items() if self.pools[node] in pools)
        return sum(self.hard[name] - self.requested[name] for name in names) - free


def monthly_cost(pool, cpu):
    def gibibytes(millicores, memory):
        return 7.5 * millicores / 1000 + memory / 2**30

    return 730 * PRICES[pool] * gibibytes(cpu, POD_MEMORY) / gibibytes(SIZES[pool], NODE_MEMORY)


def subsets(names):
    return (group for size in range(1, len(names) + 1) for group in combinations(names, size))


@pytest.mark.parametrize("seed", range(12))
def test_sums_agree_with_arithmetic(seed):
    company = Company(Random(seed))
    shapes = [{"name": pool, "like": f"{pool}-0", "pricePerHour": price} for pool, price in PRICES.items()]
    write_files(cluster=company.objects, prices=VERSION | {"kind": "Catalogue", "shapes": shapes})

    report = capacity_by_namespace(Cluster.load("cluster.json"), NamespaceQuestion(catalogue="prices.json", rate=6))

    uses = {use.namespace: use for use in report.namespaces}
    assert {name: use.requested["cpu"] for name, use in uses.items()} == company.requested
    assert {name: use.at_maximum["cpu"] for name, use in uses.items()} == company.peak
    assert {name: use.cost_per_month for name, use in uses.items()} == pytest.approx(company.cost, abs=1.5)
    for name, hard in company.hard.items():
        assert uses[name].allowed == {"cpu": hard}
        assert uses[name].quotas[0].full_in_months == floor(log(hard / company.requested[name]) / log(1.06))
        assert bool(uses[name].exceeded_at_maximum) == (company.peak[name] > hard)
    assert report.every_node.resources["cpu"] == AGENT_CPU * len(company.pools)
    assert report.idle.resources["cpu"] == sum(company.free.values())
    agents = sum(monthly_cost(pool, AGENT_CPU) for pool in company.pools.values())
    assert report.every_node.cost_per_month == pytest.approx(agents, abs=1.5)
    parts = sum(part.cost_per_month for part in (*uses.values(), report.every_node, report.idle))
    assert parts == report.bill.cost_per_month == round(730 * sum(map(PRICES.get, company.pools.values())))
    worst = max(map(company.shortage, subsets(company.hard)), default=0)
    assert sum(max(promise.promised - promise.free, 0) for promise in report.promises) == max(worst, 0)
    assert report.verdict == "yes"


def test_tightest_promise_is_the_worst_group_of_teams():
    for rng in map(Random, range(300)):
        free = {f"n{i}": rng.randint(0, 9) for i in range(rng.randint(1, 6))}
        unused = {f"t{i}": rng.randint(0, 9) for i in range(rng.randint(1, 6))}
        usable = {name: frozenset(node for node in free if rng.random() < 0.4) for name in unused}

        promise = tightest_promise(unused, usable, free)

        shortages = (
            sum(map(unused.get, names)) - sum(map(free.get, frozenset().union(*map(usable.get, names))))
            for names in subsets(unused)
        )
        assert max(promise.promised - promise.free, 0) == max(0, *shortages)


NODES = [m.node("g1"), m.node("b1", cpu=64000, tainted=True)]
SHOP = [*NODES, *team("shop", 1000, "g1")]
HIGH = {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["high"]}]}
PLACEHOLDER = m.pod("spare", m.pod_spec(2000, image="registry.k8s.io/pause:3.9", priority=-1, nodeName="g1"), "ops")


@pytest.mark.parametrize(
    ("objects", "promised", "free"),
    [
        pytest.param([quota("shop", {"cpu": "4"})], 3000, 3000, id="exactly what is free"),
        pytest.param([quota("shop", {"cpu": "5"})], 4000, 3000, id="another pool does not count"),
        pytest.param([quota("shop", {"limits.cpu": "5"})], 4000, 3000, id="limits bound requests"),
        pytest.param([quota("shop", {"cpu": "5"}), quota("shop", {"cpu": "2"}, "b")], 1000, 3000, id="lowest quota"),
        pytest.param([quota("shop", {"cpu": "5"}, scopeSelector=HIGH)], 5000, 3000, id="only its scope uses it"),
        pytest.param([quota("new", {"cpu": "5"})], 5000, 3000, id="team without pods"),
        pytest.param([quota("shop", {"cpu": "4"}), PLACEHOLDER], 3000, 3000, id="placeholders give way"),
        pytest.param([quota("shop", {"cpu": "10"}), m.pod("big", m.pod_spec(9000))], 9000, 3000, id="pending pod"),
    ],
)
def test_promise(objects, promised, free):
    (promise,) = Case(BY_NAMESPACE, [*SHOP, *objects]).report()["promises"]

    assert (promise["promised"], promise["free"], promise["exceedsFree"]) == (promised, free, promised > free)


def test_workload_without_pods_counts_at_its_maximum():
    target = {"scaleTargetRef": {"name": "worker"}, "minReplicaCount": 0, "maxReplicaCount": 4}
    scaler = m.manifest("keda.sh/v1alpha1", "ScaledObject", "worker", "jobs", spec=target)
    worker = m.workload("Deployment", "worker", m.pod_spec(500), "jobs", replicas=0)

    (jobs,) = Case(BY_NAMESPACE, [*NODES, worker, scaler]).report()["namespaces"]

    assert (jobs["requested"], jobs["atMaximum"]["cpu"]) == ({}, 2000)


def test_accelerators_carry_most_of_their_nodes_price():
    gpus = {"nvidia.com/gpu": "4"}
    node = patched(m.node("gpu"), status={"capacity": gpus, "allocatable": gpus})
    spec = m.pod_spec(100, nodeName="gpu")
    spec["containers"][0]["resources"] = {"requests": {"cpu": "100m", **gpus}, "limits": gpus}
    case = Case(
        f"{BY_NAMESPACE} --catalogue prices.json", [node, *NODES, m.pod("train", spec)], prices=catalogue("gpu")
    )

    report = case.report()

    assert report["namespaces"][0]["costPerMonth"] > 0.9 * report["bill"]["costPerMonth"]
    assert report["bill"]["unpricedNodes"] == ["b1", "g1"]


QUOTA = quota("shop", {"cpu": "4"})
HPA = hpa("shop", 2)
TEAMS = [*SHOP, *team("kube-system", 100, "g1")]


def export(*objects):
    return [annotated(obj, uid=f"uid-{index}", resourceVersion="1") for index, obj in enumerate(objects)]


def snapshot(objects, forbidden=None):
    missing = [{"resource": forbidden, "reason": "Forbidden", "weakens": "they are ignored"}] if forbidden else []
    return VERSION | {"kind": "ClusterSnapshot", "takenBy": "kschedctl 0.16.0", "missing": missing, "items": objects}


@pytest.mark.parametrize(
    ("cluster", "doubts"),
    [
        pytest.param(export(*TEAMS, QUOTA, HPA), [], id="whole export"),
        pytest.param(export(*TEAMS, HPA), ["kind-absent"], id="export without quotas"),
        pytest.param(export(*TEAMS, QUOTA), ["kind-absent"], id="export without HPAs"),
        pytest.param(export(*NODES, QUOTA, HPA), ["no-pods"], id="export without pods"),
        pytest.param(SHOP, [], id="handwritten"),
        pytest.param(snapshot(SHOP), [], id="snapshot of a cluster that has none"),
        pytest.param(snapshot(SHOP, "resourcequotas"), ["kind-missing"], id="forbidden quotas"),
        pytest.param(snapshot(SHOP, "horizontalpodautoscalers.autoscaling"), ["kind-missing"], id="forbidden HPAs"),
    ],
)
def test_input_that_may_lack_a_kind_is_uncertain(cluster, doubts):
    write_files(cluster=cluster)

    result = cli.run(*BY_NAMESPACE.split(), "-c", "cluster.json", "-o", "json", exit_codes=(2 if doubts else 0,))

    assert [finding["code"] for finding in result.report["findings"] if finding["weight"] != "note"] == doubts


@pytest.mark.parametrize(("used", "verdict"), [("2", "unknown"), ("0", "yes")])
def test_quota_that_counts_absent_pods_is_uncertain(used, verdict):
    other = quota("other", {"cpu": "4"}) | {"status": {"hard": {"cpu": "4"}, "used": {"cpu": used}}}

    assert Case(BY_NAMESPACE, export(*TEAMS, HPA, other)).report()["verdict"] == verdict


@pytest.mark.parametrize(("replicas", "verdict"), [(4, "yes"), (5, "no")])
def test_changes_come_first_and_must_fit(replicas, verdict):
    report = Case(f"{BY_NAMESPACE} --scale shop/deploy/app={replicas}", SHOP).report()

    assert (report["verdict"], report["namespaces"][0]["requested"]["cpu"]) == (verdict, 4000)


def test_many_namespaces_fit_one_screen_and_the_asked_one_is_named():
    teams = [obj for i in range(30) for obj in (*team(f"t{i}", 100, "g1"), quota(f"t{i}", {"cpu": "1"}))]
    write_files(cluster=[*NODES, *teams], prices=catalogue("g1"))

    screen = cli.run(*BY_NAMESPACE.split(), "-n", "t29", "--catalogue", "prices.json", "-c", "cluster.json").stdout

    assert len(screen.splitlines()) <= 24
    assert all(f"\n  {row} " in screen for row in ("t29", "Idle", "Total"))


@pytest.mark.parametrize("output", ["table", "wide", "markdown", "html"])
@pytest.mark.parametrize("count", [3, 16])
def test_every_format_has_the_cost_of_each_team(output, count):
    teams = [obj for i in range(count) for obj in team(f"team-{i}", 100 + 10 * i, "g1")]
    case = Case(f"{BY_NAMESPACE} --catalogue prices.json", [*NODES, *teams], prices=catalogue("g1"))
    uses = case.report()["namespaces"]

    text = cli.run(*case.arguments, "-o", output).stdout

    words = re.findall(r"[\w-]+", text)
    for use in uses:
        assert str(use["costPerMonth"]) in words[words.index(use["namespace"]) :][:40]
    assert output != "table" or len(text.splitlines()) <= 24
