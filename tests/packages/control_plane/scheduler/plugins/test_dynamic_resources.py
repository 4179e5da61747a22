"""DynamicResources in a cluster: per-node results, statuses, undo, and explanations."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any

import msgspec
import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import (
    apply_post_filter_changes,
    decision_after_rejection,
    place_pod,
)
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.dra.cluster_devices import ClusterDevices
from kschedctl.control_plane.scheduler.dra.search import DeviceSearch
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import Version, feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.v1_37 import VERSION as V1_37
from kschedctl.control_plane.scheduler.plugins.dynamic_resources import DynamicResources
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.simulation.session import Session
from kschedctl.sources.snapshots.snapshot import Header
from tests.support.builders import profile
from tests.support.dra import (
    allocated,
    claim,
    device,
    device_class,
    devices,
    exactly,
    first_available,
    node,
    resource_slice,
)

ALLOCATABLE = {"cpu": "8", "memory": "8Gi", "pods": "10"}


def pod(name: str, *claims: str, extended: dict[str, str] | None = None, cpu: str = "") -> Pod:
    container: dict[str, Any] = {"name": "c", "image": "i"}
    requests = {**(extended or {}), **({"cpu": cpu} if cpu else {})}
    if requests:
        container["resources"] = {"requests": requests, "limits": requests}
    entries = [{"name": c.lower(), "resourceClaimName": c} for c in claims]
    spec = {"containers": [container], "resourceClaims": entries}
    return msgspec.convert({"metadata": {"name": name, "namespace": "d"}, "spec": spec}, Pod)


def session(
    *objects: TopLevel,
    nodes: Sequence[str] = ("n1", "n2", "n3"),
    every_failure: bool = False,
    off: Sequence[str] = (),
    version: Version = V1_36,
    gates: Mapping[str, bool] = MappingProxyType({}),
) -> Session:
    settings = feature_gates(version, gates)
    hosts = [node(name, allocatable=ALLOCATABLE) for name in nodes]
    return Session(
        [*hosts, device_class(), *objects],
        load_configuration(without(*off), version, settings, IN_TREE),
        SchedulingOptions(every_failure=every_failure),
    )


def without(*points: str) -> dict[str, Any]:
    """Build a configuration that disables the plugin at these extension points."""
    return profile(plugins={point: {"disabled": [{"name": "DynamicResources"}]} for point in points})


def enter(loaded: Session, candidate: Pod) -> PodRecord:
    record = loaded.add_candidate(candidate)
    assert isinstance(record, PodRecord), record
    return record


def decide(loaded: Session, candidate: Pod) -> Decision:
    return loaded.scheduler.decide(enter(loaded, candidate), loaded.cluster)


def plugin(decision: Decision) -> DynamicResources:
    assert decision.framework is not None
    result = decision.framework.plugin("DynamicResources")
    assert isinstance(result, DynamicResources)
    return result


def state(decision: Decision) -> Any:
    assert decision.pre_filter_phase is not None
    return decision.pre_filter_phase.states["DynamicResources"]


def gpus(on: str, *names: str, **fields: Any) -> TopLevel:
    offered = [device(name, attributes={"serial": f"{on}-{name}"}, **fields) for name in names]
    return resource_slice(f"s-{on}", offered, pool=on, on=on)


def test_pod_is_unschedulable_once_earlier_pods_use_all_devices() -> None:
    loaded = session(
        gpus("n1", "a"), gpus("n2", "a"), *(claim(f"c{i}", exactly()) for i in range(3)), nodes=("n1", "n2")
    )
    placed = []
    for i in range(3):
        decision = decide(loaded, pod(f"p{i}", f"c{i}"))
        placed.append(decision.outcome)
        if decision.outcome is Outcome.SCHEDULED:
            assert place_pod(decision) is None
    assert placed == [Outcome.SCHEDULED, Outcome.SCHEDULED, Outcome.UNSCHEDULABLE]
    assert decision.event.startswith("0/2 nodes are available: 2 cannot allocate all claims. still not")


def test_undoing_a_placement_frees_its_devices() -> None:
    loaded = session(gpus("n1", "a"), claim("x", exactly()), claim("y", exactly()), nodes=("n1",))
    start = loaded.cluster.mark()
    place_pod(decide(loaded, pod("p", "x")))
    assert decide(loaded, pod("q", "y")).outcome is Outcome.UNSCHEDULABLE
    loaded.cluster.undo_to(start)
    assert decide(loaded, pod("r", "y")).outcome is Outcome.SCHEDULED


def test_node_satisfying_an_earlier_subrequest_scores_higher() -> None:
    fast = first_available("r", exactly("best", 1, 'device.attributes["drv"].serial == "n2-a"'), exactly("any"))
    loaded = session(gpus("n1", "a"), gpus("n2", "a"), claim("c", fast), nodes=("n1", "n2"))
    decision = decide(loaded, pod("p", "c"))
    assert decision.scores is not None
    column = next(c for c in decision.scores.columns if c.plugin == "DynamicResources")
    names = [loaded.cluster.nodes.names[row] for row in decision.scores.feasible]
    assert dict(zip(names, column.weighted.tolist(), strict=True)) == {"n1": 174, "n2": 200}


def test_all_mode_on_an_incomplete_pool_fails_and_names_the_pool() -> None:
    broken = resource_slice("s-n2", devices("a"), pool="n2", on="n2", count=2)
    everything = {"name": "r", "exactly": {"deviceClassName": "any", "allocationMode": "All"}}
    loaded = session(gpus("n1", "a"), broken, claim("c", everything))
    decision = decide(loaded, pod("p", "c"))
    assert decision.outcome is Outcome.ERROR
    assert decision.message == (
        'running "DynamicResources" filter plugin: claim d/c, request r: '
        "asks for all devices, but resource pool drv/n2 is currently being updated"
    )


@pytest.mark.parametrize(("reserved_for", "freed"), [((), True), (("someone",), False)])
def test_claim_on_another_node_is_deallocated_unless_reserved(reserved_for: tuple[str, ...], freed: bool) -> None:
    loaded = session(gpus("n1", "a"), allocated("c", ("n9", "x"), on="n9", reserved_for=reserved_for), nodes=("n1",))
    decision = decide(loaded, pod("p", "c"))
    assert ("deallocation of ResourceClaim completed" in decision.event) is freed
    start = loaded.cluster.mark()
    assert apply_post_filter_changes(decision) is freed
    again = loaded.scheduler.decide(decision.pod, loaded.cluster)
    assert (again.outcome is Outcome.SCHEDULED) is freed
    loaded.cluster.undo_to(start)
    assert loaded.scheduler.decide(decision.pod, loaded.cluster).event == decision.event


@pytest.mark.parametrize("every_failure", [False, True])
def test_no_deallocation_if_other_filters_reject_the_nodes_first(every_failure: bool) -> None:
    """n1 is rejected for its taint before devices are checked. n2 has the claim but no free capacity."""
    tainted = node("n1", allocatable=ALLOCATABLE, taints=[{"key": "k", "effect": "NoSchedule"}])
    full = node("n2", allocatable={**ALLOCATABLE, "cpu": "0"})
    held = allocated("c", ("n2", "x"), on="n2")
    loaded = session(tainted, full, held, nodes=(), every_failure=every_failure)
    decision = decide(loaded, pod("p", "c", cpu="1"))
    assert decision.event.startswith(
        "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint(s). "
        "still not schedulable, preemption: "
    )


def running(name: str, claim_name: str) -> Pod:
    """Build a pod on n1 that was already using a ResourceClaim when the cluster was loaded."""
    candidate = pod(name, claim_name)
    return replace(candidate, spec=replace(candidate.spec, node_name="n1"))


@pytest.mark.parametrize("asked_before", [False, True], ids=["first question", "after others"])
@pytest.mark.parametrize(
    ("users", "freed"),
    [(("d/old",), True), (("d/old", "d/other"), False)],
    ids=["last user", "another user"],
)
def test_removing_the_last_consumer_pod_frees_its_devices(
    users: tuple[str, ...], freed: bool, asked_before: bool
) -> None:
    held = allocated("x", ("n1", "a"), on="n1", reserved_for=users)
    loaded = session(gpus("n1", "a"), held, claim("y", exactly()), running("old", "x"), nodes=("n1",))
    if asked_before:
        assert decide(loaded, pod("before", "y")).outcome is Outcome.UNSCHEDULABLE
    start = loaded.cluster.mark()
    old = loaded.find("d", "old")
    assert old is not None
    loaded.cluster.remove(old.id)
    assert (decide(loaded, pod("p", "y")).outcome is Outcome.SCHEDULED) is freed
    loaded.cluster.undo_to(start)
    assert decide(loaded, pod("q", "y")).outcome is Outcome.UNSCHEDULABLE


def test_running_pod_is_evaluated_with_its_own_devices_released() -> None:
    held = allocated("x", ("n1", "a"), on="n1", reserved_for=("d/old",))
    loaded = session(gpus("n1", "a"), gpus("n2", "a"), held, running("old", "x"), nodes=("n1", "n2", "n3"))
    old = loaded.find("d", "old")
    assert old is not None
    with loaded.deciding(old) as decision:
        assert decision.feasible is not None
        assert sorted(loaded.cluster.nodes.names[row] for row in decision.feasible) == ["n1", "n2"]


def test_removing_a_pod_deletes_its_extended_resource_claim() -> None:
    resource = "deviceclass.resource.kubernetes.io/any"
    loaded = session(gpus("n1", "a"), nodes=("n1",))
    first = decide(loaded, pod("p", extended={resource: "1"}))
    assert place_pod(first) is None
    start = loaded.cluster.mark()
    loaded.cluster.remove(first.pod.id)
    assert loaded.scheduler.decide(first.pod, loaded.cluster).outcome is Outcome.SCHEDULED
    loaded.cluster.undo_to(start)
    assert decide(loaded, pod("q", extended={resource: "1"})).outcome is Outcome.UNSCHEDULABLE


def test_pods_differing_only_in_claim_status_are_not_equivalent() -> None:
    """The first pod's status says it needs no claim. The second has a claim, and there are no devices."""
    metadata = {"namespace": "d", "labels": {"app": "train"}}
    entries = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
    spec = {"containers": [{"name": "c", "image": "i"}], "resourceClaims": entries}

    def train(name: str, **status: str) -> Pod:
        claims = {"resourceClaimStatuses": [{"name": "gpu", **status}]}
        return msgspec.convert({"metadata": {"name": name, **metadata}, "spec": spec, "status": claims}, Pod)

    owner = {"kind": "Pod", "name": "b", "uid": "d/b", "controller": True}
    loaded = session(claim("made", exactly(), meta={"ownerReferences": [owner]}))
    outcomes = [decide(loaded, candidate).outcome for candidate in (train("a"), train("b", resourceClaimName="made"))]
    assert outcomes == [Outcome.SCHEDULED, Outcome.UNSCHEDULABLE]


def test_extended_resource_is_served_by_dra_or_node_allocatable() -> None:
    resource = "deviceclass.resource.kubernetes.io/any"
    plain = node("n3", allocatable={**ALLOCATABLE, resource: "2"})
    loaded = session(gpus("n1", "a"), plain, nodes=("n1", "n2"))
    decision = decide(loaded, pod("p", extended={resource: "1"}))
    assert decision.feasible is not None
    assert sorted(loaded.cluster.nodes.names[row] for row in decision.feasible) == ["n1", "n3"]


def test_details_give_each_node_its_own_device_problem() -> None:
    loaded = session(
        gpus("n1", "a"),
        gpus("n2", "a", taints=[{"key": "k", "effect": "NoSchedule"}]),
        claim("c", exactly("r", 2)),
    )
    decision = decide(loaded, pod("p", "c"))
    rows = Rows(loaded.cluster)
    names = loaded.cluster.nodes.names
    texts = {
        name: [d.text for d in plugin(decision).details(state(decision), rows, row)] for row, name in enumerate(names)
    }
    assert texts == {
        "n1": ['ResourceClaim d/c, request r: needs 2 devices of class any; can allocate device "a" on n1'],
        "n2": [
            (
                'ResourceClaim d/c, request r: needs 2 devices of class any. Cannot use device "a" on n2: '
                "untolerated taint k:NoSchedule"
            )
        ],
        "n3": ["cannot allocate all claims: no device is reachable from the node"],
    }


def test_nodes_with_the_same_device_problem_share_a_summary() -> None:
    """n1 and n2 lack a device each; n3 has one that is in use."""
    held = allocated("x", ("n3", "b"), on="n3")
    slices = (gpus("n1", "a"), gpus("n2", "a"), gpus("n3", "a", "b"))
    decision = decide(session(*slices, held, claim("c", exactly("r", 2))), pod("p", "c"))
    subjects = [detail.subject for row in range(3) for detail in decision.row_details(row)]
    wants = "ResourceClaim d/c, request r: needs 2 devices of class any; can allocate 1 device"
    assert subjects == [wants, wants, f"{wants}. Cannot use 1 device: in use by another claim"]


@pytest.mark.parametrize("cpu", ["1", "9"], ids=["feasible", "nowhere feasible"])
def test_report_lists_the_devices_that_would_be_allocated(cpu: str) -> None:
    had = allocated("mine", ("net", "nic"))
    loaded = session(gpus("n1", "a"), gpus("n2", "a", "b"), had, claim("c", exactly("r", 2)))
    decision = decide(loaded, pod("p", "mine", "c", cpu=cpu))
    (result,) = [b for b in decision.plugin_tables() if b.plugin == "DynamicResources"]
    assert result.rows == (
        ("n2", "ResourceClaim d/mine, request r", "net/nic"),
        ("n2", "ResourceClaim d/c, request r", "n2/a, n2/b"),
    )


def test_pod_without_claims_has_no_device_table() -> None:
    decision = decide(session(gpus("n1", "a")), pod("p"))
    assert [b for b in decision.plugin_tables() if b.plugin == "DynamicResources"] == []


def searches(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return a list that records the nodes searched from now on."""
    seen: list[str] = []
    run = DeviceSearch.run

    def counted(search: DeviceSearch) -> Any:
        seen.append(search._node.name)
        return run(search)

    monkeypatch.setattr(DeviceSearch, "run", counted)
    return seen


def test_equivalent_nodes_share_a_search_but_name_their_own_devices(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """n1 and n2 differ only in names: those of the incomplete pool and of the serials that a selector reads."""
    slices = [resource_slice(f"b-{on}", devices("x"), pool=f"b-{on}", on=on, count=2) for on in ("n1", "n2")]
    selector = 'device.attributes["drv"].serial == "none"'
    held = [allocated(f"x-{on}", (on, "b"), on=on) for on in ("n1", "n2")]
    loaded = session(
        *(gpus(on, "a", "b") for on in ("n1", "n2")),
        *slices,
        *held,
        claim("c", exactly("r", 1, selector)),
        nodes=("n1", "n2"),
    )
    decision = decide(loaded, pod("p", "c"))
    searched = searches(monkeypatch)
    texts = [detail.text for row in range(2) for detail in decision.row_details(row)]
    assert texts == [
        "ResourceClaim d/c, request r: needs 1 device of class any. Cannot use "
        f'device "b-{on}/x": pool drv/b-{on}: 1 of 2 slices of generation 1. Cannot use '
        f'device "a" on {on}: selector #0 of claim d/c is false for serial={on}-a ({selector}). Cannot use '
        f'device "b" on {on}: selector #0 of claim d/c is false for serial={on}-b ({selector})'
        for on in ("n1", "n2")
    ]
    assert searched == ["n1"]


def test_device_table_searches_equivalent_nodes_only_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    slices = (gpus("n1", "a"), gpus("n2", "b"), gpus("n3", "c"))
    searched = searches(monkeypatch)
    decision = decide(session(*slices, claim("c", exactly())), pod("p", "c"))
    (result,) = [b for b in decision.plugin_tables() if b.plugin == "DynamicResources"]
    assert [row[2] for row in result.rows] == ["n1/a", "n2/b", "n3/c"]
    assert searched == ["n1"]


def test_details_omit_resources_that_a_device_plugin_provides() -> None:
    """n1 provides `b` without DRA and n2 does not, so the shortage of `b` is reported only for n2."""
    a, b = (device_class(name, extendedResourceName=f"example.com/{name}") for name in "ab")
    has_b = node("n1", allocatable={**ALLOCATABLE, "example.com/b": "1"})
    held = [allocated(f"x-{on}", (on, "d"), on=on) for on in ("n1", "n2")]
    loaded = session(has_b, gpus("n1", "d"), gpus("n2", "d", "e"), *held, a, b, nodes=("n2",))
    decision = decide(loaded, pod("p", extended={"example.com/a": "1", "example.com/b": "1"}))
    classes = [[detail.text.partition(" of class ")[2][0] for detail in decision.row_details(row)] for row in range(2)]
    assert classes == [["a"], ["a", "b"]]


def test_nodes_are_grouped_by_devices_allocatable_and_reachability() -> None:
    """Nodes are equivalent if they have the same devices, allocatable resources and reachable devices."""
    resource = "deviceclass.resource.kubernetes.io/any"
    offers = [{}, {resource: "1"}]
    nodes = [
        node(f"n{i}", {"zone": f"z{i % 2}"}, allocatable={**ALLOCATABLE, **offers[i // 2 % 2]}) for i in range(16)
    ]
    slices = [gpus(f"n{i}", *("ab" if i // 4 % 2 else "a")) for i in range(16)]
    near = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone", "operator": "In", "values": ["z0"]}]}]}
    results = [{"request": "r", "driver": "drv", "pool": "net", "device": "x"}]
    held = claim("h", exactly(), status={"allocation": {"devices": {"results": results}, "nodeSelector": near}})
    loaded = session(*nodes, *slices, held, claim("c", exactly()), nodes=())
    decision = decide(loaded, pod("p", "h", "c", extended={resource: "1"}))
    assert decision.feasible is not None
    fits = sorted(int(loaded.cluster.nodes.names[row][1:]) for row in decision.feasible)
    assert fits == [i for i in range(16) if i % 2 == 0 and (i // 4 % 2 or i // 2 % 2)]
    groups = state(decision)._equivalent_row_groups(Rows(loaded.cluster), np.arange(16))
    assert sorted(map(len, groups)) == [2] * 8


def test_claim_unreachable_only_during_preemption_is_not_deallocated() -> None:
    """Without the low-priority pod, n1 has capacity but cannot reach the claim. PostFilter has run by then."""
    nodes = [node(name, allocatable={**ALLOCATABLE, "cpu": cpu}) for name, cpu in (("n1", "1"), ("n2", "0"))]
    low = pod("low", cpu="1")
    high = pod("high", "c", cpu="1")
    low = replace(low, spec=replace(low.spec, node_name="n1", priority=0))
    high = replace(high, spec=replace(high.spec, priority=100))
    loaded = session(*nodes, allocated("c", ("n2", "x"), on="n2"), low, nodes=())
    decision = decide(loaded, high)
    assert decision.event == (
        "0/2 nodes are available: 2 Insufficient cpu. still not schedulable, preemption: 0/2 nodes are available: "
        "1 Preemption is not helpful for scheduling, 1 resourceclaim not available on the node."
    )
    assert not apply_post_filter_changes(decision)


def test_nodes_differing_in_unrequested_resources_share_a_search(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every node has different memory and labels, but only resources that devices could provide matter."""
    names = [f"n{i}" for i in range(5)]
    nodes = [
        node(name, {"serial": name}, allocatable={**ALLOCATABLE, "memory": f"{8000 + i}Mi"})
        for i, name in enumerate(names)
    ]
    loaded = session(*nodes, *(gpus(name, "a") for name in names), nodes=())
    searched = searches(monkeypatch)
    decision = decide(loaded, pod("p", extended={"deviceclass.resource.kubernetes.io/any": "1"}, cpu="1"))
    assert decision.feasible is not None
    assert (len(decision.feasible), searched) == (5, ["n0"])


@pytest.mark.parametrize("zones", [("a",), ("a", "b"), ()])
def test_shared_claim_restricts_pods_to_its_allocation_node_selector(
    zones: tuple[str, ...],
) -> None:
    nodes = [node(f"n{i}", {"zone": "abc"[i % 3]}, allocatable=ALLOCATABLE) for i in range(6)]
    near = {"matchExpressions": [{"key": "zone", "operator": "In", "values": [*zones]}]}
    shared = allocated("s", ("net", "x"), node_selector={"nodeSelectorTerms": [near] if zones else []})
    loaded = session(*nodes, shared, allocated("t", ("net", "y")), nodes=())
    for i in range(2):
        decision = decide(loaded, pod(f"p{i}", "s", "t"))
        rows = [] if decision.feasible is None else decision.feasible
        fits = sorted(int(loaded.cluster.nodes.names[row][1:]) for row in rows)
        assert fits == [n for n in range(6) if "abc"[n % 3] in zones]


@pytest.mark.parametrize(
    ("off", "text"),
    [
        pytest.param(
            ["filter"],
            'running Reserve plugin "DynamicResources": claim allocation not found for node',
            id="Reserve takes what Filter found",
        ),
        pytest.param(
            ["preFilter", "filter", "score"],
            'running Reserve plugin "DynamicResources": not found',
            id="Reserve reads what PreFilter left",
        ),
        pytest.param(
            ["preFilter", "filter", "score", "reserve"],
            'running PreBind plugin "DynamicResources": not found',
            id="so does PreBind",
        ),
    ],
)
def test_partly_disabled_plugin_fails_in_reserve_or_pre_bind(off: list[str], text: str) -> None:
    loaded = session(gpus("n1", "a"), claim("c", exactly()), off=off)
    decision = decide(loaded, pod("p", "c"))
    refused = place_pod(decision)
    assert refused is not None
    assert refused.message == text
    after = decision_after_rejection(decision, refused)
    assert (after.outcome, after.message) == (Outcome.ERROR, text)
    assert loaded.cluster.pods.node[decision.pod.id] < 0


def test_score_without_pre_filter_fails_every_pod() -> None:
    decision = decide(session(off=["preFilter", "filter"]), pod("p"))
    text = 'running Score plugins: plugin "DynamicResources" failed with: not found'
    assert (decision.outcome, decision.message) == (Outcome.ERROR, text)


def test_disabled_filter_scores_zero_and_still_reserves_claims() -> None:
    wants = first_available("r", exactly("best"), exactly("any"))
    loaded = session(gpus("n1", "a"), gpus("n2", "a"), claim("c", wants), allocated("h", ("n3", "x")), off=["filter"])
    scored = decide(loaded, pod("p", "c")).scores
    assert scored is not None
    assert next(c for c in scored.columns if c.plugin == "DynamicResources").raw.tolist() == [0, 0, 0]
    assert place_pod(decide(loaded, pod("q", "h"))) is None
    held = next(c for c in ClusterDevices.for_cluster(loaded.cluster).claims() if c.name == "h")
    assert [user.name for user in held.status.reserved_for] == ["q"]


def test_claim_is_not_deallocated_if_preemption_succeeds_first() -> None:
    """DefaultPreemption runs first here and succeeds, so the DynamicResources PostFilter does not run."""
    names = ("DefaultPreemption", "DynamicResources")
    order = {"disabled": [{"name": "*"}], "enabled": [{"name": name} for name in names]}
    nodes = [node("n1", allocatable={**ALLOCATABLE, "cpu": "1"}), node("n2", allocatable=ALLOCATABLE)]
    low = pod("low", cpu="1")
    low = replace(low, spec=replace(low.spec, node_name="n1", priority=0))
    high = pod("high", "h", cpu="1")
    high = replace(high, spec=replace(high.spec, priority=10))
    held = allocated("h", ("n1", "x"), on="n1")
    loaded = Session(
        [*nodes, device_class(), held, low],
        load_configuration(profile(plugins={"postFilter": order}), V1_36, feature_gates(V1_36), IN_TREE),
        SchedulingOptions(),
    )
    decision = decide(loaded, high)
    assert decision.preemption is not None
    assert decision.preemption.nominated == 0
    assert not apply_post_filter_changes(decision)


def test_mix_of_allocated_and_new_claims_fails_scoring_before_1_36_2() -> None:
    """Scoring pairs the pod's two claims with a single result, because the old claim has none."""
    result = {}
    for patch in (1, 2):
        loaded = session(
            gpus("n1", "a", "b"),
            gpus("n2", "a", "b"),
            allocated("old", ("n9", "x")),
            claim("new", exactly()),
            nodes=("n1", "n2"),
            version=V1_36.at_patch(patch),
        )
        decision = decide(loaded, pod("p", "old", "new"))
        result[patch] = decision.outcome, decision.message, decision.fault and decision.fault.issue
    text = 'plugin "DynamicResources" failed with: number of allocations 1 is smaller than number of claims'
    assert result == {
        1: (Outcome.ERROR, f"running Score plugins: {text}", "kubernetes/kubernetes#139016"),
        2: (Outcome.SCHEDULED, "", None),
    }


@pytest.mark.parametrize(
    ("claims", "event"),
    [
        pytest.param((), "0/1 nodes are available: 1 Insufficient cpu. preemption: 0/1 nodes", id="no claims"),
        pytest.param(
            ("new",),
            "0/1 nodes are available: 1 cannot allocate all claims. preemption: 0/1 nodes",
            id="claims",
        ),
    ],
)
def test_event_omits_the_dra_post_filter_message_in_1_37(claims: tuple[str, ...], event: str) -> None:
    loaded = session(claim("new", exactly()), nodes=("n1",), version=V1_37)
    decision = decide(loaded, pod("p", *claims, cpu="" if claims else "99"))
    assert decision.event.startswith(event)


WAITING: dict[str, Any] = {
    "request": "r",
    "driver": "drv",
    "pool": "n1",
    "device": "d",
    "bindingConditions": ["attached"],
}


@pytest.mark.parametrize(
    ("at", "args", "fits"),
    [
        pytest.param("", {}, True, id="time-not-known"),
        pytest.param("2026-01-01T00:10:00Z", {}, True, id="default-not-over"),
        pytest.param("2026-01-01T00:10:01Z", {}, False, id="default-over"),
        pytest.param("2026-01-01T00:10:01Z", {"bindingTimeout": "20m"}, True, id="longer"),
        pytest.param("2026-01-01T00:00:31Z", {"bindingTimeout": "30s"}, False, id="shorter"),
    ],
)
def test_claim_is_unavailable_after_the_binding_timeout(at: str, args: dict[str, Any], fits: bool) -> None:
    allocation = {"devices": {"results": [WAITING]}, "allocationTimestamp": "2026-01-01T00:00:00Z"}
    header = Header(taken_at=at)
    objects = [node("n1", allocatable=ALLOCATABLE), allocated("c", status={"allocation": allocation})]
    configured = profile(pluginConfig=[{"name": "DynamicResources", "args": args}])
    scheduler = load_configuration(configured, V1_36, feature_gates(V1_36), IN_TREE)
    loaded = Cluster(objects, scheduler, headers=(header,)).session
    for asked in (loaded, loaded.with_objects(objects, SchedulingOptions())):
        decision = decide(asked, pod("p", "c"))
        assert (decision.outcome is Outcome.SCHEDULED) is fits


@pytest.mark.parametrize(
    ("count", "serial", "holders", "shows_selector"),
    [(1, "n1-a", ["x-a"], False), (2, "n1-a", [], False), (1, "none", [], True)],
    ids=["matching device", "too few devices anyway", "no matching device"],
)
def test_holding_claim_is_blamed_only_if_its_devices_would_help(
    count: int, serial: str, holders: list[str], shows_selector: bool
) -> None:
    held = [allocated(f"x-{device}", ("n1", device), on="n1") for device in "ab"]
    request = exactly("r", count, f'device.attributes["drv"].serial == "{serial}"')
    (detail,) = decide(session(gpus("n1", "a", "b"), *held, claim("c", request)), pod("p", "c")).row_details(0)
    assert [device.claim for device in detail.held] == holders
    assert ("selector" in detail.text) is shows_selector
