"""The laws of growth and its dates, through the commands, on generated clusters with teams, zones and quotas."""

import random
from collections import Counter
from fractions import Fraction
from math import ceil, floor
from typing import NamedTuple

import pytest

from kschedctl.whatif.growth.months import growth_after
from tests.support import manifests as m
from tests.support.cases import Case, gate, labeled
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = {f"{pool}-{zone}": (pool, zone) for pool in ("x", "y") for zone in "ab"}


class Service(NamedTuple):
    name: str
    team: str
    pool: str
    zone: str
    replicas: int
    cpu: int

    @property
    def hosts(self):
        usable = [name for name, (pool, zone) in NODES.items() if pool == self.pool and self.zone in ("", zone)]
        return [usable[index % len(usable)] for index in range(self.replicas)]


def random_services(rng):
    services = []
    for team in ("red", "green", "blue"):
        zone = rng.choice(("", "", "a", "b"))
        sizes = rng.choice(((200, 300), (300, 500), (500, 900)))
        for index in range(rng.randint(2, 5)):
            counts = (2, 2, 3, 5)
            services.append(
                Service(f"{team}{index}", team, rng.choice("xxy"), zone, *map(rng.choice, (counts, sizes)))
            )
    return services


def cluster_of(services, room=3):
    """Each node has `room` times its requests free, and at least 1 cpu."""
    used = Counter()
    objects = []
    for own in services:
        selector = {"pool": own.pool} | ({m.ZONE: own.zone} if own.zone else {})
        objects += app(own.name, *own.hosts, cpu=own.cpu, pod={"nodeSelector": selector}, namespace=own.team)
        for host in own.hosts:
            used[host] += own.cpu
    for name, (pool, zone) in NODES.items():
        objects.append(labeled(m.node(name, zone, used[name] + max(int(used[name] * room), 1000)), {"pool": pool}))
    return objects


def quota_of(team, services, percent):
    used = sum(own.replicas * own.cpu for own in services if own.team == team)
    hard = {"requests.cpu": f"{used + used * percent // 100}m"}
    return m.manifest("v1", "ResourceQuota", "team", team, spec={"hard": hard})


def added_replicas(percent, cluster, options=""):
    report = Case(f"simulate --orders 1 {options} --grow {percent}%", cluster).report()
    return Counter(pod["workload"].rpartition("/")[2] for pod in report["pods"])


@pytest.mark.parametrize("seed", range(3))
def test_replicas_rise_between_rounding_down_and_up_whatever_the_nodes(seed):
    rng = random.Random(seed)
    services = random_services(rng)
    cluster = [*cluster_of(services, rng.choice((0.1, 3))), quota_of("red", services, rng.randint(5, 40))]
    earlier = Counter()
    for percent in sorted(rng.sample(range(1, 70), 3)):
        added = added_replicas(percent, cluster)
        assert added >= earlier
        earlier = added
        for own in services:
            exact = Fraction(own.replicas * percent, 100)
            assert floor(exact) <= added[own.name] <= ceil(exact), own

    assert added_replicas(percent, cluster, "--add-node like=x-a=2") == added


@pytest.mark.parametrize("seed", range(3))
def test_workloads_of_each_node_set_get_the_percentage(seed):
    rng = random.Random(seed)
    services = random_services(rng)
    for percent in rng.sample(range(1, 40), 2):
        added = added_replicas(percent, cluster_of(services))
        excess = Counter()
        for own in services:
            excess[own.pool, own.zone] += (100 * added[own.name] - percent * own.replicas) * own.cpu

        assert min(excess.values()) >= 0


@pytest.mark.parametrize("seed", range(3))
def test_growth_above_the_room_of_a_quota_fails_and_a_roomy_one_changes_nothing(seed):
    rng = random.Random(seed)
    services = random_services(rng)
    cluster = cluster_of(services)
    team = rng.choice(services).team
    room = rng.randint(5, 45)
    percent = room + rng.randint(1, 5)

    failed = gate({"growth": f"{percent}%"}, [*cluster, quota_of(team, services, room)]).report()

    assert failed["verdict"] == "no"
    assert {(entry["workload"]["namespace"], entry["cause"]["type"]) for entry in failed["blocked"]} == {
        (team, "QuotaExceeded")
    }
    assert added_replicas(percent, [*cluster, quota_of(team, services, 200)]) == added_replicas(percent, cluster)


@pytest.mark.parametrize("seed", range(3))
def test_pool_has_room_in_the_month_of_its_date_and_not_in_the_next(seed):
    rng = random.Random(seed)
    services = random_services(rng)
    cluster = cluster_of(services, rng.uniform(0.1, 0.5))
    cluster += [quota_of("red", services, rng.randint(0, 15))] * (seed % 2)
    rate = rng.choice((4, 6, 9))
    pools = Case(f"capacity --orders 1 --rate {rate}%", cluster).report()["pools"]

    def has_room(pool, month):
        """A gate gives a workload only one cause, so a quota could hide a pod that lacks a node."""
        report = Case(f"simulate --orders 1 --grow {growth_after(month, rate):.2f}%", cluster).report()
        workloads = (own for group in report["pending"] for own in (group["workload"], *group["otherWorkloads"]))
        pending = {workload.rpartition("/")[2] for workload in workloads}
        return pending.isdisjoint(own.name for own in services if set(own.hosts) & set(pool["nodeNames"]))

    for pool in pools:
        date = pool["runway"] and pool["runway"]["full"]
        if date and date["months"] is not None and not date["estimated"]:
            assert has_room(pool, date["months"])
            assert date["atLeast"] or not has_room(pool, date["months"] + 1)
