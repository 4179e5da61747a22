"""The claim ledger: allocated devices, undo, and results shared by equivalent nodes."""

from __future__ import annotations

import hypothesis.strategies as st
import pytest
from hypothesis import given

from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker
from kschedctl.errors import InputError
from kschedctl.objects.dra import ResourceClaim, ResourceSlice
from tests.support.dra import (
    IN_1_34,
    IN_1_36,
    allocate,
    allocated,
    allocation_summary,
    claim,
    device,
    devices,
    exactly,
    features_of,
    ledger,
    node,
    pod,
    resource_slice,
)

NODES = ("n1", "n2", "n3")
MODELS = st.sampled_from(["a", "b"])
PICK = 'device.attributes["drv"].model == "a"'


@st.composite
def slices(draw: st.DrawFn) -> list[ResourceSlice]:
    """Draw a pool per node, optionally with counters, and maybe a cluster-wide pool. Devices have distinct serials."""
    result = []
    uses = [{"counterSet": "set", "counters": {"mem": {"value": "2"}}}]
    counted = draw(st.booleans())
    count = 2 if counted else 1
    for name in NODES:
        models = draw(st.lists(MODELS, max_size=3))
        offered = [
            device(
                f"{name}-d{i}",
                attributes={"model": model, "serial": f"{name}{i}"},
                consumesCounters=uses if counted and model == "a" else [],
            )
            for i, model in enumerate(models)
        ]
        result.append(resource_slice(f"s-{name}", offered, pool=name, on=name, count=count))
        if counted:
            sets = [{"name": "set", "counters": {"mem": {"value": str(draw(st.integers(1, 4)))}}}]
            result.append(resource_slice(f"c-{name}", [], pool=name, on=name, count=2, sharedCounters=sets))
    if draw(st.booleans()):
        shared = device("g", attributes={"model": "a"}, capacity={"c": "2"}, allowMultipleAllocations=True)
        result.append(resource_slice("net", [shared], pool=draw(st.sampled_from(["a", "z"])), on=None, allNodes=True))
    return result


@st.composite
def holders(draw: st.DrawFn) -> list[ResourceClaim]:
    """Draw ResourceClaims that hold devices, which may or may not exist."""
    held = draw(st.lists(st.tuples(st.sampled_from(NODES), st.integers(0, 2)), max_size=4))
    return [allocated(f"used{i}", (n, f"{n}-d{k}")) for i, (n, k) in enumerate(held)]


@given(slices(), holders(), st.integers(1, 2))
def test_allocation_cached_across_nodes_equals_per_node_allocation(
    offered: list[ResourceSlice], used: list[ResourceClaim], count: int
) -> None:
    wanted = claim("C", exactly("r", count, PICK), exactly("q"))
    together = ledger(*offered, *used)
    for name in NODES:
        alone = allocate(ledger(*offered, *used), wanted, on=name)
        assert allocation_summary(together.allocator, node(name), wanted) == alone


@given(slices(), st.lists(st.sampled_from(["take", "undo"]), max_size=12))
def test_undo_restores_allocation_results(offered: list[ResourceSlice], steps: list[str]) -> None:
    book = ledger(*offered)
    undo = []
    answers = [answers_of(book)]
    for number, step in enumerate(steps):
        if step == "take":
            name = NODES[number % len(NODES)]
            held = allocated(f"c{number}", (name, f"{name}-d{number % 3}"))
            undo.append(book.add(held))
            answers.append(answers_of(book))
        elif undo:
            undo.pop()()
            answers.pop()
        assert answers_of(book) == answers[-1]


def answers_of(book: ClaimTracker) -> list[str | list[str]]:
    return [allocation_summary(book.allocator, node(name), claim("C", exactly("r", 2))) for name in NODES]


def test_doubly_allocated_device_is_freed_by_the_first_deallocation() -> None:
    book = ledger(
        resource_slice("s", devices("d")), allocated("x", ("p1", "d")), second_claim := allocated("y", ("p1", "d"))
    )
    wanted = claim("C", exactly())
    assert allocate(book, wanted) == "none"
    undo = book.deallocate(second_claim)
    assert allocate(book, wanted) == ["r=p1/d"]
    undo()
    assert allocate(book, wanted) == "none"


def test_shared_capacity_adds_up_and_is_freed_when_a_claim_is_deleted() -> None:
    offered = resource_slice("s", [device("d", capacity={"c": "10"}, allowMultipleAllocations=True)])
    share = {"driver": "drv", "pool": "p1", "device": "d", "shareID": "x", "consumedCapacity": {"c": "4"}}
    book = ledger(offered, allocated("x", share), second := allocated("y", share))
    wanted = claim("C", exactly(capacity={"requests": {"c": "3"}}))
    assert allocate(book, wanted) == "none"
    book.delete(second)
    assert allocate(book, wanted) == ["r=p1/d"]


def test_without_consumable_capacity_shares_are_exclusive() -> None:
    share = {"driver": "drv", "pool": "p1", "device": "d", "shareID": "x"}
    objects = [resource_slice("s", devices("d")), allocated("x", share)]
    assert allocate(ledger(*objects), claim("C", exactly())) == ["r=p1/d"]
    off = features_of(DRAConsumableCapacity=False)
    assert allocate(ledger(*objects, features=off), claim("C", exactly())) == "none"


def test_releasing_the_last_consumer_frees_the_devices() -> None:
    book = ledger(resource_slice("s", devices("d")), allocated("x", ("p1", "d"), reserved_for=("a", "b")))
    book.release(pod("a"))
    assert allocate(book, claim("C", exactly())) == "none"
    undo = book.release(pod("b"))
    assert allocate(book, claim("C", exactly())) == ["r=p1/d"]
    undo()
    assert allocate(book, claim("C", exactly())) == "none"


def test_reserving_twice_adds_the_pod_to_reserved_for_once() -> None:
    book = ledger(held := allocated("x", ("p1", "d")))
    who = pod("a")
    book.reserve(held, who)
    book.reserve(held, who)
    current = book.find("d", "x")
    assert current is not None
    assert [consumer.name for consumer in current.status.reserved_for] == ["a"]


@pytest.mark.parametrize(
    "bad",
    [
        resource_slice("s", [device("d", capacity={"c": "many"})]),
        allocated("x", {"driver": "drv", "pool": "p", "device": "d", "shareID": "1", "consumedCapacity": {"c": "?"}}),
    ],
    ids=["slice", "claim"],
)
def test_invalid_quantity_in_slice_or_allocation_is_an_input_error(
    bad: ResourceSlice | ResourceClaim,
) -> None:
    with pytest.raises(InputError, match="quantities must match"):
        ledger(bad)


def test_invalid_capacity_request_is_an_input_error() -> None:
    with pytest.raises(InputError, match="ResourceClaim d/C: quantities must match"):
        allocate(ledger(), claim("C", exactly(capacity={"requests": {"c": "many"}})))


def test_slices_are_searched_in_name_order_not_input_order() -> None:
    """1.34 and the oldest allocator of 1.36 keep the order in which the API server lists slices."""
    slices = [resource_slice(name, devices(name), count=2) for name in ("a", "b")]
    for features in (
        IN_1_36,
        IN_1_34,
        features_of(DRAConsumableCapacity=False, DRADeviceBindingConditions=False),
    ):
        for listed in (slices, slices[::-1]):
            assert allocate(ledger(*listed, features=features), claim("C", exactly())) == ["r=p1/a"]


def test_pod_to_claim_index_follows_reserve_release_delete_and_undo() -> None:
    """This covers claims that the pod uses and claims generated for it."""
    owner = {"kind": "Pod", "name": "p", "uid": "p", "controller": True}
    made = claim("made", exactly(), meta={"ownerReferences": [owner]})
    used = allocated("used", ("p1", "a"))
    book = ledger(made, used, allocated("other", ("p1", "b"), reserved_for=("q",)))

    def names() -> list[str]:
        return [item.name for item in book.claims_for_pod(pod("p"))]

    assert names() == ["made"]
    undo = [book.reserve(used, pod("p"))]
    assert names() == ["made", "used"]
    undo.append(book.release(pod("p")))
    assert names() == ["made"]
    undo.append(book.delete(made))
    assert names() == []
    seen = []
    for step in reversed(undo):
        step()
        seen.append(names())
    assert seen == [["made"], ["made", "used"], ["made"]]
