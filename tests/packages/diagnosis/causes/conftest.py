"""A fixture that runs a command on three nodes and the objects that a test builds."""

import pytest

from tests.support import cli
from tests.support.causes import NODES
from tests.support.input_files import write_files


@pytest.fixture
def report_for(in_tmp_path):
    def run(command, cluster, release=()):
        write_files(c=[*NODES, *cluster], r=list(release))
        return cli.run(*command.split(), "-c", "c.json", "-o", "json").report

    return run
