"""The recorder's build inputs, verdicts and errors. Bundled cases stand in for kube-scheduler, so no Go is needed."""

import copy
import gzip
import itertools
import json
import sys

import pytest

from kschedctl.conformance.golden_files import BUNDLED_GOLDEN_DIR, golden_files
from kschedctl.control_plane.scheduler.framework.versions import SUPPORTED
from tools.recorder import RecorderError
from tools.recorder.__main__ import main
from tools.recorder.build import module_file
from tools.recorder.campaign import Campaign, generate_scenarios
from tools.recorder.recording import SetAside, running_driver, same_decisions
from tools.recorder.releases import parse_release
from tools.recorder.sources import Patch, apply_patches, go_files, patches_for


@pytest.fixture(scope="module")
def case():
    with gzip.open(BUNDLED_GOLDEN_DIR / "node.jsonl.gz") as lines:
        return json.loads(next(lines))


def record(case, replies, scenario_count=1):
    """Record one case from a scheduler that gives the named replies, and then repeats the last."""
    different = copy.deepcopy(case["expected"])
    different["results"][0]["outcome"] = "NoProfile"
    outputs = {
        "same": case["expected"],
        "different": different,
        "rejected": {"error": "unrecognized feature gate"},
        "failed": {"error": "RECORDER: timed out waiting for informers"},
    }
    names = itertools.chain(replies, itertools.repeat(replies[-1]))
    campaign = Campaign(count=1)
    campaign.record(lambda scenario: outputs[next(names)], [("node", case["scenario"])] * scenario_count, runs=3)
    return campaign


@pytest.mark.parametrize(
    ("replies", "exit_code", "set_aside"),
    [
        pytest.param(["same"], 0, [], id="agreement"),
        pytest.param(["different"], 1, [], id="stable difference"),
        pytest.param(["same", "same", "different", "same"], 0, [SetAside.VARIES], id="agreement by chance"),
        pytest.param(["different"] * 20 + ["same"], 0, [SetAside.VARIES], id="rare variation"),
        pytest.param(["rejected", "same"], 0, [SetAside.REJECTED], id="rejected scenario"),
        pytest.param(["rejected"], 2, [SetAside.REJECTED] * 2, id="nothing compared"),
        pytest.param(["failed", "same"], 2, [SetAside.FAILED], id="driver failure"),
        pytest.param(["different", "failed", "same"], 2, [SetAside.FAILED], id="driver failure in a repeat"),
    ],
)
def test_exit_code_and_scenarios_set_aside(case, replies, exit_code, set_aside):
    campaign = record(case, replies, scenario_count=2)
    assert campaign.verdict()[0] == exit_code
    assert [recording.outcome for recording in campaign.set_aside] == set_aside


def test_unsupported_case_does_not_pass(case):
    scenario = case["scenario"] | {"objects": [{"apiVersion": "example.com/v1", "kind": "Widget"}]}
    assert record(case | {"scenario": scenario}, ["same"]).verdict()[0] == 2


def test_summary_names_the_differing_case(case, tmp_path):
    assert case["scenario"]["name"] in record(case, ["different"]).summary(tmp_path)


def test_replay_reads_only_the_kept_cases(case, tmp_path):
    record(case, ["rejected", "same"], scenario_count=5).save(tmp_path)
    assert [(file.category, len(list(file.cases()))) for file in golden_files([str(tmp_path)])] == [("node", 1)]
    assert [entry["outcome"] for entry in json.loads((tmp_path / "set-aside.json").read_text())] == [SetAside.REJECTED]


def test_order_of_reasons_is_not_a_variation():
    def output(*reasons):
        status = {"code": "Unschedulable", "reasons": reasons}
        return {"results": [{"pod": "default/web", "outcome": "Unschedulable", "failed": {"n1": status}}]}

    assert same_decisions(output("cpu", "memory"), output("memory", "cpu"))
    assert not same_decisions(output("cpu", "memory"), output("cpu"))


def test_scenarios_alternate_categories_and_name_the_exact_release():
    generated = list(itertools.islice(generate_scenarios(parse_release("v1.36.8"), ["node", "topology"], 3, 1), 3))
    assert [category for category, _ in generated] == ["node", "topology", "node"]
    assert {scenario["kubernetesVersion"] for _, scenario in generated} == {"1.36.8"}


def test_driver_crash_names_the_scenario(tmp_path):
    binary = tmp_path / "driver"
    binary.write_text(f"#!{sys.executable} -S\ninput()\nraise SystemExit(3)\n")
    binary.chmod(0o755)
    with running_driver(binary) as run_scenario, pytest.raises(RecorderError, match="code 3 on scenario first"):
        run_scenario({"name": "first"})


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("build 1.37", "go not found"),
        ("record 1.37", "go not found"),
        ("record 1.20.1", "unknown Kubernetes version '1.20.1'"),
        ("build latest", "unknown Kubernetes version 'latest'"),
        ("record 1.37 --category nodes", "unknown category 'nodes'"),
        ("record 1.37 --output ..", "is not empty"),
    ],
)
def test_errors_exit_with_2(command, message, in_tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PATH", str(in_tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(in_tmp_path))
    assert main(command.split()) == 2
    assert message in capsys.readouterr().err


@pytest.mark.parametrize("minor", [version.minor for version in SUPPORTED])
def test_every_supported_version_gets_one_side_of_each_upstream_change(minor):
    release = parse_release(minor)
    names = {path.name for path in go_files("driver", release)}
    assert "main.go" in names
    assert ("upstream_since_1_36.go" in names) == (minor >= "1.36")
    assert ("upstream_before_1_36.go" in names) == (minor < "1.36")
    assert ("group_api_since_1_36_before_1_37.go" in names) == (minor == "1.36")
    assert sum("RecorderFlushUnschedulable" in patch.code for patch in patches_for(release)) == 1


def test_patches_insert_and_append(tmp_path):
    (tmp_path / "a.go").write_text("start\nwork\nwork\n")
    patches = [
        Patch("a.go", "enter", above="start"),
        Patch("a.go", "log", below="work", matches=2),
        Patch("a.go", "end"),
    ]
    apply_patches(patches, tmp_path)
    assert (tmp_path / "a.go").read_text().split() == ["enter", "start", "work", "log", "work", "log", "end"]


def test_every_outdated_patch_is_reported(tmp_path):
    (tmp_path / "a.go").write_text("work\nwork\n")
    patches = [Patch("a.go", "log", below="renamed"), Patch("a.go", "log", below="work"), Patch("moved.go", "log")]
    with pytest.raises(RecorderError, match=r"(?s)0 lines contain 'renamed'.*2 lines contain 'work'.*moved\.go: not"):
        apply_patches(patches, tmp_path)


def test_staging_modules_are_replaced_by_their_releases():
    upstream = "go 1.27.0\ngodebug default=go1.27\nreplace (\n\tk8s.io/api => ./staging/src/k8s.io/api\n)\n"
    assert module_file(parse_release("1.38.0-rc.0"), upstream).splitlines()[1:] == [
        "go 1.27.0",
        "godebug default=go1.27",
        "require k8s.io/kubernetes v1.38.0-rc.0",
        "replace k8s.io/api => k8s.io/api v0.38.0-rc.0",
    ]
