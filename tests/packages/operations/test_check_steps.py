"""A fix of `check` changes what its cause needs, and nothing else."""

import pytest

from kschedctl.reports.check.rows import risk_rows
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app, checked, nodes, running, write

POOLS = ("data", "web")
NO_SURGE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
POOL_LABEL = "eks.amazonaws.com/nodegroup"


def full_pools(zones):
    """Yield two pools that cannot lose a node."""
    for pool in POOLS:
        hosts = {f"{pool}-{index}": zone for index, zone in enumerate(zones)}
        selector = {"nodeSelector": {POOL_LABEL: pool}}
        yield from (labeled(m.node(name, zone), {POOL_LABEL: pool}) for name, zone in hosts.items())
        yield from app(f"{pool}-api", *hosts, cpu=1700, pod=selector, strategy=NO_SURGE)
        yield from app(f"{pool}-worker", *hosts, cpu=1500, pod=selector, strategy=NO_SURGE)


def test_each_short_pool_has_one_row_with_its_size(tmp_path):
    report = checked(tmp_path, *full_pools("aaa"))
    rows = risk_rows(report)

    assert [(row.first.pool, len(row.risks)) for row in rows] == [(pool, 2) for pool in POOLS]
    assert [report.shortage_of(row.first).missing["cpu"] for row in rows] == [3200, 3200]


@pytest.mark.parametrize("zones", ["aaa", "abc"])
def test_one_step_adds_the_nodes_for_all_pools(zones, in_tmp_path):
    write("cluster.json", *full_pools(zones))
    command = ["check", "-c", "cluster.json", "--jobs", "1", "-o", "json"]
    (fix, *_) = cli.run(*command, "--save-fix", "fix.yaml").report["fixes"]
    after = cli.run(*command, "--no-fixes", "--changes", "fix.yaml").report

    assert {change["object"]["name"].partition("-")[0] for change in fix["changes"]} == set(POOLS)
    assert "node-loss" not in {shortage["event"] for shortage in after["shortages"]}


@pytest.mark.parametrize("web_nodes", [9, 24])
def test_step_for_one_namespace_removes_every_shortage_that_can_hit_it(web_nodes, in_tmp_path):
    objects = []
    for pool, count in {"data": 6, "web": web_nodes}.items():
        hosts = {f"{pool}-{index}": "abc"[index % 3] for index in range(count)}
        objects += [labeled(m.node(name, zone), {POOL_LABEL: pool}) for name, zone in hosts.items()]
        objects += app(pool, *[*hosts] * 3, cpu=950, pod={"nodeSelector": {POOL_LABEL: pool}})
    blog = running(m.deployment("blog", 3, m.pod_spec(200), namespace="blog"), "web-0", "web-1", "web-2")
    write("cluster.json", *objects, *blog)
    command = ["check", "-n", "blog", "-c", "cluster.json", "--jobs", "1", "-o", "json"]

    before = cli.run(*command, "--save-fix", "fix.yaml").report
    after = cli.run(*command, "--no-fixes", "--changes", "fix.yaml").report

    assert [risk["event"] for risk in before["risks"] if not risk["expected"]] == ["zone-loss"]
    assert [risk for risk in after["risks"] if not risk["expected"]] == []


def test_shared_shortage_without_a_tested_fix_leads_to_a_plan(in_tmp_path):
    write("cluster.json", *full_pools("aaa"))

    assert "kschedctl plan --survive nodes=1" in cli.run("check", "-c", "cluster.json", "--no-fixes").text


def test_pod_that_is_pinned_to_the_lost_zone_does_not_spoil_the_fix(tmp_path):
    urgent = app(
        "api", "a1", "a2", "b1", "b2", cpu=1900, pod={"priorityClassName": "high", "priority": 10}, strategy=NO_SURGE
    )
    store = running(m.stateful_set("db", 1, m.pod_spec(1000), zonal=True), "a1")
    web = app("web", "b1", "b2", "a2", cpu=1000, strategy=NO_SURGE)
    report = checked(tmp_path, *nodes(), m.priority_class("high", 10), *urgent, *store, *web, fixes=True)
    first = next(row.first for row in risk_rows(report) if row.event == "zone loss")
    fix = report.groups[first.group].fixes[0]

    assert (set(fix.kinds), fix.removes_cause, fix.remaining) == ({"new-node"}, True, [])


@pytest.mark.parametrize("hosts", [("a1", "b1"), ("a1", "a2", "b1")])
def test_fix_for_one_pdb_leaves_the_others_alone(hosts, tmp_path):
    names = ["api", "cart", "web"]
    guarded = [obj for name in names for obj in (*app(name, *hosts), m.pdb(name, minAvailable=len(hosts)))]
    report = checked(tmp_path, *nodes(), *guarded, fixes=True)

    changed = [{change.object.name for fix in group.fixes for change in fix.changes} for group in report.groups]
    assert changed == [{name} for name in names]
