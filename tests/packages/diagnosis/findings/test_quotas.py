"""Quotas that new pods would exceed."""

from __future__ import annotations

import pytest

from kschedctl.diagnosis.findings.checks.quotas import exceeded_quotas
from tests.support.builders import decide, node, pod, session


def _quota(hard, used=None, **spec):
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "q", "namespace": "default"},
        "spec": {"hard": hard, **spec},
        "status": {"used": used or {}},
    }


@pytest.mark.parametrize(
    ("quota", "told"),
    [
        pytest.param(_quota({"requests.cpu": "2"}), ("requests.cpu", "at 2, with 1500m used"), id="requests"),
        pytest.param(_quota({"cpu": "2"}), ("cpu", "at 2, with 1500m used"), id="the short name"),
        pytest.param(_quota({"pods": "1"}), ("pods", "1 of 1 pods used"), id="pods"),
        pytest.param(_quota({"requests.cpu": "3"}), None, id="enough"),
        pytest.param(
            _quota({"requests.cpu": "3"}, {"requests.cpu": "2500m"}),
            ("requests.cpu", "at 3, with 2500m used"),
            id="pods that are not in the input",
        ),
        pytest.param(_quota({"count/services": "0"}), None, id="of other objects"),
        pytest.param(_quota({"requests.cpu": "2"}, scopes=["BestEffort"]), None, id="of some pods alone"),
    ],
)
def test_caveat_is_added_only_if_pod_would_exceed_quota(quota, told):
    loaded = session([node("n1"), pod("runs", "n1", cpu="1500m"), quota])
    decision = decide(loaded, pod("new", cpu="1"))
    result = list(exceeded_quotas([decision.pod], decision.cluster))
    assert len(result) == (told is not None)
    if told is not None:
        entry, usage = told
        assert result[0].settings[0].path == f"/spec/hard/{entry}"
        assert usage in result[0].message


def test_quota_in_another_namespace_is_ignored():
    loaded = session([node("n1"), _quota({"pods": "0"})])
    decision = decide(loaded, pod("new", namespace="other"))
    assert not list(exceeded_quotas([decision.pod], decision.cluster))
