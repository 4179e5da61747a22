"""Pods that a change leaves unscheduled count against `headroom`."""

import pytest

from tests.mutation.clusters import deployment, manifest, nodes
from tests.whatif.builders import pod

from .files import scenario

HOST = "kubernetes.io/hostname"
HALF = {"cpu": "50%"}
QUOTA = manifest("v1", "ResourceQuota", hard={"pods": "1"})
ONLY_LIMITS = {"containers": [{"name": "c", "image": "app", "resources": {"limits": {"cpu": "1"}}}]}
ON_A = [{"nodes": "a", "cpu": "50%"}]


@pytest.mark.parametrize(
    ("headroom", "existing", "release", "code", "counted"),
    [
        (HALF, [], deployment(2, cpu="5"), 1, "2 unscheduled pods"),
        (HALF, [], deployment(1, cpu="6"), 0, "1 unscheduled pod"),
        (HALF, [QUOTA], deployment(7), 1, "6 unscheduled pods"),
        (HALF, [QUOTA], deployment(7, pod=ONLY_LIMITS), 1, "6 unscheduled pods"),
        (HALF, [pod("unrelated", cpu="9")], deployment(1), 0, ""),
        ({"pods": "50%"}, [], deployment(400, cpu="5"), 1, "400 unscheduled pods"),
        (ON_A, [], pod("p", cpu="5", nodeSelector={HOST: "a"}), 1, "1 unscheduled pod"),
        (ON_A, [], pod("p", cpu="5", nodeSelector={HOST: "b"}), 0, ""),
    ],
)
def test_unscheduled_pods_count(ask, headroom, existing, release, code, counted):
    files = {"s": scenario({"headroom": headroom}), "c": [*nodes(), *existing], "m": release}
    exit_code, report = ask("gate s.json -c c.json -f m.json", **files)
    (expectation,) = report["scenarios"][0]["expectations"]
    assert (exit_code, expectation["title"].partition(", counting ")[2]) == (code, counted)
