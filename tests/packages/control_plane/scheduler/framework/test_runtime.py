"""The runner: PreFilter merging, first and all failures, nominated pods, and partly enabled plugins."""

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PluginContext, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from tests.support.builders import ZONE, U, decide, feasible, format_status, node, pod, profile, rejections, session


def plugin(name, result):
    """Build a plugin whose PreFilter returns a fixed result."""

    class Fixed(Plugin):
        def pre_filter(self, pod, cluster):
            return result

    Fixed.spec = PluginSpec(name=name, points=frozenset())
    return Fixed


def ran(*answers):
    """Run PreFilter for plugins A, B, ... that return these results."""
    names = "ABC"[: len(answers)]

    class Points:
        def plugins(self, point):
            return tuple(names) if point.value == "preFilter" else ()

        def args(self, name):
            return None

        def enabled_points(self, name):
            return frozenset()

    made = {name: plugin(name, answer) for name, answer in zip(names, answers, strict=True)}
    gates = feature_gates(V1_36)
    return Framework(Points(), made, V1_36, gates).run_pre_filter_plugins(None, None)


def rejection(code, text):
    return PreFilterResult(status=Status(code, (text,)))


SKIP = PreFilterResult(skip=True)
PASS = PreFilterResult("state")
SOFT = rejection(Code.UNSCHEDULABLE, "soft")
SOFTER = rejection(Code.UNSCHEDULABLE, "softer")
FINAL = rejection(Code.UNRESOLVABLE, "final")
BROKEN = rejection(Code.ERROR, "broken")


def only(*nodes):
    return PreFilterResult(nodes=frozenset(nodes))


@pytest.mark.parametrize(
    ("answers", "status"),
    [
        pytest.param([PASS, SKIP], "", id="all pass"),
        pytest.param([SOFT, PASS], f"{U} A: soft", id="U is remembered"),
        pytest.param([SOFT, SOFTER], f"{U} B: softer", id="a later U replaces an earlier one"),
        pytest.param([SOFT, FINAL, SOFTER], "UnschedulableAndUnresolvable B: final", id="UU ends it"),
        pytest.param([BROKEN, FINAL], 'Error A: running PreFilter plugin "A": broken', id="an error ends it"),
        pytest.param(
            [only("n1"), only("n2")],
            "UnschedulableAndUnresolvable : node(s) didn't satisfy plugin(s) [A B] simultaneously",
            id="nothing left of two sets",
        ),
        pytest.param(
            [only()],
            "UnschedulableAndUnresolvable : node(s) didn't satisfy plugin A",
            id="nothing left of one set",
        ),
        pytest.param(
            [SOFT, only("n1"), only("n2")],
            "UnschedulableAndUnresolvable : node(s) didn't satisfy plugin(s) [B C] simultaneously",
            id="an empty set overrides U",
        ),
    ],
)
def test_pre_filter_statuses_are_merged_like_upstream(answers, status):
    assert format_status(ran(*answers).status) == status


def test_pre_filter_node_sets_are_intersected():
    phase = ran(only("n1", "n2"), PASS, only("n2", "n3"))
    assert phase.nodes == {"n2"}
    assert phase.narrowed_by == {"A", "C"}


def test_pre_filter_skip_disables_the_filter_of_that_plugin():
    phase = ran(SKIP, PASS)
    assert phase.skipped == {"A"}
    assert phase.states["B"] == "state"


def test_unresolvable_status_stops_later_pre_filter_plugins():
    assert "C" not in ran(PASS, FINAL, PASS).states


NOWHERE = node("n1", cpu="1", taints=["k=v:NoSchedule"], cordoned=True)


def test_node_reports_the_first_failing_filter_in_profile_order():
    assert rejections(decide(session(NOWHERE), pod("p", cpu="2"))) == {
        "n1": "UnschedulableAndUnresolvable NodeUnschedulable: node(s) were unschedulable"
    }


def test_every_failure_option_collects_all_failing_filters():
    decision = decide(session(NOWHERE, every_failure=True), pod("p", cpu="2"))
    assert [s.plugin for s in decision.row_failures(0)] == [
        "NodeUnschedulable",
        "TaintToleration",
        "NodeResourcesFit",
    ]
    assert format_status(decision.row_status(0)).startswith("UnschedulableAndUnresolvable NodeUnschedulable")
    assert decision.event.startswith("0/1 nodes are available: 1 node(s) were unschedulable.")


def test_filters_run_in_the_configured_order():
    order = [{"name": "NodeResourcesFit"}, {"name": "TaintToleration"}]
    config = profile(plugins={"filter": {"enabled": order}})
    assert rejections(decide(session(NOWHERE, config=config), pod("p", cpu="2"))) == {
        "n1": "UnschedulableAndUnresolvable NodeResourcesFit: Insufficient cpu"
    }


@pytest.mark.parametrize(
    ("priority", "fits"),
    [
        pytest.param(10, [], id="equal priority"),
        pytest.param(20, [], id="higher priority"),
        pytest.param(5, ["n1"], id="lower priority is not seen"),
    ],
)
def test_nominated_pod_of_equal_or_higher_priority_reserves_capacity(priority, fits):
    rival = pod("rival", cpu="3", priority=priority, nominated="n1")
    assert feasible_or_none(decide(session(node("n1"), rival), pod("p", cpu="2", priority=10))) == fits


@pytest.mark.parametrize(
    "fields",
    [
        pytest.param({"schedulerName": "other"}, id="another scheduler's"),
        pytest.param({"schedulingGates": [{"name": "quota"}]}, id="gated"),
    ],
)
def test_nominations_of_gated_or_other_scheduler_pods_are_ignored(fields):
    rival = pod("rival", cpu="3", priority=10, nominated="n1", **fields)
    assert feasible(decide(session(node("n1"), rival), pod("p", cpu="2", priority=10))) == ["n1"]


def feasible_or_none(decision):
    return feasible(decision) if decision.outcome is Outcome.SCHEDULED else []


def test_nominated_pod_reserves_capacity_only_on_its_node():
    rival = pod("rival", cpu="3", priority=10, nominated="n1")
    decision = decide(session(node("n1", "z"), node("n2", "z"), rival), pod("p", cpu="2", priority=10))
    assert feasible(decision) == ["n2"]
    assert rejections(decision) == {"n1": f"{U} NodeResourcesFit: Insufficient cpu"}


def test_nominated_pod_cannot_satisfy_required_pod_affinity():
    """Both passes must succeed: with the nominated pod, and without it."""
    affinity = {
        "podAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"labelSelector": {"matchLabels": {"app": "db"}}, "topologyKey": ZONE}
            ]
        }
    }
    rival = pod("rival", labels={"app": "db"}, priority=10, nominated="n1")
    decision = decide(session(node("n1", "z"), rival), pod("p", priority=10, affinity=affinity))
    assert rejections(decision) == {
        "n1": "UnschedulableAndUnresolvable InterPodAffinity: node(s) didn't match pod affinity rules"
    }


def disabled(point, name):
    return profile(plugins={point: {"disabled": [{"name": name}]}})


@pytest.mark.parametrize(
    ("name", "inner"),
    [
        ("InterPodAffinity", 'error reading "PreFilterInterPodAffinity" from cycleState: not found'),
        ("NodePorts", 'reading "PreFilterNodePorts" from cycleState: not found'),
        ("NodeResourcesFit", 'error reading "PreFilterNodeResourcesFit" from cycleState: not found'),
        ("PodTopologySpread", 'reading "PreFilterPodTopologySpread" from cycleState: not found'),
    ],
)
def test_filter_without_its_pre_filter_fails_the_pod(name, inner):
    decision = decide(session(node("n1"), config=disabled("preFilter", name)), pod("p"))
    assert decision.outcome is Outcome.ERROR
    assert decision.message == f'running "{name}" filter plugin: {inner}'


def test_node_rejected_earlier_skips_the_filter_lacking_its_pre_filter():
    loaded = session(node("n1", cordoned=True), config=disabled("preFilter", "NodePorts"))
    assert decide(loaded, pod("p")).outcome is Outcome.UNSCHEDULABLE


def test_node_affinity_works_without_its_pre_filter():
    loaded = session(node("n1"), node("n2"), config=disabled("preFilter", "NodeAffinity"))
    names = {"key": "metadata.name", "operator": "In", "values": ["n1"]}
    terms = {"nodeSelectorTerms": [{"matchFields": [names]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    assert rejections(decide(loaded, pod("p", affinity=affinity))) == {
        "n2": "UnschedulableAndUnresolvable NodeAffinity: node(s) didn't match Pod's node affinity/selector"
    }


def test_unknown_scheduler_name_gives_the_no_profile_outcome():
    decision = decide(session(node("n1")), pod("p", schedulerName="other"))
    assert decision.outcome is Outcome.NO_PROFILE


def test_terminating_pod_is_not_scheduled():
    decision = decide(session(node("n1")), pod("p", terminating=True))
    assert (decision.outcome, decision.message) == (
        Outcome.TERMINATING,
        "skip schedule deleting pod: default/p",
    )


def test_default_plugin_methods_accept_every_pod_and_node():
    context = PluginContext(V1_36, feature_gates(V1_36), None)

    class Bare(Plugin):
        spec = PluginSpec(name="Bare", points=frozenset())

    base = Bare(context)
    assert base.pre_enqueue(None, None) is None
    assert base.filter(None, None).codes is None


@pytest.mark.parametrize("plugin", ["VolumeBinding", "NodePorts", "NodeResourcesFit", "InterPodAffinity"])
def test_filter_lacking_its_pre_filter_is_listed_in_failure_details(plugin):
    config = profile(plugins={"preFilter": {"disabled": [{"name": plugin}]}})
    loaded = session(node("n1", cordoned=True), config=config, every_failure=True)
    decision = decide(loaded, pod("p"))

    assert [detail.plugin for detail in decision.row_details(0)] == ["NodeUnschedulable", plugin]
    assert [failure.plugin for failure in decision.row_failures(0)] == ["NodeUnschedulable", plugin]
