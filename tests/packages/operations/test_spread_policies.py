"""Topology spread policies without which the pod would be unschedulable."""

from __future__ import annotations

import json

import pytest

from tests.support.builders import ZONE, node, pod
from tests.support.input_files import write_list

_WEB = {"app": "web"}
_CLUSTER = [
    node("a", "za"),
    node("b", "zb"),
    node("c", "zc", taints=["closed=yes:NoSchedule"]),
    pod("web-a", "a", labels=_WEB),
    pod("web-b", "b", labels=_WEB),
]


@pytest.mark.parametrize(
    ("policies", "pods", "told"),
    [
        pytest.param(
            {"nodeTaintsPolicy": "Honor"},
            2,
            "the pod fits only because of nodeTaintsPolicy: Honor; with the default, Ignore, "
            "its spread constraint on topology.kubernetes.io/zone would make it unschedulable",
            id="a tainted domain is left out",
        ),
        pytest.param({"nodeTaintsPolicy": "Honor"}, 0, None, id="it fits anyway"),
        pytest.param({"nodeTaintsPolicy": "Honor", "whenUnsatisfiable": "ScheduleAnyway"}, 2, None, id="a wish"),
        pytest.param({}, 0, None, id="by default"),
    ],
)
def test_node_taints_policy_is_reported_only_if_pod_needs_it_to_fit(run, tmp_path, policies, pods, told):
    cluster = tmp_path / "cluster.json"
    manifest = tmp_path / "pod.json"
    objects = _CLUSTER[: 3 + pods]
    write_list(cluster, objects)
    constraint = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
    constraint |= {"labelSelector": {"matchLabels": _WEB}} | policies
    candidate = pod("new", labels=_WEB, topologySpreadConstraints=[constraint])
    manifest.write_text(json.dumps(candidate))
    result = run("explain", str(manifest), "-c", str(cluster), "-o", "json")
    assert result.code == 0
    actual = [text for text in json.loads(result.out)["surprises"] if "Policy" in text]
    assert actual == ([] if told is None else [told])
