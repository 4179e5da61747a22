"""Run kschedctl in its own process."""

import os
import subprocess
import sys


def run(*arguments: str) -> tuple[int, str]:
    """Return the exit code and the output. If there is no output, return the error text instead."""
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    command = [sys.executable, "-m", "kschedctl", *arguments]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    return result.returncode, result.stdout or result.stderr
