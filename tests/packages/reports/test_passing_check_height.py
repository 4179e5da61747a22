"""A check that exits with 0 fits one screen, however many milder risks it has."""

import pytest

from tests.support import cli
from tests.support.cases import Case
from tests.support.priced_pools import pool, spread


@pytest.mark.usefixtures("in_tmp_path")
def test_many_mild_risks_fit_one_screen():
    cluster = []
    for name in (f"pool{index}" for index in range(16)):
        nodes = pool(name, 2)
        cluster += [*nodes, *spread(name, 2, nodes, 3000, only=name)]
    case = Case("check --orders 1 --no-fixes --allow-caveat kind-absent", cluster)
    assert case.report()["verdict"] == "yes"

    screen = cli.run(*case.arguments).stdout

    assert len(screen.splitlines()) <= 24
