"""A plan that takes capacity away counts the pods that wait for it, and its drains have the flags of `drain`."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, labeled, patched
from tests.support.check_clusters import app
from tests.support.own_formats import catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

READY = {"type": "Ready", "status": "True", "lastHeartbeatTime": "2026-03-20T12:00:00Z"}
NODES = [patched(m.node(name), status={"conditions": [READY]}) for name in "abc"]
IN_POOL = {"nodeSelector": {"pool": "general"}}
WEB = app("web", "a", "b", cpu=100, pod=IN_POOL)
FILLER = [obj for node in "abc" for obj in app(f"filler-{node}", node, cpu=1100, pod=IN_POOL)]
"""No node has 3 cpu free, although one node could go."""
OTHER_POOL = [
    labeled(m.node("x"), {"pool": "other"}),
    *app("holder", "x", cpu=3000, pod={"nodeSelector": {"pool": "other"}}),
]
SMALL = {"name": "small", "node": {"status": {"allocatable": {"cpu": 2, "memory": "8Gi", "pods": 110}}}}
TYPES = catalogue("a", "large")
TYPES["shapes"].append(SMALL | {"pricePerHour": 0.1})


def pending(cpu, pool="general", since="2026-03-20T11:50:00Z"):
    *owners, pod = app("report", "", cpu=cpu, pod={"nodeSelector": {"pool": pool}})
    return [*owners, patched(pod, metadata={"creationTimestamp": since})]


NOT_COUNTED = {
    "too-large": (pending(5000), "pending"),
    "no-such-pool": (pending(3000, "typo"), "pending"),
    "forgotten": (pending(3000, since="2026-01-01T00:00:00Z"), "forgotten"),
    "other-pool": ([*OTHER_POOL, *pending(3000, "other")], None),
}


def shrink(objects, options=""):
    return Case(f"plan --shrink --survive none --orders 1 {options}", [*NODES, *WEB, *objects]).report()


def move(objects, pool="general"):
    command = f"plan --replace-pool {pool} --survive none --orders 1 --catalogue types.json"
    return Case(command, [*NODES, *WEB, *objects], types=TYPES).report()


def set_aside(report):
    return {reason: names for reason in ("pending", "forgotten") if (names := report["setAside"][reason])}


def test_shrink_keeps_the_nodes_for_which_a_pod_waits():
    report = shrink([*FILLER, *pending(3000)])

    assert (report["verdict"], report["nodes"], set_aside(report)) == ("no", [], {})
    assert [(group["hold"], group["neededBy"]) for group in report["stays"]] == [("pending", "shop/report")]
    assert shrink([*FILLER, *pending(3000)], "--ignore-pending")["nodes"]


@pytest.mark.parametrize("name", NOT_COUNTED)
def test_shrink_names_a_pod_that_does_not_count(name):
    objects, reason = NOT_COUNTED[name]

    report = shrink([*FILLER, *objects])

    assert report["nodes"]
    assert report["cluster"]["alreadyPending"] == ["shop/report-5d4f-0"]
    assert set_aside(report) == ({reason: ["shop/report-5d4f-0"]} if reason else {})


@pytest.mark.parametrize(("others", "count"), [([], 1), (FILLER, 2)], ids=["fits-today", "waits"])
def test_new_type_must_take_a_pending_pod(others, count):
    report = move([*others, *pending(3000)])
    best = report["replacement"]["options"][0]

    assert (best["nodeType"], best["count"] >= count, report["cluster"]["alreadyPending"]) == ("large", True, [])
    assert move([*others, *pending(3000)], "general=small:8")["verdict"] == "no"


@pytest.mark.parametrize(("cpu", "fails"), [(3000, True), (1000, False), (5000, False)])
def test_shrink_after_a_move_counts_the_same_pods(cpu, fails):
    command = "plan --shrink --replace-pool general=small:8 --survive none --orders 1 --catalogue types.json"
    types = TYPES | {"shapes": TYPES["shapes"][1:]}

    report = Case(command, [*NODES, *WEB, *pending(cpu)], types=types).report()

    assert (report["verdict"] == "no", not report["nodes"]) == (fails, fails)


@pytest.mark.parametrize("name", NOT_COUNTED)
def test_move_names_a_pod_that_does_not_count(name):
    objects, reason = NOT_COUNTED[name]

    report = move([*FILLER, *objects])

    assert (report["found"], report["replacement"]["options"][0]["nodeType"]) == (True, "small")
    assert report["cluster"]["alreadyPending"] == ["shop/report-5d4f-0"]
    assert set_aside(report) == ({reason: ["shop/report-5d4f-0"]} if reason else {})


@pytest.mark.parametrize("has_empty_dir", [True, False])
@pytest.mark.parametrize("plan", ["--shrink", "--replace-pool general=small --catalogue types.json"])
def test_plan_has_the_flag_and_the_warning_for_an_empty_dir(plan, has_empty_dir):
    volumes = {"volumes": [{"name": "cache", "emptyDir": {}}] * has_empty_dir}
    case = Case(
        f"plan {plan} --orders 1",
        [*NODES, *app("web", *"abc", cpu=100, pod=volumes), m.pdb("web", maxUnavailable=1)],
        types=TYPES,
    )
    codes = [finding["code"] for finding in case.report()["findings"]]
    screen = cli.run(*case.arguments).stdout

    assert codes.count("drain-needs-flag") == has_empty_dir
    assert ("--delete-emptydir-data" in screen) is has_empty_dir
    assert ("--ignore-daemonsets --delete-emptydir-data" in screen) is (has_empty_dir and plan == "--shrink")
