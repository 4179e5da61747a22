"""A plan for a large pod that comes after many small ones, which the scheduler spreads over all new nodes."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

HOSTS = ["n0", "n1", "n2"]


def plan_for(cpu, options=""):
    cluster = [*map(m.node, HOSTS), *app("base", *HOSTS, cpu=3000)]
    release = [m.deployment("api", 30, m.pod_spec(100)), m.deployment("worker", 1, m.pod_spec(cpu))]
    return Case(f"plan {options}", cluster, release)


@pytest.mark.parametrize(("cpu", "fits_empty_node"), [(3950, True), (4050, False)])
def test_step_reserves_a_node_exactly_if_that_lets_the_plan_pass(cpu, fits_empty_node):
    question = plan_for(cpu)
    reserved = plan_for(cpu, "--add-node like=n0=1 --taint 'n0-new-1 dedicated=worker:PreferNoSchedule'")

    assert question.report()["verdict"] == "no"
    assert ("PreferNoSchedule" in cli.run(*question.arguments).text) == fits_empty_node
    assert reserved.report()["found"] == fits_empty_node
