"""The pod and constraint that keep Karpenter from consolidating a node."""

import pytest

from kschedctl.objects.well_known import HOSTNAME, ZONE
from tests.support import cli
from tests.support import recorded_states as s
from tests.support.karpenter import managed, pool, requirement
from tests.support.own_formats import catalogue
from tests.support.whatif import replica

ON_DEMAND = requirement("karpenter.sh/capacity-type", "In", "on-demand")
NODES = [*managed("a", "a"), *managed("b", "b")]
WEB = {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": HOSTNAME}
REQUIRED, PREFERRED = (f"{kind}DuringSchedulingIgnoredDuringExecution" for kind in ("required", "preferred"))
PREFERS_APART = {"affinity": {"podAntiAffinity": {PREFERRED: [{"weight": 1, "podAffinityTerm": WEB}]}}}
PREFERS_A = [{"weight": 1, "preference": {"matchExpressions": [requirement(ZONE, "In", "zone-a")]}}]
ZONE_SPREAD = WEB | {"topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}


def web(nodes="ab", cpu="1", **spec):
    return [replica(f"web{i}", name, cpu=cpu, labels={"app": "web"}, **spec) for i, name in enumerate(nodes)]


@pytest.fixture
def scale_down(ask):
    def run(*objects, node_pool=None, types=None):
        flags = " --instance-types t.json" if types else ""
        cluster = [*NODES, node_pool or pool(ON_DEMAND), *objects]
        (result,) = ask(f"drain a -c c.json{flags}", c=cluster, t=types)[1]["scaleDown"]
        return result

    return run


@pytest.mark.parametrize(
    ("pods", "field", "subject"),
    [
        (web(**PREFERS_APART), "spec.affinity.podAntiAffinity", f"preferred pod anti-affinity on {HOSTNAME}"),
        (
            web(affinity={"podAntiAffinity": {REQUIRED: [WEB]}}),
            "spec.affinity.podAntiAffinity",
            f"required pod anti-affinity on {HOSTNAME}",
        ),
        (
            web(topologySpreadConstraints=[ZONE_SPREAD]),
            "spec.topologySpreadConstraints",
            f"preferred topology spread on {ZONE}",
        ),
        (
            web("a", affinity={"nodeAffinity": {PREFERRED: PREFERS_A}}),
            "spec.affinity.nodeAffinity",
            f"preferred node affinity on {ZONE}",
        ),
        (web("a", nodeSelector={ZONE: "zone-a"}), "spec.nodeSelector", f"nodeSelector on {ZONE}"),
        (web(cpu="3"), "spec.containers[].resources.requests", "insufficient cpu"),
    ],
)
def test_blocker_names_the_pod_and_its_constraint(scale_down, pods, field, subject):
    (blocker,) = scale_down(*pods)["blockers"]
    assert (blocker["field"], blocker["subject"], len(blocker["pods"])) == (field, subject, 1)
    assert blocker["pods"][0].startswith("default/web0")


def test_pods_without_constraints_do_not_pin_a_node(scale_down):
    assert scale_down(*web())["blockers"] == []


def test_karpenters_own_event_is_quoted_even_without_a_blocker(scale_down):
    event = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "a.1", "namespace": "default"}}
    event |= {"involvedObject": {"kind": "Node", "name": "a"}, "reason": "Unconsolidatable", "message": "Too costly"}
    result = scale_down(*web(), event)
    assert (result["blockers"], result["recorded"]) == ([], "Unconsolidatable: Too costly")
    output = cli.run("drain", "a", "-c", "c.json", "-o", "markdown").stdout
    assert ("Too costly" in output, "Nothing in the input" in output) == (True, False)


def test_pods_that_prefer_separate_nodes_need_several_new_ones(scale_down):
    (blocker,) = scale_down(*web("aab", **PREFERS_APART))["blockers"]
    assert (blocker["code"], blocker["value"], blocker["condition"]) == ("several-new-nodes", "2", "")


def test_limits_of_the_node_pool_are_named(scale_down):
    (blocker,) = scale_down(*web(cpu="3"), node_pool=pool(ON_DEMAND, limits={"cpu": "4"}))["blockers"]
    assert (blocker["code"], blocker["field"]) == ("no-other-node", "spec.limits")


@pytest.mark.parametrize(("price", "codes", "replacement"), [(0.5, [], "other"), (1, ["no-cheaper-node"], "")])
def test_node_is_replaced_only_by_a_cheaper_one(scale_down, price, codes, replacement):
    types = catalogue("a", "m5.xlarge")
    types["shapes"] += catalogue("a", "other", pricePerHour=price)["shapes"]
    result = scale_down(*web(cpu="3"), types=types)
    assert ([blocker["code"] for blocker in result["blockers"]], result["replacement"]) == (codes, replacement)


def test_plan_shrink_lists_what_keeps_every_node(ask):
    cluster = [*NODES, *managed("c", "a"), pool(ON_DEMAND), *web(affinity={"podAntiAffinity": {REQUIRED: [WEB]}})]
    cluster.append(replica("full", "c", cpu="4"))
    _, report = ask("plan --shrink -c c.json", c=cluster)
    fields = {result["node"]: [blocker["field"] for blocker in result["blockers"]] for result in report["scaleDown"]}
    pinned = ["spec.affinity.podAntiAffinity"]
    full = ["spec.containers[].resources.requests"]
    assert fields == {"a": pinned, "b": pinned, "c": full}
    # Once in the headline and once in the table, not once for each node.
    lines = cli.run("plan", "--shrink", "-c", "c.json", "-o", "markdown").stdout.splitlines()
    assert [line[0] for line in lines if "required pod anti" in line] == ["#", "|"]


def test_pods_are_tried_on_the_other_nodes_even_without_node_pools(ask):
    (result,) = ask("drain a -c c.json", c=[*NODES, *web(cpu="3")])[1]["scaleDown"]
    assert [(blocker["code"], bool(blocker["condition"])) for blocker in result["blockers"]] == [
        ("no-other-node", True)
    ]


@pytest.mark.parametrize("command", ["drain a", "plan --shrink"])
@pytest.mark.parametrize(
    ("reason", "was_pinned", "remains"),
    [("Unconsolidatable", True, False), ("Unconsolidatable", False, True), ("ScaleDownFailed", True, True)],
)
def test_event_outlasts_a_change_only_as_a_doubt_and_if_unexplained(ask, command, reason, was_pinned, remains):
    event = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "a.1", "namespace": "default"}}
    event |= {"involvedObject": {"kind": "Node", "name": "a"}, "reason": reason}
    policy = "WhenEmpty" if was_pinned else "WhenEmptyOrUnderutilized"
    old = pool(ON_DEMAND)
    new = pool(ON_DEMAND)
    old["spec"]["disruption"] = {"consolidationPolicy": policy, "consolidateAfter": "0s"}
    result = ask(f"{command} -c c.json -f f.json", c=[*NODES, old, *web(), event], f=new)[1]["scaleDown"][0]
    assert (result["blockers"], bool(result["recorded"]), result["recordedBeforeChange"]) == ([], remains, remains)


@pytest.mark.parametrize(("nodes", "expected"), [("ab", 1), ("aa", 0)])
def test_plan_names_the_workloads_that_it_gathers_on_one_node(ask, nodes, expected):
    _, owner = s.deployment("web", 2)
    owner["metadata"].pop("ownerReferences")
    pods = [s.pod(f"web-{index}", owner, on=node) for index, node in enumerate(nodes)]
    _, report = ask("plan --shrink --survive none -c c.json", c=[s.node("a"), s.node("b"), owner, *pods])
    assert (len(report["nodes"]), len(report["onOneNode"])) == (1, expected)
