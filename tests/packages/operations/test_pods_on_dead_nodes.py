"""A manifest does not pass while it leaves its pods on a dead node that they tolerate forever."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched

pytestmark = pytest.mark.usefixtures("in_tmp_path", "certain_answers")

TOLERANT = m.pod_spec(100, tolerations=[{"operator": "Exists", "effect": "NoExecute"}])
UNREACHABLE = [{"key": "node.kubernetes.io/unreachable", "effect": effect} for effect in ("NoSchedule", "NoExecute")]
DEAD = patched(
    s.node("a1"),
    spec={"taints": UNREACHABLE},
    status={"conditions": [s.condition("Ready", "Unknown", "NodeStatusUnknown", age=30)]},
)


def verdict(command, replicas, spec, *, is_dead, others=()):
    deployment, replica_set = s.deployment(
        "dns", replicas, TOLERANT, strategy={"rollingUpdate": {"maxUnavailable": 1}}
    )
    pods = [s.pod(f"dns-{number}", replica_set, ready=not is_dead) for number in range(replicas)]
    quota = m.quota({"pods": "100"})
    cluster = [DEAD if is_dead else s.node("a1"), s.node("a2"), quota, deployment, replica_set, *pods]
    release = [m.deployment("dns", replicas, spec, strategy={"rollingUpdate": {"maxUnavailable": 1}}), *others]
    return cli.ask_json(f"{command} --no-fixes", cluster, release, exit_codes=cli.ANY_VERDICT).report["verdict"]


@pytest.mark.parametrize("others", [[], [m.deployment("api", 1, m.pod_spec(100))]], ids=["alone", "with another"])
@pytest.mark.parametrize("replicas", [1, 2])
@pytest.mark.parametrize("command", ["explain", "simulate", "gate"])
@pytest.mark.rotates("command")
def test_unchanged_manifest_fails_until_the_node_or_the_toleration_is_repaired(command, replicas, others):
    assert verdict(command, replicas, TOLERANT, is_dead=True, others=others) == "no"
    assert verdict(command, replicas, TOLERANT, is_dead=False, others=others) == "yes"
    assert verdict(command, replicas, m.pod_spec(100), is_dead=True, others=others) == "yes"
