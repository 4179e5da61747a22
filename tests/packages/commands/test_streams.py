"""Standard streams that are closed, full, or a broken pipe, set up by a real shell."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from kschedctl.conformance.golden_files import BUNDLED_GOLDEN_DIR

ROOT = Path(__file__).parents[3]
GOLDEN = str(BUNDLED_GOLDEN_DIR / "1.34" / "misc.jsonl.gz")
QUICKSTART = ("-c", "fixtures/quickstart/cluster.yaml")
COMMANDS = {
    "explain": ("explain", "fixtures/quickstart/pod.yaml", *QUICKSTART),
    "preempt": ("preempt", "fixtures/quickstart/trainer.yaml", *QUICKSTART),
    "simulate": ("simulate", "fixtures/quickstart/trainer.yaml", *QUICKSTART),
    "drain": ("drain", "worker-1", *QUICKSTART),
    "capacity": ("capacity", "fixtures/quickstart/pod.yaml", *QUICKSTART),
    "gate": ("gate", "-f", "fixtures/quickstart/pod.yaml", *QUICKSTART),
    "conformance": ("conformance", GOLDEN),
    "emit": ("conformance", "--emit", GOLDEN),
    "config view": ("config", "view"),
    "config validate": ("config", "validate"),
    "config translate": ("config", "translate", "fixtures/old-configurations/policy.yaml"),
    "snapshot info": ("snapshot", "info", QUICKSTART[1]),
    "snapshot diff": ("snapshot", "diff", QUICKSTART[1], "tests/fixtures/explain-tie/cluster.yaml"),
    "snapshot convert": ("snapshot", "convert", QUICKSTART[1]),
    "list": ("snapshot", "convert", QUICKSTART[1], "--to", "list"),
    "rbac": ("snapshot", "rbac"),
    "completion": ("completion", "zsh"),
    "help": ("--help",),
    "help of a verb": ("drain", "--help"),
    "version": ("--version",),
}
PROGRAM = (sys.executable, "-m", "kschedctl")
pytestmark = pytest.mark.skipif(os.name == "nt", reason="needs a POSIX shell")


def shell(line, *arguments):
    """Run `line` in a shell, with "$@" set to the CLI and its arguments."""
    command = ["sh", "-c", line, "sh", *PROGRAM, *arguments]
    environment = {**os.environ, "COLUMNS": "80"}
    return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)


@pytest.fixture(params=COMMANDS)
def arguments(request):
    return COMMANDS[request.param]


@pytest.fixture
def plain(arguments):
    return shell('"$@"', *arguments)


@pytest.mark.slow("explain", "gate", "snapshot convert")
def test_broken_pipe_or_closed_stream_keeps_exit_code(arguments, plain):
    assert plain.returncode in (0, 1)
    left = shell('{ "$@"; echo $? >&2; } | true', *arguments)
    assert left.stderr.splitlines() == [str(plain.returncode)]
    closed = shell('"$@" <&- 2>&-', *arguments)
    assert (closed.returncode, closed.stdout) == (plain.returncode, plain.stdout)


@pytest.mark.slow("gate", "snapshot")
@pytest.mark.parametrize(
    ("where", "reason"), [(">&-", "Bad file descriptor"), (">/dev/full", "No space left on device")]
)
def test_unwritable_stdout_exits_2(arguments, where, reason):
    if "full" in where and not Path("/dev/full").exists():
        pytest.skip("needs a device that is always full")
    result = shell(f'"$@" {where}', *arguments)
    assert result.returncode == 2
    assert result.stderr == f"error: cannot write the report: {reason}\n"


@pytest.mark.parametrize(
    "line", ['"$@" 2>&-; echo $?', '"$@" 2>/dev/full; echo $?', '{ "$@" 2>&1; echo $? >&2; } | true']
)
def test_usage_error_exits_2_when_stderr_is_unwritable(line):
    result = shell(line, "nope")
    assert result.stdout + result.stderr == "2\n"


def test_sigint_prints_one_line_and_exits_130():
    command = [*PROGRAM, "conformance", "--emit"]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout.readline()
        process.send_signal(signal.SIGINT)
        _, err = process.communicate()
    assert (process.returncode, err) == (130, b"interrupted\n")


def test_sigint_leaves_no_output_file(tmp_path):
    """The cluster comes from a pipe that never closes, so the interrupt arrives while reading."""
    command = [*PROGRAM, "snapshot", "convert", "-", "-o", str(tmp_path / "out.json.gz")]
    with subprocess.Popen(
        command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        for _ in range(20):  # a pipe holds 64 KiB, so reading has begun once this is written
            process.stdin.write(b"# " + b"x" * 16000 + b"\n")
            process.stdin.flush()
        process.send_signal(signal.SIGINT)
        _, err = process.communicate()
    assert (process.returncode, err) == (130, b"interrupted\n")
    assert list(tmp_path.iterdir()) == []
