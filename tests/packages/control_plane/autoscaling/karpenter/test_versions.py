"""Karpenter is simulated by the version of its controller's image."""

from pathlib import Path

import pytest

from kschedctl.conformance.case_result import CaseResult
from kschedctl.conformance.karpenter import replay_karpenter
from kschedctl.conformance.scenario import read_cases
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.well_known import ZONE
from tests.support import manifests as m
from tests.support.karpenter import cluster, new_nodes, pool, requirement, web

ZONES = ["zone-a", "zone-b", "zone-c"]
POOLS = [pool(requirement(ZONE, "In", *ZONES[:2])), pool(requirement(ZONE, "In", *ZONES), name="batch")]
SPREAD = {
    "topologyKey": ZONE,
    "labelSelector": {"matchLabels": {"app": "web"}},
    "maxSkew": 1,
    "whenUnsatisfiable": "DoNotSchedule",
}


@pytest.fixture
def simulate(ask):
    def run(version, *release):
        image = f"karpenter/controller:{version}"
        controller = m.deployment("karpenter", 1, m.pod_spec(0, image=image))
        command = "simulate -c c.json -f r.json --autoscale --no-fixes --orders 1"
        return ask(command, c=cluster(*POOLS, controller), r=list(release))[1]

    return run


def spread_web(**policy):
    return web(4, "3", nodeSelector={NODE_POOL: "general"}, topologySpreadConstraints=[SPREAD | policy])


@pytest.mark.parametrize(
    ("version", "policy", "node_count"), [("1.15.3", "Honor", 2), ("1.16.0", "Honor", 4), ("1.16.0", "Ignore", 2)]
)
def test_spread_counts_the_zones_of_other_node_pools(simulate, version, policy, node_count):
    assert len(new_nodes(simulate(version, spread_web(nodeAffinityPolicy=policy)))) == node_count


@pytest.mark.parametrize(("version", "is_noted"), [("1.16.0", False), ("1.17.0", True)])
def test_failure_names_a_newer_version(simulate, version, is_noted):
    report = simulate(version, spread_web(nodeAffinityPolicy="Ignore"))
    assert any(finding["code"] == "newer-autoscaler" for finding in report["findings"]) == is_noted


@pytest.mark.parametrize(("version", "agrees"), [((1, 16, 0), True), ((1, 15, 3), False)])
def test_recorded_passes_of_1_16_need_its_rules(version, agrees):
    """Karpenter 1.16.0 itself decided these generated cases, which have pool selectors and ports of sidecars."""
    for case in read_cases(Path(__file__).with_name("recorded_1_16.jsonl.gz")):
        result = CaseResult(case, (), extra_output=replay_karpenter(case.karpenter, version))
        assert (result.other_values == case.other_expectations) == agrees, case.name
