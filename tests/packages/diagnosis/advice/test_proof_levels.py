"""A fix claims no more than was verified, and a correction is the culprit only if it is enough."""

import ast
import json
from itertools import product
from pathlib import Path
from typing import get_args

import msgspec
import pytest

from kschedctl.diagnosis.advice.fix import Fix, FixReach, Proof
from kschedctl.diagnosis.advice.search_budget import SearchBudget
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.reports.diagnostic.fix_steps import proof_label
from kschedctl.reports.fixes.model import FixReport
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, container, labeled, patched, web
from tests.support.check_clusters import app
from tests.support.report_fixes import is_complete

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CORDONED = patched(m.node("a1"), spec={"unschedulable": True})
DISK_FULL = patched(
    m.node("a1"), spec={"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]}
)
TERM = {"weight": 100, "preference": {"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": ["a"]}]}}
PREFERS_A = {"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [TERM]}}}


def race(port):
    """If the other pod comes first, it takes its host port on the only node that `web` can use."""
    pinned = web(nodeSelector={m.HOSTNAME: "a1"}, **container(ports=[{"containerPort": 80, "hostPort": 80}]))
    other = m.deployment("other", 1, PREFERS_A | container(ports=[{"containerPort": 80, "hostPort": port}]))
    return Case("simulate --orders 10", [CORDONED, m.node("b1", "b", 500)], [pinned, other])


def with_second(cpu):
    return Case("simulate", [m.node("a1")], [web(2, 3000), m.deployment("second", 1, m.pod_spec(cpu))])


# For each level: a case whose first fix has it, and a similar one whose first fix does not.
CASES = {
    "passes": (Case("simulate", [CORDONED], [web()]), Case("simulate", [DISK_FULL], [web()])),
    "assumed": (Case("explain", [DISK_FULL], [web()]), Case("explain", [CORDONED], [web()])),
    "one-pod": (Case("explain", [CORDONED], [web(0)]), Case("explain", [CORDONED], [web(1)])),
    "partial": (with_second(90_000), with_second(500)),
    "some-orders": (race(80), race(81)),
}


@pytest.mark.parametrize("proof", CASES)
def test_first_fix_has_the_level_only_in_its_case(proof):
    with_level, without_level = (case.run().report["fixes"][0]["proof"] for case in CASES[proof])
    assert with_level == proof != without_level


def test_alternative_fix_is_tried_in_other_orders_too():
    """A lower request fits only if the two small pods share a node."""
    release = [web(1, 3100), m.deployment("small", 2, m.pod_spec(1500)), m.deployment("z", 1, m.pod_spec(1100))]
    report = Case("simulate --orders 10", [m.node("a"), m.node("b")], release).run().report
    assert [fix["proof"] for fix in report["fixes"]] == ["passes", "some-orders"]


@pytest.mark.parametrize(("cpu", "proof"), [(2000, "passes"), (2001, "some-orders")])
def test_fix_of_gate_passes_only_if_no_order_breaks_another_expectation(cpu, proof):
    """If the small pod comes first, it takes the only node that `web` can use, and may be preempted there."""
    classes = [m.priority_class("high", 1000)]
    pinned = web(1, cpu, nodeSelector={m.HOSTNAME: "a1"}, priorityClassName="high")
    small = m.deployment("small", 1, m.pod_spec(2000) | PREFERS_A)
    case = Case("gate --orders 10", [CORDONED, m.node("b1", "b"), *classes], [pinned, small])
    assert case.run().report["fixes"][0]["proof"] == proof


def test_fix_for_one_workload_is_tried_in_other_orders_too(monkeypatch):
    # Equivalent replicas rarely race each other, so the test supplies the failed order.
    monkeypatch.setattr("kschedctl.diagnosis.advice.trials.Trials.other_orders", lambda _, parts, steps: list(parts))
    report = Case("explain", [CORDONED], [web()]).run().report
    assert {fix["proof"] for fix in report["fixes"]} == {"some-orders"}


@pytest.mark.parametrize(("cpu", "proof"), [(1000, "passes"), (1001, "some-orders")])
def test_fix_of_check_passes_only_if_no_order_takes_a_workload_down(cpu, proof):
    """If `old` fails and all three small pods move first, they may leave too little of a1 for the pinned one."""
    nodes = [m.node("a1", "a"), m.node("b1", "b", tainted=True), m.node("old", "c", 8000)]
    tolerant = PREFERS_A | {"tolerations": [m.POOL_TAINT]}
    small = [obj for name in "xyz" for obj in app(name, "old", cpu=1000, pod=tolerant)]
    typo = app("typo", "", cpu=0, pod={"nodeSelector": {"pool": "genral"}})
    report = Case("check --orders 20", [*nodes, *app("pinned", "old", cpu=cpu), *small, *typo]).run().report
    assert report["fixes"][0]["proof"] == proof


@pytest.mark.parametrize(("cycles", "proof"), [(10**6, "untested"), (10, "passes")])
def test_fix_of_gate_is_untested_only_if_its_test_costs_too_much(cycles, proof, monkeypatch):
    monkeypatch.setattr(SearchBudget, "require_question", lambda budget: budget._require(cycles))

    report = Case("gate", [CORDONED], [web()]).run().report

    step = report["summary"]["steps"][0]
    assert report["fixes"][0]["proof"] == proof
    assert (step["label"], step["untestedBecause"]) == (("", "not-tried") if proof == "untested" else ("tested", None))


def test_every_proof_level_has_a_case():
    assert {*CASES, "untested"} == set(get_args(Proof))


def test_only_a_complete_fix_without_any_reservation_passes():
    proofs = {
        (kind, reach is FixReach.QUESTION, has_race): Fix(
            (ChangeStep(FixKind(kind)),), reach=reach, depends_on_order=has_race
        ).proof
        for kind, reach, has_race in product(
            ("new-node", "node-repair"), (FixReach.CAUSE, FixReach.QUESTION), (True, False)
        )
    }
    assert {key: proof for key, proof in proofs.items() if proof != "partial"} == {
        ("new-node", True, False): "passes",
        ("new-node", True, True): "some-orders",
        ("node-repair", True, False): "assumed",
        ("node-repair", True, True): "assumed",
    }


@pytest.mark.parametrize("command", ["simulate", "explain"])
@pytest.mark.parametrize(
    ("cpu", "priority", "is_culprit"),
    [(3000, 1000, True), (3001, 1000, False), (3001, 0, False)],
    ids=["fits", "needs preemption", "still does not fit"],
)
def test_correction_is_the_culprit_only_if_the_pod_then_fits_without_preemption(command, cpu, priority, is_culprit):
    cluster = [m.node("a1"), m.priority_class("own", priority), *app("low", "a1", cpu=1000)]
    report = (
        Case(command, cluster, [web(1, cpu, nodeSelector={"pool": "genral"}, priorityClassName="own")]).run().report
    )
    corrections = [fix for fix in report["fixes"] if fix["corrects"]]
    patches = [
        [operation["path"] for change in fix["changes"] for operation in change["patch"]] for fix in corrections
    ]
    assert (["/spec/template/spec/nodeSelector/pool"] in patches) == is_culprit


def test_only_advice_sets_a_proof():
    """The reports only copy it, from a fix or from a stored report."""
    root = Path(__file__).parents[4]
    texts = {path: path.read_text() for folder in ("kschedctl", "commands") for path in (root / folder).rglob("*.py")}
    setters = {
        path.relative_to(root / "kschedctl").as_posix()
        for path, text in texts.items()
        if not path.is_relative_to(root / "kschedctl/diagnosis/advice") and ("Fix" in text or "proof" in text)
        for node in ast.walk(ast.parse(text))
        if (isinstance(node, ast.Name) and node.id == "FixReach")
        or (
            isinstance(node, ast.keyword)
            and node.arg == "proof"
            and not ast.unparse(node.value).startswith("fix.proof")
        )
    }

    assert setters == {"writers/migration/fixes.py"}


@pytest.mark.parametrize("proof", CASES)
def test_next_step_is_the_same_from_the_former_keys(proof):
    def next_step(screen):
        return screen.split("Next step")[1].split("\n\n")[0]

    report = CASES[proof][0].run().report
    Path("report.json").write_text(json.dumps(report))
    expected = next_step(cli.run("view", "report.json", "-o", "wide").stdout)
    Path("report.json").write_text(json.dumps(json.loads(json.dumps(report), object_hook=with_former_keys)))

    assert next_step(cli.run("view", "report.json", "-o", "wide", exit_codes=(0, 1)).stdout) == expected


def with_former_keys(part):
    """Move the fixes of a part of a report to the keys of earlier releases."""
    if "fixes" not in part:
        return part
    if part.get("kind") == "Gate":
        return part | {"fixes": []}
    former = {"remedies": [], "suggestions": [], "fixes": [], "podFixes": []}
    for fix in part.get("podFixes") or part["fixes"]:
        shared = {key: fix[key] for key in ("dependsOnOrder", "mayBeRefused")}
        if fix["scope"] == "question":
            entry = {"changes": fix["steps"], "complete": is_complete(fix), "remaining": fix["remaining"]}
            former["remedies"].append(shared | entry)
        else:
            changes = [{"kind": kind, "note": "", "edits": []} for kind in fix["kinds"]]
            entry = {"changes": changes, "moves": [], "onePodOnly": fix["proof"] == "one-pod"}
            former["suggestions"].append(shared | fix["steps"][0] | fix["placement"] | entry)
    return part | former


@pytest.mark.parametrize("proof", CASES)
def test_plain_label_needs_a_pass_or_names_what_remains(proof):
    fix = msgspec.convert(CASES[proof][0].run().report["fixes"][0], FixReport)

    assert proof_label(fix) != "tested" or proof in ("passes", "partial")


def test_corrected_priority_class_passes_in_explain():
    cluster = [m.node("a1"), m.priority_class("business", 10), m.priority_class("system-node-critical", 2000001000)]

    assert Case("explain", cluster, [web(priorityClassName="busines")]).run().report["fixes"][0]["proof"] == "passes"


@pytest.mark.parametrize(("priority", "count"), [(10, 3), (-10, 1)])
def test_other_pending_pods_compete_for_new_nodes(priority, count):
    rivals = app(
        "batch",
        "",
        "",
        cpu=3000,
        pod={"priorityClassName": "batch", "priority": priority, "preemptionPolicy": "Never"},
    )
    priority_class = m.priority_class("batch", priority) | {"preemptionPolicy": "Never"}
    cluster = [m.node("a1"), priority_class, *app("db", "a1", cpu=3000), *rivals]
    fix = Case("explain", cluster, [web(1, 3000)]).run().report["fixes"][0]

    assert (fix["proof"], fix["changes"][0]["entry"]["add-node"]["count"]) == ("passes", count)


@pytest.mark.parametrize("command", ["simulate", "explain"])
@pytest.mark.parametrize(
    ("pool_label", "new_labels", "proof"),
    [
        ("eks.amazonaws.com/nodegroup", {"disk": "fast"}, "passes"),
        ("eks.amazonaws.com/nodegroup", {}, "assumed"),
        ("karpenter.sh/nodepool", {"disk": "fast"}, "assumed"),
    ],
    ids=["as today", "label set by hand", "no NodePool"],
)
def test_added_node_is_verified_only_if_its_pool_would_create_it(command, pool_label, new_labels, proof):
    def node(name, year, labels):
        created = {"creationTimestamp": f"{year}-01-01T00:00:00Z"}
        return patched(labeled(m.node(name), {pool_label: "main", **labels}), metadata=created)

    cluster = [node("a1", 2024, {"disk": "fast"}), node("a2", 2025, new_labels), *app("db", "a1", "a2", cpu=3000)]
    fix = Case(command, cluster, [web(1, 3000, nodeSelector={"disk": "fast"})]).run().report["fixes"][0]

    assert (fix["kinds"], fix["proof"]) == (["new-node"], proof)
