"""`plan --rate` chains one plan for today and one for each quarter."""

import random
import re
from math import ceil

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_files
from tests.support.node_pools import hpa
from tests.support.priced_pools import budget, own_type, pool, spread

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = pool("web", 2)
CLUSTER = [*NODES, *spread("web", 8, NODES)]
SHAPE = own_type("web", 0.4)
DOUBLING = "--rate 26% --months 6 --orders 1"
"""From 8 pods to 17 and then to 33, on nodes that hold 4."""


def counts(report):
    return [sum(added["count"] for added in purchase["nodes"]) for purchase in report["purchases"]]


@pytest.mark.parametrize("seed", range(3))
def test_nodes_and_bills_agree_with_arithmetic(seed):
    """Equal pods fill their nodes exactly, so a pool needs its pods divided by those of a node, and a spare one."""
    rng = random.Random(seed)
    rate, months = rng.randint(5, 15), rng.choice([4, 6])
    objects, shapes, pools = [], [], {}
    for name in ("web", "db"):
        size, per_node, cents = rng.randint(2, 3), rng.choice([2, 4]), rng.randint(10, 99)
        replicas = rng.randint(size, size * per_node)
        nodes = pool(name, size)
        objects += [*nodes, *spread(name, replicas, nodes, 4000 // per_node, only=name)]
        shapes.append(own_type(name, cents / 100))
        pools[name] = size, per_node, cents, replicas

    report = budget(f"--rate {rate}% --months {months} --survive nodes=1", objects, *shapes).report()

    def monthly(sizes):
        return (sum(sizes[name] * cents for name, (_, _, cents, _) in pools.items()) * 730 + 50) // 100

    sizes = {name: size for name, (size, *_) in pools.items()}
    assert report["bill"]["monthlyBefore"] == monthly(sizes)
    assert [(own["month"], own["untilMonth"]) for own in report["purchases"]] == [(0, 0), (0, 3), (3, months)]
    bills = {}
    for purchase in report["purchases"]:
        factor = (1 + rate / 100) ** purchase["untilMonth"]
        assert purchase["growth"] == pytest.approx(100 * (factor - 1), abs=0.01)
        for name, (_, per_node, _, replicas) in pools.items():
            added = max(ceil(ceil(replicas * factor) / per_node) + 1 - sizes[name], 0)
            for entries in (purchase["nodes"], purchase["needs"]):
                assert sum(entry["count"] for entry in entries if entry["pool"] == name) == added
            sizes[name] += added
        assert purchase["monthlyBill"] == monthly(sizes)
        bills |= dict.fromkeys(range(purchase["month"], months), monthly(sizes))
    assert report["total"] == {"cost": sum(bills.values()), "costWithout": months * report["bill"]["monthlyBefore"]}
    assert (report["verdict"], report["bill"]["monthlyAfter"]) == ("yes", monthly(sizes))


def test_tall_calendar_hides_no_purchase():
    objects, shapes = [], []
    for name in ("web", "db", "ml"):
        nodes = pool(name, 2)
        objects += [*nodes, *spread(name, 2, nodes, 4000, only=name)]
        shapes.append(own_type(name, 0.4))
    report = budget("--rate 10% --months 3 --orders 1", objects, *shapes).report()
    report["purchases"] += report["purchases"][1:] * 11  # as many quarters as a calendar can have
    write_files(report=report)

    screen, wide = (cli.run("view", "report.json", "-o", output).stdout for output in ("table", "wide"))

    needs = [need for purchase in report["purchases"] for need in purchase["needs"]]
    assert len(screen.splitlines()) <= 40 < len(needs) + 10
    assert re.findall(r"(\d+) (web|db|ml)\b(?!/)", screen) == [(str(need["count"]), need["pool"]) for need in needs]
    assert all(f"${report['total']['cost']:,}" in text for text in (screen, wide))
    assert "-o wide" not in wide


def test_quota_is_taken_to_be_raised_and_gets_a_date():
    report = budget(DOUBLING, [*CLUSTER, m.quota({"requests.cpu": "20"})]).report()

    assert (report["verdict"], counts(report)) == ("yes", [0, 3, 4])
    assert [(own["kind"], own["entry"], own["months"]) for own in report["limits"]] == [("quota", "requests.cpu", 3)]


def test_quota_still_blocks_a_change_of_today():
    case = budget(f"{DOUBLING} --scale shop/deploy/web=30", [*CLUSTER, m.quota({"requests.cpu": "20"})])

    report = case.report()

    assert (report["verdict"], counts(report)) == ("no", [0])
    assert [entry["workload"]["name"] for entry in report["blocked"]] == ["web"]


def test_autoscaler_stops_at_its_maximum_before_the_quota_fills():
    report = budget(DOUBLING, [*CLUSTER, hpa(20), m.quota({"requests.cpu": "24"})]).report()

    assert (report["verdict"], counts(report)) == ("yes", [0, 3, 0])
    assert [(own["kind"], own["maximum"], own["months"]) for own in report["limits"]] == [("autoscaler", "20", 3)]


@pytest.mark.parametrize(
    ("option", "shape", "verdict"),
    [
        ("", own_type("web", 0.4, limit=6), "no"),
        ("", own_type("web", 0.4, limit=7), "yes"),
        ("--max-cost 2.7", SHAPE, "no"),
        ("--max-cost 2.8", SHAPE, "yes"),
    ],
)
def test_limits_count_all_purchases_and_fail_only_the_last(option, shape, verdict):
    case = budget(f"{DOUBLING} {option}", CLUSTER, shape)

    report = case.report()

    assert [purchase["verdict"] for purchase in report["purchases"]] == ["yes", "yes", verdict]
    assert (report["verdict"], counts(report)) == (verdict, [0, 3, 4 if verdict == "yes" else 0])
    assert cli.run(*case.arguments, "--no-fixes", "-o", "name").stdout.split() == (
        ["web", "3"] if verdict == "yes" else []
    )


@pytest.mark.parametrize(
    "options",
    ["--months 6", "--rate 6", "--rate 6% --months 0", "--rate 90%", "--rate 6% --shrink", "--rate 6% --grow 5%"],
)
def test_conflicting_options_are_refused(options):
    case = budget(options, CLUSTER)
    write_files(**case.files)

    result = cli.run(*case.arguments, exit_codes=(2,))

    assert (result.stdout, result.stderr.startswith("error: ")) == ("", True)


@pytest.mark.parametrize("survive", ["", "--survive nodes=1"])
@pytest.mark.parametrize(
    ("rules", "more_nodes"), [({"nodeSelector": {"pool": "typo"}}, 0), ({}, 1)], ids=["beyond help", "lacks a node"]
)
def test_pending_pod_counts_today_only_if_a_node_helps_it(survive, rules, more_nodes):
    command = f"--rate 26% --months 3 --orders 1 {survive}"
    alone = budget(command, CLUSTER, SHAPE).report()

    report = budget(command, [*CLUSTER, m.pod("waiting", m.pod_spec(1000, **rules))], SHAPE).report()

    assert report["verdict"] == alone["verdict"]
    assert (len(counts(report)), counts(report)[0]) == (2, counts(alone)[0] + more_nodes)
