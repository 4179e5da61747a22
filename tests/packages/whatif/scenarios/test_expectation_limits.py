"""Every expectation passes at its limit and fails just past it."""

import pytest

from kschedctl.whatif.scenarios.registry import expectation_types
from tests.support import manifests as m
from tests.support.cases import gate, web
from tests.support.check_clusters import app
from tests.support.own_formats import VERSION, catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [m.node("a1", "a"), m.node("b1", "b"), m.node("c1", "c")]
# An export without any pod or PDB leaves a doubt. These two change no result.
CLUSTER = [*NODES, *app("idle", "c1", cpu=0), m.pdb("nothing", maxUnavailable=1)]
WEB = "shop/Deployment/web"
GROUP = {"name": "general", "maxSize": 9, "nodeSelector": {"pool": "general"}, "zones": ["a"]}


def whole_nodes(replicas, expectations, options="", max_size=9):
    """Release pods that each need one of the three nodes to themselves."""
    groups = {"apiVersion": VERSION["apiVersion"], "kind": "NodeGroups", "groups": [GROUP | {"maxSize": max_size}]}
    return gate(expectations, CLUSTER, [web(replicas, 3000)], options, groups=groups, types=catalogue("a1"))


def autoscaled(replicas, options="", max_size=9, **expectations):
    return whole_nodes(replicas, expectations, f"--node-groups groups.json {options}", max_size)


def placed(nodes, cpu=500, others=(), **expectations):
    return gate(expectations, [*CLUSTER, *app("web", *nodes.split(), cpu=cpu), *others])


def spread(nodes, **limits):
    return placed(nodes, spread=[{"workload": WEB, "over": m.ZONE, **limits}])


def urgent(cpu):
    cluster = [NODES[0], m.priority_class("urgent", 1000), *app("low", "a1", cpu=1000)]
    return gate({"noPreemption": True}, cluster, [web(1, cpu, priorityClassName="urgent")])


def upgrade(cpu, surge, unavailable):
    return placed("a1 b1 c1", cpu, upgradable={"nodes": "*", "maxSurge": surge, "maxUnavailable": unavailable})


def with_ingress(version, **expectations):
    return gate(expectations, CLUSTER, [web(), m.manifest(f"networking.k8s.io/{version}", "Ingress", "web")])


# The rule and what varies: a function that builds the case, the last value that passes and the first that fails.
LIMITS = {
    "schedulable all": (lambda n: whole_nodes(n, {"schedulable": "all"}), 3, 4),
    "schedulable manifests": (lambda n: whole_nodes(n, {"schedulable": "manifests"}), 3, 4),
    "schedulable workload": (lambda n: whole_nodes(n, {"schedulable": [WEB]}), 3, 4),
    "max-pending limit": (lambda n: whole_nodes(5, {"maxPending": n}), 2, 1),
    "max-pending zero": (lambda n: whole_nodes(n, {"maxPending": 0}), 3, 4),
    "no-preemption request": (urgent, 3000, 3001),
    "on-nodes pods": (lambda nodes: placed(nodes, onNodes=[{"workload": WEB, "nodes": "a1"}]), "a1 a1", "a1 b1"),
    "spread maxSkew": (lambda n: spread("a1 a1 b1", maxSkew=n), 2, 1),
    "spread zero": (lambda nodes: spread(nodes, maxSkew=0), "a1 b1 c1", "a1 a1 b1 c1"),
    "spread minDomains": (lambda n: spread("a1 a1 b1", minDomains=n), 2, 3),
    "headroom share": (lambda share: placed("a1", 3000, headroom={"cpu": share}), "75%", "75.1%"),
    "headroom pool": (lambda cpu: placed("a1", cpu, headroom=[{"nodes": "a1", "cpu": "25%"}]), 3000, 3001),
    "growth percent": (lambda percent: placed("a1 b1", 3000, growth=percent), "50%", "51%"),
    "max-utilization": (lambda cpu: placed("a1", cpu, maxUtilization={"cpu": "25%"}), 3000, 3001),
    "survives nodes": (lambda n: placed("a1 b1", 3000, survives={"nodes": n}), 1, 2),
    "survives zones": (lambda n: placed("a1 b1", 3000, survives={"zones": n}), 1, 2),
    "survives request": (lambda cpu: placed("a1 b1 c1", cpu, survives={"nodes": 1}), 2000, 2001),
    "drainable request": (lambda cpu: placed("a1 b1 c1", cpu, drainable="*"), 2000, 2001),
    "drainable PDB": (lambda n: placed("a1 b1", others=[m.pdb("web", minAvailable=n)], drainable="a1"), 1, 2),
    "drainable together": (lambda flag: placed("a1", drainable={"nodes": "*", "together": flag}), False, True),
    "drainable default": (lambda more: placed("a1", drainable={"nodes": "*", **more}), {}, {"together": True}),
    "upgradable default": (
        lambda more: placed("a1 b1 c1", 3000, upgradable={"nodes": "*", **more}),
        {},
        {"maxSurge": 0},
    ),
    "upgradable maxSurge": (lambda n: upgrade(3000, n, 1 - n), 1, 0),
    "upgradable maxUnavailable": (lambda n: upgrade(2000, 0, n), 1, 2),
    "max-new-nodes limit": (lambda n: autoscaled(5, maxNewNodes=n), 2, 1),
    "max-new-nodes zero": (lambda n: autoscaled(n, maxNewNodes=0), 3, 4),
    "max-new-nodes autoscale": (lambda n: autoscaled(5, "--autoscale", maxNewNodes=n), 2, 1),
    "max-new-nodes maxSize": (lambda n: autoscaled(5, max_size=n, maxNewNodes=9), 5, 4),
    "nodes-needed atMost": (lambda n: whole_nodes(5, {"nodesNeeded": {"shape": "like=a1", "atMost": n}}), 2, 1),
    "nodes-needed zero": (lambda n: whole_nodes(n, {"nodesNeeded": {"shape": "like=a1", "atMost": 0}}), 3, 4),
    "cost atMost": (lambda n: whole_nodes(5, {"cost": {"catalogue": "types.json", "atMost": n}}), 2, 1.99),
    "cost zero": (lambda n: whole_nodes(n, {"cost": {"catalogue": "types.json", "atMost": 0}}), 3, 4),
    "no-unread field": (
        lambda field: gate({"noUnread": True}, CLUSTER, [web(**{field: {"pool": "general"}})]),
        "nodeSelector",
        "nodeSelecter",
    ),
    "no-unread version": (lambda version: with_ingress(version, noUnread=True), "v1", "v1beta1"),
    "served version": (lambda version: with_ingress(version, noUnread=False), "v1", "v1beta1"),
}


def outcome(case):
    result = case.run("--no-fixes")
    (scenario,) = result.report["scenarios"]
    return result.exit_code, [
        expectation["rule"] for expectation in scenario["expectations"] if not expectation["passed"]
    ]


@pytest.mark.parametrize("name", LIMITS)
def test_expectation_passes_at_its_limit_and_fails_past_it(name):
    build, at_limit, past_limit = LIMITS[name]
    assert outcome(build(at_limit)) == (0, [])
    assert outcome(build(past_limit)) == (1, name.split()[:1])


def test_every_expectation_has_a_case():
    assert {name.split()[0] for name in LIMITS} == set(expectation_types())


def numeric_fields(schema, name="limit"):
    if schema.get("type") in ("integer", "number"):
        yield name
    for part in filter(None, [schema.get("items"), *schema.get("anyOf", ())]):
        yield from numeric_fields(part, name)
    for key, part in schema.get("properties", {}).items():
        yield from numeric_fields(part, key)


def test_every_number_of_an_expectation_has_a_case():
    names = {
        f"{rule} {field}"
        for rule, expectation in expectation_types().items()
        for field in numeric_fields(expectation.schema)
    }
    assert "spread maxSkew" in names
    assert names <= set(LIMITS)
