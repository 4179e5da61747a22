"""No command reports pods of another scheduler as staying pending."""

from __future__ import annotations

import pytest

_CASE = "fixtures/cases/11-victim-of-other-scheduler"


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        pytest.param(
            ("simulate", f"{_CASE}/pod.yaml"),
            [
                "1 pod of default/batch would be left to another scheduler",
                "scheduler most-allocated",
                "<unknown>",
            ],
            id="a victim",
        ),
        pytest.param(
            ("drain", "n1"),
            ["Draining n1 may leave", "scheduler most-allocated", "Deployment/batch 3 <unknown>"],
            id="pods that a drain evicts",
        ),
        pytest.param(("drain", "n1", "-o", "wide"), ["<unknown>"], id="the same, pod by pod"),
        pytest.param(
            ("explain", "pod/batch-r1-2"),
            ["left to another scheduler", "scheduler most-allocated", "--scheduler-config"],
            id="a candidate",
        ),
        pytest.param(("simulate", "--scale", "deployment/batch=9"), ["left to another scheduler"], id="more of them"),
    ],
)
def test_pods_of_other_schedulers_are_not_reported_as_pending(run, in_the_root, arguments, told):
    result = run(*arguments, "-c", f"{_CASE}/cluster.yaml")
    text = " ".join(result.out.split())
    assert result.code == 1
    assert [fact for fact in told if fact not in text] == []
    assert "stay pending" not in text
