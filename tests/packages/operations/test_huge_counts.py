"""Huge counts produce a result if they need no enumeration, and otherwise an error that names them."""

import json
from pathlib import Path

import pytest

from kschedctl.control_plane.workloads import limits
from tests.support.builders import node, pod
from tests.support.call_limit import max_calls

HUGE = 1_000_000_000
TEMPLATE = {
    "metadata": {"labels": {"a": "b"}},
    "spec": {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]},
}
ONCE = {"metadata": TEMPLATE["metadata"], "spec": TEMPLATE["spec"] | {"restartPolicy": "Never"}}
SELECTOR = {"matchLabels": {"a": "b"}}
CLAIM = {
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}


def workload_manifest(api_version, kind, **spec):
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": "w", "namespace": "d"},
        "spec": spec,
    }


WORKLOADS = [
    workload_manifest("apps/v1", "Deployment", replicas=HUGE, selector=SELECTOR, template=TEMPLATE),
    workload_manifest("apps/v1", "ReplicaSet", replicas=HUGE, selector=SELECTOR, template=TEMPLATE),
    workload_manifest("v1", "ReplicationController", replicas=HUGE, selector={"a": "b"}, template=TEMPLATE),
    workload_manifest("apps/v1", "StatefulSet", replicas=HUGE, selector=SELECTOR, template=TEMPLATE, serviceName="s"),
    workload_manifest(
        "apps/v1",
        "StatefulSet",
        replicas=HUGE,
        selector=SELECTOR,
        template=TEMPLATE,
        volumeClaimTemplates=[CLAIM],
    ),
    workload_manifest("batch/v1", "Job", parallelism=HUGE, template=ONCE),
    workload_manifest("batch/v1", "Job", parallelism=HUGE, completions=HUGE, completionMode="Indexed", template=ONCE),
    workload_manifest(
        "batch/v1",
        "CronJob",
        schedule="* * * * *",
        jobTemplate={"spec": {"parallelism": HUGE, "completions": HUGE, "template": ONCE}},
    ),
]


@pytest.fixture(autouse=True)
def inputs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("cluster.json").write_text(json.dumps(node("n1")))
    Path("pod.json").write_text(json.dumps(pod("p", cpu="1")))


@pytest.fixture
def fewer_generated_pods(monkeypatch, request):
    """Generate only as many pods as the nodes could hold, instead of at least 1,000."""
    if not request.config.getoption("--full"):
        monkeypatch.setattr(limits, "MIN_GENERATED_PODS", 10)


def run_bounded(run, *arguments):
    with max_calls(15_000_000):
        result = run(*arguments)
    assert "internal error" not in result.err
    return result


@pytest.mark.slow
@pytest.mark.parametrize("workload", WORKLOADS, ids=lambda w: f"{w['kind']} {len(w['spec'])}")
@pytest.mark.parametrize("change", [(), ("--effects", "immediate"), ("--rollout", "rolling")], ids=str)
@pytest.mark.usefixtures("fewer_generated_pods")
def test_billion_replica_workload_fills_nodes_and_counts_the_rest(run, workload, change):
    """StatefulSet replicas that the controller does not create do not count as pending."""
    Path("w.json").write_text(json.dumps(workload))
    result = run_bounded(run, "simulate", "-f", "w.json", "-c", "cluster.json", *change, "-o", "json")
    assert result.code == 1
    report = json.loads(result.out)
    assert report["wanted"] == HUGE
    (part,) = report["workloads"]
    assert part["pending"] + part["notCreated"] + part["placed"] == HUGE
    groups = report["pending"] + report["notCreated"]
    assert sum(len(group["pods"]) + group["counted"] for group in groups) == HUGE - part["placed"]
    without_room = workload["kind"] == "StatefulSet" and "volumeClaimTemplates" in workload["spec"]
    assert part["placed"] == (0 if without_room else 4)


def test_text_output_reports_full_pending_pod_count(run):
    Path("w.json").write_text(json.dumps(WORKLOADS[0]))
    output = run_bounded(run, "simulate", "-f", "w.json", "-c", "cluster.json").out
    assert "d/w would have 999,999,996 pods pending" in output
    assert "d/Deployment/w 1000000000 4 999999996" in " ".join(output.split())
    wide = run_bounded(run, "simulate", "-f", "w.json", "-c", "cluster.json", "-o", "wide").out
    assert "and 999,999,000 more" in " ".join(wide.split())


def test_replicas_of_another_scheduler_are_counted_separately(run):
    other = TEMPLATE | {"spec": TEMPLATE["spec"] | {"schedulerName": "other"}}
    spec = WORKLOADS[0]["spec"] | {"template": other}
    Path("w.json").write_text(json.dumps(WORKLOADS[0] | {"spec": spec}))
    output = run_bounded(run, "simulate", "-f", "w.json", "-c", "cluster.json").out
    assert "d/w would have 1,000,000,000 pods left to another scheduler" in " ".join(output.split())


def test_gate_counts_all_pending_replicas(run):
    Path("w.json").write_text(json.dumps(WORKLOADS[0]))
    scenario = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "Scenario",
        "metadata": {"name": "s"},
        "manifests": ["w.json"],
        "expectations": {"maxPending": 2_000},
    }
    Path("s.json").write_text(json.dumps(scenario))
    result = run_bounded(run, "gate", "s.json", "-c", "cluster.json", "-o", "json")
    assert result.code == 1
    assert "999,999,996 pods stay pending, expected at most 2000" in " ".join(result.out.split())


def test_sweep_counts_all_replicas(run):
    """Trials with the same placements are equal, however many of the unschedulable pods are materialized."""
    Path("w.json").write_text(json.dumps(WORKLOADS[0]))
    more = {"add-node": "like=n1=9"}
    cordons = [{"cordon": f"n1-new-{i}"} for i in range(1, 10)]
    named = [("as it is", []), ("more", [more]), ("of no use", [more, *cordons])]
    changes = [{"name": name, "changes": several} for name, several in named]
    sweep = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "Sweep",
        "metadata": {"name": "s"},
        "cluster": "cluster.json",
        "manifests": ["w.json"],
        "axes": [{"changes": changes}],
    }
    Path("s.json").write_text(json.dumps(sweep))
    result = run_bounded(run, "sweep", "s.json", "-j", "1", "-o", "json")
    trials = json.loads(result.out)["trials"]
    assert [(trial["wanted"], trial["placed"]) for trial in trials] == [(HUGE, 4), (HUGE, 40), (HUGE, 4)]
    assert trials[0]["placements"] == trials[2]["placements"] != trials[1]["placements"]


@pytest.mark.slow
@pytest.mark.parametrize("workload", WORKLOADS, ids=lambda w: f"{w['kind']} {len(w['spec'])}")
@pytest.mark.parametrize(
    ("change", "code", "more"),
    [
        pytest.param(("--to-version", "1.34"), 0, 0, id="they end alike"),
        pytest.param(("--add-node", "like=n1=9"), 0, 36, id="more room on one side"),
        pytest.param(("--delete", "ReplicaSet/d/none"), 2, 0, id="what is not there"),
    ],
)
@pytest.mark.usefixtures("fewer_generated_pods")
def test_compare_counts_all_replicas(run, workload, change, code, more):
    Path("w.json").write_text(json.dumps(workload))
    Path("cluster.json").write_text(json.dumps(node("n1", pods="8")))
    # The API server limits the parallelism of an Indexed Job to 100,000.
    accepted = ("--allow-caveat", "apply-rejected") if "completionMode" in workload["spec"] else ()
    result = run_bounded(run, "compare", "w.json", "-c", "cluster.json", *change, *accepted, "-o", "json")
    assert result.code == code
    if code == 0:
        first, second = json.loads(result.out)["sides"]
        placed = 0 if "volumeClaimTemplates" in workload["spec"] else 4
        assert (first["wanted"], first["placed"]) == (HUGE, placed)
        assert (second["wanted"], second["placed"]) == (HUGE, placed and placed + more)


@pytest.mark.parametrize("pods", ["8Ei", "300000"])
def test_workload_over_simulation_pod_limit_is_rejected(run, pods):
    Path("cluster.json").write_text(json.dumps(node("n1", pods=pods)))
    Path("w.json").write_text(json.dumps(WORKLOADS[0]))
    result = run_bounded(run, "simulate", "-f", "w.json", "-c", "cluster.json")
    assert (result.code, result.out) == (2, "")
    assert "Deployment d/w requests 1,000,000,000 pods; at most 200,000 can be simulated" in result.err


@pytest.mark.slow
@pytest.mark.parametrize("workload", WORKLOADS, ids=lambda w: f"{w['kind']} {len(w['spec'])}")
@pytest.mark.parametrize("verb", ["explain", "capacity", "preempt"])
def test_single_pod_commands_finish_on_billion_replica_workload(run, verb, workload):
    Path("w.json").write_text(json.dumps(workload))
    assert run_bounded(run, verb, "w.json", "-c", "cluster.json").code in (0, 1, 2)


def test_pod_limit_applies_to_the_sum_of_workloads(run):
    Path("cluster.json").write_text(json.dumps(node("n1", pods="1000000")))
    several = [
        WORKLOADS[0] | {"metadata": {"name": f"w{i}"}, "spec": WORKLOADS[0]["spec"] | {"replicas": 150_000}}
        for i in (1, 2)
    ]
    Path("w.json").write_text("\n".join(map(json.dumps, several)))
    result = run_bounded(run, "simulate", "-f", "w.json", "-c", "cluster.json")
    assert result.code == 2
    assert "request more than 200,000 pods in total" in result.err


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(("simulate", "--add-node", f"like=n1={HUGE}"), id="nodes"),
        pytest.param(("simulate", "--add-node", "like=n1=1000000"), id="a million nodes"),
        pytest.param(("simulate", "--add-node", "like=n1=" + "9" * 5_000), id="nodes of many digits"),
        pytest.param(("simulate", "--scale", f"deployment/web={2**31}"), id="replicas"),
        pytest.param(("capacity", "pod.json", "--proportions", str(HUGE)), id="proportions"),
        pytest.param(("capacity", "pod.json", "--proportions", "9" * 5_000), id="proportions of many digits"),
    ],
)
def test_huge_count_in_flag_is_rejected(run, arguments):
    result = run_bounded(run, *arguments, "-c", "cluster.json")
    assert (result.code, result.out) == (2, "")


@pytest.mark.parametrize("target", [HUGE, 10**15])
def test_huge_capacity_target_reports_shortfall(run, target):
    result = run_bounded(run, "capacity", "pod.json", "--target", str(target), "-c", "cluster.json")
    assert result.code == 1
    assert f"Only 4 more pods like default/p fit not {target}" in " ".join(result.out.replace(",", "").split())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "sets"),
    [
        pytest.param(("--proportions", "5000"), 30, id="large sets"),
        pytest.param(("--limit", str(HUGE)), 150_000, id="many sets"),
    ],
)
def test_capacity_of_huge_node_is_capped_at_150000_pods(run, options, sets):
    Path("cluster.json").write_text(json.dumps(node("n1", pods="8Ei", cpu="9e15", memory="8Ei")))
    result = run_bounded(run, "capacity", "pod.json", *options, "-c", "cluster.json", "--allow-caveat", "no-pods")
    assert result.code == 0
    assert f"At least {sets} more" in result.out


@pytest.mark.parametrize("replicas", [-1, -HUGE])
def test_negative_replica_count_causes_no_internal_error(run, replicas):
    Path("w.json").write_text(json.dumps(WORKLOADS[0] | {"spec": WORKLOADS[0]["spec"] | {"replicas": replicas}}))
    assert run_bounded(run, "simulate", "-f", "w.json", "-c", "cluster.json").code in (0, 2)
