"""Every output has the recommended plan, which keeps what the cluster survives today."""

import json
from pathlib import Path

import pytest

from kschedctl import Cluster, ConsolidationQuestion, consolidate
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, labeled
from tests.support.check_clusters import app, running
from tests.support.node_pools import POOL, RECREATE, TYPE, move

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ON_DATA = {"nodeSelector": {"pool": "data"}, "tolerations": [{"operator": "Exists"}]}
BUDGET = m.pdb("nothing", maxUnavailable=1)


def zoned(per_zone):
    """Return the zone of each node of a pool in three zones."""
    return {f"{zone}{number}": zone for zone in "abc" for number in range(per_zone)}


def pool_of(zones):
    return [labeled(m.node(name, zone), {TYPE: "medium"}) for name, zone in zones.items()]


def web(zones, cpu):
    return app("web", *zones, cpu=cpu, strategy=RECREATE)


def shrink(objects, options=""):
    return Case(f"plan --shrink --orders 2 --no-fixes {options}", [*objects, BUDGET])


def size_after(command, zones, objects, options=""):
    """Return the size that a plan gives the pool, and its `safety`."""
    if command == "shrink":
        report = shrink([*pool_of(zones), *objects], options).run().report
        return len(zones) - len(report["nodes"]), report["safety"]
    report = move("medium", objects, f"plan --orders 2 {options}", nodes=pool_of(zones)).report()
    return report["replacement"]["options"][0]["count"], report["safety"]


def printed_names(case):
    case.run()
    return cli.run(*case.arguments, "-o", "name", exit_codes=cli.ANY_VERDICT).stdout.split()


both_commands = pytest.mark.parametrize("command", ["shrink", "replace"])


@pytest.mark.parametrize(("hosts", "count"), [(["a1", "a2"], 0), (["a1", "a2", "b1"], 1)])
def test_all_outputs_of_a_shrink_have_the_same_nodes(hosts, count):
    case = shrink([*(m.node(name) for name in hosts), *web(hosts, 1000)])
    report = case.run().report
    names = [node["name"] for node in report["nodes"]]
    assert (len(names), report["verdict"]) == (count, "yes" if count else "no")
    assert printed_names(case) == report["summary"]["nodesToRemove"] == names
    assert [node.name for node in consolidate(Cluster.load("cluster.json"), ConsolidationQuestion()).nodes] == names
    assert cli.exit_code(*case.arguments) == (0 if count else 1)
    assert len(case.run("--survive", "none").report["nodes"]) == count + 1


@pytest.mark.parametrize(("options", "count"), [("", 4), ("--survive none", 2)])
def test_saved_fix_has_the_recommended_count(options, count):
    move("medium", web([node["metadata"]["name"] for node in POOL], 1500), f"plan --orders 2 {options}").run(
        "--save-fix", "plan.yaml"
    )
    assert f"general=medium:{count}" in Path("plan.yaml").read_text()


def test_uncertain_plan_prints_no_names():
    zones = zoned(2)
    case = shrink([*pool_of(zones), *web(zones, 100)])
    assert printed_names(case)
    case.files["cluster"].remove(BUDGET)
    case.files["cluster"] += running(m.deployment("other", 1, m.pod_spec(100, schedulerName="other")), "a0")
    case.arguments += ["--keep", "a1", "--keep", "b1", "--survive", "none"]
    report = case.run().report
    assert (report["verdict"], bool(report["nodes"]), printed_names(case)) == ("unknown", True, [])


@both_commands
@pytest.mark.parametrize(("per_zone", "sizes"), [(3, [8, 6]), (5, [12, 9])], ids=["searched", "modeled"])
def test_pool_that_survives_a_zone_loss_still_does(command, per_zone, sizes):
    zones = zoned(per_zone)
    objects = web(zones, 1500)
    size, safety = size_after(command, zones, objects)
    assert [size, size_after(command, zones, objects, "--survive nodes=1")[0]] == sizes
    assert safety["zoneSafePools"] == ["general"]


@both_commands
def test_pool_without_a_spare_zone_keeps_only_a_spare_node(command):
    zones = zoned(3)
    size, safety = size_after(command, zones, web([*zones, *list(zones)[:5]], 1500))
    assert (size, safety["zoneSafePools"]) == (8, [])


@both_commands
@pytest.mark.parametrize("obstacle", ["full pool", "zonal volumes"])
def test_zone_loss_that_fails_for_other_pods_does_not_excuse_the_pool(command, obstacle):
    zones = zoned(3)
    if obstacle == "full pool":
        others = [labeled(m.node(f"data-{zone}", zone, tainted=True), {"pool": "data"}) for zone in "ab"]
        others += app("store", "data-a", "data-b", cpu=3000, pod=ON_DATA, strategy=RECREATE)
    else:
        others = running(m.stateful_set("store", 1, m.pod_spec(100), zonal=True), "a0", zones=zones)
        others += [m.storage_class()] if command == "shrink" else []
    size, safety = size_after(command, zones, [*web(zones, 1500), *others])
    assert (size, safety["zoneSafePools"]) == (8, ["general"])


@pytest.mark.parametrize(("options", "verdict"), [("", "yes"), ("--survive today", "no")])
def test_given_count_must_only_fit(options, verdict):
    zones = zoned(3)
    case = move("medium:6", web(zones, 1500), f"plan --orders 2 {options}", nodes=pool_of(zones))
    assert case.report()["verdict"] == verdict


def test_empty_node_of_another_pool_stays_if_it_is_the_spare_one():
    spare = labeled(m.node("spare"), {"pool": "other"})
    case = shrink([m.node("a1"), m.node("a2"), spare, *web(["a1", "a2"], 3000)])
    assert case.run().report["nodes"] == []


@pytest.mark.parametrize("options", ["", "--survive none"])
@pytest.mark.parametrize(("is_cordoned", "removed"), [(True, ["retired"]), (False, [])])
def test_empty_node_stays_only_for_pods_that_could_use_it(options, is_cordoned, removed):
    retired = labeled(m.node("retired"), {"pool": "old"}) | {"spec": {"unschedulable": is_cordoned}}
    main = [m.node(name, cpu=5000) for name in ("n1", "n2", "n3")[: 3 if is_cordoned else 2]]
    pods = [*app("oven", "n1", "n2", cpu=3000), *app("till", "n1", "n2")]
    report = Case(f"plan --shrink {options}", [retired, *main, *pods, BUDGET]).report()
    assert [node["name"] for node in report["nodes"]] == removed


def test_stored_report_keeps_its_second_plan():
    hosts = ["a1", "a2", "b1"]
    case = shrink([*(m.node(name) for name in hosts), *web(hosts, 1000)])
    recommended = case.run().report
    stored = case.run("--survive", "none").report | {"safePlan": recommended}
    Path("report.json").write_text(json.dumps(stored))
    viewed = cli.run("view", "report.json", "-o", "json").report
    assert (viewed["nodes"], viewed["safePlan"]["nodes"]) == (stored["nodes"], recommended["nodes"])
    assert cli.run("view", "report.json", "-o", "name").stdout.split() == recommended["summary"]["nodesToRemove"]
