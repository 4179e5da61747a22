"""Fixtures that run the CLI in process, as a user would invoke it."""

import io
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from commands import main

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Done:
    """The exit code and output of a run."""

    code: int
    out: str
    err: str


@pytest.fixture
def in_the_root(monkeypatch):
    """Run from the repository root, because reports print fixture paths as given."""
    monkeypatch.chdir(ROOT)


@pytest.fixture
def run(capsys, monkeypatch):
    """Return a function that runs the CLI with arguments and optional bytes on stdin."""
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.delenv("KSCHEDCTL_CLUSTER", raising=False)

    def run_with(*arguments: str, stdin: bytes = b"") -> Done:
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(stdin)))
        with pytest.raises(SystemExit) as exit_:
            main.run(arguments)
        read = capsys.readouterr()
        return Done(int(exit_.value.code or 0), read.out, read.err)

    return run_with
