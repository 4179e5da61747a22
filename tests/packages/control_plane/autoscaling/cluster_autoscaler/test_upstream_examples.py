"""Inputs and results of upstream's unit tests. Each docstring names the test."""

from collections import Counter

import pytest

from kschedctl import Cluster
from kschedctl.control_plane.autoscaling.cluster_autoscaler.balancing import (
    GroupSize,
    TemplateNodeInfo,
    are_nodes_similar,
    balance_scale_up,
    headroom,
)
from kschedctl.control_plane.autoscaling.cluster_autoscaler.candidates import not_triggered_message
from kschedctl.control_plane.autoscaling.cluster_autoscaler.estimator import estimate_nodes
from kschedctl.control_plane.autoscaling.cluster_autoscaler.expanders import best_options, wasted_fraction
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import node_allocatable
from kschedctl.control_plane.autoscaling.cluster_autoscaler.pending_pods import is_expendable
from kschedctl.control_plane.autoscaling.cluster_autoscaler.scale_up import ScaleUpRound
from kschedctl.control_plane.autoscaling.results import AutoscalerName, NewNode
from kschedctl.control_plane.scheduler.framework.versions.cluster_autoscaler import AutoscalerBehavior
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.nodes.node_group_members import NODE_GROUP_ANNOTATION
from kschedctl.simulation.controllers.cluster_autoscaler import discover_autoscaler, trial_cluster
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from tests.support.builders import HOST, ZONE, enter, made, node, pod
from tests.support.cluster_autoscaler import annotated, deployment, group, priorities, spread, status
from tests.support.input_files import write_list
from tests.support.whatif import controlled, replica

pytestmark = pytest.mark.usefixtures("in_tmp_path")
GPU = "nvidia.com/gpu"


def api_state_of(*items):
    write_list("cluster.json", items)
    return Simulator.attach(Cluster.load("cluster.json").session).api_state


def pool(name, cpu, memory="1000", used="0", size=1, maximum=10, **more):
    nodes = [
        annotated(node(f"{name}-{i}", cpu=cpu, memory=memory, **more), {NODE_GROUP_ANNOTATION: name})
        for i in range(size)
    ]
    return group(name, size, maximum, 1), nodes + [pod(f"on-{name}-{i}", f"{name}-{i}", cpu=used) for i in range(size)]


def pods(count, name="p", **more):
    return [pod(f"{name}{i}", **more) for i in range(count)]


def round_of(pools, classes, *flags, more=()):
    members = [obj for _, objects in pools for obj in objects]
    api_state = api_state_of(status(*(entry for entry, _ in pools)), deployment(*flags), *members, *more)
    records = [[enter(api_state.session, data) for data in equivalent] for equivalent in classes]
    return ScaleUpRound(discover_autoscaler(api_state), api_state.autoscaling, trial_cluster(api_state), records)


def estimates(options):
    return {option.group.name: [[p.name for p in placed] for placed in option.nodes] for option in options}


def added(nodes):
    return Counter(new.pool for new in nodes)


@pytest.mark.parametrize(
    ("template", "max_nodes", "count", "requests", "constraints", "expected"),
    [
        pytest.param(("1", "2000Mi"), 1000, 10, ("350m", "1000"), {}, [2] * 5, id="resources"),
        pytest.param(("10", "20000Mi"), 1000, 20, ("10m", "100"), {}, [10] * 2, id="pods per node"),
        pytest.param(("1", "5000Mi"), 5, 20, ("500m", "1000"), {}, [2] * 5, id="limiter"),
        pytest.param(("1", "5000Mi"), 1000, 8, ("20m", "100"), spread(ZONE, 2), [2], id="zones"),
        pytest.param(("1", "5000Mi"), 1000, 12, ("20m", "100"), spread(HOST, minDomains=3), [4] * 3, id="hosts"),
    ],
)
def test_binpacking_estimator_packs_pods_like_upstream(template, max_nodes, count, requests, constraints, expected):
    """TestBinpackingEstimate."""
    api_state = api_state_of(node("old", "a", cpu="100m", memory="100Mi", pods="10"))
    shape = made(node("new", "b", cpu=template[0], memory=template[1], pods="10"))
    new = NewNode(autoscaler=AutoscalerName.CLUSTER_AUTOSCALER, pool="g", node=shape, pods=())
    pending = pods(count, cpu=requests[0], memory=requests[1], labels={"app": "web"}, **constraints)
    records = [enter(api_state.session, data) for data in pending]
    nodes = estimate_nodes(trial_cluster(api_state), new, [records], max_nodes, AutoscalerBehavior())
    assert list(map(len, nodes)) == expected
    assert api_state.session.cluster.nodes.names == [n.name for n in api_state.nodes] == ["old"]


@pytest.mark.parametrize(
    ("sizes", "expected"), [([(10, 20), (5, 10), (50, 100), (3, 5)], 67), ([(5, 5), (10, 10), (100, 100)], 0)]
)
def test_capacity_threshold_sums_the_headroom_of_similar_groups(sizes, expected):
    """TestSngCapacityThreshold."""
    assert headroom(GroupSize(*size) for size in sizes) == expected


def test_scale_up_picks_the_node_group_that_fits_the_pod():
    """TestScaleUpOK."""
    result = round_of([pool("a", "100m", "100", "80m"), pool("b", "1", used="800m")], [pods(1, cpu="500m")]).run()
    assert added(result.nodes) == {"b": 1}


def test_one_round_helps_only_the_pods_of_one_group():
    """TestMixedScaleUp."""
    classes = [[pod("x", cpu="900m")], [pod("y", cpu="2")], [pod("z", memory="200")]]
    scale_up = round_of([pool("a", "100m", used="80m"), pool("b", "1", "100", "800m")], classes)
    assert estimates(scale_up.expansion_options()) == {"a": [["z"]], "b": [["x"]]}
    assert [(new.pool, new.pods) for new in scale_up.run().nodes] == [("b", (("default", "x"),))]


def test_core_limit_caps_the_estimate():
    """TestScaleUpMaxCoresLimitHit."""
    scale_up = round_of([pool("a", "2", used="1"), pool("b", "4", used="3")], [pods(2, cpu="2")], "--cores-total=0:9")
    assert estimates(scale_up.expansion_options()) == {"a": [["p0"], ["p1"]]}
    assert added(scale_up.run().nodes) == {"a": 1}


def test_node_limit_caps_the_estimate():
    """TestScaleUpCapToMaxTotalNodesLimit."""
    pools = [pool("a", "2", "100Mi", "1"), pool("b", "4", "1000Mi", "3")]
    classes = [pods(3, cpu="4", memory="100Mi")]
    (unlimited,) = round_of(pools, classes).expansion_options()
    assert len(unlimited.nodes) == 3
    limited = round_of(pools, classes, "--max-nodes-total=3")
    assert added(limited.new_nodes(unlimited)) == added(limited.run().nodes) == {"b": 1}


def test_resource_limits_prevent_a_scale_up():
    """TestNoScaleUpMaxCoresLimitHit, with GiB for bytes, which is the unit of the flag."""
    pools = [pool("a", "2", "100Gi", "1"), pool("b", "4", "1000Gi", "3")]
    result = round_of(pools, [pods(2, cpu="2")], "--cores-total=0:7", "--memory-total=0:1150").run()
    assert result.nodes == []
    assert {reason.event for reason in result.reasons["default", "p0"]} == {
        'pod didn\'t trigger scale-up: 2 exceeded quota: "cluster-wide", resources: cpu, memory'
    }


def test_every_gpu_group_is_an_option():
    """TestWillConsiderAllPoolsWhichFitTwoPodsRequiringGpus."""
    pools = [
        pool(f"gpu{n}", "2", "1000Mi", "2", more={GPU: str(n)}, taints=[f"{GPU}:NoSchedule"]) for n in (1, 2, 4, 0)
    ]
    pending = pods(3, cpu="1m", memory="1Mi", more={GPU: "1"}, tolerations=[{"key": GPU, "operator": "Exists"}])
    options = round_of(pools, [pending]).expansion_options()
    assert {option.group.name: len(option.nodes) for option in options} == {"gpu1": 3, "gpu2": 2, "gpu4": 1}
    assert [option.group.name for option in best_options(options, "most-pods,least-nodes")] == ["gpu4"]


def test_similar_groups_share_the_nodes():
    """TestScaleUpBalanceGroups."""
    sizes = {"a": (1, 1), "b": (1, 2), "c": (1, 5), "d": (3, 5)}
    pools = [pool(name, "100m", "1000", "80m", *bounds) for name, bounds in sizes.items()]
    result = round_of(pools, [pods(2, cpu="80m")], "--balance-similar-node-groups").run()
    assert (added(result.nodes), result.notes) == ({"b": 1, "c": 1}, [])


@pytest.mark.parametrize(("count", "kept"), [(2, "a"), (3, "c")])
def test_least_waste_expander_picks_the_tightest_node_group(count, kept):
    """TestLeastWaste."""
    pools = [pool("a", "8", "16000Mi"), pool("b", "8", "32000Mi"), pool("c", "4", "16000Mi")][:count]
    options = round_of(pools, [pods(1, cpu="500m", memory="1000Mi")]).expansion_options()
    assert list(map(wasted_fraction, options)) == [1.875, 1.90625, 1.8125][:count]
    assert [option.group.name for option in best_options(options, "least-waste")] == [kept]


PRIORITIES = "5: ['.*t2\\.micro.*']\n10: ['.*t2\\.large.*', '.*t3\\.large.*']\n50: ['.*m4\\.4xlarge.*']"


@pytest.mark.parametrize(
    ("text", "types", "kept"),
    [
        (PRIORITIES, "t2.large m4.4xlarge", "m4.4xlarge"),
        (PRIORITIES, "t2.large t3.large t2.micro", "t2.large t3.large"),
        ("", "m4.4xlarge t2.large t3.large", "m4.4xlarge t2.large t3.large"),
        (PRIORITIES + "\n1: ['(']", "m4.4xlarge t2.large", "m4.4xlarge t2.large"),
        ("-2: [t2]", "m4.4xlarge t2.large", "m4.4xlarge t2.large"),
    ],
)
def test_priority_expander_keeps_the_highest_priority_groups(text, types, kept):
    """Three TestPriorityExpander tests, then an invalid pattern and a priority that never wins."""
    pools = [pool(f"my-asg.{name}", "1") for name in types.split()]
    options = round_of(pools, [pods(1, cpu="1")], "--expander=priority", more=[priorities(text)]).expansion_options()
    assert [o.group.name.removeprefix("my-asg.") for o in best_options(options, "priority")] == kept.split()


UNDER_MAXIMUM = [(1, 10), (3, 10), (5, 10), (5, 10)]


@pytest.mark.parametrize(
    ("sizes", "count", "expected"),
    [
        (UNDER_MAXIMUM, 2, [3, 3, 5, 5]),
        (UNDER_MAXIMUM, 4, [4, 4, 5, 5]),
        (UNDER_MAXIMUM, 5, [5, 4, 5, 5]),
        (UNDER_MAXIMUM, 10, [6, 6, 6, 6]),
        ([(1, 3), (3, 10)], 4, [3, 5]),
    ],
)
def test_balancing_grows_the_smallest_group_first_up_to_max_size(sizes, count, expected):
    """TestBalanceUnderMaxSize and TestBalanceHittingMaxSize."""
    chosen = balance_scale_up(count, [GroupSize(*size) for size in sizes])
    assert [size + chosen.count(index) for index, (size, _) in enumerate(sizes)] == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"cpu": "999m"}, True),
        ({"capacity": {"cpu": "1001m"}}, False),
        ({"cpu": "500m"}, False),
        ({"more": {GPU: "1"}}, False),
    ],
)
def test_similar_nodes_need_equal_capacity_and_close_allocatable(change, expected):
    """TestNodesSimilarVariousRequirements."""
    base = {"cpu": "1", "memory": "2000", "capacity": {"cpu": "1"}}
    nodes = made(node("a", **base)), made(node("b", **base | change))
    assert are_nodes_similar(*(TemplateNodeInfo(n, node_allocatable(n)) for n in nodes), AutoscalerFlags()) is expected


def test_pods_below_the_priority_cutoff_are_expendable():
    """TestFilterOutExpendablePods."""
    given = [*pods(2), pod("low", priority=-10, nominated="n"), pod("high", priority=10, nominated="n")]
    flags = AutoscalerFlags(expendable_pods_priority_cutoff=0)
    assert [p.name for p in map(made, given) if not is_expendable(p, flags)] == ["p0", "p1", "high"]


def test_not_triggered_event_counts_node_groups_per_reason():
    """TestReasonsMessage. Groups that do not exist yet are not simulated, so none is passed."""
    message = not_triggered_message([["A"], ["A"], ["B"], ["C"], ["D"], ["C"]])
    assert message == "pod didn't trigger scale-up: 2 A, 1 B, 2 C, 1 D"


@pytest.mark.parametrize(("daemons", "expected"), [(0, "20%"), (2, "25%")])
def test_node_utilization_ignores_daemon_set_pods_if_configured(daemons, expected):
    """TestCalculate."""
    size = {"on": "n", "cpu": "100m", "memory": "200000"}
    api_state = api_state_of(
        deployment("--ignore-daemonsets-utilization", "--scale-down-utilization-threshold=0.1"),
        node("n", cpu="2", memory="2000000"),
        replica("idle", "n"),
        *pods(2, **size),
        *pods(daemons, "daemon", owner=controlled("DaemonSet", "agent"), **size),
    )
    blocker = ScaleDownRules(api_state).explain_each(api_state.nodes[:1])[0].blockers[0]
    assert (blocker.code, blocker.subject, blocker.value) == ("utilization", "memory", expected)
