"""A PDB whose sync has failed keeps the counts of its last good one, and those prove nothing."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app

FAILED = {"type": "DisruptionAllowed", "status": "False", "reason": "SyncFailed"}
STATUS = {"expectedPods": 2, "currentHealthy": 2, "desiredHealthy": 1, "disruptionsAllowed": 0, "conditions": [FAILED]}


def cluster():
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "once", "controller": True}
    finished = labeled(m.pod("once-1", m.pod_spec(1, nodeName="a2")), {"app": "web", "job-name": "once"})
    finished["metadata"]["ownerReferences"] = [owner]
    finished["status"] = {"phase": "Succeeded"}
    budget = m.pdb("web", maxUnavailable=1) | {"status": STATUS}
    return [m.node("a1"), m.node("a2"), *app("web", "a1", "a2"), finished, budget]


def without_jobs():
    budget = m.pdb("web", maxUnavailable=1)
    budget["spec"]["selector"]["matchExpressions"] = [{"key": "job-name", "operator": "DoesNotExist"}]
    return budget


@pytest.mark.parametrize(
    ("release", "exit_code"),
    [([m.deployment("web", 3, m.pod_spec(500))], 1), ([without_jobs()], 0)],
    ids=["more replicas", "narrower selector"],
)
def test_only_a_change_of_the_pdb_ends_a_failed_sync(in_tmp_path, release, exit_code):
    assert cli.ask("drain a1 --no-fixes", cluster(), release).exit_code == exit_code
