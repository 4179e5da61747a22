"""Sums over pods selected by template equal sums over all pods, despite changes since the pods were indexed."""

import random

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.cache import pods_by_template
from kschedctl.control_plane.scheduler.cache.pod_classes import PodClasses
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord, PodTable
from tests.support.builders import made, pod, session

NODES = 3
KINDS = [
    session().admission.admit_existing(made(pod("p", labels={"app": app}, cpu=cpu)))
    for app in ("a", "b", "c")
    for cpu in ("1", "2", "3")
]
"""Pods of three templates, with three label sets each."""


def naive(table, weights):
    total = [0] * NODES
    for record, row in zip(table.records, table.node.tolist(), strict=True):
        if row >= 0:
            total[row] += int(weights[record.pod_class.index])
    return total


@pytest.mark.parametrize(("late", "many"), [(0, 64), (5, 64), (50, 64), (5, 1)])
@pytest.mark.parametrize("seed", range(3))
def test_indexed_per_node_sums_match_a_full_scan_of_pods(seed, late, many, monkeypatch):
    monkeypatch.setattr(pods_by_template, "_MAX_UNSORTED_PODS", late)
    monkeypatch.setattr(pods_by_template, "_FULL_SCAN_THRESHOLD", many)
    draw = random.Random(seed)
    classes = PodClasses()
    table = PodTable(classes, [draw.choice(KINDS) for _ in range(20)])
    for _ in range(300):
        what = draw.random()
        last = len(table) - 1
        if what < 0.4:
            table.add(draw.choice(KINDS))
        elif what < 0.6 and last > 0:
            count = draw.randrange(1, min(last, 4) + 1)
            table.node[-count:] = -1
            table.drop_last(count)
        elif what < 0.8:
            number = draw.randrange(last + 1)
            version = draw.choice(KINDS)
            table.replace_record(PodRecord(number, version, classes.classify(version)))
        else:
            table.node[draw.randrange(last + 1)] = draw.randrange(-1, NODES)
        weights = np.array([draw.choice([0, 0, 1, 3]) for _ in range(len(classes))], np.int64)
        assert table.sum_by_node(weights, NODES).tolist() == naive(table, weights)
