"""A command replaces all its files or none, and a lack of space or memory is an ordinary error."""

import errno
import io
import os
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from commands.errors import run_guarded
from kschedctl.errors import InputError
from kschedctl.operations.sweep.results_file import SweepResultsFile
from kschedctl.sources.files.content import Input
from tests.support import cli
from tests.support.builders import node, pod
from tests.support.input_files import write_list

QUOTA = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": {"pods": "9"}}}
COMMANDS = [
    "snapshot convert {} --to directory -o out",
    "snapshot convert {} --redact names --names-to out/names.json -o out/shared.json.gz",
    "gate -c {} -f pod.json --output-file json=out/a.json --output-file junit=out/b.xml",
    "preempt pod.json -c {} --graph out/graph.dot --metrics-file out/metrics.txt",
]


class Trial(msgspec.Struct):
    error: None = None


def contents():
    return {path.name: path.read_bytes() for path in Path("out").iterdir()}


@pytest.fixture(autouse=True)
def inputs(in_tmp_path):
    write_list("old.json", [node("a"), pod("p", "a"), QUOTA])
    write_list("new.json", [node("b"), node("c"), pod("q", "b")])
    write_list("pod.json", [pod("web")])
    Path("out").mkdir()


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("call", ["fsync", "replace"])
@pytest.mark.parametrize("has_files", [True, False])
def test_failure_at_the_second_file_keeps_the_first(monkeypatch, command, call, has_files):
    if has_files:
        cli.run(*command.format("old.json").split())
        if "--names-to" in command:  # the names of another redaction would be refused before anything is written
            Path("out/names.json").write_text("{}")
    before = contents()
    real_call = getattr(os, call)
    calls = []

    def fail_second(*arguments):
        calls.append(arguments)
        if len(calls) == 2:
            raise OSError(errno.ENOSPC, "No space left on device")
        return real_call(*arguments)

    monkeypatch.setattr(os, call, fail_second)
    with pytest.raises(cli.NoAnswerError, match=r"out.*cannot be written: No space"):
        cli.run(*command.format("new.json").split())
    assert contents() == before


def test_directory_loses_only_its_own_lists_of_absent_kinds():
    cli.run(*COMMANDS[0].format("old.json").split())
    write_list("out/limitranges.json", [])
    Path("out/backup.json").write_bytes(Path("out/resourcequotas.json").read_bytes())
    cli.run(*COMMANDS[0].format("new.json").split())
    assert sorted(contents()) == ["backup.json", "limitranges.json", "nodes.json", "pods.json"]


@pytest.mark.parametrize("command", ["convert old.json", "take --kubeconfig absent"])
@pytest.mark.parametrize("name", ["json", "yaml"])
def test_format_is_not_taken_for_a_file_name(command, name):
    with pytest.raises(cli.NoAnswerError, match=f"-o ./{name}"):
        cli.run("snapshot", *command.split(), "-o", name)
    assert not Path(name).exists()


@pytest.mark.parametrize("error", [OSError(errno.ENOSPC, "No space"), OSError(errno.EDQUOT, "Quota"), MemoryError()])
def test_exhausted_resource_is_not_called_a_bug(capsys, error):
    def command():
        raise error

    assert run_guarded(command, []) == 2
    assert "bug" not in capsys.readouterr().err


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
def test_full_disk_under_sweep_results_names_the_file():
    with SweepResultsFile("done.jsonl") as results, Path("/dev/full").open("wb") as full:
        os.dup2(full.fileno(), results._file.fileno())
        with pytest.raises(InputError, match=r"done\.jsonl"):
            results.save(SimpleNamespace(key="key", trial=Trial()))


def test_sweep_resumes_after_a_partly_written_header():
    Path("done.jsonl").write_text('{"apiVer')
    with SweepResultsFile("done.jsonl", resume=True) as results:
        assert results.saved_results == {}


def test_pipe_is_read_in_small_pieces():
    sizes = []

    class Pipe(io.BytesIO):
        def read(self, size=-1):
            sizes.append(size)
            return super().read(size)

    assert Input("stdin", Pipe(b"x" * 3_000_000)).raw() == b"x" * 3_000_000
    assert 0 < min(sizes) <= max(sizes) <= 2**20


@pytest.mark.parametrize(
    ("api_version", "kind", "spec"),
    [
        ("autoscaling/v2", "HorizontalPodAutoscaler", {"scaleTargetRef": "hunter2", "maxReplicas": 2}),
        ("autoscaling/v2", "HorizontalPodAutoscaler", {"maxReplicas": "hunter2"}),
        ("karpenter.sh/v1", "NodePool", {"limits": {"cpu": "hunter2"}}),
    ],
)
def test_snapshot_does_not_quote_a_malformed_value(api_version, kind, spec):
    write_list(
        "bad.json", [node("a"), {"apiVersion": api_version, "kind": kind, "metadata": {"name": "x"}, "spec": spec}]
    )
    snapshot = cli.run("snapshot", "convert", "bad.json").stdout
    assert "object-malformed" in snapshot
    assert "hunter2" not in snapshot
