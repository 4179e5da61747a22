"""A scenario says if it passes without the pods that its change leaves unscheduled."""

import pytest

from tests.support import cli
from tests.support.mutated_workloads import deployment, manifest, nodes
from tests.support.own_formats import caveats, scenario
from tests.support.whatif import pod

HEADROOM = {"headroom": {"cpu": "50%"}}
QUOTA = manifest("v1", "ResourceQuota", hard={"pods": "1"})
TOO_LARGE = deployment(2, cpu="5")


@pytest.mark.parametrize(
    ("expectations", "existing", "release", "expected"),
    [
        (HEADROOM, [], TOO_LARGE, True),
        (HEADROOM, [QUOTA], deployment(7), True),
        ({"survives": {"nodes": 1}}, [], TOO_LARGE, True),
        ({"drainable": "*"}, [], TOO_LARGE, True),
        ({"upgradable": "*"}, [], TOO_LARGE, True),
        ({"maxPending": 0}, [QUOTA], deployment(7), True),
        ({"maxPending": 2}, [], TOO_LARGE, False),
        (HEADROOM, [pod("unrelated", cpu="9")], deployment(1), False),
        (HEADROOM | {"schedulable": "all"}, [], TOO_LARGE, False),
    ],
)
def test_gate_that_passes_despite_unscheduled_pods_has_a_caveat(ask, expectations, existing, release, expected):
    gate = scenario({"schedulable": False} | expectations, manifests=["m.json"])
    _, report = ask("gate s.json -c c.json", s=gate, c=[*nodes(), *existing], m=release)
    assert ("unscheduled-not-counted" in caveats(report["scenarios"][0]["simulation"])) is expected
    assert (
        "without counting the unscheduled pods" in cli.run("gate", "s.json", "-c", "c.json", "-q").stdout
    ) is expected
    _, report = ask("sweep w.json -c c.json --jobs 1", w=gate | {"kind": "Sweep", "axes": [{"seeds": [1]}]})
    assert ("unscheduled-not-counted" in caveats(report)) is expected
