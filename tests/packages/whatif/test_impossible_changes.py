"""A change cannot free capacity that it would not free in a real cluster."""

import pytest

from kschedctl.errors import UsageError
from kschedctl.whatif.capacity.headroom import parse_headroom
from tests.support.own_formats import caveats
from tests.support.whatif import node, owned_replica_set, pod, replica, workload

DEPLOYMENT = workload("Deployment", "web", 1, cpu="3")
LABELS = {"app": "web", "pod-template-hash": "abc"}
CLUSTER = [
    node("a"),
    DEPLOYMENT,
    owned_replica_set("web-abc", DEPLOYMENT),
    replica("w", "a", cpu="3", labels=LABELS),
]


@pytest.mark.parametrize(("target", "code"), [("pod/w", 1), ("rs/web-abc", 1), ("deploy/web", 0)])
def test_deleting_a_pod_or_replica_set_frees_no_capacity(ask, target, code):
    assert ask(f"simulate -c c.json -f m.json --delete {target}", c=CLUSTER, m=pod("p", cpu="3"))[0] == code


def test_deployment_undoes_a_scale_down_of_its_replica_set(ask):
    code, report = ask("simulate -c c.json -f m.json --scale rs/web-abc=0", c=CLUSTER, m=pod("p", cpu="3"))
    assert (code, caveats(report)) == (1, ["replicas-not-applied"])


@pytest.mark.parametrize("text", ["cpu=-1", "memory=-1Gi", "cpu=-5%"])
def test_negative_headroom_is_rejected(text):
    with pytest.raises(UsageError, match="invalid headroom"):
        parse_headroom(text)
