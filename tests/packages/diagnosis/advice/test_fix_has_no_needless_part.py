"""The first fix uses the nodes that exist, and no fix has a part that achieves nothing."""

import msgspec
import pytest
from msgspec.structs import replace

from kschedctl.control_plane.admission.pod_security_standards import security_violations
from kschedctl.diagnosis.advice.fix import Bearing, Fix, FixReach
from kschedctl.diagnosis.advice.search.ranking import ranked
from kschedctl.diagnosis.advice.search_limits import FULL_LIMITS
from kschedctl.diagnosis.causes.lost_groups import lasting_node_types
from kschedctl.diagnosis.causes.refusals import with_recorded_rule
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Harm
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.whatif.changes.object_changes import JsonPatch
from tests.support import manifests as m
from tests.support.builders import node
from tests.support.causes import DATA, bound_claim, owned, result
from tests.support.report_fixes import question_fixes, workload_fixes

POOL = "eks.amazonaws.com/nodegroup"
BURN_IN = "example.com/burn-in:NoSchedule"
UNREACHABLE = "node.kubernetes.io/unreachable:NoSchedule"
COMMANDS = pytest.mark.parametrize("command", ["explain", "simulate", "gate"])


def filler(host, cpu=3900, **fields):
    return owned(f"fill-{host}", m.pod_spec(cpu, nodeName=host, **fields), "ReplicaSet", "fill")


def fixes(ask, command, cluster, *release):
    """Return the steps of each fix, best first."""
    _, report = ask(f"{command} -f r.json -c c.json", c=cluster, r=list(release))
    report = report.get("scenarios", [report])[0]
    return [fix["steps"] for fix in (workload_fixes if command == "explain" else question_fixes)(report)]


def kinds(changes):
    return [change["kind"] for change in changes]


@pytest.mark.slow
@COMMANDS
@pytest.mark.parametrize(
    ("spare", "tolerations", "kind"),
    [
        ([node("x"), node("y")], [], "label-node"),
        ([node("x"), node("y", taints=[BURN_IN])], [], "label-node"),
        ([node("x", "a", taints=[BURN_IN]), node("y", "b", taints=[BURN_IN])], [], "taint"),
        ([node("x", "a"), node("y", "b", taints=[BURN_IN])], [], "taint"),
        ([node("x", "a"), node("y", "b", taints=[BURN_IN])], ["example.com/burn-in"], "new-node"),
        ([node("x", "a"), node("y", "b", taints=[BURN_IN], labels={"team": "db"})], [], "new-node"),
        ([node("x", "a"), node("y", "b", taints=[BURN_IN], more={"example.com/fpga": "1"})], [], "new-node"),
    ],
)
def test_empty_nodes_come_before_new_ones_unless_they_are_reserved(ask, command, spare, tolerations, kind):
    tolerant = {"tolerations": [{"key": key, "operator": "Exists"} for key in tolerations]}
    cluster = [node("a1", "a"), node("b1", "b"), filler("a1", **tolerant), filler("b1"), *spare]
    if command == "explain" and spare[0] == node("x", "a"):
        cluster.append(filler("x"))  # explain evaluates one replica
    web = m.deployment(
        "web", 1 if command == "explain" and kind != "label-node" else 4, m.pod_spec(1500, **m.zone_spread("web"))
    )
    assert kinds(fixes(ask, command, cluster, web)[0]) == [kind]


@pytest.mark.usefixtures("certain_answers")
def test_nodes_that_are_set_up_need_no_fix(ask):
    cluster = [node("a1", "a"), node("b1", "b"), filler("a1"), filler("b1"), node("x", "a"), node("y", "b")]
    web = m.deployment("web", 4, m.pod_spec(1500, **m.zone_spread("web")))
    assert ask("gate -f r.json -c c.json", c=cluster, r=[web])[0] == 0


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_a_smaller_request_comes_alone_and_before_preemption(ask, command):
    cluster = [node("a"), node("b"), filler("a", 3850)]
    assert kinds(fixes(ask, command, cluster, m.workload("DaemonSet", "agent", m.pod_spec(200)))[0]) == ["request"]


@COMMANDS
def test_no_node_is_added_to_an_unreachable_zone(ask, command):
    lost = [node(name, "c", taints=[UNREACHABLE]) for name in ("c1", "c2")]
    web = m.deployment("web", 1, m.pod_spec(100, nodeSelector={m.ZONE: "c"}))
    assert all("new-node" not in kinds(fix) for fix in fixes(ask, command, [node("a1", "a"), *lost], web))


def in_pool(name, zone, pool, year, **fields):
    result = node(name, zone, labels={POOL: pool}, **fields)
    result["metadata"]["creationTimestamp"] = f"{year}-01-01T00:00:00Z"
    return result


@COMMANDS
@pytest.mark.parametrize(("green_year", "kind"), [(2025, "new-node"), (2023, "uncordon")])
@pytest.mark.rotates("command")
def test_a_cordoned_pool_is_avoided_only_if_a_newer_one_replaces_it(ask, command, green_year, kind):
    blue = [in_pool(f"blue-{zone}", zone, "blue", 2024, cordoned=True) for zone in "ac"]
    cluster = [*blue, in_pool("green-a", "a", "green", green_year), *bound_claim("c")]
    best = fixes(ask, command, cluster, m.deployment("db", 1, m.pod_spec(100, volumes=DATA)))[0]
    assert kinds(best) == [kind]
    assert ("pool green" in best[0]["text"]) == (kind == "new-node")


def partly_started_jobs(mode, completions):
    spec = m.pod_spec(2000, restartPolicy="Never")
    objects = [node("a")]
    for name in "xy":
        fields = {"completionMode": mode, "completions": completions, "parallelism": 2, "template": {"spec": spec}}
        objects.append(m.manifest("batch/v1", "Job", name, m.NAMESPACE, spec=fields))
        objects += [owned(f"{name}-0", spec | {"nodeName": "a"}, "Job", name), owned(f"{name}-1", spec, "Job", name)]
    return objects


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize(
    ("mode", "completions", "is_deadlock"), [("Indexed", 2, True), ("Indexed", 9, False), ("NonIndexed", 2, False)]
)
def test_only_jobs_that_start_all_indexes_at_once_may_deadlock(command, mode, completions, is_deadlock):
    assert (result(command, partly_started_jobs(mode, completions))["cause"]["code"] == "Deadlock") == is_deadlock


def test_replacement_pods_do_not_make_an_empty_node_look_used(ask):
    web = m.pod_spec(1500, nodeName="a1", **m.zone_spread("web"))
    pods = [owned("web-0", web, "ReplicaSet", "web"), filler("a1", 100), filler("b1")]
    _, report = ask("drain a1 -c c.json", c=[node("a1", "a"), node("b1", "b", cpu="3900m"), node("x"), *pods])
    assert kinds(question_fixes(report)[0]["steps"]) == ["label-node"]


def test_plan_copies_neither_a_replaced_pool_nor_an_unreachable_zone():
    blue = [in_pool(f"blue-{zone}", zone, "blue", 2024, cordoned=True) for zone in "ab"]
    green = [in_pool(name, name[0], "green", 2025, taints=[UNREACHABLE] * (name != "a")) for name in ("a", "c1", "c2")]
    catalog = lasting_node_types([msgspec.convert(obj, Node) for obj in (*blue, *green)], [])
    assert [(node_type.name, node_type.zones) for node_type in catalog.shapes] == [("green", ("a", "b"))]


def test_a_job_is_not_told_to_stop_its_own_pod(ask):
    _, report = ask("explain pod/x-1 -n " + m.NAMESPACE + " -c c.json", c=partly_started_jobs("NonIndexed", 2))
    assert {holder["owner"]: holder["isSibling"] for holder in report["holders"]} == {"Job/x": True, "Job/y": False}


@pytest.mark.parametrize(
    ("fields", "needs_label"),
    [({"hostNetwork": True}, True), ({"volumes": [{"name": "v", "hostPath": {"path": "/"}}]}, True), ({}, False)],
)
@pytest.mark.parametrize("level", ["baseline", "restricted"])
def test_only_host_access_asks_for_the_privileged_level(fields, needs_label, level):
    violations = security_violations({"spec": m.pod_spec(100, **fields)}, level)
    message = f"violates PodSecurity {level}: {', '.join(map(str, violations))}"
    reason = with_recorded_rule(BlockReason(Stage.CREATE, "failed-create", None, ""), message, "logs")
    assert bool(reason.next_step) == any(control.is_host_access for control in violations) == needs_label


def step(kind, *fields, **attributes):
    patch = JsonPatch("shop/Deployment/web", tuple(add_op(1, "spec", field) for field in fields))
    return ChangeStep(kind, f"Set {fields}", changes=(patch,), **attributes)


def passing(*steps):
    return Fix(steps, reach=FixReach.QUESTION)


STRATEGY = step(FixKind.ROLLOUT, "strategy")
SMALL = passing(STRATEGY)
LARGE = passing(step(FixKind.REQUEST, "requests"), STRATEGY)


@pytest.mark.parametrize("larger", [LARGE, passing(step(FixKind.REQUEST, "requests", "strategy"))])
def test_fix_that_contains_a_passing_one_is_left_out(larger):
    assert [fix.steps for fix in ranked([larger, SMALL], FULL_LIMITS)] == [SMALL.steps]


@pytest.mark.parametrize(
    ("smaller", "larger"),
    [
        (replace(SMALL, depends_on_order=True), LARGE),
        (replace(SMALL, bearing=Bearing.STOPGAP), replace(LARGE, bearing=Bearing.REPAIR)),
        (passing(replace(STRATEGY, harms=frozenset([Harm.REPLICAS]))), LARGE),
        (SMALL, passing(step(FixKind.TYPO, "name"), STRATEGY)),
        (passing(step(FixKind.UNCORDON, "a")), passing(step(FixKind.UNCORDON, "a", "b"))),
    ],
    ids=["holds in all orders", "repairs the cause", "avoids a harm", "corrects a mistake", "ends a whole drain"],
)
def test_larger_fix_stays_if_it_achieves_more(smaller, larger):
    assert larger.steps in [fix.steps for fix in ranked([larger, smaller], FULL_LIMITS)]
