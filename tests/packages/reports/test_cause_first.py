"""Reports on many pods: the cause and fix come first, and cloud node names fit in 80 columns."""

import json
import re
from pathlib import Path

import pytest

from tests.support import cli
from tests.support.builders import node, pod
from tests.support.input_files import write_files
from tests.support.own_formats import catalogue, scenario

GOLDEN = Path(__file__).parents[2] / "gallery" / "commands"
SUFFIX = ".eu-west-1.compute.internal"
NODES = [f"ip-10-42-114-{number}{SUFFIX}" for number in (22, 123, 204)]
STALE = pod("stale", cpu="64")
QUOTA = {
    "apiVersion": "v1",
    "kind": "ResourceQuota",
    "metadata": {"name": "team"},
    "spec": {"hard": {"pods": "3"}},
}
COMMANDS = {
    "simulate": "simulate release.json",
    "gate": "gate gate.json",
    "sweep": "sweep sweep.json",
    "plan": "plan release.json --catalogue catalogue.json",
    "drain": f"drain {NODES[0]} {NODES[1]}",
    "capacity": "capacity release.json --target 50",
    "shrink": "plan --shrink",
    "compare": f"compare release.json --cordon {NODES[0]}",
}
FAILED_BY_HOPELESS_POD = ["simulate", "gate", "sweep"]
WITH_IGNORE_PENDING = [*FAILED_BY_HOPELESS_POD, "plan"]  # which sets such a pod aside by itself


def deployment(name, replicas, cpu):
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": pod(name, cpu=cpu)["spec"]}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def cluster():
    for name, zone in zip(NODES, "abc", strict=True):
        labels = {
            "topology.kubernetes.io/zone": f"eu-west-1{zone}",
            "eks.amazonaws.com/nodegroup": "general-purpose",
        }
        yield node(name, cpu="4", labels=labels)
        replica = pod(f"api-{zone}", name, cpu="1500m")
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "api", "uid": "1", "controller": True}
        replica["metadata"]["ownerReferences"] = [owner]
        yield replica


@pytest.fixture
def report(in_tmp_path, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")

    def run(command, *flags, objects=(), cpu="100m", replicas=3):
        gate = scenario({"schedulable": "all", "maxPending": 0}, manifests=["release.json"])
        files = {
            "cluster": {"apiVersion": "v1", "kind": "List", "items": [*cluster(), *objects]},
            "release": deployment("checkout", replicas, cpu),
            "catalogue": catalogue(NODES[0], "m6i.xlarge"),
            "gate": gate,
            "sweep": {**gate, "kind": "Sweep", "axes": [{"loseNodes": "*"}]},
        }
        write_files(**files)
        return cli.run(*COMMANDS[command].split(), "-c", "cluster.json", *flags)

    return run


@pytest.mark.slow
@pytest.mark.parametrize("command", COMMANDS)
def test_output_with_cloud_node_names_fits_80_columns(report, golden, command):
    out = report(command, cpu="2", replicas=4).stdout

    assert max(map(len, out.splitlines())) <= 80
    assert not re.search(rf"\d{SUFFIX}", out)
    golden(GOLDEN / f"cloud-{command}.txt", out)


@pytest.mark.slow
@pytest.mark.parametrize("command", COMMANDS)
def test_already_pending_pods_have_their_own_label(report, command):
    out = report(command, objects=[STALE]).stdout

    label = "Left out: pending pod" if command == "shrink" else "Already pending:"
    wide = report(command, "--no-fixes", "-o", "wide", objects=[STALE]).text
    assert f"{label} default/stale" in wide or "default/stale is already pending" in wide
    assert ("--ignore-pending" in out) == (command in FAILED_BY_HOPELESS_POD)


@pytest.mark.parametrize("command", WITH_IGNORE_PENDING)
def test_ignore_pending_is_suggested_only_if_it_helps(report, command):
    ignored = report(command, "--ignore-pending", objects=[STALE])
    too_large = report(command, objects=[STALE], cpu="32")

    assert (ignored.passed, too_large.passed) == (True, False)
    assert "--ignore-pending" not in ignored.stdout + too_large.stdout
    assert "default/stale" in ignored.stdout


@pytest.mark.parametrize("command", ["simulate", "gate", "plan", "shrink", "capacity"])
def test_a_quota_and_its_fix_precede_every_table(report, command):
    manifests = ["release.json"] if command == "shrink" else []
    out = report(command, *manifests, objects=[QUOTA]).stdout

    summary = " ".join(re.split(r"\n +[A-Z]{3,}  ", out)[0].split())
    assert summary.index("ResourceQuota default/team") < summary.lower().index("raise ")


@pytest.mark.slow
@pytest.mark.parametrize("output", ["table", "markdown", "html", "github", "junit", "sarif"])
def test_a_failing_gate_shows_cause_and_fix(report, output):
    text = " ".join(report("gate", "-o", output, cpu="3").stdout.split())

    assert "requests 3 cpu" in text
    assert "lower the cpu request" in text


def test_compare_omits_a_fully_cordoned_zone_from_the_balance(report):
    _, changed = report("compare", "-o", "json", cpu="2").report["sides"]

    assert changed["balance"][0]["zones"] == [0.875, 0.875]


def test_blocked_drain_has_no_utilization(report):
    assert "AFTER" in report("drain", "-o", "wide").stdout
    assert "AFTER" not in report("drain", "-o", "wide", objects=[pod("bare", NODES[0], cpu="100m")]).stdout


def test_fix_suggests_karpenter_node_pool_instead_of_adding_a_node(report):
    large = node("large", cpu="16", labels={"karpenter.sh/nodepool": "batch"})

    out = " ".join(report("simulate", objects=[large], cpu="10", replicas=2).stdout.split())

    assert "NodePool batch if it was deleted, with limits that let Karpenter add 1 node" in out
    assert "Add 1 node" not in out


def test_gate_explains_why_zone_loss_is_not_survived(report):
    report("gate", cpu="2")
    Path("gate.json").write_text(json.dumps(scenario({"survives": {"zones": 1}}, manifests=["release.json"])))

    out = " ".join(cli.run("gate", "gate.json", "-c", "cluster.json").stdout.split())

    assert re.search(r"If zone \S+ fails, .* would stay pending: each pod requests \S+ cpu", out)
    assert re.search(r"Next step \(tested\): add \d", out)
