"""The rows, the total and the first step of `check` agree with its data, in every format."""

import re

import pytest

from kschedctl.operations.check import fixes
from kschedctl.reports.check import overview, sentences
from kschedctl.reports.check.row_effects import effect_text, named_victims
from kschedctl.reports.check.rows import risk_rows
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app, checked, crowded, generated, nodes, running, write

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ABANDONED = [*app("typo", "", pod={"nodeSelector": {"pool": "genral"}}), *app("huge", "", cpu=6000)]
BLOCKED_DRAIN = [*nodes(), *app("api", "a1", "b1"), m.pdb("api", minAvailable=2)]
CLUSTERS = {
    "abandoned": [*BLOCKED_DRAIN, *ABANDONED],
    "only-stuck": [*nodes(), *ABANDONED],
    "one-fix": [
        *(labeled(node, {"tier": "front-end"}) for node in nodes()),
        *app("cart", "a1", "b1", pod={"nodeSelector": {"tier": "frontend"}}),
        *app("web", "a2", "", pod={"nodeSelector": {"tier": "frontend", "pool": "general"}}),
    ],
    **{f"crowded-{seed}": crowded(seed) for seed in range(3)},
    **{f"generated-{seed}": generated(seed)[1] for seed in range(8)},
}


def screen(*options):
    return cli.run("check", "-c", "cluster.json", "--jobs", "1", *options).stdout


@pytest.mark.parametrize("name", CLUSTERS)
def test_rows_and_totals_agree_with_the_risks(name, tmp_path):
    report = checked(tmp_path, *CLUSTERS[name])
    risks = [risk for risk in report.risks if risk.is_open]
    rows = risk_rows(report)
    listed = [risk for row in rows for risk in row.risks]
    for row in rows:
        assert len({(risk.event, bool(risk.lacks), risk.pool) for risk in row.risks}) == 1
        failing = [risk for risk in row.risks if risk.fails(report.fail_on)]
        assert row.first.fails(report.fail_on) == bool(failing)
        named = named_victims(report, row)
        assert all(len({(risk.effect, risk.likelihood) for risk in same}) == 1 for same in named)
        text = effect_text(report, row)
        assert text.count("shop/") + sum(map(int, re.findall(r"(\d+) more", text))) == len(row.risks)

    shortages = [(row.event, row.first.pool, *row.first.pools) for row in rows if row.first.lacks]
    assert len(shortages) == len(set(shortages))
    assert {risk.workload for risk in report.failing} <= {risk.workload for risk in listed}
    omitted = {risk.workload for risk in risks} - {risk.workload for risk in listed}
    assert all(risk.likelihood != "certain" and risk.effect != "down" for risk in risks if risk.workload in omitted)
    if rows:
        worst = rows[0].first
        alike = {
            risk.workload for risk in listed if (risk.effect, risk.likelihood) == (worst.effect, worst.likelihood)
        }
        is_named = worst.event == "now" and len(alike) == 1
        start = f"shop/{worst.workload.name} " if is_named else f"{len(alike)} of {len(report.workloads)} "
        assert overview.total(report, rows).startswith(start)


@pytest.mark.slow
@pytest.mark.parametrize("name", CLUSTERS)
def test_summary_is_the_same_with_all_fixes(name, tmp_path):
    write("cluster.json", *CLUSTERS[name])
    (tmp_path / "saved.json").write_text(screen("-o", "json"))
    screens = (screen(), cli.run("view", "saved.json", "-o", "table").stdout)

    direct, saved = (re.sub(r"kschedctl .*-o wide", "", text) for text in screens)
    assert direct == saved


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "count"),
    [("", 2), ("-o name", 0), ("-o json", 3), ("-o wide", 3), ("-o html", 3), ("--save-fix f", 3)],
)
def test_search_for_fixes_ends_with_what_is_shown(options, count, monkeypatch):
    """The summary needs a second fix to tell that the causes are not one problem."""
    searches = []
    search = fixes.fixes_for_group
    monkeypatch.setattr(fixes, "fixes_for_group", lambda *call: searches.append(call) or search(*call))
    write("cluster.json", *CLUSTERS["abandoned"])
    screen(*options.split())

    assert len(searches) == count


def test_outage_after_a_zone_loss_is_diagnosed_at_any_limit(tmp_path, monkeypatch):
    lone = running(m.stateful_set("cache", 1, m.pod_spec(100), zonal=True), "a1")
    cluster = [*nodes(), *lone, *running(m.stateful_set("db", 2, m.pod_spec(100), zonal=True), "b1", "b2")]
    (expected,) = checked(tmp_path, *cluster).failing
    monkeypatch.setattr("kschedctl.operations.shared.diagnosis.risk_causes._MAX_DIAGNOSES", 0)
    monkeypatch.setattr("kschedctl.reports.simulate.pending_inspection._MAX_PODS_READ", 1)

    assert checked(tmp_path, *cluster).failing == [expected]


@pytest.mark.usefixtures("certain_answers")
def test_pass_names_what_stays_down_by_design_and_keeps_its_pools():
    databases = (running(m.stateful_set(name, 1, m.pod_spec(100), zonal=True), "a1") for name in ("pg", "redis"))
    write("cluster.json", *nodes(), *(obj for objects in databases for obj in objects))
    text = screen("--fail-mode", "gone", "--allow-caveat", "kind-absent")

    assert text.startswith("!")
    assert text.index("shop/pg, shop/redis") < text.index("AFTER A NODE LOSS")


_PINNED = {"nodeSelector": {"kubernetes.io/hostname": "a1"}}


@pytest.mark.parametrize(
    ("objects", "visible_effect"),
    [
        (app("api", "a1", "a1", pod=_PINNED), "down"),
        (app("api", "a1", "a2", "b1", "b2", cpu=3000), "degraded"),
        ([*app("api", "a1", "b1"), m.pdb("api", minAvailable=2)], "blocks-maintenance"),
        ([*app("api", "a1", "a1", pod=_PINNED), m.pdb("api", minAvailable=1)], "blocks-maintenance"),
    ],
    ids=["no-other-node", "no-room", "pdb-allows-nothing", "pdb-waits-for-the-replacement"],
)
def test_only_a_drain_that_waits_is_called_blocked(objects, visible_effect, tmp_path):
    report = checked(tmp_path, *nodes(), *objects)

    (risk,) = (risk for risk in report.risks if risk.event == "drain")

    assert (risk.effect, risk.visible_effect) == ("blocks-maintenance", visible_effect)
    assert ("block a drain" in sentences.risk_state(risk)) == (visible_effect == "blocks-maintenance")
