"""A pod that must share a node with another pod can use no new node."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import run_with_fix

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.parametrize(("helper_node", "fits"), [("small", False), ("large", True)])
def test_step_moves_the_matching_pod(helper_node, fits):
    helper = s.pod("helper", on=helper_node)
    helper["metadata"]["labels"] = {"role": "helper"}
    term = {"labelSelector": {"matchLabels": {"role": "helper"}}, "topologyKey": m.HOSTNAME}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster = [m.node("small", cpu=1000), m.node("large", cpu=64_000), helper]
    result = run_with_fix("simulate -o json", cluster, [m.pod("app", m.pod_spec(32_000, affinity=affinity))])
    assert result.passed == fits
    assert fits or "affinity" in result.report["pending"][0]["cause"]["nextStep"]
