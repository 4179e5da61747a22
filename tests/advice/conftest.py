import json
from pathlib import Path

import pytest

from tests.consistency import cli
from tests.consistency import manifests as m

NODES = [m.node("a1", "a"), m.node("b1", "b"), m.node("c1", "a", tainted=True)]


@pytest.fixture
def ask(in_tmp_path):
    def run(command, cluster, release=()):
        Path("c.json").write_text(json.dumps(m.as_list([*NODES, *cluster])))
        Path("r.json").write_text(json.dumps(m.as_list(release)))
        return cli.run(*command.split(), "-c", "c.json", "-o", "json").report

    return run
