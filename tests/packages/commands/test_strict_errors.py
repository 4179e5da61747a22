"""Strict mode explains its exit code on stderr, without repeating a finding that the screen shows."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import web


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(("options", "has_finding"), [([], False), (["-q"], True), (["-o", "json"], True)])
def test_stderr_has_the_finding_unless_the_screen_does(options, has_finding):
    Path("cluster.json").write_text(json.dumps(m.node("a1", "a")))
    Path("web.json").write_text(json.dumps(web()))
    result = cli.run("simulate", "-c", "cluster.json", "-f", "web.json", "--strict-caveats", *options, exit_codes=(2,))
    assert "--allow-caveat no-pods" in result.stderr
    assert ("has no pods" in result.stderr) == has_finding
