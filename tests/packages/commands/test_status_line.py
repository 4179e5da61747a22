"""The line that a terminal shows while a command prints nothing."""

import os
import subprocess
import sys
from contextlib import suppress

import pytest

pty = pytest.importorskip("pty")

PROGRAM = """
import os, time
from kschedctl.commands import status_line as module
module._SILENT_SECONDS, module._TICK_SECONDS = 0, 0.001
with module.status_line():
    for text in ("first", "second"):
        end = time.process_time() + 0.1
        while time.process_time() < end:
            sum(range(10_000))
        print(text)
"""


def terminal_output(term):
    reader, writer = pty.openpty()
    environment = os.environ | {"TERM": term}
    output = b""
    with subprocess.Popen([sys.executable, "-c", PROGRAM], stdout=writer, stderr=writer, env=environment) as run:
        os.close(writer)
        with suppress(OSError):  # Linux reports the end of a terminal's output as an error
            while chunk := os.read(reader, 4096):
                output += chunk
    os.close(reader)
    assert run.returncode == 0, output
    return output.decode()


def test_it_is_erased_before_each_output():
    *lines, rest = terminal_output("xterm").split("\r\n")
    assert all("Working (" in line for line in lines)
    assert [line.rpartition("\r\x1b[K")[2] for line in (*lines, rest)] == ["first", "second", ""]


def test_a_terminal_that_cannot_erase_gets_none():
    assert terminal_output("dumb").split() == ["first", "second"]
