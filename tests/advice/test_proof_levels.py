"""A fix claims no more than was verified, and a correction is the culprit only if it is enough."""

from itertools import product
from typing import get_args

import pytest

from kschedctl.advice.fix import Fix, FixReach, Proof
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep
from tests.support import manifests as m
from tests.support.cases import Case, container, patched, web
from tests.support.check_clusters import app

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
    "partial": (with_second(9000), with_second(500)),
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


def test_fix_for_one_workload_is_tried_in_other_orders_too(monkeypatch):
    # Equivalent replicas rarely race each other, so the test supplies the failed order.
    monkeypatch.setattr("kschedctl.advice.trials.Trials.other_orders", lambda _, parts, steps: list(parts))
    report = Case("explain", [CORDONED], [web()]).run().report
    assert {fix["proof"] for fix in report["fixes"]} == {"some-orders"}


@pytest.mark.parametrize(("cpu", "proof"), [(1000, "passes"), (1001, "some-orders")])
def test_fix_of_check_passes_only_if_no_order_takes_a_workload_down(cpu, proof):
    """If `old` fails and all three small pods move first, they may leave too little of a1 for the pinned one."""
    nodes = [m.node("a1", "a"), m.node("b1", "b", tainted=True), m.node("old", "c", 8000)]
    tolerant = PREFERS_A | {"tolerations": [m.POOL_TAINT]}
    small = [each for name in "xyz" for each in app(name, "old", cpu=1000, pod=tolerant)]
    typo = app("typo", "", cpu=0, pod={"nodeSelector": {"pool": "genral"}})
    report = Case("check --orders 20", [*nodes, *app("pinned", "old", cpu=cpu), *small, *typo]).run().report
    assert report["fixes"][0]["proof"] == proof


def test_every_proof_level_has_a_case():
    assert set(CASES) == set(get_args(Proof))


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
    patches = [[each["path"] for change in fix["changes"] for each in change["patch"]] for fix in corrections]
    assert (["/spec/template/spec/nodeSelector/pool"] in patches) == is_culprit
