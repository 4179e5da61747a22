"""Per-node plugins make the same decisions as their vectorized equivalents."""

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kschedctl.plugin_api import (
    Code,
    ExtensionPoint,
    Never,
    NodePlugin,
    Plugin,
    PluginSpec,
    PreFilterResult,
    PreScoreResult,
    Reads,
    Verdicts,
)
from tests.support.builders import column, decide, node, pod, rejections, session

POINTS = frozenset({ExtensionPoint.FILTER, ExtensionPoint.SCORE})
ALL_POINTS = POINTS | {ExtensionPoint.PRE_FILTER, ExtensionPoint.PRE_SCORE}
MOST_PODS = 2


class OneByOne(NodePlugin):
    """Rejects small nodes and nodes with too many pods, and prefers more free CPU."""

    spec = PluginSpec(name="Mine", points=POINTS, reads=Reads.ROW)

    def filter_node(self, pod, node):
        if node.allocatable("cpu") < 1000:
            return Never("node(s) were small")
        if len(node.pods) >= MOST_PODS:
            return "node(s) were crowded"
        return None

    def score_node(self, pod, node):
        return max(0, 100 * node.free("cpu") // max(node.allocatable("cpu"), 1))


class InColumns(Plugin):
    """The vectorized equivalent of OneByOne."""

    spec = PluginSpec(name="Mine", points=ALL_POINTS, reads=Reads.ROW)

    def pre_filter(self, pod, cluster):
        return PreFilterResult(cluster.resources.column("cpu"))

    def filter(self, state, rows):
        small = rows.allocatable[:, state] < 1000
        crowded = ~small & (rows.pod_count >= MOST_PODS)
        codes = np.where(small, np.uint8(Code.UNRESOLVABLE), crowded * np.uint8(Code.UNSCHEDULABLE)).astype(np.uint8)
        reasons = ((small, "node(s) were small"), (crowded, "node(s) were crowded"))
        return Verdicts(codes, reasons)

    def pre_score(self, pod, cluster, feasible):
        return PreScoreResult(cluster.resources.column("cpu"))

    def score(self, state, rows):
        whole = rows.allocatable[:, state]
        used = rows.requested[:, state]
        return np.maximum(0, 100 * (whole - used) // np.maximum(whole, 1))


def decision_summary(plugin, objects, candidate):
    decision = decide(session(objects, plugins=[plugin]), candidate)
    preemption = decision.preemption
    victims = {} if preemption is None else {row: c.victims for row, c in preemption.candidates.items()}
    scores = None if decision.scores is None else column(decision, "Mine")
    return decision.outcome, decision.selected_node, decision.event, rejections(decision), scores, victims


amounts = st.sampled_from(["500m", "1", "2", "4"])
running = st.lists(st.tuples(st.integers(0, 3), amounts, st.integers(-2, 2)), max_size=8)


@given(sizes=st.lists(amounts, min_size=1, max_size=4), pods=running, cpu=amounts)
def test_per_node_and_vectorized_plugins_make_the_same_decision(sizes, pods, cpu):
    nodes = [node(f"n{i}", cpu=size) for i, size in enumerate(sizes)]
    there = [
        pod(f"p{i}", f"n{on}", cpu=asked, priority=priority)
        for i, (on, asked, priority) in enumerate(pods)
        if on < len(sizes)
    ]
    candidate = pod("x", cpu=cpu, priority=1)
    assert decision_summary(OneByOne, [*nodes, *there], candidate) == decision_summary(
        InColumns, [*nodes, *there], candidate
    )


def test_filter_node_is_not_called_for_already_rejected_nodes():
    asked = []

    class Counts(NodePlugin):
        spec = PluginSpec(name="Counts", points=frozenset({ExtensionPoint.FILTER}))

        def filter_node(self, pod, node):
            asked.append(node.name)

    decide(session(node("n1"), node("n2", cordoned=True), plugins=[Counts]), pod("a"))
    assert asked == ["n1"]


@pytest.mark.parametrize(
    ("resource", "amounts"),
    [
        ("cpu", (4000, 1500, 2500)),
        ("memory", (8 << 30, 1 << 30, 7 << 30)),
        ("pods", (110, 1, 109)),
        ("example.com/dev", (3, 0, 3)),
        ("example.com/none", (0, 0, 0)),
    ],
)
def test_plugin_sees_node_resources_labels_and_pods(resource, amounts):
    seen = []

    class Looks(NodePlugin):
        spec = PluginSpec(name="Looks", points=frozenset({ExtensionPoint.FILTER}))

        def filter_node(self, pod, node):
            seen.append((node.allocatable(resource), node.requested(resource), node.free(resource)))
            seen.append((node.labels["kubernetes.io/hostname"], [other.name for other in node.pods]))

    objects = [
        node("n1", memory="8Gi", more={"example.com/dev": "3"}),
        pod("p", "n1", cpu="1500m", memory="1Gi"),
    ]
    decide(session(objects, plugins=[Looks]), pod("a"))
    assert seen[:2] == [amounts, ("n1", ["p"])]
