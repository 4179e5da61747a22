"""The size of a trial with more replicas decides no verdict."""

import pytest

from tests.support import cli
from tests.support import manifests as m


@pytest.mark.parametrize(("fallback", "verdict"), [(6, "yes"), (7, "unknown"), (2_000_000_000, "unknown")])
def test_fallback_is_tried_in_full(in_tmp_path, monkeypatch, fallback, verdict):
    monkeypatch.setattr("kschedctl.diagnosis.findings.checks.replicas._MAX_TRIAL_PODS", 1)
    spec = {
        "scaleTargetRef": {"name": "web"},
        "minReplicaCount": 1,
        "maxReplicaCount": fallback,
        "fallback": {"failureThreshold": 3, "replicas": fallback},
    }
    scaler = m.manifest("keda.sh/v1alpha1", "ScaledObject", "web", m.NAMESPACE, spec=spec)
    cluster = [m.node("a1", cpu=4000), m.pod("ledger", m.pod_spec(1000, nodeName="a1"))]

    result = cli.ask_json("simulate --no-fixes", cluster, [m.deployment("web", 1, m.pod_spec(500)), scaler])

    assert result.report["verdict"] == verdict
