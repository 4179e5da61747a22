"""The totals under a cause."""

from __future__ import annotations

import re

import pytest

from kschedctl.reports.summary import Problem, _total_text


@pytest.mark.parametrize(("failures", "pod_count"), [("aaa", 9), ("aab", 5), ("abc", 4)])
def test_pods_add_up_only_within_one_failure(failures, pod_count):
    problems = [
        Problem(["full"], label=f"app-{pods}", pods=pods, failure=(node,)) for pods, node in enumerate(failures, 2)
    ]
    assert re.findall(r"(\d+) pods", _total_text(problems)) == [str(pod_count)]
