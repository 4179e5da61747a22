"""With every limit on repeats set very low, nothing becomes a plain pass, and a roomy cluster remains one."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, labeled
from tests.support.check_clusters import app, crowded
from tests.support.findings import unknown_codes
from tests.support.own_formats import catalogue, scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LOW_LIMITS = {
    "cuts.MAX_REPEATED_CYCLES": 0,
    "cuts._ORDERS_IF_CUT": 1,
    "cuts._MAX_CYCLES_OF_CHEAP_TRIAL": 0,
    "cuts._CYCLES_FOR_DETAIL": 0,
    "risks.loss_judge._AGREEING_ORDERS_WITH_NEW_NODES": 1,
    "risks.search._MAX_NODES_FOR_ALL_LOSSES": 0,
    "disruption.spare_nodes._MAX_CROWDING_PODS": 0,
    "growth.search._CYCLES_FOR_ORDERS": 0,
    "growth.search._CYCLES_FOR_CONFIRMATION": 0,
    "node_planning.plan_orders._ROLLED_PODS": 0,
    "node_planning.estimated_risk.MAX_NODES_WITHOUT_MODEL": 0,
    "scenarios.margins.MAX_PODS": 0,
}
RECREATE = {"strategy": {"type": "Recreate"}}
RELEASE = [m.deployment("large", 1, m.pod_spec(3500)), m.deployment("small", 1, m.pod_spec(1000))]
OLD_NODE = [
    m.pdb("nothing", maxUnavailable=1),
    m.node("old", cpu=4500),
    *app("large", "old", cpu=3500, **RECREATE),
    *app("small", "old", cpu=1000, **RECREATE),
]
SWEEP = scenario({"schedulable": "all"}, manifests=["m.json"]) | {"kind": "Sweep", "axes": [{"versions": ["1.36"]}]}
QUESTIONS = {
    "simulate": ("simulate -f m.json", []),
    "gate": ("gate -f m.json", []),
    "sweep": ("sweep sweep.json --jobs 1", []),
    "plan": ("plan --catalogue types.json -f m.json", []),
    "drain": ("drain old", OLD_NODE),
    "drainable": ("gate drainable.json", OLD_NODE),
    "survives": ("gate survives.json", OLD_NODE),
    "check": ("check --fail-mode gone", OLD_NODE),
    "capacity": (
        "capacity",
        [  # each is alone in its pool, so that the least growth adds a replica to both
            m.node("old", cpu=7000),
            labeled(m.node("other", cpu=2000), {"pool": "other"}),
            *app("large", "old", "old", cpu=3500),
            *app("small", "other", "other", cpu=1000),
        ],
    ),
    "shrink": ("plan --shrink --survive none --keep big --keep little", OLD_NODE),
    "replace-pool": ("simulate --replace-pool general=2", OLD_NODE),
}


def lower_limits(monkeypatch):
    for name, value in LOW_LIMITS.items():
        monkeypatch.setattr(f"kschedctl.whatif.{name}", value)
    monkeypatch.setattr("kschedctl.simulation.slack._SAMPLED_NODES", 1)


def report_of(question, sizes, options=""):
    command, objects = QUESTIONS[question]
    nodes = [m.node(name, cpu=cpu) for name, cpu in zip(("big", "little"), sizes, strict=True)]
    files = {
        "m": RELEASE,
        "sweep": SWEEP,
        "types": catalogue("big"),
        "drainable": scenario({"drainable": "old"}),
        "survives": scenario({"survives": {"nodes": 1}}),
    }
    case = Case(f"{command} --allow-caveat no-pods {options}", [*nodes, *objects], **files)
    return case.run().report if question == "sweep" else case.report()


@pytest.mark.parametrize("question", [name for name in QUESTIONS if name not in ("plan", "shrink", "replace-pool")])
def test_cut_names_the_option_that_finds_the_race(question, monkeypatch):
    """The small pod prefers the big node, and then leaves too little for the large pod."""
    lower_limits(monkeypatch)
    report = report_of(question, (4000, 1500))
    assert (report["verdict"], unknown_codes(report)) == ("unknown", {"not-fully-checked"})
    (cut,) = (finding for finding in report["findings"] if finding["code"] == "not-fully-checked")
    option = cut["nextStep"].removeprefix("Run this again with ").split(",")[0]
    lifted = report_of(question, (4000, 1500), option)
    assert lifted["verdict"] != "yes"
    assert "not-fully-checked" not in unknown_codes(lifted)


def test_plan_for_new_nodes_gets_all_orders_at_any_limit(monkeypatch):
    lower_limits(monkeypatch)
    report = report_of("plan", (4000, 1500))

    assert (report["verdict"], unknown_codes(report)) == ("yes", set())
    assert report["cost"] > report_of("plan", (4000, 1500), "--orders 1")["cost"]


@pytest.mark.parametrize("question", QUESTIONS)
def test_roomy_cluster_passes_at_any_limit(question, monkeypatch):
    lower_limits(monkeypatch)
    report = report_of(question, (8000, 8000))
    assert (report["verdict"], unknown_codes(report)) == ("yes", set())


def test_shrink_gets_all_orders_at_any_limit(monkeypatch):
    lower_limits(monkeypatch)
    report = report_of("shrink", (4000, 1500))

    assert (unknown_codes(report), report["nodes"]) == (set(), [])
    assert report_of("shrink", (4000, 1500), "--orders 1")["nodes"]


def test_replaced_pool_gets_all_orders_at_any_limit(monkeypatch):
    cluster = [*map(m.node, "abc"), *app("web", *"abc", cpu=1000), *app("api", *"abc", cpu=1100, **RECREATE)]
    case = Case("plan --replace-pool general=2 --survive none", cluster)
    doubts = unknown_codes(case.report())
    lower_limits(monkeypatch)

    assert unknown_codes(case.report()) == doubts


def test_every_tight_drain_is_repeated():
    """Three drains are as tight as the one that has a race, and come before it by name."""
    others = [obj for name in "abc" for obj in (m.node(name, cpu=4000), *app(name, name, name, cpu=1900))]
    cluster = [m.node("big", cpu=4000), m.node("little", cpu=1500), *OLD_NODE, *others]
    report = Case("gate s.json", cluster, s=scenario({"drainable": "*"})).report()
    assert unknown_codes(report) == {"order-dependent"}


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("command", ["check", "check -l app=app0 --fail-on degraded", "drain n0"])
@pytest.mark.rotates("command")
def test_no_failure_becomes_a_plain_pass(command, seed, monkeypatch):
    case = Case(command, crowded(seed))
    verdict = case.report()["verdict"]
    lower_limits(monkeypatch)
    assert verdict == "yes" or case.report()["verdict"] != "yes"
