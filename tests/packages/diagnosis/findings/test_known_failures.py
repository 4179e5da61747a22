"""A failure that the input proves is a no in every command, and each has a healthy twin."""

import json
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

import pytest

import kschedctl
from tests.support import manifests as m
from tests.support.references import BASE, MOUNTS, NAMESPACES, PROBE, SPEC, runtime_class, volume, web
from tests.support.report_json import read_report
from tests.support.running_workloads import running


def job(backoff_limit):
    spec = SPEC | {"restartPolicy": "Never"}
    owner = m.workload("Job", "backup", spec, backoffLimit=backoff_limit) | {"apiVersion": "batch/v1"}
    return [owner, running(owner, "backup-a", spec)]


class Input(NamedTuple):
    cluster: list
    manifests: list
    drain: str | None = None


RELABELED = m.deployment("web", 1, SPEC) | {"spec": m.deployment("api", 1, SPEC)["spec"]}
READER = m.pod("reader", SPEC | MOUNTS | {"nodeSelector": {m.HOSTNAME: "a2"}})
SANDBOXED = web(SPEC | {"runtimeClassName": "gvisor"})
BLOCKERS = {
    "apply-rejected": (Input(web(), [RELABELED]), Input(web(), [m.deployment("web", 2, SPEC)])),
    "namespace-missing": (Input([], [m.pod("probe", SPEC, "shpo")]), Input([], [PROBE])),
    "pod-security": (Input([], [m.deployment("api", 1, SPEC | {"hostNetwork": True})]), Input([], [PROBE])),
    "drain-blocked-by-pdb": (
        Input([*web(), m.pdb("web", minAvailable=1)], [PROBE], "a1"),
        Input([*web(), m.pdb("web", maxUnavailable=1)], [PROBE], "a1"),
    ),
    "job-fails": (Input(job(0), [PROBE], "a1"), Input(job(6), [PROBE], "a1")),
    "runtime-class-missing": (
        Input([*SANDBOXED, runtime_class("kata")], [PROBE], "a1"),
        Input([*SANDBOXED, runtime_class("gvisor")], [PROBE], "a1"),
    ),
    "multi-attach": (
        Input(volume(attach_required=True), [READER]),
        Input(volume(attach_required=False), [READER]),
    ),
}
"""For each blocker, an input that has it and a healthy twin."""


@pytest.fixture
def run_given(run_on):
    def run(command, given, *flags, **fields):
        return run_on(command, [*BASE, *given.cluster], given.manifests, *flags, drain=given.drain, **fields)

    return run


@pytest.fixture
def report_of(run_given):
    def run(command, given, *flags, **fields):
        code, out = run_given(command, given, *flags, "-o", "json", **fields)
        return code, read_report(out)

    return run


def weights(report, code):
    return {finding["weight"] for finding in report["findings"] if finding["code"] == code}


@pytest.mark.parametrize("code", BLOCKERS)
@pytest.mark.rotates("command")
def test_blocker_is_a_no_until_it_is_accepted(run_given, report_of, command, code):
    failing = BLOCKERS[code][0]
    exit_code, report = report_of(command, failing)
    assert (exit_code, report["verdict"], weights(report, code)) == (1, "no", {"blocker"})
    assert report.get("passed", False) is False
    exit_code, out = run_given(command, failing)
    assert (exit_code, out[0]) == (1, "✗")

    exit_code, report = report_of(command, failing, "--allow-caveat", code)
    assert (exit_code, report["verdict"]) == (0, "yes")
    assert [finding["accepted"] for finding in report["findings"] if finding["code"] == code] == [True]


@pytest.mark.parametrize("code", BLOCKERS)
@pytest.mark.rotates("command")
def test_healthy_twin_passes_for_certain(report_of, command, code):
    exit_code, report = report_of(command, BLOCKERS[code][1])
    assert (exit_code, report["verdict"], weights(report, code)) == (0, "yes", set())


@pytest.mark.parametrize(
    ("code", "stage", "workload", "blocker"),
    [
        ("apply-rejected", "apply", "web", ("Deployment", "shop", "web")),
        ("namespace-missing", "apply", "probe", ("Namespace", None, "shpo")),
        ("pod-security", "create", "api", ("Deployment", "shop", "api")),
        ("drain-blocked-by-pdb", "evict", "web", ("PodDisruptionBudget", "shop", "web")),
        ("job-fails", "create", "backup", ("Job", "shop", "backup")),
        ("runtime-class-missing", "create", "web", ("RuntimeClass", None, "gvisor")),
        ("multi-attach", "start", "reader", ("PersistentVolumeClaim", "shop", "data")),
    ],
)
def test_blocked_workload_names_the_stage_and_the_object(report_of, code, stage, workload, blocker):
    workloads = report_of("simulate", BLOCKERS[code][0])[1]["workloads"]
    blocked = {entry["name"]: entry["blockedBy"] for entry in workloads if entry["blockedBy"]}
    assert list(blocked) == [workload]
    assert tuple(blocked[workload][key] for key in ("code", "stage", "kind", "namespace", "name")) == (
        code,
        stage,
        *blocker,
    )


@pytest.mark.parametrize("command", ["simulate", "gate", "sweep", "explain", "preempt", "capacity", "plan"])
def test_no_from_the_simulation_is_a_finding_too(report_of, command):
    _, report = report_of(command, Input([], [m.pod("huge", m.pod_spec(64_000))]))
    assert (report["verdict"], report["findings"][0]["weight"]) == ("no", "blocker")


def test_unknown_never_has_a_check_mark(run_given, report_of, command):
    typo = Input([], [m.pod("probe", SPEC | {"nodeSelecter": {}})])
    expectations = {"schedulable": "all", "noUnread": False}
    exit_code, out = run_given(command, typo, expectations=expectations)
    assert (exit_code, out[0]) == (2, "!")
    assert report_of(command, typo, expectations=expectations)[1]["verdict"] == "unknown"


def test_blocker_outranks_an_unknown(run_given, command):
    both = Input([], [m.pod("probe", SPEC | {"nodeSelecter": {}, "hostNetwork": True})])
    assert run_given(command, both)[0] == 1


def test_violation_that_the_release_creates_no_pod_for_is_not_a_blocker(report_of):
    exempt = web(SPEC | {"hostNetwork": True})
    assert weights(report_of("simulate", Input(exempt, exempt[:1]))[1], "pod-security") == {"unknown"}


def test_namespace_is_not_proven_missing_by_a_partial_list(run_on):
    _, out = run_on("simulate", [m.node("a1"), NAMESPACES[1]], [m.pod("probe", SPEC, "other")], "-o", "json")
    assert weights(json.loads(out), "namespace-missing") == {"unknown"}


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ({"awsElasticBlockStore": {"volumeID": "vol-1"}}, {"blocker"}),
        ({"hostPath": {"path": "/data"}}, set()),
        ({"nfs": {"server": "nfs.example.com", "path": "/"}}, set()),
        ({"flexVolume": {"driver": "example.com/disk"}}, {"unknown"}),
    ],
)
def test_multi_attach_blocks_only_volumes_that_attach(report_of, source, expected):
    assert weights(report_of("simulate", Input(volume(**source), [READER]))[1], "multi-attach") == expected


def test_explain_does_not_block_an_update_on_the_volume_of_its_own_old_pod(report_of):
    cluster = [*volume(attach_required=True)[:-1], *web(SPEC | MOUNTS)]
    update = m.deployment("web", 1, READER["spec"], strategy={"type": "Recreate"})
    assert weights(report_of("explain", Input(cluster, [update]))[1], "multi-attach") == {"unknown"}
    assert report_of("simulate", Input(cluster, [update]))[0] == 0


@pytest.mark.parametrize("expectations", [{"survives": {"nodes": 1}}, {"drainable": "a1"}])
@pytest.mark.parametrize(("backoff_limit", "expected"), [(0, 1), (6, 0)])
def test_job_that_a_disruption_would_fail_blocks_the_gate(run_given, expectations, backoff_limit, expected):
    cluster = [*job(backoff_limit), m.pdb("unused", maxUnavailable=1)]
    assert run_given("gate", Input(cluster, [PROBE]), expectations=expectations)[0] == expected


def test_ci_formats_fail_at_the_manifest_of_a_blocker(run_given):
    failing = BLOCKERS["pod-security"][0]
    failures = ElementTree.fromstring(run_given("gate", failing, "-o", "junit")[1]).findall(".//failure")
    assert [failure.get("type") for failure in failures] == ["schedulable", "pod-security"]

    [sarif] = json.loads(run_given("gate", failing, "-o", "sarif")[1])["runs"]
    [result] = sarif["results"]
    assert sarif["tool"]["driver"]["rules"][result["ruleIndex"]]["id"] == result["ruleId"] == "pod-security"
    assert result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"] == "m.json"

    errors = [
        line for line in run_given("gate", failing, "-o", "github")[1].splitlines() if line.startswith("::error")
    ]
    assert [line.split(",")[0] for line in errors] == ["::error file=m.json"]


def test_python_api_accepts_a_blocker_per_cluster(run_given):
    run_given("simulate", BLOCKERS["pod-security"][0])
    cluster = kschedctl.Cluster.load("c.json")
    request = kschedctl.SimulationQuestion(manifests=["m.json"])
    accepting = cluster.with_allowed_caveats("pod-security")
    assert [kschedctl.simulate(given, request).verdict for given in (accepting, cluster)] == ["yes", "no"]


def test_drain_takes_the_shared_options(run_given):
    run_given("simulate", Input(web(), [m.deployment("api", 1, m.pod_spec(7500))]))
    cluster = kschedctl.Cluster.load("c.json").with_allowed_caveats("kind-absent")
    requests = [kschedctl.DrainQuestion(nodes=["a1"], manifests=paths) for paths in ([], ["m.json"])]
    assert [kschedctl.drain(cluster, request).verdict for request in requests] == ["yes", "no"]


@pytest.mark.parametrize(
    ("kubelets", "simulated", "weight"),
    [
        (["v1.34.2-eks-1", "v1.35.1+k3s1"], "1.35", {"note"}),
        (["v1.37.0"], "1.37", set()),
        (["v1.30.4"], "1.34", {"unknown"}),
    ],
)
def test_newest_kubelet_stands_in_for_a_missing_version(run_on, kubelets, simulated, weight):
    nodes = [m.node(f"a{index}") for index in range(1, len(kubelets) + 1)]
    for node, version in zip(nodes, kubelets, strict=True):
        node["status"]["nodeInfo"] = {"kubeletVersion": version}
    report = json.loads(run_on("simulate", nodes, [PROBE], "-o", "json")[1])
    assert report["scheduler"]["version"].startswith(simulated)
    assert (weights(report, "version-assumed"), weights(report, "unknown-version")) == (weight, set())


@pytest.mark.parametrize(
    ("writer", "manifest", "expected"),
    [
        ("0.1.0", PROBE, {"unknown"}),
        ("0.1.0", m.deployment("web", 1, SPEC), {"unknown"}),
        ("0.1.0", m.priority_class("high", 1), set()),
        ("0.2.0", PROBE, set()),
    ],
    ids=["quota may reject a new pod", "HPA may set the replicas", "nothing depends on it", "stored both"],
)
def test_snapshot_does_not_prove_absent_what_its_release_did_not_store(run_given, writer, manifest, expected):
    run_given("simulate", Input(web(), [manifest]))
    snapshot = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "ClusterSnapshot",
        "takenBy": f"kschedctl {writer}",
        "items": [*BASE, *web()],
    }
    Path("old.json").write_text(json.dumps(snapshot))
    report = kschedctl.simulate(kschedctl.Cluster.load("old.json"), kschedctl.SimulationQuestion(manifests=["m.json"]))
    assert {finding.weight for finding in report.findings if finding.code == "kind-not-stored"} == expected


@pytest.mark.parametrize(("status", "expected"), [({}, {"note"}), ({"disruptionsAllowed": 0}, set())])
def test_preemption_reports_a_pdb_without_a_status(report_of, status, expected):
    cluster = [*web(), m.pdb("web", maxUnavailable=1) | {"status": status}, m.priority_class("urgent", 1000)]
    urgent = m.pod("urgent", m.pod_spec(3900, priorityClassName="urgent", nodeSelector={m.HOSTNAME: "a1"}))

    assert weights(report_of("simulate", Input(cluster, [urgent]))[1], "pdb-status-missing") == expected
    assert weights(report_of("simulate", Input(cluster, [PROBE]))[1], "pdb-status-missing") == set()
