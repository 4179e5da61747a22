"""After a no, the summary of `check` skips trials, and still has the verdict, the pools and the step of the whole."""

import random
from collections import Counter

import pytest
from msgspec.structs import replace

from kschedctl import CheckQuestion, Cluster, check
from kschedctl.operations.check import risks
from kschedctl.reports.check.rows import risk_rows
from kschedctl.whatif.risks import skipped_trials
from kschedctl.whatif.risks.effects import DisruptionKind
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app, write

pytestmark = pytest.mark.usefixtures("in_tmp_path")

EARLY_EVENTS = (DisruptionKind.NOW, DisruptionKind.POD_DELETION, DisruptionKind.ROLLOUT)
STUCK = app("huge", "", cpu=9000)


@pytest.fixture(autouse=True)
def skips_in_small_clusters(monkeypatch):
    monkeypatch.setattr(risks, "_MIN_PODS_FOR_SKIPPING", 0)
    monkeypatch.setattr(skipped_trials, "_SHORT_NODES_PER_POOL", 1)


def nodes_of(pool, count):
    return [labeled(m.node(f"{pool}{index}", "abc"[index % 3]), {"pool": pool}) for index in range(count)]


def random_cluster(rng):
    objects = list(STUCK) if rng.random() < 0.75 else []
    for pool in ("x", "y"):
        nodes = nodes_of(pool, rng.randint(3, 4))
        free = {node["metadata"]["name"]: rng.choice([2500, 4000, 4000]) for node in nodes}
        objects += nodes
        for name in (f"{pool}-app{index}" for index in range(5)):
            cpu = rng.choice([400, 900, 1500])
            hosts = [host for host in rng.sample(list(free), 3) if free[host] >= cpu]
            free |= {host: free[host] - cpu for host in hosts}
            rules = rng.choice([{}, {}, {"priority": rng.choice([-1, 5])}, m.one_per_node(name), m.zone_spread(name)])
            objects += app(name, *hosts, cpu=cpu, pod=rules | {"nodeSelector": {"pool": pool}}) if hosts else []
    return objects


def loaded(tmp_path, objects, **options):
    write(tmp_path / "c.json", *objects)
    cluster = Cluster.load(str(tmp_path / "c.json"))
    return cluster.with_options(replace(cluster.options, **{"fixes": False, "jobs": 1} | options))


def short_pools(report):
    return {shortage.pool for shortage in report.shortages if shortage.event is DisruptionKind.NODE_LOSS}


def early_risks(report):
    return [replace(risk, group=0) for risk in report.risks if risk.event in EARLY_EVENTS]


def test_summary_agrees_with_the_whole_check(sample_size, tmp_path):
    shortcuts = Counter()
    for seed in range(sample_size(40, at_least=5)):
        cluster = loaded(tmp_path, random_cluster(random.Random(seed)))

        whole, summary = (check(cluster, CheckQuestion(is_summary=is_summary)) for is_summary in (False, True))

        assert (summary.verdict, short_pools(summary)) == (whole.verdict, short_pools(whole)), seed
        assert early_risks(summary) == early_risks(whole), seed
        assert not whole.skipped
        assert summary == whole or summary.skipped, seed
        if summary.skipped:
            assert whole.verdict == "no"
            assert risk_rows(summary)[0].cause == risk_rows(whole)[0].cause, seed
        simulated = {tuple(own.pools): own for own in whole.shortages if own.event is DisruptionKind.ZONE_LOSS}
        for computed in (own for own in summary.shortages if own.event is DisruptionKind.ZONE_LOSS):
            missing = simulated[tuple(computed.pools)].missing
            assert computed.missing["cpu"] <= missing["cpu"], seed
        shortcuts.update(work.event for work in summary.skipped if work.count)
    assert shortcuts.keys() == {DisruptionKind.NODE_LOSS, DisruptionKind.DRAIN, DisruptionKind.ZONE_LOSS}


FULL = [*nodes_of("x", 3), *app("web", *["x0", "x1", "x2"] * 2, cpu=1500), *app("api", "x0", "x1", "x2", cpu=900)]


def screen(objects, *options):
    return " ".join(cli.ask(" ".join(["check", *options]), objects).stdout.split())


def test_screen_states_lower_bounds_and_what_it_skipped():
    text = screen([*FULL, *STUCK], "--no-fixes")

    assert "lacks at least" in text
    assert "Skipped: 4 losses or drains in full pools, and most pods of a zone loss." in text


@pytest.mark.parametrize("options", ["-o wide", "-o json", "-o markdown", "--baseline b.json", "--save-fix f.yaml"])
def test_other_outputs_skip_nothing(options, tmp_path, monkeypatch):
    (tmp_path / "b.json").write_text(cli.ask("check -o json", [*nodes_of("x", 3), *app("web", "x0", "x1")]).stdout)
    monkeypatch.setattr(risks.ClusterRisks, "_leads_summary", lambda *_: pytest.fail("may skip"))

    assert "huge" in screen([*nodes_of("x", 3), *STUCK], options)


def test_shortage_that_gets_the_first_step_is_simulated(tmp_path):
    assert not check(loaded(tmp_path, FULL), CheckQuestion(is_summary=True)).skipped


def test_summary_has_the_first_step_of_the_whole_check(tmp_path):
    cluster = loaded(tmp_path, [*FULL, *STUCK], fixes=True)

    whole, summary = (check(cluster, CheckQuestion(only_first_step=True, is_summary=flag)) for flag in (False, True))

    assert summary.skipped
    assert summary.fixes == whole.fixes != []


@pytest.mark.slow
def test_other_processes_skip_the_same_trials(tmp_path):
    objects = random_cluster(random.Random(1))
    one, two = (check(loaded(tmp_path, objects, jobs=jobs), CheckQuestion(is_summary=True)) for jobs in (1, 2))

    assert one.skipped
    assert one == two
