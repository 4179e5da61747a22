"""Compares the PDB index with matching every PDB against every pod."""

import random

import pytest

from kschedctl.control_plane.scheduler.preemption.pdb_index import PdbIndex
from kschedctl.objects.selectors import parse_label_selector
from tests.support.builders import enter, node, pod, session

NAMESPACES = ("x", "y")
LABELS = ({}, {"app": "a"}, {"app": "a", "tier": "1"}, {"app": "b"}, {"tier": "2"})
SELECTORS = (
    None,
    {},
    {"matchLabels": {"app": "a"}},
    {"matchLabels": {"app": "a", "tier": "1"}},
    {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["a"]}]},
    {"matchExpressions": [{"key": "tier", "operator": "Exists"}]},
    {"matchExpressions": [{"key": "tier", "operator": "Near"}]},
)


def budget(name, namespace, selector):
    spec = {} if selector is None else {"selector": selector}
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": namespace},
        "spec": spec,
    }


def covers(budget, record):
    """Match as preemption does: absent, empty or invalid selectors and unlabeled pods never match."""
    expressions = budget.spec.selector and budget.spec.selector.match_expressions
    if not budget.spec.selector or any(e.operator == "Near" for e in expressions or ()):
        return False
    selector = parse_label_selector(budget.spec.selector)
    labels = record.pod.labels
    return bool(selector.requirements and labels and budget.namespace == record.namespace and selector.matches(labels))


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(5))
def test_pdb_index_equals_matching_every_pdb_against_every_pod(seed):
    rng = random.Random(seed)
    budgets = [budget(f"b{i}", rng.choice(NAMESPACES), selector) for i, selector in enumerate([*SELECTORS] * 2)]
    loaded = session([node("n1"), *budgets])
    for round_ in range(3):  # pods added later, with new labels
        entered = [
            enter(
                loaded,
                pod(
                    f"p{round_}-{i}",
                    namespace=rng.choice(NAMESPACES),
                    labels=rng.choice(LABELS[: 3 + round_]),
                ),
            )
            for i in range(8)
        ]
        index = PdbIndex.for_cluster(loaded.cluster)
        for record in entered:
            result = [index.pdbs[at].name for at in index.matching_pdbs(record.pod_class.group)]
            assert result == [b.name for b in index.pdbs if covers(b, record)]
