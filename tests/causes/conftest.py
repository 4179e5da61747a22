"""A fixture that runs a command on three nodes and the objects that a test builds."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.causes import NODES


@pytest.fixture
def report_for(in_tmp_path):
    def run(command, cluster, release=()):
        Path("c.json").write_text(json.dumps(m.as_list([*NODES, *cluster])))
        Path("r.json").write_text(json.dumps(m.as_list(release)))
        return cli.run(*command.split(), "-c", "c.json", "-o", "json").report

    return run
