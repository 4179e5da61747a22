import pytest

from kschedctl.objects.text.phrases import (
    change_phrase,
    count_of_total,
    duration_phrase,
    format_names,
    join_with_remainder,
    plural,
)


@pytest.mark.parametrize(("count", "told"), [(0, "0 pods"), (1, "1 pod"), (2, "2 pods")])
def test_noun_is_plural_unless_the_count_is_one(count, told):
    assert plural(count, "pod") == told


@pytest.mark.parametrize(
    ("count", "total", "text"),
    [(0, 1, "0 pods"), (1, 1, "1 pod"), (1, 2, "1 of 2 pods"), (1000, 2000, "1,000 of 2,000 pods")],
)
def test_total_of_one_is_left_out(count, total, text):
    assert count_of_total(count, total, "pod") == text


def test_unchanged_figure_is_stated_once():
    assert change_phrase("93%", "93%") == "93%"
    assert change_phrase("40%", "93%") == "40% to 93%"


@pytest.mark.parametrize(("minutes", "text"), [(119, "119 min"), (120, "2 h"), (211_674, "146 d")])
def test_long_durations_use_larger_units(minutes, text):
    assert duration_phrase(minutes * 60) == text


@pytest.mark.parametrize(
    ("names", "told"),
    [([], ""), (["a"], "a"), (["a", "b"], "a, b"), (["a", "b", "c", "d"], "a, b and 2 more")],
)
def test_long_name_list_is_truncated_with_a_count_of_the_rest(names, told):
    assert format_names(names, 2) == told


def test_and_more_counts_names_missing_from_the_total():
    assert join_with_remainder(["a"], 12) == "a and 11 more"
