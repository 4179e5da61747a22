"""Every metric keeps its value, because alert rules compare it with a threshold."""

from pathlib import Path

import pytest

from tests.support import cli

RELEASES = Path(__file__).parent / "releases"
NEW_NAMES = {"0.7.0": {"pool_headroom_ratio": "pool_headroom_of_total_ratio"}}
"""0.8.0 gave that name to another value."""


def values(text):
    samples = (line.rpartition(" ") for line in text.splitlines() if not line.startswith("#"))
    return {series: float(value) for series, _, value in samples}


def test_metrics_keep_their_released_values():
    snapshot = str(RELEASES / "fb8a2031/stuck.json")
    current = values(cli.run("check", "-c", snapshot, "--no-fixes", "-o", "prometheus").stdout)
    for release in ("0.7.0", "0.8.0"):
        text = (RELEASES / f"metrics/{release}.txt").read_text()
        for old_name, new_name in NEW_NAMES.get(release, {}).items():
            text = text.replace(old_name, new_name)
        released = values(text)
        assert released
        assert {series: current.get(series) for series in released} == pytest.approx(released), release
