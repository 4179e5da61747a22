"""Concurrent first decodes crash the interpreter unless the decoders are created beforehand."""

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

import kschedctl.live

ROOT = Path(__file__).parents[3]
INTERPRETERS = 200


@pytest.mark.slow
def test_concurrent_first_decodes_do_not_crash_the_interpreter():
    """One interpreter in ten used to crash with SIGSEGV."""
    command = [sys.executable, "-m", "tests.support.live.first_decodes", str(INTERPRETERS)]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
    assert Counter(result.stdout.split()) == {"0": INTERPRETERS}, result.stderr


def test_live_package_uses_only_prebuilt_decoders():
    sources = [path.read_text() for path in Path(kschedctl.live.__file__).parent.glob("*.py")]
    assert not any("type=" in source.partition('"""')[2].partition('"""')[2] for source in sources)
