"""Accessibility checks with axe-core."""

import fcntl
import subprocess
from functools import cache
from pathlib import Path

_RUN = """axe.run().then((found) => found.violations.flatMap((rule) => rule.nodes.map(
  (node) => `${rule.impact}: ${rule.id}: ${node.html.slice(0, 200)}`)))"""


@cache
def _axe():
    """Return the source of axe-core, installing the version in package.json on first use."""
    folder = Path(__file__).parent
    flags = ("--prefer-offline", "--ignore-scripts", "--no-package-lock", "--no-audit", "--no-fund")
    with open(__file__) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # another worker may be installing it
        subprocess.run(["npm", "install", *flags, "--no-update-notifier"], cwd=folder, check=True)
        return (folder / "node_modules/axe-core/axe.min.js").read_text(encoding="utf-8")


def accessibility_violations(browser):
    """Return the accessibility violations of the open page."""
    browser.run(f"{_axe()}\n;0")
    return browser.run(_RUN)
