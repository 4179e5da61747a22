"""Default reports name the facts that a reader needs to choose the next step."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support.builders import HOST, node, pod
from tests.support.input_files import write_list

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def affinity(side, selector):
    return {side: {REQUIRED: [{"labelSelector": selector, "topologyKey": HOST}]}}


def exclusive(name, on=""):
    expressions = [
        {"key": "job", "operator": "Exists"},
        {"key": "job", "operator": "NotIn", "values": [name]},
    ]
    return pod(
        name,
        on,
        labels={"job": name},
        affinity=affinity("podAntiAffinity", {"matchExpressions": expressions}),
    )


def spread(name, on=""):
    constraint = {"topologyKey": HOST, "maxSkew": 1, "minDomains": 3, "whenUnsatisfiable": "DoNotSchedule"}
    selector = {"labelSelector": {"matchLabels": {"app": "web"}}}
    return pod(name, on, labels={"app": "web"}, topologySpreadConstraints=[constraint | selector])


NEVER = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "never"},
    "value": 0,
    "preemptionPolicy": "Never",
}


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(
    ("running", "new", "text"),
    [
        ([], pod("p", memory="512m"), "memory 512m, which is almost none"),
        ([pod("busy", "n1", cpu="4")], pod("p", cpu="1"), "Only a cordon keeps it off node n2"),
        (
            [node("gpu", more={"nvidia.com/gpu": "1"}, taints=["nvidia.com/gpu=present:NoSchedule"])],
            pod("p", nodeSelector={HOST: "gpu"}),
            "reserves nodes for pods that request nvidia.com/gpu",
        ),
        ([], pod("p", memory="512Mi"), "512Mi is more than the node's 512M"),
        ([spread("a", "n1"), spread("b", "n2")], spread("p"), "minDomains 3, but there are fewer nodes"),
        ([spread("a", "n1")], spread("p"), "needs the next pod on node n2"),
        ([spread("a", "n1"), node("0", taints=["x=y:NoSchedule"])], spread("p"), 'on one of the nodes "0" and n2'),
        (
            [NEVER, pod("pause", "n1", cpu="4", priority=-10)],
            pod("p", cpu="1", priorityClassName="never"),
            "preemptionPolicy: Never, so it does not evict the lower-priority pod default/pause",
        ),
        ([exclusive("first", "n1")], exclusive("second"), "exclusive placement gives each job its own node"),
        (
            [pod("cache", "n1", labels={"app": "cache"}, cpu="2"), pod("filler", "n1", cpu="1")],
            pod("p", cpu="2", affinity=affinity("podAffinity", {"matchLabels": {"app": "cache"}})),
            "ask the owner of default/filler to shrink or stop it",
        ),
    ],
)
def test_explain_output_names_the_root_cause(running, new, text):
    items = [node("n1", memory="512M"), node("n2", memory="256M", cordoned=True), *running]
    write_list("cluster.json", items)
    Path("pod.json").write_text(json.dumps(new))
    assert text in " ".join(cli.run("explain", "pod.json", "-c", "cluster.json").stdout.split())


@pytest.mark.usefixtures("in_tmp_path")
def test_conflicting_spread_constraints_are_both_named():
    labels = {"app": "web"}
    rule = {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {"matchLabels": labels}}
    nodes = [node(name, labels={"rack": rack}) for name, rack in {"n1": "a", "n2": "a", "n3": "b"}.items()]
    running = [pod(f"web-{index}", name, labels=labels) for index, name in enumerate(["n1", "n1", "n2", "n3", "n3"])]
    new = pod("p", labels=labels, topologySpreadConstraints=[rule | {"topologyKey": key} for key in ("rack", HOST)])
    write_list("cluster.json", [*nodes, *running])
    write_list("pod.json", [new])

    screen = cli.run("explain", "pod.json", "-c", "cluster.json", "--no-fixes").stdout
    headline = " ".join(screen.partition("\n\n")[0].split())

    assert "constraint over rack" in headline
    assert f"constraint over {HOST}" in headline
