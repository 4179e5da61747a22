"""Concurrent first decodes crash the interpreter unless the decoders are created beforehand."""

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import kschedctl.live

ROOT = Path(__file__).parents[2]
INTERPRETERS = 200


def test_first_decodes_of_four_kinds_in_four_threads():
    """One interpreter in ten used to crash with SIGSEGV."""
    command = [sys.executable, str(Path(__file__).with_name("first_decodes.py")), str(INTERPRETERS)]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
    assert Counter(done.stdout.split()) == {"0": INTERPRETERS}, done.stderr


def test_nothing_is_decoded_by_its_type():
    sources = [path.read_text() for path in Path(kschedctl.live.__file__).parent.glob("*.py")]
    assert not any("type=" in source.partition('"""')[2].partition('"""')[2] for source in sources)
