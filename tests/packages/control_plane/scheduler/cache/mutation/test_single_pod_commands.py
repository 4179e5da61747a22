"""`explain` and `preempt` report the limits of everything that they simulate, not only of the evaluated pod."""

import pytest

from tests.support import cli
from tests.support.mutated_workloads import hpa, manifest, nodes, running
from tests.support.own_formats import caveats
from tests.support.whatif import pod

pytestmark = pytest.mark.parametrize("command", ["explain", "preempt"])
DAPR = running(annotations={"dapr.io/enabled": "true"})


@pytest.mark.parametrize(
    ("arguments", "objects", "expected"),
    [
        ("m.json --replicas max", DAPR, ["mutation-unknown"]),
        ("m.json --scale deploy/web=3", DAPR, ["mutation-unknown"]),
        ("deploy/web --scale deploy/web=3", DAPR, ["mutation-unknown"]),
        ("m.json --scale deploy/web=50", running(), ["replicas-not-applied"]),
        ("m.json --replicas max", running(), []),
    ],
)
def test_explain_and_preempt_report_caveats_of_scaled_workloads(ask, command, arguments, objects, expected):
    _, report = ask(f"{command} {arguments} -c c.json", c=[*nodes(), *objects, hpa(2, 5)], m=[pod("p")])
    assert caveats(report.get("items", [report])[0]) == expected


def test_screen_mentions_uncounted_custom_resources(ask, command):
    ask(f"{command} m.json -c c.json", c=nodes(), m=[pod("p"), manifest("example.com/v1", "Fleet")])
    output = cli.run(command, "m.json", "-c", "c.json").stdout
    assert "pods that an operator creates for Fleet objects are not counted" in " ".join(output.split())
