"""With `--priority`, every command treats pods as if they had always had the other priority."""

from __future__ import annotations

import pytest

from tests.support.builders import node, pod
from tests.support.input_files import input_options

pytestmark = pytest.mark.usefixtures("in_tmp_path")

_URGENT = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "urgent"},
    "value": 1000,
    "preemptionPolicy": "Never",
}
_HIGH = _URGENT | {"metadata": {"name": "high"}, "value": 2000, "preemptionPolicy": "PreemptLowerPriority"}
_OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "batch"}
_BATCH = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "metadata": {"name": "batch", "namespace": "default", "uid": "u"},
    "spec": {
        "replicas": 1,
        "selector": {"matchLabels": {"app": "b"}},
        "template": {
            "metadata": {"labels": {"app": "b"}},
            "spec": {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]},
        },
    },
}
_CLUSTER = [
    node("n1", cpu="1"),
    _URGENT,
    _HIGH,
    _BATCH,
    pod("batch-1", "n1", labels={"app": "b"}, cpu="1", owner=_OWNER),
    pod("waits", cpu="1"),
]


@pytest.mark.parametrize(
    ("verb", "arguments", "manifests", "told"),
    [
        pytest.param(
            "preempt",
            ["pod/waits", "--priority", "pod/waits=high"],
            [],
            "fits after preempting 1 pod on n1",
            id="a pending pod",
        ),
        pytest.param(
            "preempt",
            ["pod/waits", "--priority", "pod/waits=urgent"],
            [],
            "preemptionPolicy: Never",
            id="by the policy of its class",
        ),
        pytest.param(
            "preempt",
            ["pod/waits", "--priority", "pod/waits=5"],
            [],
            "fits after preempting",
            id="a plain number",
        ),
        pytest.param(
            "explain",
            ["--priority", "pod/new=high"],
            [pod("new", cpu="1")],
            "picks n1, evicting default/batch-1",
            id="a candidate of a manifest",
        ),
        pytest.param(
            "preempt",
            ["--priority", "replicaset/batch=-5"],
            [pod("new", cpu="1")],
            "default/batch-1 -5",
            id="the pods of a workload, where they run",
        ),
        pytest.param(
            "simulate",
            ["--priority", "pod/new=high"],
            [pod("new", cpu="1")],
            "preempted by pod default/new",
            id="in a simulation",
        ),
    ],
)
def test_priority_flag_overrides_pod_priority_for_preemption(run, verb, arguments, manifests, told):
    result = run(verb, *arguments, *input_options(_CLUSTER, manifests))
    assert result.err == ""
    text = " ".join(result.out.split())
    assert told in text
    assert f"Simulated: priority {arguments[-1]}" in text


@pytest.mark.parametrize(
    ("change", "manifests", "problem"),
    [
        pytest.param("pod/waits=higher", [], "PriorityClass higher not found", id="no such class"),
        pytest.param("pod/wait=high", [], "Pod wait not found in namespace default", id="no such pod"),
        pytest.param("pod/other=high", [pod("new")], "Pod other not found in namespace default", id="nor there"),
        pytest.param("node/n1=high", [], "not a pod or workload", id="no pod at all"),
        pytest.param("pod/waits=", [], "missing PriorityClass", id="no class"),
        pytest.param("pod/waits=9999999999", [], "is out of range", id="too high"),
    ],
)
@pytest.mark.parametrize("verb", ["explain", "preempt", "simulate"])
def test_invalid_priority_flag_exits_2(run, verb, change, manifests, problem):
    result = run(verb, "--priority", change, *input_options(_CLUSTER, manifests))
    assert (result.code, result.out) == (2, "")
    assert problem in result.err
