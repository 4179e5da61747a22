"""If a gate and `capacity` give one pool different figures, the gate's report accounts for the difference."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, cron_job, patched
from tests.support.priced_pools import pool, spread

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = pool("web", 4)
RESERVED = [*NODES[:3], patched(NODES[3], spec={"taints": [m.POOL_TAINT]})]
WEB = spread("web", 6, NODES[:3])


@pytest.mark.parametrize(
    ("nodes", "release", "run_cpu", "is_split"),
    [
        pytest.param(NODES, WEB[:1], 0, False, id="same figure"),
        pytest.param(NODES, [WEB[0], cron_job(500)], 500, False, id="run of a CronJob"),
        pytest.param(RESERVED, WEB[:1], 0, True, id="pool with a tainted node"),
    ],
)
def test_difference_is_accounted_for(nodes, release, run_cpu, is_split):
    cluster = [*nodes, *WEB, cron_job(500)]
    rows = Case("capacity --orders 1", cluster).report()["pools"]
    case = Case("gate --max-utilization cpu=90% --allow-caveat kind-absent", cluster, release)

    (scenario,) = case.report()["scenarios"]

    (checked,) = (own for expectation in scenario["expectations"] for own in expectation["pools"])
    counting = checked["counting"]
    assert (counting["runRequests"].get("cpu", 0), counting["isSplit"]) == (run_cpu, is_split)
    assert checked["requested"] - run_cpu == sum(row["resources"]["cpu"]["requested"] for row in rows)
    assert (len(rows) > 1) == is_split
    assert ("Unlike capacity" in cli.run(*case.arguments).stdout) == (bool(run_cpu) or is_split)
