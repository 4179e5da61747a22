"""The spread and affinity fixtures give the results that their comments describe."""

from pathlib import Path

import pytest

from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain
from kschedctl.operations.scheduler import scheduler_of
from tests.support.fixture_files import TEST_DATA


@pytest.mark.parametrize(
    ("pod", "nodes", "note"),
    [
        (
            "spread-zones/hard",
            {"n5"},
            "The emptiest domain has 1 matching pod (c); this pod would add 1 to its domain's count.",
        ),
        (
            "spread-zones/min-domains",
            set(),
            "Missing domains count as empty (minDomains is 4, but the pod's nodes span 3)",
        ),
        (
            "spread-zones/soft",
            {"n1", "n2", "n3", "n4", "n5", "n6"},
            "Score 0: n6 (missing a topology label).",
        ),
        (
            "spread-policies/ignore",
            set(),
            "The emptiest domain has 0 matching pods (c, which the pod cannot use)",
        ),
        (
            "spread-policies/honor",
            {"n1", "n2"},
            "Not counted for skew: n3 (taints that the pod does not tolerate",
        ),
        ("affinity-directions/pod", {"n3", "n4"}, None),
        ("affinity-first-pod/first", {"n1", "n2"}, "This pod matches its own affinity"),
        ("affinity-first-pod/lost", set(), "This pod does not match its own affinity"),
        ("affinity-namespace-selector/pod", {"n2"}, "The namespace selector env!=prod excludes prod"),
    ],
)
def test_spread_and_affinity_fixtures_give_their_documented_results(
    pod: str, nodes: set[str], note: str | None
) -> None:
    scheduler = scheduler_of(version="1.36.5")
    cluster = Cluster.load(str(TEST_DATA / Path(pod).parent / "cluster.yaml"), scheduler=scheduler)
    (answer,) = explain(cluster, str(TEST_DATA / f"{pod}.yaml"))

    assert {node.name for node in answer.nodes if node.feasible} == nodes
    notes = [note for background in answer.background for note in background.notes]
    assert note is None or any(reported.startswith(note) for reported in notes)
