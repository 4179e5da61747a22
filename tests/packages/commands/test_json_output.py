"""The `-o json` output of every command is valid against a schema shipped in the package."""

import json
from importlib.resources import files

import jsonschema
import pytest
import yaml

from kschedctl.conformance.golden_files import BUNDLED_GOLDEN_DIR
from tests.support.report_json import read_report

QUICKSTART = "fixtures/quickstart"
CLUSTER = ("-c", f"{QUICKSTART}/cluster.yaml")
SHOP = "fixtures/release-shop"
GOLDEN = str(BUNDLED_GOLDEN_DIR / "1.34" / "misc.jsonl.gz")
REPORTS = "kschedctl.reports", "schemas"
RUNS = {
    "explain": ("Explanation", "explain", f"{QUICKSTART}/pod.yaml", *CLUSTER),
    "explain several": (
        "List of Explanation",
        "explain",
        f"{QUICKSTART}/pod.yaml",
        f"{QUICKSTART}/trainer.yaml",
        *CLUSTER,
    ),
    "preempt": ("Preemption", "preempt", f"{QUICKSTART}/trainer.yaml", *CLUSTER),
    "preempt several": (
        "List of Preemption",
        "preempt",
        f"{QUICKSTART}/pod.yaml",
        f"{QUICKSTART}/trainer.yaml",
        *CLUSTER,
    ),
    "simulate": ("Simulation", "simulate", f"{SHOP}/manifests", "-c", f"{SHOP}/cluster.yaml"),
    "simulate in detail": (
        "Simulation",
        "simulate",
        f"{SHOP}/manifests",
        "-c",
        f"{SHOP}/cluster.yaml",
        "--detail",
    ),
    "explain in two versions": (
        *("ExplanationVersions", "explain", f"{QUICKSTART}/pod.yaml", *CLUSTER),
        *("--kubernetes-version", "1.36,1.37"),
    ),
    "simulate in two versions": (
        *("SimulationVersions", "simulate", f"{SHOP}/manifests", "-c", f"{SHOP}/cluster.yaml"),
        *("--kubernetes-version", "1.36,1.37"),
    ),
    "drain": ("Drain", "drain", "topology.kubernetes.io/zone=b", "-c", "fixtures/zone-drain/cluster.yaml"),
    "check": ("Check", "check", "-c", "fixtures/check/cluster.yaml"),
    "capacity": (
        *("Capacity", "capacity", f"{QUICKSTART}/pod.yaml", *CLUSTER),
        *("--target", "20", "--shape", "like=worker-1"),
    ),
    "compare": ("SideBySide", "compare", f"{SHOP}/manifests", "-c", f"{SHOP}/cluster.yaml", "--cordon", "w3"),
    "plan": (
        *("NodePlan", "plan", "fixtures/plan/release.yaml", "-c", "fixtures/plan/cluster.yaml"),
        *("--catalogue", "fixtures/plan/one-shape.yaml"),
    ),
    "overview": (
        "CapacityOverview",
        "capacity",
        "-c",
        "fixtures/shop/prod.yaml",
        "--since",
        "fixtures/shop/prod.yaml",
    ),
    "by namespace": (
        *("NamespaceCapacity", "capacity", "--by", "namespace", "--rate", "6%"),
        *("-c", "fixtures/planning/cluster.yaml", "--catalogue", "fixtures/planning/catalogue.yaml"),
    ),
    "explain nodes": ("NodeOverview", "explain", "nodes", "-c", "fixtures/shop/prod.yaml"),
    "explain node": ("NodeExplanation", "explain", "node/worker-3", "-c", "fixtures/shop/prod.yaml"),
    "plan --shrink": ("Consolidation", "plan", "--shrink", "-c", "fixtures/plan/oversized.yaml"),
    "plan --rate": (
        *("PurchaseCalendar", "plan", "--rate", "9%", "--months", "1"),
        *("-c", "fixtures/plan/oversized.yaml"),
    ),
    "plan savings": (
        *("Savings", "plan", "--shrink", "--replace-pool", "*", "--survive", "none"),
        *("-c", "fixtures/plan/oversized.yaml", "--catalogue", "fixtures/plan/oversized-prices.yaml"),
    ),
    "sweep": ("SweepReport", "sweep", "fixtures/release-shop/sweep.yaml"),
    "gate": ("Gate", "gate", "fixtures/release-shop/room.yaml", "fixtures/release-shop/tight.yaml"),
    "conformance": ("ConformanceReport", "conformance", GOLDEN),
    "config validate": ("ConfigurationVerdict", "config", "validate"),
    "snapshot info": ("SnapshotInfo", "snapshot", "info", f"{SHOP}/cluster.yaml"),
    "snapshot diff": (
        *("SnapshotDiff", "snapshot", "diff"),
        *(f"{SHOP}/cluster.yaml", f"{QUICKSTART}/cluster.yaml"),
    ),
}

pytestmark = pytest.mark.usefixtures("in_the_root")


def schema(package, *path):
    return json.loads(files(package).joinpath(*path).read_text())


@pytest.mark.parametrize("name", RUNS)
@pytest.mark.parametrize("output", ["json", "yaml"])
@pytest.mark.rotates("output")
def test_every_report_matches_its_schema(run, name, output):
    kind, *arguments = RUNS[name]
    arguments += ["--orders", "1"] if arguments[0] in ("simulate", "drain", "compare", "plan", "sweep", "gate") else []
    result = run(*arguments, "-o", output)
    assert result.code in (0, 1)
    report = yaml.load(result.out, Loader=yaml.CSafeLoader)
    item = kind.removeprefix("List of ")
    assert report["kind"] == ("List" if item != kind else kind)
    assert report["apiVersion"] == "kschedctl.dev/v1alpha1"
    actual = schema(*REPORTS, f"{item.lower()}.schema.json")
    jsonschema.Draft202012Validator(actual).validate(report)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.Draft202012Validator(actual).validate({**report, "kind": 1})


def test_report_for_invalid_config_matches_schema(run):
    bad = b"kind: KubeSchedulerConfiguration\napiVersion: kubescheduler.config.k8s.io/v1\nparallelism: 0\n"
    result = run("config", "validate", "-", "-o", "json", stdin=bad)
    assert result.code == 1
    jsonschema.validate(read_report(result.out), schema(*REPORTS, "configurationverdict.schema.json"))


def test_config_view_output_matches_scheduler_config_schema(run):
    shown = read_report(run("config", "view", "-o", "json").out)
    jsonschema.validate(
        shown, schema("kschedctl.control_plane.scheduler.framework", "scheduler-configuration.schema.json")
    )


def test_snapshot_rbac_prints_a_cluster_role(run):
    role = read_report(run("snapshot", "rbac", "-o", "json").out)
    assert (role["apiVersion"], role["kind"]) == ("rbac.authorization.k8s.io/v1", "ClusterRole")


def test_every_shipped_schema_is_covered_by_a_test():
    shipped = [file.name for file in files("kschedctl.reports").joinpath("schemas").iterdir()]
    tried = {kind.removeprefix("List of ").lower() for kind, *_ in RUNS.values()}
    assert sorted(shipped) == sorted(f"{kind}.schema.json" for kind in tried)
