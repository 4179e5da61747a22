"""Matching on label columns equals matching a selector against each node or pod."""

import hypothesis.strategies as st
import numpy as np
import pytest
from hypothesis import given

from kschedctl.control_plane.scheduler.cache.label_groups import LabelGroups
from kschedctl.control_plane.scheduler.cache.node_labels import NodeLabels
from kschedctl.objects.selectors import NodeTerm, Requirement, Selector

KEYS = ("a", "b", "c")
VALUES = ("", "1", "2", "10", "x")
LABELS = st.dictionaries(st.sampled_from(KEYS), st.sampled_from(VALUES))
SETS = st.builds(
    Requirement,
    st.sampled_from(KEYS),
    st.sampled_from(["In", "NotIn", "Exists", "DoesNotExist"]),
    st.lists(st.sampled_from(VALUES), max_size=2).map(tuple),
)
NUMBERS = st.builds(
    Requirement,
    st.sampled_from(KEYS),
    st.sampled_from(["Gt", "Lt"]),
    st.sampled_from(["0", "2", "5"]).map(lambda v: (v,)),
)
FIELDS = st.builds(
    Requirement,
    st.sampled_from(["metadata.name", "metadata.other"]),
    st.sampled_from(["In", "NotIn"]),
    st.sampled_from(["n0", "n1", "n9", ""]).map(lambda v: (v,)),
)
TERMS = st.builds(NodeTerm, st.lists(SETS | NUMBERS, max_size=3).map(tuple), st.lists(FIELDS, max_size=1).map(tuple))


@given(st.lists(LABELS, min_size=1, max_size=8), st.lists(TERMS, max_size=3))
def test_vectorized_node_selector_terms_equal_per_node_match(labels, terms):
    names = [f"n{i}" for i in range(len(labels))]
    mask = NodeLabels(names, labels).match_terms(terms)
    expected = [any(t.matches(own, name) for t in terms) for own, name in zip(labels, names, strict=True)]
    assert mask.tolist() == expected


@given(st.lists(LABELS, min_size=1, max_size=8), LABELS)
def test_vectorized_node_selector_equals_per_node_match(labels, pairs):
    mask = NodeLabels([f"n{i}" for i in range(len(labels))], labels).match_labels(pairs)
    assert mask.tolist() == [pairs.items() <= own.items() for own in labels]


@given(st.lists(LABELS, max_size=6), st.lists(LABELS, max_size=6), st.lists(SETS, max_size=3).map(tuple))
def test_selector_matches_stay_correct_as_label_sets_are_added(first, later, requirements):
    groups = LabelGroups()
    selector = Selector(requirements)
    seen = []
    for batch in (first, later):
        for own in batch:
            groups.add("default", own)
        seen += batch
        assert groups.matching(selector).tolist() == [selector.matches(own) for own in seen]


def test_label_values_are_stored_as_integer_codes():
    column = NodeLabels(["n0", "n1", "n2", "n3"], [{"a": "x"}, {}, {"a": "y"}, {"a": "x"}]).column("a")
    assert column.values == ("x", "y")
    assert column.codes.tolist() == [0, -1, 1, 0]


def test_label_columns_are_read_only():
    column = NodeLabels(["n0"], [{"a": "x"}]).column("a")
    with pytest.raises(ValueError, match="read-only"):
        column.codes[0] = 5


def test_does_not_exist_matches_all_nodes_if_no_node_has_the_key():
    labels = NodeLabels(["n0", "n1"], [{}, {}])
    assert labels.column("a").codes.tolist() == [-1, -1]
    assert labels.match_requirement(Requirement("a", "DoesNotExist", ())).tolist() == [True, True]


def test_namespace_predicate_is_called_once_per_namespace():
    groups = LabelGroups()
    asked = []
    for namespace in ("b", "a", "b"):
        groups.add(namespace, {})
    mask = groups.in_namespaces(lambda n: asked.append(n) or n == "b")
    assert np.array_equal(mask, [True, False, True])
    assert sorted(asked) == ["a", "b"]
