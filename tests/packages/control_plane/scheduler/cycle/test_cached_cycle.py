"""A decision is the same whether the plugins ran for this pod or for an earlier equivalent one."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler, with_every_failure
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.plugin import PreFilterResult
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.plugins.node_ports import NodePorts
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from tests.support.builders import Data, decide, enter, node, pod, profile, session

FOUR = [node(f"n{i}") for i in range(1, 5)]


def on(*names: str) -> Data:
    """Build a node affinity that allows only these nodes."""
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [n]}]} for n in names]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    return {"nodeAffinity": required}


@pytest.mark.parametrize("reuse", [True, False], ids=["known", "in full"])
@pytest.mark.parametrize(
    ("failing", "selected"),
    [
        pytest.param([], "n1", id="none before"),
        pytest.param([["n1"]], "n2", id="one that looked at one node"),
        pytest.param([["n1"], ["n1"]], "n3", id="two that are equal"),
        pytest.param([["n1"], ["n2"]], "n3", id="two that differ"),
        pytest.param([["n1", "n2"], ["n1", "n2"]], "n1", id="once around"),
        pytest.param([["gone"], ["gone"]], "n1", id="no node to look at"),
    ],
)
def test_unschedulable_pods_advance_the_node_search_start_index(failing, selected, reuse):
    loaded = session(FOUR, tie_break=TieBreak.UPSTREAM, score_single=False, reuse=reuse)
    for i, names in enumerate(failing):
        assert decide(loaded, pod(f"a{i}", cpu="9", affinity=on(*names))).outcome is Outcome.UNSCHEDULABLE
    assert decide(loaded, pod("z", cpu="1")).selected_node == selected


def test_cached_failure_is_reused_until_the_cluster_changes():
    loaded = session(node("n1"), pod("a", "n1", cpu="3"), score_single=False)
    waits, equal = (enter(loaded, pod(name, cpu="2")) for name in ("w1", "w2"))
    failed = loaded.scheduler.decide(waits, loaded.cluster)
    again = loaded.scheduler.decide(equal, loaded.cluster)
    assert again.evaluation is failed.evaluation
    assert (again.pod, again.event) == (equal, failed.event)
    mark = loaded.cluster.mark()
    loaded.cluster.remove(0)
    assert loaded.scheduler.decide(equal, loaded.cluster).selected_node == "n1"
    loaded.cluster.undo_to(mark)
    assert loaded.scheduler.decide(equal, loaded.cluster).event == failed.event


def test_nominated_pod_does_not_reuse_the_failure_of_an_equivalent_pod():
    loaded = session(node("n1", cpu="2"), pod("a", "n1", cpu="2"), score_single=False)
    nominated, other = (enter(loaded, pod(name, cpu="2", priority=5)) for name in ("w1", "w2"))
    loaded.cluster.nominate(nominated.id, "n1")
    loaded.cluster.remove(0)
    assert loaded.scheduler.decide(other, loaded.cluster).outcome is Outcome.UNSCHEDULABLE
    assert loaded.scheduler.decide(nominated, loaded.cluster).selected_node == "n1"


class FailsOnFirst(NodePorts):
    """A filter that returns an error on the first node."""

    def pre_filter(self, pod, cluster):
        return PreFilterResult(state=())

    def filter(self, state, rows):
        return Verdicts.reject(rows.index == 0, Code.ERROR, "broken")


@pytest.mark.parametrize("reuse", [True, False], ids=["known", "in full"])
def test_filter_error_fails_the_cycle_with_or_without_caching(reuse):
    loaded = session(FOUR)
    configuration = load_configuration(None, V1_36, feature_gates(V1_36, {}), IN_TREE.with_plugins(FailsOnFirst))
    scheduler = Scheduler(configuration, SchedulingOptions(reuse=reuse))
    for name in ("a", "b"):
        decision = scheduler.decide(enter(loaded, pod(name)), loaded.cluster)
        assert decision.outcome is Outcome.ERROR
        assert decision.message == 'running "NodePorts" filter plugin: broken'


@pytest.mark.parametrize("sampling", list(Sampling))
def test_feasible_nominated_node_wins_even_if_pre_filter_excludes_it(sampling):
    config = profile(plugins={"filter": {"disabled": [{"name": "NodeAffinity"}]}})
    loaded = session(FOUR, config=config, sampling=sampling)
    decision = decide(loaded, pod("p", nominated="n3", affinity=on("n1")))
    assert decision.selected_node == "n3"


def test_feasible_nominated_node_wins_despite_errors_on_other_nodes():
    configuration = load_configuration(None, V1_36, feature_gates(V1_36, {}), IN_TREE.with_plugins(FailsOnFirst))
    scheduler = Scheduler(configuration)
    loaded = session(FOUR)
    decision = scheduler.decide(enter(loaded, pod("p", nominated="n2")), loaded.cluster)
    assert decision.selected_node == "n2"


def test_all_filter_failures_can_be_recomputed_after_a_decision():
    loaded = session(node("n1", cpu="1", cordoned=True), every_failure=False)
    decision = decide(loaded, pod("p", cpu="2"))
    plugins = [[status.plugin for status in d.row_failures(0)] for d in (decision, with_every_failure(decision))]
    assert plugins == [["NodeUnschedulable"], ["NodeUnschedulable", "NodeResourcesFit"]]


@pytest.mark.parametrize(
    ("score_single", "outcome"),
    [
        pytest.param(False, Outcome.SCHEDULED, id="it is not scored"),
        pytest.param(True, Outcome.ERROR, id="single nodes are scored"),
    ],
)
def test_feasible_nominated_node_is_not_scored_unless_requested(score_single, outcome):
    """TaintToleration without its PreScore fails every pod that is scored."""
    config = profile(plugins={"preScore": {"disabled": [{"name": "TaintToleration"}]}})
    loaded = session(FOUR, config=config, score_single=score_single)
    assert decide(loaded, pod("p", nominated="n2")).outcome is outcome
