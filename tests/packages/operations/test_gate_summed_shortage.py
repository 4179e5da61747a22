"""A large pod that cannot move makes the worst loss on both sides. It must not hide what the other losses do."""

from collections import Counter

import pytest

from kschedctl.whatif.scenarios.loss_comparison import ComparedPools, _Runs
from kschedctl.whatif.scenarios.loss_trials import LossMeasurement, ResourceShortage
from tests.support import manifests as m
from tests.support.pull_requests import app

NODES = [m.node(f"a{number}", "a") for number in range(1, 6)]
CPU = ResourceShortage(frozenset(), "cpu")
SURVIVE = ("--survive", "nodes=1", "--fail-mode", "gone", "--no-fixes", "--orders", "6")


def cluster(web_replicas, large_count=1, **web):
    """Return pods for four or five nodes. The loss of a node without a large pod leaves one small pod pending."""
    return [app("metrics", large_count, 3900), app("api", 7, 1000), app("web", web_replicas, 1000, **web)]


def survival(result):
    return next(each for each in result["expectations"] if each["rule"] == "survives")


@pytest.mark.parametrize("with_base", [True, False])
@pytest.mark.parametrize("large_count", [1, 2])
@pytest.mark.rotates("with_base")
def test_growth_of_the_other_losses_fails(gate, large_count, with_base):
    flags = SURVIVE if with_base else (*SURVIVE, "--only-new")
    nodes = NODES[: 3 + large_count]

    done, result = gate(cluster(2, large_count), cluster(4, large_count), *flags, nodes=nodes, with_base=with_base)

    assert done.code == 1
    findings = survival(result)["findings"]
    figures = {(each["lossChange"]["missingBefore"], each["lossChange"]["missingAfter"]) for each in findings}
    assert figures == {(1000, 3000)}
    assert {each["workload"] for each in survival(result)["excused"]} == {f"{m.NAMESPACE}/Deployment/metrics"}


@pytest.mark.parametrize(
    "head", [cluster(2, image="example.com/app:2"), [*cluster(2), app("tiny", 1, 0)]], ids=["restart", "no request"]
)
def test_change_that_adds_no_shortage_passes(gate, head):
    assert gate(cluster(2), head, *SURVIVE, nodes=NODES[:4])[0].code == 0


def runs(*orders):
    """Return one side. Each order has the missing cpu after the loss of each node."""
    return _Runs(
        [
            {(node,): LossMeasurement(Counter({CPU: amount}), {"web": {CPU}}) for node, amount in order.items()}
            for order in orders
        ]
    )


@pytest.mark.parametrize(
    ("after", "is_worse"),
    [
        ([{"a": 9, "b": 2}] * 6 + [{"a": 9, "b": 1}] * 4, True),
        ([{"a": 9, "b": 2}] * 5 + [{"a": 9, "b": 1}] * 5, False),
        ([{"a": 9, "b": 2}] * 8 + [{"a": 9, "b": 10}] * 2, True),
        ([{"a": 9, "b": 1, "added": 1}] * 9 + [{"a": 9, "b": 1}], False),
    ],
    ids=["most orders", "half of the orders", "sometimes the worst", "added node"],
)
def test_sum_counts_if_the_same_losses_lack_more_in_most_orders(after, is_worse):
    compared = ComparedPools(frozenset(), runs(*[{"a": 9, "b": 1}] * 10), runs(*after), [("a",), ("b",)])

    assert bool(compared.worsened) == is_worse


def test_sum_does_not_count_if_no_loss_is_large_in_every_order():
    before = runs(*[{"a": 3}] * 7, *[{"a": 1}] * 3)
    after = runs(*[{"a": 3, "b": 3}] * 7, *[{"a": 1}] * 3)

    assert not ComparedPools(frozenset(), before, after, [("a",), ("b",)]).worsened
