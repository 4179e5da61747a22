"""All commands take their fixes from one search, with one judge and one order."""

import msgspec
import pytest

from kschedctl import Cordon
from kschedctl.diagnosis.advice.fix import Fix, FixReach
from kschedctl.diagnosis.advice.question import STILL_FAILS
from kschedctl.diagnosis.advice.search import loop
from kschedctl.diagnosis.advice.search.proof import Judge
from kschedctl.diagnosis.advice.search.ranking import ranked
from kschedctl.diagnosis.advice.search_limits import DEFAULT_LIMITS
from kschedctl.diagnosis.advice.sources import table
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.fix_keys import sort_key
from kschedctl.diagnosis.causes.steps.kinds import MISTAKE_KINDS, FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.reports.fixes.model import FixReport
from tests.gallery import causes
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, container, labeled, patched, web
from tests.support.check_clusters import app, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")
commands = pytest.mark.parametrize("command", ["explain", "simulate", "gate"])
gallery = pytest.mark.parametrize("name", causes.CASES)

ROLES = [{"node-role.kubernetes.io/control-plane": ""}, {"kubernetes.io/role": "master"}]
HOST_PORT = container(ports=[{"containerPort": 80, "hostPort": 80}])


def cordoned(name):
    return patched(s.node(name), spec={"unschedulable": True})


def searched_fixes(case):
    return [fix for fix in case.run().report["fixes"] if fix["scope"] != "result"]


def changed_names(fixes):
    return {change["object"]["name"] for fix in fixes for change in fix["changes"]}


@gallery
def test_no_fix_passes_unless_the_question_does(name, monkeypatch):
    monkeypatch.setattr(Judge, "outcome", lambda *_: STILL_FAILS)

    assert [fix["text"] for fix in searched_fixes(causes.CASES[name]) if fix["proof"] == "passes"] == []


@pytest.mark.parametrize("command", ["explain", "preempt --dry-run", "simulate", "gate", "check", "drain a1"])
def test_step_of_a_source_reaches_every_command_and_no_other_does(command, monkeypatch):
    step = ChangeStep(FixKind.SETTING, "Open the spare node", changes=(Cordon("spare", cordoned=False),))
    monkeypatch.setattr(table, "SOURCES", [table.StepSource(lambda *_: iter([(step,)]), step.kind)])
    release = [] if command in ("check", "drain a1") else [web(cpu=3000)]
    cluster = [s.node("a1"), s.node("small", cpu=1000), cordoned("spare"), *app("api", "a1", cpu=3000)]

    assert {fix["text"] for fix in searched_fixes(Case(command, cluster, release))} == {step.text}


@commands
@pytest.mark.parametrize("role", ROLES)
def test_no_fix_opens_or_copies_the_control_plane(command, role):
    cluster = [labeled(cordoned("control"), role), s.node("worker", tainted=True)]

    assert "control" not in changed_names(searched_fixes(Case(command, cluster, [web()])))


@commands
@pytest.mark.parametrize("reason", ["runs there", "selects it", "no other node"])
def test_control_plane_is_used_by_a_workload_that_belongs_there(command, reason):
    cluster = [labeled(cordoned("control"), ROLES[0])]
    cluster += [] if reason == "no other node" else [s.node("worker", tainted=True)]
    cluster += app("web", "control") if reason == "runs there" else []
    release = web(2, nodeSelector=ROLES[0]) if reason == "selects it" else web(2)

    assert changed_names(searched_fixes(Case(command, cluster, [release]))[:1]) == {"control"}


@commands
@pytest.mark.parametrize(
    ("fields", "nodes", "kinds"),
    [
        (HOST_PORT, ["a1", "a2"], ["rollout", "new-node"]),
        (HOST_PORT, ["a1"], ["rollout", "new-node"]),
        (container(3000), ["a1"], ["new-node", "rollout"]),
    ],
    ids=["setting", "setting at the cost of an outage", "room"],
)
@pytest.mark.rotates("command")
def test_node_leads_only_for_room_and_an_innocent_change_is_not_undone(command, fields, nodes, kinds):
    live = patched(web(len(nodes), **fields), spec={"template": {"spec": {"dnsPolicy": "ClusterFirst"}}})
    release = web(len(nodes), **fields, initContainers=[{"name": "setup", "image": "example.com/setup:1"}])

    fixes = searched_fixes(Case(command, [*map(s.node, nodes), *running(live, *nodes)], [release]))

    assert [fix["kinds"][0] for fix in fixes] == kinds


def test_fix_of_check_has_no_step_that_the_others_make_unnecessary():
    first, *_ = searched_fixes(Case("check", causes.CASES["DrainDeadlock"].files["cluster"]))

    assert (first["proof"], set(first["kinds"])) == ("passes", {"uncordon"})


def test_nodes_for_pending_replicas_leave_out_the_imagined_one():
    cluster = [s.node("a1"), *app("web", "", "", cpu=5000)]

    fixes = searched_fixes(Case(f"explain deploy/web -n {m.NAMESPACE}", cluster))

    (nodes,) = (fix for fix in fixes if fix["kinds"] == ["new-node"])
    assert (nodes["proof"], nodes["changes"][0]["entry"]["add-node"]["count"]) == ("passes", 2)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["Cycle", "ScaledToZero", "WholeJob"])
def test_commands_agree_on_the_first_step(name):
    cluster = causes.CASES[name].files["cluster"]

    first, *others = (
        searched_fixes(Case(command, cluster))[0]["kinds"] for command in ("explain", "simulate", "check")
    )

    assert others == [first, first]


def test_waiting_is_no_fix_for_a_pod_that_is_stuck_terminating():
    assert ["wait"] not in [fix["kinds"] for fix in searched_fixes(causes.CASES["StuckTerminating"])]


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_quota_that_refuses_a_surge_pod_is_raised_before_the_strategy_changes(command):
    cluster = [s.node("a1"), *app("web", "a1", "a1"), m.quota({"requests.cpu": "1"})]

    fixes = searched_fixes(Case(command, cluster, [web(2, image="example.com/app:2")]))

    assert [fix["kinds"] for fix in fixes] == [["quota"], ["rollout"]]


@gallery
def test_no_command_has_a_search_of_its_own(name, monkeypatch):
    monkeypatch.setattr(loop._Search, "run", lambda _: [])

    report = causes.CASES[name].run().report

    assert [fix for fix in report["fixes"] if fix["scope"] != "result"] == []
    sources = [*report["findings"], *(entry["cause"] for entry in report.get("blocked", ()))]
    judged = [source for source in sources if source["nextStepTested"] or source["failedTest"]]
    assert [source["nextStep"] for source in judged] == []
    # Only a command's own result has a label then, such as the flags of a drain.
    advice = [source["nextStep"] for source in sources if source["nextStep"]]
    labeled = [step["text"] for step in report["summary"]["steps"] if step["label"]]
    assert report["fixes"] or set(labeled).isdisjoint(advice)


@pytest.mark.parametrize(("sources", "kinds"), [(table.SOURCES, [["typo"]]), ([], [])])
def test_fixes_for_one_node_come_from_the_sources_and_copy_no_typo(sources, kinds, monkeypatch):
    monkeypatch.setattr(table, "SOURCES", sources)
    cluster = [labeled(s.node("a1"), {"disk": "premium"})]

    report = Case("explain --node a1", cluster, [web(nodeSelector={"disk": "premum"})]).run().report

    assert [fix["kinds"] for fix in report["stories"][0]["fixes"]] == kinds


def test_setting_that_many_workloads_share_is_changed_before_a_node_is_added():
    def spread_app(name):
        rule = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule"}
        rule["labelSelector"] = {"matchLabels": {"app": name}}
        return app(name, "a1", "", cpu=100, pod={"topologySpreadConstraints": [rule]})

    apps = [obj for name in ("api", "cart", "mail", "web") for obj in spread_app(name)]

    first, *_ = searched_fixes(Case("simulate", [s.node("a1"), s.node("reserved", tainted=True), *apps]))

    assert (first["proof"], changed_names([first])) == ("passes", {"api", "cart", "mail", "web"})


@commands
def test_bare_pod_is_released_from_a_node_that_rejects_it(command):
    cluster = [s.node("small", cpu=1000), s.node("a1")]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "tool", "namespace": m.NAMESPACE}}
    pod["spec"] = {"nodeName": "small", **container(2000)}

    first, *_ = searched_fixes(Case(command, cluster, [pod]))

    assert (first["proof"], first["changes"][0]["patch"]) == ("passes", [{"op": "remove", "path": "/spec/nodeName"}])


@gallery
@pytest.mark.parametrize("as_check", [False, True])
@pytest.mark.rotates("as_check")
def test_fixes_are_in_the_one_order_and_the_first_needs_each_step(name, as_check, monkeypatch):
    judge_by_fix = {}
    make_fix = Judge.fix

    def remember(judge, draft):
        assert {type(step) for step in draft.steps} == {ChangeStep}
        fix = make_fix(judge, draft)
        judge_by_fix[id(fix.steps)] = judge
        return fix

    def check_first(*args):
        fixes = ranked(*args)
        for fix in fixes[:1]:
            optional = [step for step in fix.steps if step.kind not in (FixKind.EDIT, *MISTAKE_KINDS)]
            # The fix of a single group is only verified again. It has had to remove risks that do not fail `check`.
            is_searched = len(judge_by_fix[id(fix.steps)]._question.parts) != 1
            for step in optional if fix.proof == "passes" and len(fix.steps) > 1 and is_searched else ():
                fewer = tuple(other for other in fix.steps if other is not step)
                needless.append(judge_by_fix[id(fix.steps)].outcome(fewer).passes)
        return fixes

    needless = []
    monkeypatch.setattr(Judge, "fix", remember)
    monkeypatch.setattr(loop, "ranked", check_first)

    case = causes.CASES[name]
    has_pods_on_nodes = {"Node", "Pod"} <= {obj["kind"] for obj in case.files["cluster"]}
    result = (Case("check", case.files["cluster"]) if as_check and has_pods_on_nodes else case).run()

    assert "internal error" not in result.stderr
    assert not any(needless)
    keys = list(map(sort_key, msgspec.convert(result.report["fixes"], list[FixReport])))
    assert keys == sorted(keys)


def test_fix_that_needs_further_steps_does_not_hide_one_that_needs_none():
    def step_of(*kinds):
        candidates = tuple(CandidateStep(kind, f"Use {kind}") for kind in kinds)
        return ChangeStep(kinds[0], " and ".join(kinds), origin=CandidateFix(candidates))

    single = Fix((step_of(FixKind.TOLERATION, FixKind.REQUEST),), reach=FixReach.QUESTION)
    extended = Fix((step_of(FixKind.TOLERATION), ChangeStep(FixKind.NEW_NODE)), reach=FixReach.QUESTION)

    assert single.steps in [fix.steps for fix in ranked([single, extended], DEFAULT_LIMITS, COSTS)]
