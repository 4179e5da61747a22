"""A DaemonSet's rollout stops before its first new pod if the pods of unreachable nodes use up maxUnavailable."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SPEC = s.SPEC | {"tolerations": [{"operator": "Exists"}]}
AGENT = m.workload("DaemonSet", "agent", SPEC)
UNREACHABLE = [{"key": "node.kubernetes.io/unreachable", "effect": effect} for effect in ("NoSchedule", "NoExecute")]
QUESTIONS = ["gate", "simulate", "explain", "explain ds/agent -n shop", "check -n shop"]


def cluster(*, generation, lost=()):
    """All pods have generation 1. The controller has deleted those of the `lost` nodes."""
    live = s.observed(AGENT, desiredNumberScheduled=3, currentNumberScheduled=3)
    live = patched(live, metadata={"annotations": {"deprecated.daemonset.template.generation": str(generation)}})
    labels = {"app": "agent", "pod-template-generation": "1", "controller-revision-hash": "old"}
    objects = [live]
    for name in ("a1", "a2", "a3"):
        node = s.node(name)
        pod = patched(
            s.pod(f"agent-{name}", live, on=name, spec=SPEC, ready=name not in lost), metadata={"labels": labels}
        )
        if name in lost:
            conditions = [s.condition("Ready", "Unknown", "NodeStatusUnknown")]
            node = patched(node, spec={"taints": UNREACHABLE}, status={"conditions": conditions})
            pod = patched(pod, metadata={"deletionTimestamp": s.ago(15)})
        objects += [node, pod]
    return objects


def verdict(question, objects):
    return cli.ask_json(f"{question} --no-fixes", objects, [AGENT] if "gate" in question else []).report["verdict"]


@pytest.mark.parametrize("question", QUESTIONS)
def test_stopped_rollout_fails(question):
    assert verdict(question, cluster(generation=2, lost=["a3"])) == "no"


@pytest.mark.parametrize("question", QUESTIONS)
@pytest.mark.usefixtures("certain_answers")
def test_rollback_to_the_running_revision_passes(question):
    assert verdict(question, cluster(generation=3)) == "yes"


def test_deleted_pod_of_a_lost_node_is_no_failure_without_a_rollout():
    assert verdict("explain", cluster(generation=1, lost=["a3"])) != "no"
