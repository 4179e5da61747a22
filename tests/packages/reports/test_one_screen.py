"""At 80 columns, a plain yes takes at most 24 lines, and any other answer 40."""

import re

import pytest

from tests.support import cli
from tests.support.builders import ZONE, node, pod
from tests.support.input_files import write_files
from tests.support.own_formats import catalogue, scenario
from tests.support.screen_laws import assert_fits

NODES = [f"ip-10-0-{number}-17.eu-west-1.compute.internal" for number in range(32)]


def manifest(api_version, kind, name, namespace="shop", **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def deployment(name, namespace="shop", **pod_fields):
    template = {"metadata": {"labels": {"app": name}}, "spec": pod(name, **pod_fields)["spec"]}
    spec = {"replicas": 2, "selector": {"matchLabels": {"app": name}}, "template": template}
    return manifest("apps/v1", "Deployment", name, namespace, spec=spec)


def running(name, node_name, **fields):
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name}
    return pod(f"{name}-x", node_name, namespace="shop", labels={"app": name}, owner=owner, **fields)


def mount(claim):
    return [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]


def tight_cluster():
    for index, name in enumerate(NODES):
        is_gpu = index >= 30
        labels = {"pool": "gpu" if is_gpu else "general"}
        yield node(name, f"eu-west-1{'abc'[index % 3]}", labels=labels, taints=["gpu=true:NoSchedule"] * is_gpu)
        yield running(f"batch-{index}", name, cpu=f"{3000 + index * 10}m" if index else "2")
    for index in range(6):
        yield running(f"ledger-{index}", NODES[0], cpu="10m")
        spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": f"ledger-{index}"}}}
        yield manifest("policy/v1", "PodDisruptionBudget", f"ledger-{index}", spec=spec)
        yield running(f"worker-{index}", NODES[1 + index % 2], cpu="10m", nodeSelector={f"disk-{index}": "ssd"})
    yield pod("debug", NODES[0], namespace="shop")
    yield manifest("v1", "ResourceQuota", "team", "limited", spec={"hard": {"requests.cpu": "100m"}})


def failing_release():
    for index in range(5):
        yield deployment(f"api-{index}", cpu=f"{2100 + index * 100}m")
        yield deployment(f"cron-{index}", "limited", cpu=f"{200 + index}m")
        yield deployment(f"db-{index}", cpu="10m", volumes=mount(f"missing-{index}"))
        yield manifest(f"operator{index}.example.com/v1", f"Database{index}", "main", spec={"replicas": 3})
    yield deployment("trainer", cpu="10m", nodeSelector={"pool": "gpu"})
    yield deployment("huge", memory="64Gi")
    yield deployment("edge", cpu="10m", nodeSelector={ZONE: "eu-west-1z"})


@pytest.fixture
def run(in_tmp_path, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")

    def run_command(command, cluster=None):
        expectations = {"schedulable": "all", "maxPending": 0, "drainable": {"nodes": NODES[0]}}
        lists = {
            "cluster": cluster or tight_cluster(),
            "bad": failing_release(),
            "good": (deployment(f"web-{index}", cpu="10m") for index in range(16)),
        }
        files = {name: {"apiVersion": "v1", "kind": "List", "items": list(items)} for name, items in lists.items()}
        files |= {"catalogue": catalogue(NODES[0]), "api": deployment("api", cpu="3")}
        files |= {"gate": scenario(expectations), "survives": scenario({"survives": {"nodes": 1}})}
        files["sweep"] = scenario({"schedulable": "all"}, kind="Sweep", axes=[{"loseNodes": "pool=gpu"}])
        write_files(**files)
        return cli.run(*command.split(), "-c", "cluster.json")

    return run_command


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "causes"),
    [
        ("simulate bad.json", ["api-0", "ResourceQuota limited/team", "db-0", "trainer", "huge"]),
        ("gate gate.json -f bad.json", ["api-0", "missing-0", "more causes"]),
        (f"drain {' '.join(NODES[:3])}", ["shop/debug", "PDB shop/ledger-0", "cpu", "worker-0"]),
        ("plan bad.json --catalogue catalogue.json --trials 2", ["ResourceQuota limited/team", "huge"]),
        ("capacity api.json", ["cpu"]),
        ("sweep sweep.json", ["cpu"]),
    ],
)
def test_a_no_has_its_causes_and_next_step_on_one_screen(run, command, causes):
    result = run(command)

    lines = result.stdout.splitlines()
    assert not result.passed
    assert "Next step" in result.stdout
    assert_fits("\n".join(lines))
    assert [cause for cause in causes if cause not in " ".join(result.stdout.split())] == []


@pytest.mark.parametrize(
    "command", ["simulate good.json", "gate -f good.json", "plan good.json --catalogue catalogue.json"]
)
def test_a_yes_fits_one_screen(run, command):
    result = run(command)

    assert result.passed
    assert_fits(result.stdout)


def test_a_pod_that_no_node_could_hold_is_not_grouped_with_pods_that_lack_free_memory(run):
    cluster = [node("big", memory="64Gi"), node("small"), running("full", "small", memory="8100Mi")]
    cluster += [running(name, "big", memory=size) for name, size in (("llm", "24Gi"), ("a", "300Mi"), ("b", "1Gi"))]

    (result,) = run("gate survives.json -o json", cluster).report["scenarios"]
    too_large, short = (item for item in result["expectations"][0]["findings"] if "node big" in item["message"])
    causes = run("simulate --remove-node big", cluster).stdout.partition("Next step")[0]

    assert {too_large["workload"], short["workload"]} == {"shop/ReplicaSet/llm", None}
    assert too_large["cause"] != short["cause"]
    assert re.search(r"shop/a and 1 more +2 +its nodes lack memory", causes)
