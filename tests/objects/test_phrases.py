import pytest

from kschedctl.objects.phrases import format_names, join_with_remainder, plural


@pytest.mark.parametrize(("count", "told"), [(0, "0 pods"), (1, "1 pod"), (2, "2 pods")])
def test_noun_is_plural_unless_the_count_is_one(count, told):
    assert plural(count, "pod") == told


@pytest.mark.parametrize(
    ("names", "told"),
    [([], ""), (["a"], "a"), (["a", "b"], "a, b"), (["a", "b", "c", "d"], "a, b and 2 more")],
)
def test_long_name_list_is_truncated_with_a_count_of_the_rest(names, told):
    assert format_names(names, 2) == told


def test_and_more_counts_names_missing_from_the_total():
    assert join_with_remainder(["a"], 12) == "a and 11 more"
