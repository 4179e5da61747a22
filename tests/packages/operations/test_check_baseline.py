"""`check --baseline` compares shortages by their size, and other risks by workload."""

import pytest
from msgspec.structs import replace

from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app, checked

NODES = [m.node("a1"), labeled(m.node("a2"), {"pool": "large"})]
NO_SURGE = {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}}
CLASSES = [m.priority_class("high", 10), m.priority_class("low", -1)]


def apps(names, node, cpu=1000, **pod):
    return [obj for name in names for obj in app(name, node, cpu=cpu, pod=pod, **NO_SURGE)]


TODAY = [*apps("abc", "a1"), *apps("de", "a2")]
LATER = {
    "same": (TODAY, "yes", False),
    "other names": ([*apps("uvw", "a1"), *apps("xy", "a2")], "yes", False),
    "drift between the pools": ([*apps("ab", "a1"), *apps("cde", "a2")], "yes", False),
    "smaller": ([*apps("abc", "a1", 900), *apps("de", "a2", 900)], "yes", False),
    "same names, but larger": ([*apps("abc", "a1", 1300), *apps("de", "a2", 1300)], "no", True),
    "one more workload": ([*TODAY, *apps("f", "a2")], "no", True),
    "certain victim": ([*apps("abc", "a1"), *apps("d", "a2"), *apps("x", "a2", priorityClassName="low")], "no", False),
    "missing class": ([*apps("abc", "a1"), *apps("de", "a2", priorityClassName="gone", priority=0)], "no", False),
}


@pytest.mark.parametrize("name", LATER)
def test_shortage_is_known_until_it_grows(tmp_path, name):
    workloads, verdict, has_grown = LATER[name]
    baseline = checked(tmp_path, *NODES, *CLASSES, *TODAY)

    report = checked(tmp_path, *NODES, *CLASSES, *workloads, baseline=baseline)

    assert (baseline.verdict, report.verdict) == ("no", verdict)
    assert any(shortage.grown_from for shortage in report.shortages) == has_grown


@pytest.mark.parametrize(("name", "verdict"), [("same", "yes"), ("other names", "no")])
def test_baseline_without_sizes_is_compared_by_workload(tmp_path, name, verdict):
    baseline = replace(checked(tmp_path, *NODES, *TODAY), shortages=[])

    assert checked(tmp_path, *NODES, *LATER[name][0], baseline=baseline).verdict == verdict
