"""One sync of the StatefulSet controller, in each version's order."""

import pytest
from msgspec import convert

from kschedctl.control_plane.workloads.stateful_set_sync import Replica, SyncRules, update_stateful_set
from kschedctl.objects.apps import StatefulSet

STATES = {
    "+": Replica(),
    "o": Replica(is_outdated=True),
    "u": Replica(is_available=False),
    "x": Replica(is_available=False, is_outdated=True),
    "t": Replica(is_available=False, is_terminating=True, is_outdated=True),
    "f": Replica(is_available=False, has_ended=True),
}
V1_34 = SyncRules()
V1_35_0 = SyncRules(has_max_unavailable=True)
V1_37 = V1_35_0._replace(updates_unavailable_first=True)
V1_38 = V1_37._replace(budget_starts_at_partition=True, deletes_surplus_first=True)


def deleted(policy, replicas, states, rules=V1_34, start=0, kind="RollingUpdate", **rolling):
    """Each character of `states` is the pod with that ordinal, and a dot is a gap."""
    spec = {"podManagementPolicy": policy, "replicas": replicas, "ordinals": {"start": start}}
    spec["updateStrategy"] = {"type": kind, "rollingUpdate": rolling}
    pods = {ordinal: STATES[state] for ordinal, state in enumerate(states) if state != "."}
    sync = update_stateful_set(convert({"spec": spec}, StatefulSet), pods, rules)
    return sorted([*sync.ended, *sync.condemned, *sync.outdated])


@pytest.mark.parametrize("rules", [V1_34, V1_38])
@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ("++++", [3]),
        ("+.++", []),
        ("u+++", []),
        ("+f++", [1]),
        (".f++", []),
        ("+++t", []),
        ("++t+", [3]),
        ("+++u", [3]),
        ("++uu", []),
        ("++ff", []),
        ("oo+", [2]),
        ("oo", [1]),
        ("ou", []),
    ],
)
def test_ordered_ready_deletes_one_pod_once_all_before_it_are_available(states, expected, rules):
    assert deleted("OrderedReady", 2, states, rules) == expected


@pytest.mark.parametrize(
    ("states", "until_1_37", "from_1_38"),
    [
        ("++++++", [4, 5], [4, 5]),
        ("+.++++", [], [4, 5]),
        ("ut++t+", [5], [5]),
        ("+f++++", [1, 4, 5], [1, 4, 5]),
        ("+.f+", [2], [2]),
        ("+.+f", [], []),
        ("oooo+", [3, 4], [3, 4]),
        (".ooo+", [], [4]),
    ],
)
def test_parallel_stops_at_the_batch_with_a_failed_creation(states, until_1_37, from_1_38):
    assert deleted("Parallel", 4, states, V1_37) == until_1_37
    assert deleted("Parallel", 4, states, V1_38) == from_1_38


@pytest.mark.parametrize(
    ("states", "rolling", "by_version"),
    [
        ("oxoo", {}, [[3], [], [1], [1]]),
        ("oooo", {"maxUnavailable": 2}, [[3], [2, 3], [2, 3], [2, 3]]),
        ("ooou", {"maxUnavailable": 2}, [[], [2], [2], [2]]),
        ("u+oo", {"partition": 2}, [[3], [], [], [3]]),
        ("++oo", {"partition": 2, "maxUnavailable": "50%"}, [[3], [2, 3], [2, 3], [3]]),
    ],
)
def test_max_unavailable_differs_by_version(states, rolling, by_version):
    versions = (V1_34, V1_35_0, V1_37, V1_38)

    assert [deleted("Parallel", 4, states, rules, **rolling) for rules in versions] == by_version


def test_first_ordinal_moves_the_range_and_the_partition():
    assert deleted("OrderedReady", 2, "+++", start=1) == [0]
    assert deleted("OrderedReady", 2, "++", start=1) == []
    assert deleted("OrderedReady", 2, ".o+", start=1, partition=1) == []


@pytest.mark.parametrize(("kind", "expected"), [("OnDelete", []), ("Recreate", [0, 2])])
def test_other_strategies(kind, expected):
    assert deleted("Parallel", 3, "oto", kind=kind) == expected
