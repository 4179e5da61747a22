"""Bisection finds a set of which each member is needed, in few trials."""

from hypothesis import given
from hypothesis import strategies as st

from kschedctl.diagnosis.causes.suspects.bisection import smallest_set
from kschedctl.diagnosis.causes.suspects.differences import in_one_patch
from kschedctl.objects.patches.json_patch import add_op, apply_patch, remove_op, replace_op


@given(st.sets(st.integers(0, 999), min_size=1, max_size=3))
def test_independent_faults_take_logarithmic_trials(faults):
    trials = []
    assert smallest_set(range(1000), lambda undone: trials.append(1) or faults <= set(undone)) == sorted(faults)
    assert len(trials) <= 5 + 11 * len(faults)


def test_nothing_is_blamed_if_nothing_passes():
    assert smallest_set(range(50), lambda _: False) == []


def test_fault_is_found_although_undoing_another_change_fails():
    assert smallest_set(range(50), lambda undone: 20 in undone and 40 not in undone, [30]) == [20]
    assert smallest_set(range(50), lambda undone: 2 in undone and 0 not in undone) == [2]


def test_edits_of_one_list_or_one_new_parent_keep_their_meaning():
    document = {"list": list(range(12))}
    edits = [remove_op("list", 2), remove_op("list", 10), replace_op("x", "list", 3)]
    edits += [add_op({"a": 1}, "new"), add_op({"b": 2}, "new")]
    expected = {"list": [0, 1, "x", 4, 5, 6, 7, 8, 9, 11], "new": {"a": 1, "b": 2}}
    assert apply_patch(document, in_one_patch(document, edits)) == expected
