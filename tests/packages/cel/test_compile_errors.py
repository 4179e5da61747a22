"""Each answer is that of kube-apiserver 1.34 to a CRD with the rule."""

import pytest

from kschedctl.cel.compile_errors import compile_error
from kschedctl.cel.rule_costs import MAX_RULE_COST, min_rule_cost


def variables(**items):
    text = {"type": "string"} | ({"maxLength": 20} if items else {})
    part = {"type": "object", "required": ["id"], "properties": {"id": text}}
    properties = {
        **dict.fromkeys(("name", "namespace", "a-b"), text),
        "size": {"type": "integer"},
        "ratio": {"type": "number"},
        "port": {"x-kubernetes-int-or-string": True},
        "tags": {"type": "array", "items": text, **items},
        "parts": {"type": "array", "items": part, **items},
    }
    return {name: {"type": "object", "properties": properties} for name in ("self", "oldSelf")}


@pytest.mark.parametrize(
    ("valid", "invalid"),
    [
        ("self.size > 1", "(self.size"),
        ("self == oldSelf", "oldself.size == 1"),
        ("self.a__dash__b == 'a'", "self.sise > 1"),
        ("self.?name.orValue('a') == 'a'", "self.?nam.hasValue()"),
        ("self.__namespace__ == 'a'", "has(self.nme)"),
        ("self.parts.all(p, p.id != '')", "self.parts.all(p, p.idd != '')"),
        ("self.parts.map(p, p.id).all(i, i != '')", "self.parts.all(p, q.id != '')"),
        ("self.parts[0].id == 'a'", "self.parts[0].x == 'a'"),
        ("self.name.startsWith('a')", "self.name.startswith('a')"),
        ("self.port == 1 || self.port == 'a'", "self.size == 'a'"),
        ("self.ratio > 1", "self.ratio == 1"),
        ("self.size in [1,2]", "self.size in ['a']"),
        ("self.name.size() > 1", "size(self.size) > 1"),
        ("self.size > 0x1F && 1u < 2u && 1e3 > 1.0", "self.size"),
        ("self.tags.isSorted()", "self.tags.all(t, t > 1)"),
        ("sets.contains(self.tags, ['a'])", "self.name != null"),
    ],
)
def test_only_the_invalid_twin_fails_to_compile(valid, invalid):
    assert [bool(compile_error(rule, variables(maxItems=8), "bool")) for rule in (valid, invalid)] == [False, True]


@pytest.mark.parametrize(
    ("rule", "needs_bounds"),
    [
        ("self.tags.all(t, t.matches('^[a-z]+$'))", True),
        ("self.tags.all(t, t in self.tags)", True),
        ("self.parts.all(p, self.parts.exists_one(q, q.id == p.id))", True),
        ("self.tags.isSorted()", True),
        ("self.name in self.tags", False),
        ("self.parts.all(p, p.id != '')", False),
    ],
)
def test_unbounded_values_make_a_search_too_costly(rule, needs_bounds):
    costs = (min_rule_cost(rule, each, ()) for each in (variables(maxItems=8), variables()))

    assert [cost > MAX_RULE_COST for cost in costs] == [False, needs_bounds]
