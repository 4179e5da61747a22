"""Without a pod argument, `explain` and `preempt` cover all pending pods and group equivalent ones."""

import json
from importlib.resources import files
from pathlib import Path

import jsonschema
import networkx as nx
import pytest
import yaml

from kschedctl.control_plane.scheduler.dra import search
from kschedctl.operations.preempt.api import _decide
from tests.support.builders import node, pod
from tests.support.input_files import write_yaml
from tests.support.report_json import read_report

pytestmark = pytest.mark.usefixtures("in_tmp_path")

STORED = Path(__file__).parent / "golden"
VERBS = ["explain", "preempt"]
WEB = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web"}


def web(number, **fields):
    return pod(f"web-{number}", labels={"app": "web"}, owner=WEB, **{"cpu": "3", **fields})


NODES = [node("n1", cpu="2"), node("n2", cpu="2"), node("n3", taints=["dedicated=gpu:NoSchedule"])]
LOW = pod("low", "n1", cpu="2", priority=-10)
SMALL = [pod(f"small-{i}", cpu="100m") for i in (1, 2, 3)]
LARGE = [web(i) for i in range(1, 7)]
GATED = pod("gated", schedulingGates=[{"name": "wait"}])
EAGER = [pod(f"eager-{i}", cpu="2", priority=7, nodeSelector={"kubernetes.io/hostname": "n1"}) for i in (1, 2)]
MIXED = [*NODES, LOW, *SMALL, *LARGE, GATED, *EAGER]


def items(done):
    report = read_report(done.out)
    return report["items"] if report["kind"] == "List" else [report]


@pytest.mark.slow
@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("output", ["table", "wide", "markdown", "name"])
def test_output_matches_golden_file(run, golden, verb, output):
    result = run(verb, "-o", output, "-c", write_yaml("cluster.yaml", MIXED))
    # Only explain's list of nodes leaves out the pods' names, so only it has a hint.
    expected_labels = ["hint"] if (verb, output) == ("explain", "name") else []

    assert result.code == 1
    assert [line.partition(":")[0] for line in result.err.splitlines()] == expected_labels
    golden(STORED / f"{verb}-pending-{output}.txt", result.out)


@pytest.mark.slow
@pytest.mark.parametrize("verb", VERBS)
def test_equivalent_pods_are_grouped_and_each_listed_once(run, verb):
    reported = [
        [item["pod"]["name"], *item["pod"]["equalPods"]]
        for item in items(run(verb, "-o", "json", "-c", write_yaml("cluster.yaml", MIXED)))
    ]
    assert reported == [
        ["eager-1", "eager-2"],
        ["gated"],
        ["small-1", "small-2", "small-3"],
        [f"web-{i}" for i in range(1, 7)],
    ]


def without_name(report):
    """Remove the pod's name from a report, along with `rooms`, which only single-pod reports have.

    A blocked workload, `together` and the summary count the pods that the report stands for. A cause calls one "it".
    """
    counts = [[row["count"] for row in entry["facts"]["pods"]] for entry in report["blocked"]]
    text = json.dumps(report).replace(report["pod"]["name"], "POD")
    report = json.loads(text.replace("each pod requests", "it requests"))
    for entry, pod_counts in zip(report["blocked"], counts, strict=True):
        entry["facts"]["pods"] = pod_counts  # the rows also name the pod's siblings
        assert entry.pop("pods") == 1 + len(report["pod"]["equalPods"])
    summary = report["summary"]
    assert summary["wanted"] == 1 + len(report["pod"]["equalPods"])
    if together := report.pop("together"):
        assert together["wanted"] == summary["wanted"]
    return report | {"pod": None, "rooms": [], "summary": (summary["victims"], summary["nodes"])}


@pytest.mark.slow
@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("drawn", [(), ("--tie-break", "random"), ("--sampling", "upstream")], ids=" ".join)
@pytest.mark.parametrize("version", ["1.36", "1.34"])
def test_grouped_result_equals_result_for_each_pod_alone(run, verb, drawn, version):
    options = ("-o", "json", *drawn, "--kubernetes-version", version)
    for item in items(run(verb, *options, "-c", write_yaml("cluster.yaml", MIXED))):
        for name in [item["pod"]["name"], *item["pod"]["equalPods"]]:
            (alone,) = items(run(verb, f"pod/{name}", *options, "-c", write_yaml("cluster.yaml", MIXED)))
            assert without_name(alone) == without_name(item)


@pytest.mark.parametrize("verb", VERBS)
def test_equivalent_pods_share_a_single_report(run, verb):
    (report,) = items(run(verb, "-o", "json", "-c", write_yaml("cluster.yaml", [*NODES, *SMALL])))
    assert report["pod"]["equalPods"] == ["small-2", "small-3"]
    result = run(verb, "-c", write_yaml("cluster.yaml", [*NODES, *SMALL]))
    assert result.out.startswith("✓ default/small-1 and 2 equivalent pods ")
    assert "small-2 and small-3" in result.out
    assert ("each evaluated alone" in result.out) == (verb == "preempt")


def test_random_tie_break_reports_equivalent_pods_separately(run):
    many = [node(f"n{i}") for i in range(8)] + [pod(f"p-{i}", cpu="1") for i in range(12)]
    (together,) = items(run("explain", "-o", "json", "-c", write_yaml("cluster.yaml", many)))
    assert len(together["ties"]["nodes"]) == 8
    drawn = items(run("explain", "-o", "json", "--tie-break", "random", "-c", write_yaml("cluster.yaml", many)))
    assert [item["pod"]["equalPods"] for item in drawn] == [[]] * 12
    assert len({item["selectedNode"] for item in drawn}) > 1


@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("quiet", [(), ("-q",)], ids=["whole", "quiet"])
@pytest.mark.parametrize("output", ["json", "yaml"])
@pytest.mark.rotates("output")
def test_reports_match_their_schemas(run, verb, quiet, output):
    result = run(verb, "-o", output, *quiet, "-c", write_yaml("cluster.yaml", MIXED))
    name = {"explain": "explanation", "preempt": "preemption"}[verb]
    schema = json.loads(files("kschedctl.reports").joinpath("schemas", f"{name}.schema.json").read_text())
    jsonschema.Draft202012Validator(schema).validate(yaml.safe_load(result.out))


@pytest.mark.slow
def test_quiet_json_omits_per_node_details(run):
    whole, brief = (
        items(run("explain", "-o", "json", *more, "-c", write_yaml("cluster.yaml", MIXED))) for more in ((), ("-q",))
    )
    assert [len(item["nodes"]) for item in whole] == [3, 0, 3, 3]
    for item in whole:
        item["nodes"] = []
        if item["preemption"]:
            item["preemption"] |= {"candidates": [], "failed": []}
    assert brief == whole


@pytest.mark.parametrize("output", ["table", "json", "name"])
@pytest.mark.parametrize(
    ("pods", "explain", "preempt"),
    [
        pytest.param([*SMALL, pod("other")], 0, 0, id="all are placed"),
        pytest.param([*SMALL, *EAGER], 1, 0, id="some by evicting others"),
        pytest.param([*SMALL, *LARGE], 1, 1, id="some nowhere"),
        pytest.param([*SMALL, GATED], 1, 1, id="one is gated"),
    ],
)
def test_exit_code_is_1_if_any_pod_stays_pending(run, pods, explain, preempt, output):
    assert run("explain", "-o", output, "-c", write_yaml("cluster.yaml", [*NODES, LOW, *pods])).code == explain
    assert run("preempt", "-o", output, "-c", write_yaml("cluster.yaml", [*NODES, LOW, *pods])).code == preempt


@pytest.mark.parametrize("verb", VERBS)
def test_caveat_on_any_pod_is_shown_with_the_failure(run, verb):
    selector = {"namespaceSelector": {"matchLabels": {"a": "b"}}, "labelSelector": {}, "topologyKey": "x"}
    near = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [selector]}}
    result = run(verb, "-c", write_yaml("cluster.yaml", [*NODES, *SMALL, pod("near", affinity=near)]))
    assert result.code == 1
    assert "Uncertain: the cluster input has no Namespace" in result.out


@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize("output", ["table", "json"])
def test_nothing_is_printed_if_one_pod_cannot_be_evaluated(run, monkeypatch, verb, output):
    monkeypatch.setattr(search, "MAX_STEPS", 0)  # simulates a search that never finishes
    resource = {"apiVersion": "resource.k8s.io/v1"}
    request = {"name": "r", "exactly": {"deviceClassName": "x"}}
    objects = [
        resource | {"kind": "DeviceClass", "metadata": {"name": "x"}, "spec": {}},
        resource
        | {
            "kind": "ResourceSlice",
            "metadata": {"name": "s"},
            "spec": {
                "driver": "d",
                "allNodes": True,
                "pool": {"name": "p", "generation": 1, "resourceSliceCount": 1},
                "devices": [{"name": "one"}],
            },
        },
        resource
        | {
            "kind": "ResourceClaim",
            "metadata": {"name": "c", "namespace": "default"},
            "spec": {"devices": {"requests": [request]}},
        },
    ]
    last = pod("last", resourceClaims=[{"name": "gpu", "resourceClaimName": "c"}])
    result = run(verb, "-o", output, "-c", write_yaml("cluster.yaml", [*NODES, *objects, *SMALL, last]))
    assert (result.code, result.out) == (2, "")
    assert "exceeded the step limit" in result.err


@pytest.mark.parametrize("verb", VERBS)
def test_namespace_flag_filters_pending_pods(run, verb):
    elsewhere = [pod(f"shop-{i}", namespace="shop") for i in (1, 2)]
    (item,) = items(
        run(verb, "-n", "shop", "-o", "json", "-c", write_yaml("cluster.yaml", [*NODES, *SMALL, *elsewhere]))
    )
    assert (item["pod"]["name"], item["pod"]["equalPods"]) == ("shop-1", ["shop-2"])


@pytest.mark.parametrize("verb", VERBS)
def test_empty_namespace_flag_means_all_namespaces(run, verb):
    elsewhere = [pod(f"shop-{i}", namespace="shop") for i in (1, 2)]
    everything = run(verb, "-o", "json", "-c", write_yaml("cluster.yaml", [*NODES, *SMALL, *elsewhere]))

    assert (
        run(verb, "-o", "json", "-n", "", "-c", write_yaml("cluster.yaml", [*NODES, *SMALL, *elsewhere])) == everything
    )


@pytest.mark.parametrize("verb", VERBS)
@pytest.mark.parametrize(
    ("namespace", "message"),
    [
        (
            "prod",
            "error: no pending pods in namespace prod\nhint: Pods are pending in shop.",
        ),
        ("A b", "'A b' is not a valid namespace name"),
    ],
)
def test_namespace_without_pending_pods_exits_2(run, verb, namespace, message):
    result = run(verb, "-n", namespace, "-c", write_yaml("cluster.yaml", [*NODES, pod("shop-1", namespace="shop")]))

    assert (result.code, result.out) == (2, "")
    assert message in result.err


@pytest.mark.parametrize("verb", VERBS)
def test_namespace_that_the_cluster_lacks_exits_2(run, verb):
    cluster = [*NODES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}]

    assert [
        run(verb, "-n", name, "-c", write_yaml("cluster.yaml", cluster)).code for name in ("shpo", "shop", "default")
    ] == [2, 0, 0]


def with_scheduler_message(data, message):
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    return data | {"status": {"conditions": [condition]}} if message else data


SIMULATED_MESSAGE = (
    "0/3 nodes are available: 1 node(s) had untolerated taint(s), 2 Insufficient cpu. no new claims to deallocate, "
    "preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling."
)


@pytest.mark.parametrize(
    ("messages", "first", "told"),
    [
        pytest.param(
            [SIMULATED_MESSAGE, SIMULATED_MESSAGE],
            "web-1",
            "reported the same message for these pods.",
            id="the same about all",
        ),
        pytest.param(
            [SIMULATED_MESSAGE, "0/9 nodes are available: 9 Insufficient cpu.", ""],
            "web-1",
            "reported the same message for web-1. It reported a different message for web-2.",
            id="other words about one",
        ),
        pytest.param(
            ["", SIMULATED_MESSAGE],
            "web-2",
            "reported the same message for these pods.",
            id="nothing yet about one",
        ),
    ],
)
def test_recorded_scheduler_messages_are_compared_for_equivalent_pods(run, messages, first, told):
    pods = [with_scheduler_message(web(i), message) for i, message in enumerate(messages, start=1)]
    options = ("--kubernetes-version", "1.36", "--no-fixes", "-c", write_yaml("cluster.yaml", [*NODES, *pods]))
    result = run("explain", "-o", "wide", *options)
    assert told in " ".join(result.out.split())
    (item,) = items(run("explain", "-o", "json", *options))
    assert item["pod"]["name"] == first
    assert len(item["pod"]["equalPods"]) == len(messages) - 1


def test_graph_has_one_vertex_for_equivalent_pods(run, tmp_path):
    assert (
        run("preempt", "--graph", "g.graphml", "-c", write_yaml("cluster.yaml", [*NODES, LOW, *EAGER, *SMALL])).code
        == 0
    )
    graph = nx.read_graphml(tmp_path / "g.graphml", force_multigraph=True)
    assert graph.nodes["pod/default/eager-1"]["label"] == "default/eager-1 and 1 equivalent pod"
    assert "pod/default/eager-2" not in graph


def test_graph_flag_evaluates_no_pod_twice(run, monkeypatch, tmp_path):
    made = []

    def counted(one, **options):
        made.append(one.pod.name)
        return _decide(one, **options)

    monkeypatch.setattr("kschedctl.operations.preempt.api._decide", counted)
    result = run("preempt", "--graph", "g.dot", "-c", write_yaml("cluster.yaml", MIXED))
    assert (tmp_path / "g.dot").read_text().startswith("digraph evictions {")
    assert len(made) == len(set(made)) > 1
    assert result == run("preempt", "-c", write_yaml("cluster.yaml", MIXED))


@pytest.mark.parametrize("verb", VERBS)
def test_caveat_shared_by_several_pods_is_printed_once(run, verb):
    cluster = [*NODES, *(pod(f"low-{n}", n, cpu="2") for n in ("n1", "n2")), *EAGER, *LARGE]
    text = " ".join(run(verb, "-o", "wide", "-c", write_yaml("cluster.yaml", cluster)).out.split())

    assert text.count("input has no PodDisruptionBudget") == 1


def test_pods_from_manifests_are_reported_individually(run, tmp_path):
    (tmp_path / "pods.yaml").write_text(yaml.safe_dump_all(SMALL))
    result = run("explain", "pods.yaml", "-o", "wide", "-c", write_yaml("cluster.yaml", NODES))
    assert result.out.startswith("✓ default/small-1 can be scheduled on n")
    assert "pending" not in result.out
    assert "\nAll 3 pods can be scheduled together\n" in result.out
