"""`check` repeats a trial only if another order of events can show something new."""

from collections import Counter

import pytest

from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import RISK_ORDERS
from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app, crowded, generated

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.parametrize(
    ("free_cpu", "options", "orders"),
    [
        pytest.param((1500, 100), "", 1, id="proven shortage"),
        pytest.param((1500, 100), "--orders 2", 2, id="asked"),
        pytest.param((1500, 100), "--fail-on degraded", RISK_ORDERS, id="victim decides"),
        pytest.param((1900, 1000), "", RISK_ORDERS, id="packing decides"),
        pytest.param((1900, 1000), "-l app=other", 1, id="not selected"),
    ],
)
def test_orders_of_a_node_loss(free_cpu, options, orders, monkeypatch):
    runs = Counter()
    simulate = Disruption.simulate

    def counted(disruption, simulator):
        runs[disruption.kind, disruption.target] += 1
        return simulate(disruption, simulator)

    monkeypatch.setattr(Disruption, "simulate", counted)
    sizes = {"a": 2500, "b": 2500, "c": free_cpu[0], "d": free_cpu[1]}
    cluster = [
        *(m.node(name, cpu=cpu) for name, cpu in sizes.items()),
        *app("large", "a", "b", cpu=1500),
        *app("small", "a", "b", cpu=1000),
        *app("other", "a", "b", cpu=0),
    ]
    Case(f"check --jobs 1 {options}", cluster).report()

    assert runs["node-loss", "a"] == orders


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("build", [crowded, lambda seed: generated(seed)[1]], ids=["crowded", "generated"])
@pytest.mark.parametrize("options", ["", "-l app=app0 --fail-on degraded"])
def test_all_orders_give_the_same_verdict(options, build, seed):
    commands = (f"check --jobs 1 {options} {orders}" for orders in ("", f"--orders {RISK_ORDERS}"))

    assert len({Case(command, build(seed)).report()["verdict"] for command in commands}) == 1


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_unchanged_cluster_passes_with_its_own_baseline(seed):
    """Without the baseline, the stuck workload decides the verdict early, which saves orders."""
    cluster = [*crowded(seed), *app("huge", "", cpu=90_000)]
    baseline = Case("check --jobs 1", cluster).report()

    assert Case("check --jobs 1 --baseline old.json", cluster, old=baseline).report()["verdict"] == "yes"
