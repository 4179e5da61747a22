"""Manifests on stdin get no pass unless they are read, and any other input there is left alone."""

import gzip
import json
import os
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from commands import unread_stdin
from kschedctl.errors import UsageError
from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_list

pytestmark = [
    pytest.mark.usefixtures("in_tmp_path"),
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows what a pipe holds"),
]

WEB = m.deployment("web", 1, m.pod_spec(100))
RELEASE = yaml.safe_dump(WEB).encode()
CLUSTER_GATE = "gate --max-utilization cpu=80%"


def exit_code(command, stdin):
    cluster = write_list("cluster.json", [m.node("a1"), m.pod("dns", m.pod_spec(100, nodeName="a1"))])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "stdin", stdin)
        try:
            return cli.run(*command.split(), "-c", cluster, exit_codes=cli.ANY_VERDICT).exit_code
        except UsageError:
            return 2


@contextmanager
def stream_with(content, kind="pipe"):
    if kind == "file":
        Path("stdin.yaml").write_bytes(content)
        reader = os.open("stdin.yaml", os.O_RDONLY)
    else:
        reader, writer = os.pipe() if kind == "pipe" else (end.detach() for end in socket.socketpair())
        os.write(writer, content)
        os.close(writer)
    with open(reader) as stream:
        yield stream


@pytest.mark.parametrize("kind", ["pipe", "file", "socket"])
@pytest.mark.parametrize(("content", "code"), [(RELEASE, 2), (b"", 0), (b"echo next\n", 0)], ids=["web", "none", "sh"])
def test_stdin_is_judged_without_being_consumed(kind, content, code):
    with stream_with(content, kind) as stdin:
        assert exit_code(CLUSTER_GATE, stdin) == code
        assert stdin.buffer.read() == content


@pytest.mark.parametrize(
    ("content", "is_manifest"),
    [
        pytest.param(b"---\n# Source: web.yaml\n\n" + RELEASE, True, id="helm"),
        pytest.param(b"Pulled: example.com/web:1\n---\n" + RELEASE, True, id="pulled chart"),
        pytest.param(json.dumps([WEB], indent=2).encode(), True, id="json"),
        pytest.param(RELEASE.decode().encode("utf-16"), True, id="utf-16"),
        pytest.param(gzip.compress(RELEASE), True, id="gzip"),
        pytest.param(b"kubectl apply -f - <<END\n" + RELEASE + b"END\n", False, id="script with a manifest"),
        pytest.param(b'{"event": "push"}', False, id="other json"),
    ],
)
def test_manifests_are_recognized_by_their_start(content, is_manifest):
    assert unread_stdin.starts_manifests(content) == is_manifest


@pytest.mark.parametrize("command", [CLUSTER_GATE, "simulate", "explain"])
@pytest.mark.parametrize(("option", "code"), [("", 2), ("-f -", 0), ("-f stdin.yaml", 0)])
def test_command_passes_only_if_it_reads_the_manifests(command, option, code):
    with stream_with(RELEASE, "file") as stdin:
        assert exit_code(f"{command} {option}", stdin) == code


def test_idle_pipe_of_a_runner_causes_no_wait(monkeypatch):
    monkeypatch.setattr(unread_stdin, "sleep", lambda _: pytest.fail("it waited"))
    reader, writer = os.pipe()
    with open(reader) as stdin, open(writer, "w"):
        assert exit_code(CLUSTER_GATE, stdin) == 0


@pytest.mark.parametrize(("program", "delay", "code"), [("sh", 2, 2), ("sh", 20, 0), ("helm", 20, 2)])
def test_slow_program_of_a_pipeline_is_awaited(monkeypatch, program, delay, code):
    Path(program).symlink_to("/bin/sh")
    Path("web.yaml").write_bytes(RELEASE)
    script = "echo started; read go && cat web.yaml"
    with subprocess.Popen(
        [f"./{program}", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as producer:
        producer.stdout.readline()
        pauses = []

        def on_sleep(seconds):
            pauses.append(seconds)
            if sum(pauses) >= delay:
                print("go", file=producer.stdin, flush=True)
                producer.wait()

        monkeypatch.setattr(unread_stdin, "sleep", on_sleep)
        assert exit_code(CLUSTER_GATE, producer.stdout) == code


@pytest.mark.parametrize(("content", "option", "code"), [(b"?", "", 2), (b"", "", 0), (b"?", "web.yaml", 0)])
def test_pipe_that_cannot_be_inspected_stops_only_a_gate_without_files(monkeypatch, content, option, code):
    monkeypatch.setattr(unread_stdin, "_copy_of_pipe", lambda _: None)
    Path("web.yaml").write_bytes(RELEASE)
    with stream_with(content) as stdin:
        assert exit_code(f"{CLUSTER_GATE} {option}", stdin) == code
