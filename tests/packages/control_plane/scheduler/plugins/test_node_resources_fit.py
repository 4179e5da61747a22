"""NodeResourcesFit: the capacity filter and the three scoring strategies."""

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.framework.versions import SUPPORTED
from kschedctl.control_plane.scheduler.plugins.resource_scoring import broken_linear_function
from tests.support.builders import UU, U, column, decide, feasible, node, pod, profile, rejections, session

FIT = "NodeResourcesFit"
GPU = "example.com/gpu"


def short(*reasons, code=U):
    return f"{code} {FIT}: {', '.join(reasons)}"


@pytest.mark.parametrize(
    ("used", "asked", "verdict"),
    [
        pytest.param(
            ("3500m", "7Gi"), ("1", "2Gi"), short("Insufficient cpu", "Insufficient memory"), id="both short"
        ),
        pytest.param(
            ("3500m", "7Gi"),
            ("5", "2Gi"),
            short("Insufficient cpu", "Insufficient memory", code=UU),
            id="too big for the node",
        ),
        pytest.param(
            ("4500m", "1Gi"), ("1m", "1Gi"), short("Insufficient cpu"), id="overcommitted: any request fails"
        ),
        pytest.param(("4500m", "1Gi"), ("0", "1Gi"), None, id="overcommitted: no request passes"),
        pytest.param(("3", "7Gi"), ("1", "1Gi"), None, id="to the last byte"),
    ],
)
def test_pod_fits_only_if_cpu_and_memory_requests_are_free(used, asked, verdict):
    cluster = session(node("n1"), pod("old", "n1", cpu=used[0], memory=used[1]))
    result = rejections(decide(cluster, pod("p", cpu=asked[0], memory=asked[1])))
    assert result.get("n1") == verdict


def without(version, gate):
    """Return overrides that disable a feature gate and all gates that depend on it."""
    off = {gate: False}
    names = version.gates
    while more := {n for n, g in names.items() if g.default and off.keys() & g.needs} - off.keys():
        off |= dict.fromkeys(more, False)
    return off


@pytest.mark.parametrize("version", [v for v in SUPPORTED if not v.gates["PodLevelResources"].locked], ids=str)
def test_pod_level_resources_are_ignored_if_the_gate_is_off(version):
    resources = {"requests": {"cpu": "3"}, "limits": {"cpu": "3"}}
    decided = [
        decide(
            session(
                node("n1"), node("n2"), pod("old", "n1", cpu="500m", **written),
                version=version, gates=without(version, "PodLevelResources"),
            ),
            pod("p", cpu="2", memory="1Gi", **written),
        )
        for written in ({"resources": resources}, {})
    ]  # fmt: skip
    assert feasible(decided[0]) == feasible(decided[1]) == ["n1", "n2"]
    for name in (FIT, "NodeResourcesBalancedAllocation"):
        assert column(decided[0], name) == column(decided[1], name)


@pytest.mark.parametrize(
    ("allowed", "cpu", "verdict"),
    [
        pytest.param("1", "1", short("Too many pods"), id="full"),
        pytest.param("0", "1", short("Too many pods"), id="a node for no pods is not hopeless"),
        pytest.param("1", "5", short("Too many pods", "Insufficient cpu", code=UU), id="full and too big"),
    ],
)
def test_node_at_its_pod_limit_is_rejected_with_too_many_pods(allowed, cpu, verdict):
    cluster = session(node("n1", pods=allowed), pod("old", "n1"))
    assert rejections(decide(cluster, pod("p", cpu=cpu))) == {"n1": verdict}


def test_insufficient_resources_are_listed_in_a_fixed_order():
    cluster = session(node("n1", more={GPU: "4", "hugepages-2Mi": "4Mi", "ephemeral-storage": "1Gi"}))
    wanted = {"ephemeral-storage": "2Gi", "hugepages-2Mi": "6Mi", GPU: "5"}
    result = rejections(decide(cluster, pod("p", cpu="9", memory="9Gi", more=wanted, **huge(wanted))))
    names = ["cpu", "memory", "ephemeral-storage", GPU, "hugepages-2Mi"]
    assert result == {"n1": short(*(f"Insufficient {name}" for name in names), code=UU)}


def huge(wanted):
    """Build a spec whose huge page limit equals its request, as the API requires."""
    requests = {"cpu": "9", "memory": "9Gi"} | wanted
    limits = {name: wanted[name] for name in (GPU, "hugepages-2Mi")}
    return {"containers": [{"name": "main", "image": "app", "resources": {"requests": requests, "limits": limits}}]}


def test_resource_missing_from_the_node_is_unresolvable():
    result = rejections(decide(session(node("n1")), pod("p", more={GPU: "1"})))
    assert result == {"n1": short(f"Insufficient {GPU}", code=UU)}


@pytest.mark.parametrize(
    "args",
    [
        pytest.param({"ignoredResources": [GPU]}, id="by name"),
        pytest.param({"ignoredResourceGroups": ["example.com"]}, id="by group"),
    ],
)
def test_ignored_extended_resources_are_not_checked(args):
    cluster = session(node("n1"), config=profile(FIT, args))
    assert feasible(decide(cluster, pod("p", more={GPU: "1"}))) == ["n1"]


def strategy(kind, *resources, shape=None):
    listed = [{"name": name, "weight": weight} for name, weight in resources]
    scoring = {"type": kind, "resources": listed}
    if shape is not None:
        points = [{"utilization": u, "score": s} for u, s in shape]
        scoring["requestedToCapacityRatio"] = {"shape": points}
    return profile(FIT, {"scoringStrategy": scoring})


BOTH = (("cpu", 1), ("memory", 1))
RISING = [(0, 0), (100, 10)]


@pytest.mark.parametrize(
    ("config", "used", "asked", "score"),
    [
        pytest.param(strategy("LeastAllocated", *BOTH), ("1", "2Gi"), ("500m", "1Gi"), 62, id="least: 62.5 and 62.5"),
        pytest.param(strategy("LeastAllocated", *BOTH), None, (None, None), 97, id="least: defaults of an empty pod"),
        pytest.param(
            strategy("LeastAllocated", ("cpu", 3), ("memory", 1)),
            ("1", "5Gi"),
            ("500m", "1Gi"),
            52,
            id="least: weights",
        ),
        pytest.param(strategy("MostAllocated", *BOTH), ("1", "2Gi"), ("1", "2Gi"), 50, id="most"),
        pytest.param(strategy("MostAllocated", *BOTH), ("1", "2Gi"), ("500m", "1Gi"), 37, id="most: truncates"),
        pytest.param(
            strategy("RequestedToCapacityRatio", *BOTH, shape=RISING),
            None,
            ("1500m", "0"),
            37,
            id="ratio: zero scores drop out",
        ),
        pytest.param(
            strategy("RequestedToCapacityRatio", *BOTH, shape=RISING),
            None,
            ("1500m", "3Gi"),
            37,
            id="ratio: equal scores",
        ),
        pytest.param(
            strategy("RequestedToCapacityRatio", *BOTH, shape=RISING),
            None,
            ("1520m", "3Gi"),
            38,
            id="ratio: 37.5 rounds up",
        ),
        pytest.param(
            strategy("RequestedToCapacityRatio", ("cpu", 1), shape=[(0, 10), (7, 0)]),
            None,
            ("120m", None),
            58,
            id="ratio: falling",
        ),
    ],
)
def test_least_most_and_ratio_strategies_give_the_upstream_scores(config, used, asked, score):
    old = [] if used is None else [pod("old", "n1", cpu=used[0], memory=used[1])]
    decision = decide(session(node("n1"), old, config=config), pod("p", cpu=asked[0], memory=asked[1]))
    assert column(decision, FIT) == {"n1": score}


def test_pods_without_requests_are_scored_with_default_requests():
    """Scoring assumes 100m and 200Mi for pods without requests, so such pods can make a node look full."""
    old = [pod(f"old{i}", "n1") for i in range(3)]
    decision = decide(session(node("n1", cpu="350m"), old), pod("p", cpu="1m", memory="1Gi"))
    memory = (8 * 1024 - 3 * 200 - 1024) * 100 // (8 * 1024)
    assert column(decision, FIT) == {"n1": (100 * (350 - 301) // 350 + memory) // 2}


def test_unrequested_extended_resource_is_excluded_from_the_score():
    config = strategy("MostAllocated", ("cpu", 1), (GPU, 1))
    nodes = [node("a", more={GPU: "4"}), node("b", more={GPU: "4"})]
    decision = decide(session(nodes, pod("old", "a", more={GPU: "4"}), config=config), pod("p", cpu="2"))
    assert column(decision, FIT) == {"a": (2100 * 100) // 4000, "b": 50}


def test_configured_ephemeral_storage_is_averaged_into_the_score():
    config = strategy("LeastAllocated", ("cpu", 1), ("ephemeral-storage", 1))
    nodes = [node("a"), node("b", more={"ephemeral-storage": "10Gi"})]
    decision = decide(session(nodes, config=config), pod("p", cpu="2", more={"ephemeral-storage": "10Gi"}))
    assert column(decision, FIT) == {"b": 25}


def test_pod_level_requests_count_in_filter_but_not_in_score():
    level = {"resources": {"requests": {"cpu": "4"}}}
    decision = decide(session(node("n1")), pod("p", cpu="1", memory="0", **level))
    assert column(decision, FIT) == {"n1": (75 + 100) // 2}
    assert rejections(decide(session(node("n1"), pod("old", "n1", cpu="1m")), pod("p", cpu="1", **level))) == {
        "n1": short("Insufficient cpu")
    }


@pytest.mark.parametrize(
    ("shape", "points", "values"),
    [
        pytest.param([(0, 100), (7, 0)], [0, 3, 7, 9], [100, 58, 0, 0], id="falling truncates toward zero"),
        pytest.param([(20, 10), (40, 30)], [0, 20, 30, 40, 100], [10, 10, 20, 30, 30], id="flat outside"),
        pytest.param([(50, 70)], [0, 50, 100], [70, 70, 70], id="one point"),
        pytest.param([(0, 0), (50, 100), (100, 0)], [25, 50, 75, 76], [50, 100, 50, 48], id="a peak"),
    ],
)
def test_shape_is_interpolated_linearly_between_points(shape, points, values):
    assert broken_linear_function(shape, np.array(points)).tolist() == values


def device_class(name, created):
    return {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "DeviceClass",
        "metadata": {"name": name, "creationTimestamp": created},
        "spec": {"extendedResourceName": GPU},
    }


@pytest.mark.parametrize(
    ("resource", "left_to_devices"),
    [
        pytest.param(GPU, True, id="name that both classes claim"),
        pytest.param("deviceclass.resource.kubernetes.io/a-young", True, id="own name of the winner"),
        pytest.param("deviceclass.resource.kubernetes.io/b-old", False, id="own name of the loser"),
    ],
)
def test_resource_backed_by_a_device_class_is_left_to_dra(resource, left_to_devices):
    classes = [device_class("a-young", "2026-01-01T00:00:00Z"), device_class("b-old", "2025-01-01T00:00:00Z")]
    result = rejections(decide(session(node("n1"), classes), pod("p", more={resource: "1"})))
    fit = short(f"Insufficient {resource}", code=UU)
    devices = f"{UU} DynamicResources: cannot allocate all claims"
    assert result == {"n1": devices if left_to_devices else fit}


def test_details_omit_resources_that_dra_may_provide():
    decision = decide(
        session(node("n1", cpu="1"), device_class("gpu", "2026-01-01T00:00:00Z")),
        pod("p", cpu="2", more={GPU: "1"}),
    )
    assert [d.reason for d in decision.row_details(0) if d.plugin == "NodeResourcesFit"] == ["Insufficient cpu"]
