"""`explain` compares its result for a pending pod with the message that kube-scheduler recorded."""

from __future__ import annotations

import json

import pytest

NODE = """
- {apiVersion: v1, kind: Node, metadata: {name: n1}, status: {allocatable: {cpu: "1", memory: 1Gi, pods: "9"}}}
"""
SIMULATED_MESSAGE = (
    "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: "
    "0/1 nodes are available: 1 Preemption is not helpful for scheduling."
)


@pytest.fixture
def cluster(tmp_path):
    def written(message: str) -> str:
        pod = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "p", "namespace": "default"},
            "spec": {"containers": [{"name": "c", "image": "x", "resources": {"requests": {"cpu": "2"}}}]},
            "status": {
                "phase": "Pending",
                "conditions": [
                    {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
                ],
            },
        }
        path = tmp_path / "cluster.yaml"
        path.write_text(f"apiVersion: v1\nkind: List\nitems:{NODE}- {json.dumps(pod)}\n")
        return str(path)

    return written


def test_reports_match_with_recorded_scheduler_message(run, cluster):
    result = run("explain", "pod/p", "-c", cluster(SIMULATED_MESSAGE), "--kubernetes-version", "1.36", "-o", "wide")

    assert result.code == 1
    assert "kube-scheduler reported the same message" in " ".join(result.out.split())


def test_reports_differences_from_recorded_scheduler_message(run, cluster):
    other = "0/2 nodes are available: 2 Insufficient memory."
    result = run("explain", "pod/p", "-c", cluster(other), "-o", "json")

    written = json.loads(result.out)["written"]
    assert not written["same"]
    assert written["nodes"] == {"reason": written["nodes"]["reason"], "written": 2, "ours": 1}
    assert {r["reason"]: (r["written"], r["ours"]) for r in written["reasons"]} == {
        "Insufficient memory": (2, 0),
        "Insufficient cpu": (0, 1),
    }
    output = " ".join(run("explain", "pod/p", "-c", cluster(other), "-o", "wide").out.split())
    assert "It saw 2 nodes; the input has 1." in output
