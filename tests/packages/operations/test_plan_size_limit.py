"""A plan names its limit on new pods before it creates any."""

import pytest

from kschedctl.operations.plan import size_limit
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app, hpa
from tests.support.input_files import write_files

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CLUSTER = [m.node("a"), m.node("b"), *app("web", "a", "b")]


@pytest.mark.parametrize("plan", [[], ["--shrink"], ["--replace-pool", "general"]])
@pytest.mark.parametrize("change", [["--scale", "shop/deploy/web=100000"], ["-f", "release.json"]])
def test_too_many_new_pods_are_an_error(plan, change):
    write_files(cluster=CLUSTER, release=[m.deployment("web", 100_000, m.pod_spec(500))])

    result = cli.run("plan", *plan, *change, "-c", "cluster.json", exit_codes=(2,))

    assert "99,998 new pods" in result.stderr
    assert f"{size_limit.MAX_NEW_PODS:,}" in result.stderr


def test_replicas_that_an_autoscaler_undoes_do_not_count():
    assert Case("plan --orders 1 --scale shop/deploy/web=100000", [*CLUSTER, hpa(1, 5)]).report()["found"]


def test_limit_rises_with_the_cluster(monkeypatch):
    monkeypatch.setattr(size_limit, "MAX_NEW_PODS", 1)

    assert Case("plan --orders 1 --scale shop/deploy/web=22", CLUSTER).report()["found"]
    assert not cli.run("plan", "--scale", "shop/deploy/web=23", "-c", "cluster.json", exit_codes=(2,)).stdout
