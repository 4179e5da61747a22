"""Corrupt snapshots, leaked or leftover files, and absurd terminal sizes produce a result or an error, no crash."""

import json
import os
import signal
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.builders import node, pod

ROOT = Path(__file__).parents[3]
SHOP = json.loads((ROOT / "tests/fixtures/snapshots/shop.json").read_text())
INFO = ("snapshot", "info", "s.json")
ASK = ("explain", "pod.json", "-c", "s.json")


@pytest.fixture(autouse=True)
def inputs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("pod.json").write_text(json.dumps(pod("new")))
    Path("cluster.json").write_text(json.dumps(node("n1")))


@pytest.mark.parametrize("verb", [INFO, ASK], ids=["info", "explain"])
@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        pytest.param("takenAt", "yesterday", "takenAt: expected a timestamp with a time zone", id="no time"),
        pytest.param("takenAt", "2026-03-01", "takenAt: expected a timestamp with a time zone", id="a day"),
        pytest.param("takenAt", "2026-03-01T10:00:00", "takenAt: expected a timestamp with a time zone", id="no zone"),
        pytest.param("takenAt", 5, "takenAt: expected a string", id="a number"),
        pytest.param(
            "takenAt", "\u202e", "takenAt: expected a timestamp with a time zone", id="a misleading character"
        ),
    ],
)
def test_invalid_snapshot_timestamp_is_rejected(run, verb, field, value, message):
    Path("s.json").write_text(json.dumps(SHOP | {field: value}))
    result = run(*verb)
    assert (result.code, result.out) == (2, "")
    assert message in result.err


@pytest.mark.parametrize("verb", [INFO, ASK], ids=["info", "explain"])
@pytest.mark.parametrize("old", [b"Ready", b"prod", b"worker-1", b"takenAt", b"2026", b'"template": 0', b'"name"'])
@pytest.mark.parametrize("new", [b"\xff", b"\xed\xa0\x80", b"1e999", b"\x00", b'"', b"\\ud800"])
@pytest.mark.rotates("verb")
def test_corrupt_snapshot_bytes_cause_no_internal_error(run, verb, old, new):
    text = json.dumps(SHOP).encode()
    Path("s.json").write_bytes(text.replace(old, new, 1))
    result = run(*verb)
    assert result.code in (0, 1, 2)
    assert "internal error" not in result.err


@pytest.mark.parametrize("form", ["json", "yaml", "nested"])
def test_a_snapshot_in_a_list_is_read(run, form):
    plain = {"apiVersion": "v1", "kind": "List", "items": [SHOP]}
    if form == "nested":
        plain = {"apiVersion": "v1", "kind": "List", "items": [plain]}
    text = json.dumps(plain)
    Path("l.json").write_text(f"# YAML\n{text}" if form == "yaml" else text)
    Path("s.json").write_text(json.dumps(SHOP))
    assert run("snapshot", "diff", "l.json", "s.json").code == 0
    assert run("explain", "-A", "-c", "l.json").code == run("explain", "-A", "-c", "s.json").code


def test_redaction_name_map_is_written_with_mode_0600(run):
    result = run(
        "snapshot", "convert", "cluster.json", "--redact", "names", "--names-to", "names.json", "-o", "s.json"
    )
    assert result.code == 0
    assert stat.S_IMODE(Path("names.json").stat().st_mode) == 0o600


def test_overwritten_snapshot_keeps_mode_0600(run):
    Path("s.json").write_text("")
    Path("s.json").chmod(0o600)
    assert run("snapshot", "convert", "cluster.json", "-o", "s.json").code == 0
    assert stat.S_IMODE(Path("s.json").stat().st_mode) == 0o600


@pytest.mark.parametrize("other", ["s.json", "./s.json", "link.json"])
def test_name_map_and_snapshot_must_be_different_files(run, other):
    Path("link.json").symlink_to("s.json")
    result = run("snapshot", "convert", "cluster.json", "--redact", "names", "--names-to", other, "-o", "s.json")
    assert result.code == 2
    assert "--names-to and -o must not name the same file" in result.err
    assert not Path("s.json").exists()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_sigterm_or_sighup_leaves_no_partial_file(tmp_path, number):
    code = f"""
import os, signal
signal.signal({int(number)}, signal.SIG_DFL)  # whoever runs the tests may ignore it
from kschedctl.sources.files import atomic_write
write = atomic_write.write_lines
def ended(stream, items):
    os.kill(os.getpid(), {int(number)})
    write(stream, items)
import kschedctl.sources.snapshots.writer as writer
writer.write_lines = ended
from commands.main import run
run()
"""
    result = subprocess.run(
        [sys.executable, "-c", code, "snapshot", "convert", "cluster.json", "-o", "s.json"],
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        check=False,
    )
    assert result.returncode == 128 + number
    assert sorted(os.listdir(tmp_path)) == ["cluster.json", "pod.json"]


@pytest.mark.parametrize("columns", ["999999999", "0", "-5", "x", "1"])
def test_absurd_columns_variable_gives_bounded_line_width(run, monkeypatch, columns):
    monkeypatch.setenv("COLUMNS", columns)
    result = run("explain", "pod.json", "-c", "cluster.json")
    assert result.code == 0
    assert max(map(len, result.out.splitlines())) <= 1_000


@pytest.mark.parametrize("output", ["json", "yaml", "table", "markdown"])
def test_non_utf8_file_name_is_accepted(run, output):
    name = os.fsdecode(b"c-\xff.json")
    os.rename("cluster.json", name)
    result = run("explain", "pod.json", "-c", name, "-o", output)
    assert result.code == 0, result.err
    assert "internal error" not in result.err
    assert run("snapshot", "convert", name, "-o", "s.json").code == 0


def test_huge_allocatable_number_is_accepted(run):
    Path("cluster.json").write_text(json.dumps(node("n1") | {"status": {"allocatable": {"cpu": 10**400}}}))
    assert run("explain", "pod.json", "-c", "cluster.json").code in (0, 1)


SCENARIO = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "Scenario",
    "metadata": {"name": "a"},
    "cluster": "cluster.json",
    "manifests": ["pod.json"],
    "expectations": {"maxPending": 0},
}


@pytest.mark.parametrize("output", ["table", "markdown", "json", "yaml", "junit", "sarif", "github", "html"])
def test_non_utf8_scenario_and_manifest_file_names_are_accepted(run, output):
    name = os.fsdecode(b"s-\xff.json")
    manifest = os.fsdecode(b"m-\xff.json")
    Path(manifest).write_text(json.dumps(pod("big", cpu="99")))
    Path(name).write_text(json.dumps(SCENARIO))
    result = run("gate", name, "-o", output)
    assert result.code == 0, result.err
    result = run("simulate", "-f", manifest, "-c", "cluster.json", "-o", "json")
    assert result.code == 1, result.err


@pytest.mark.parametrize(
    ("field", "value"),
    [
        pytest.param("metadata", "x", id="metadata that is a text"),
        pytest.param("metadata", [], id="metadata that is a list"),
        pytest.param("metadata", {"name": 5}, id="a name that is a number"),
        pytest.param("cluster", "a\0b", id="a path that none can be"),
        pytest.param("cluster", "a" * 5_000, id="a path that is too long"),
        pytest.param("cluster", "", id="no path"),
        pytest.param("manifests", ["a\0b"], id="manifests that none can be"),
        pytest.param("manifests", "x", id="manifests that are a text"),
        pytest.param("changes", [{"patch": "a\0b"}], id="a patch that none can be"),
        pytest.param("changes", [{"add-node": "a\0b"}], id="a node that none can be"),
        pytest.param("changes", [{"add-node": "a" * 5_000}], id="a node that is too long"),
        pytest.param("expectations", {"maxPending": 10**30}, id="a number of more than 64 bits"),
        pytest.param("expectations", None, id="null"),
    ],
)
@pytest.mark.parametrize("output", ["table", "sarif"])
def test_malformed_scenario_field_causes_no_internal_error(run, field, value, output):
    Path("scenario.json").write_text(json.dumps(SCENARIO | {field: value}))
    result = run("gate", "scenario.json", "-o", output)
    assert result.code in (0, 2)
    assert result.err or result.out
    assert "internal error" not in result.err


def test_filter_with_disabled_prefilter_causes_no_internal_error(run):
    """Without its PreFilter, the filter fails on every node and provides no details."""
    plugins = {"preFilter": {"disabled": [{"name": "VolumeBinding"}]}}
    head = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    Path("config.json").write_text(json.dumps(head | {"profiles": [{"plugins": plugins}]}))
    Path("pod.json").write_text(json.dumps(pod("new", cpu="4", priority=10)))
    running = pod("running", "n1", cpu="4", priority=0)
    Path("cluster.json").write_text("\n".join(map(json.dumps, [node("n1"), running])))
    for verb in ("explain", "preempt"):
        result = run(verb, "pod.json", "-c", "cluster.json", "--scheduler-config", "config.json")
        assert result.code in (1, 2)
        assert "internal error" not in result.err


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(("--fail-domain", "\udcff=1"), id="key"),
        pytest.param(("--taint", "n1 a=\udcff:NoSchedule"), id="value of a taint"),
        pytest.param(("--label", "n1 a=\udcff"), id="value of a label"),
        pytest.param(("--cordon", "\udcff"), id="node"),
        pytest.param(("--scale", "deployment/\udcff=2"), id="workload"),
    ],
)
def test_non_utf8_argument_is_rejected(run, change):
    result = run("explain", "pod.json", "-c", "cluster.json", *change)
    assert (result.code, result.out) == (2, "")
    assert "internal error" not in result.err
