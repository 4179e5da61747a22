"""Windows behavior, imitated: legacy code pages and missing POSIX calls."""

import io
import os
import sys

import pytest
import yaml

from commands.streams import configure_streams
from kschedctl.sources.files.atomic_write import open_atomic
from tests.support.builders import node, pod


@pytest.mark.parametrize("output", ["json", "yaml", "html", "markdown"])
def test_file_formats_ignore_the_code_page(run, monkeypatch, tmp_path, output):
    cluster = tmp_path / "zürich.yaml"
    cluster.write_text(yaml.safe_dump_all([node("n1"), pod("web")]))
    arguments = ("explain", "web", "-c", str(cluster), "-o", output)
    expected = run(*arguments).out
    stdout = io.TextIOWrapper(io.BytesIO(), encoding="cp1252", newline="\r\n")
    with monkeypatch.context() as patch:
        patch.setattr(sys, "stdout", stdout)
        run(*arguments)
    assert "zürich" in expected
    assert stdout.buffer.getvalue() == expected.encode()


def test_redirected_tables_are_utf8(monkeypatch, tmp_path):
    with open(tmp_path / "out", "w", encoding="cp1252") as file, monkeypatch.context() as patch:
        patch.delenv("PYTHONIOENCODING", raising=False)
        patch.setattr(sys, "platform", "win32")
        patch.setattr(sys, "stdout", file)
        patch.setattr(sys, "stderr", io.StringIO())
        configure_streams()
        print("✓", end="", flush=True)
    assert (tmp_path / "out").read_bytes() == "✓".encode()


def test_file_is_replaced_without_fchmod(monkeypatch, tmp_path):
    monkeypatch.delattr(os, "fchmod", raising=False)
    monkeypatch.setattr(os, "supports_fd", set())
    path = tmp_path / "report"
    path.touch()
    mode = path.stat().st_mode
    with open_atomic(str(path)) as file:
        file.write(b"new")
    assert (path.read_bytes(), path.stat().st_mode) == (b"new", mode)
