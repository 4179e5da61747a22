"""The test kit for plugin authors detects contract violations and accepts valid plugins."""

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.plugin_api import (
    Code,
    ExtensionPoint,
    NodePlugin,
    Plugin,
    PluginSpec,
    PreFilterResult,
    PreScoreResult,
    Reads,
    Verdicts,
)
from kschedctl.testing import check_plugin, node, pod, try_plugin

P = ExtensionPoint


def plugin(*points, base=Plugin, spec=None, **methods):
    """Build a plugin class with these methods and extension points."""
    made = PluginSpec(name="Mine", points=frozenset(points), **(spec or {}))
    return type("Mine", (base,), {"spec": made} | methods)


def crowded(state, rows, count):
    return Verdicts.reject(count >= 1, Code.UNSCHEDULABLE, "node(s) were crowded")


def by_rows(self, state, rows):
    return crowded(state, rows, rows.pod_count)


def by_cluster(self, state, rows):
    return crowded(state, rows, rows.column(rows.cluster.usage.pod_count))


def by_number(self, state, rows):
    return Verdicts.reject(np.arange(len(rows)) == 0, Code.UNSCHEDULABLE, "node(s) came first")


class FlakyFilter:
    """Returns a different result on each call."""

    def __init__(self):
        self.asked = 0

    def __call__(self, state, rows):
        self.asked += 1
        return Verdicts.reject(np.full(len(rows), self.asked % 2 == 0), Code.UNSCHEDULABLE, "node(s) were tired")


FLAKY_FILTER = FlakyFilter()


def scores(*values):
    return lambda self, state, rows: np.resize(np.array(values, np.int64), len(rows))


def pods_of_app(pod, cluster):
    return PreFilterResult(
        np.array(
            [
                sum(cluster.pods.records[other].pod.labels.get("app") == "web" for other in cluster.usage.pods[row])
                for row in range(cluster.nodes.count)
            ]
        )
    )


@pytest.mark.parametrize(
    ("made", "problem"),
    [
        pytest.param(plugin(P.FILTER), "the spec lists filter, but the class has no filter", id="nothing to call"),
        pytest.param(
            plugin(P.FILTER, base=NodePlugin),
            "the spec lists filter, but the class has no filter_node",
            id="nothing to call for a node",
        ),
        pytest.param(
            plugin(P.FILTER, filter=by_rows, score=scores(0)),
            "the class has score, but the spec does not list score, so it is never called",
            id="nobody calls it",
        ),
        pytest.param(
            plugin(P.FILTER, filter=lambda self, *args: FLAKY_FILTER(*args)),
            "filter returns a different result when called again",
            id="forgetful",
        ),
        pytest.param(
            plugin(P.FILTER, filter=by_number),
            "filter returns a different result for a node when given fewer nodes",
            id="goes by the place of a node",
        ),
        pytest.param(
            plugin(P.FILTER, filter=by_cluster),
            "filter's result for node c differs when pod p3 is removed from it hypothetically instead of really",
            id="looks past its rows",
        ),
        pytest.param(
            plugin(
                P.PRE_FILTER,
                P.FILTER,
                pre_filter=lambda self, pod, cluster: pods_of_app(pod, cluster),
                filter=lambda self, state, rows: crowded(state, rows, rows.column(state)),
            ),
            "read only the given rows, or track pods with has_row_state",
            id="counts without hooks",
        ),
        pytest.param(
            plugin(P.FILTER, filter=by_rows, spec={"reads": Reads.NODES}),
            "the spec declares Reads.NODES, but adding a pod changes more than that allows",
            id="reads more than it says",
        ),
        pytest.param(
            plugin(P.SCORE, score=scores(0, 500)),
            "final score 500 is outside 0 to 100: implement normalize or stay in range",
            id="out of range",
        ),
        pytest.param(
            plugin(P.SCORE, score=scores(0, 50)),
            "score returns a different result for a node when given fewer nodes",
            id="scores by place",
        ),
        pytest.param(
            plugin(P.SCORE, score=scores(7), normalize=lambda self, state, given, feasible: given * 0),
            "normalize changes scores: set keeps_scores=False in the spec",
            id="normalizes in secret",
        ),
        pytest.param(
            plugin(P.FILTER, filter=lambda self, state, rows: None),
            "filter of plugin Mine returned None, expected Verdicts",
            id="no verdicts",
        ),
        pytest.param(
            plugin(P.QUEUE_SORT, queue_order=lambda self, pod, cluster: ("a",) if pod.priority else (1,)),
            "queue_order returns values that cannot be compared",
            id="orders that cannot be compared",
        ),
        pytest.param(
            plugin(P.PRE_SCORE, P.SCORE, pre_score=lambda self, *args: 5, score=scores(0)),
            "pre_score of plugin Mine returned int, expected PreScoreResult",
            id="no result",
        ),
    ],
)
def test_check_plugin_reports_contract_violations(made, problem):
    with pytest.raises(AssertionError) as caught:
        check_plugin(made)
    assert str(caught.value).startswith("plugin Mine breaks the contract:\n- ")
    assert problem in str(caught.value)


def test_check_plugin_accepts_valid_plugin():
    check_plugin(
        plugin(
            P.FILTER,
            P.PRE_SCORE,
            P.SCORE,
            filter=by_rows,
            score=scores(7),
            spec={"reads": Reads.ROW},
            pre_score=lambda self, *args: PreScoreResult(),
        )
    )


@pytest.mark.parametrize(
    "name", ["NodeResourcesFit", "InterPodAffinity", "PodTopologySpread", "TaintToleration", "NodePorts"]
)
def test_check_plugin_accepts_in_tree_plugins(name):
    check_plugin(IN_TREE[name])


def test_try_plugin_returns_node_rejections_and_scores():
    made = plugin(
        P.FILTER,
        P.SCORE,
        base=NodePlugin,
        filter_node=lambda self, pod, node: "node(s) were full" if node.pods else None,
        score_node=lambda self, pod, node: 10 * len(node.name),
    )
    objects = [node("a"), node("bb"), node("ccc"), pod("p", on="ccc")]
    answer = try_plugin(made, objects, pod("x"))
    assert (answer.node, answer.rejected, answer.scores) == (
        "bb",
        {"ccc": "node(s) were full"},
        {"a": 10, "bb": 20},
    )


def test_try_plugin_rejects_invalid_pod():
    with pytest.raises(ValueError, match="the pod is not valid"):
        try_plugin(plugin(P.FILTER, filter=by_rows), [node("a")], pod("A"))
