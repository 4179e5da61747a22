"""Kueue's recorded admissions, and the validation of its objects."""

import copy
import gzip
import json
import subprocess
import sys

import pytest

from kschedctl import KschedError
from kschedctl.conformance.golden_files import BUNDLED_KUEUE_CASES
from kschedctl.sources.load import load
from tests.support import cli
from tests.support import kueue as q

QUOTA = ("resourceGroups", 0, "flavors", 0, "resources", 0)


def test_every_bundled_admission_agrees():
    report = cli.run("conformance", str(BUNDLED_KUEUE_CASES), "-o", "json").report
    assert (report["kueueCases"], report["agreeing"]) == (45, report["pods"])


def test_a_different_admission_disagrees_unless_kueue_varies(tmp_path):
    with gzip.open(BUNDLED_KUEUE_CASES) as lines:
        case = next(case for case in map(json.loads, lines) if "varies" not in case)
    key, workload = next(item for item in case["expected"]["workloads"].items() if item[1]["state"] == "admitted")
    workload["state"] = "pending"
    path = tmp_path / "case.jsonl"
    for varies, passes in (({}, False), ({key: {"state": ["admitted", "pending"]}}, True)):
        path.write_text(json.dumps(case | {"varies": varies}))
        assert cli.run("conformance", str(path)).passed == passes


@pytest.mark.parametrize(
    ("path", "value", "field"),
    [
        (("queueingStrategy",), "FIFO", "spec.queueingStrategy"),
        (("cohort",), "all", "spec.cohort"),
        (("preemption",), {"borrowWithinCohort": {"policy": "LowerPriority"}}, "borrowWithinCohort.policy"),
        (("namespaceSelector",), {"matchExpressions": [{"key": "a", "operator": "Is"}]}, "spec.namespaceSelector"),
        (("resourceGroups", 0, "coveredResources"), ["cpu"], "flavors[0].resources"),
        ((*QUOTA, "nominalQuota"), "4 cores", "resources[0].nominalQuota"),
        ((*QUOTA, "nominalQuota"), -1, "resources[0].nominalQuota"),
        ((*QUOTA, "nominalQuota"), None, "resources[0].nominalQuota"),
        ((*QUOTA, "borrowingLimit"), 1, "resources[0].borrowingLimit"),
    ],
)
@pytest.mark.parametrize("is_manifest", [False, True])
def test_invalid_cluster_queue_is_an_error_at_its_field(tmp_path, path, value, field, is_manifest):
    queue = copy.deepcopy(q.cluster_queue())
    parent = queue["spec"]
    for key in path[:-1]:
        parent = parent[key]
    parent[path[-1]] = value
    (tmp_path / "queue.json").write_text(json.dumps(queue, indent=1))
    with pytest.raises(KschedError) as raised:
        load([str(tmp_path / "queue.json")], check_fields=is_manifest)
    error = raised.value
    assert (error.place.line > 1, field in str(error)) == (True, True)


def test_v1beta1_is_read_with_its_own_names(tmp_path):
    queue = q.cluster_queue(cohort="all", flavorFungibility={"whenCanBorrow": "Borrow", "whenCanPreempt": "Preempt"})
    (tmp_path / "queue.json").write_text(json.dumps(queue | {"apiVersion": "kueue.x-k8s.io/v1beta1"}))
    loaded = load([str(tmp_path / "queue.json")], check_fields=True)
    assert ([obj.spec.cohort for obj in loaded.objects], list(loaded.unknown)) == (["all"], [])


def test_admission_is_not_imported_without_queues():
    script = """
import sys, kschedctl
cluster = kschedctl.Cluster.load("fixtures/explain-nowhere/cluster.yaml")
kschedctl.explain(cluster, "fixtures/explain-nowhere/pod.yaml")
kschedctl.simulate(cluster, kschedctl.SimulationQuestion(manifests=["fixtures/explain-nowhere/pod.yaml"]))
sys.exit(any(name.startswith("kschedctl.control_plane.kueue") for name in sys.modules))
"""
    done = subprocess.run([sys.executable, "-c", script], cwd=BUNDLED_KUEUE_CASES.parents[2], check=False)
    assert done.returncode == 0
