"""A new node's unknown attach limit is a doubt only if the node may get more volumes than similar nodes take."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, labeled
from tests.support.own_formats import VERSION

pytestmark = pytest.mark.usefixtures("in_tmp_path")

DOUBT = "volume-limits-unknown"
PLAN = "plan --catalogue types.json"


def csi_node(name, limit):
    driver = {"name": m.CSI_DRIVER, "nodeID": name} | ({"allocatable": {"count": limit}} if limit else {})
    return m.manifest("storage.k8s.io/v1", "CSINode", name, spec={"drivers": [driver]})


def full_cluster(limit):
    """One node of 8 cpu, which has no room."""
    full = m.pod("full", m.pod_spec(8000, nodeName="a1"))
    return [m.node("a1", cpu=8000), csi_node("a1", limit), m.storage_class(), full]


def databases(count):
    return [m.stateful_set("db", count, m.pod_spec(100), zonal=True)]


def types(cpu):
    node = {"status": {"allocatable": {"cpu": str(cpu), "memory": "32Gi", "pods": "110"}}}
    return VERSION | {"kind": "Catalogue", "shapes": [{"name": "std", "node": node}]}


def is_doubted(case):
    report = case.report()
    assert report["verdict"] != "no"
    return DOUBT in {finding["code"] for finding in report["findings"]}


@pytest.mark.parametrize(
    ("limit", "cpu", "volumes", "expected"),
    [
        pytest.param(4, 8, 4, False, id="at the known limit"),
        pytest.param(4, 8, 5, True, id="above it"),
        pytest.param(4, 16, 5, True, id="a larger node need not take more"),
        pytest.param(4, 4, 2, False, id="half of it on half the cpu"),
        pytest.param(4, 4, 3, True, id="a smaller node may take fewer"),
        pytest.param(None, 4, 5, False, id="the driver has no limit"),
    ],
)
@pytest.mark.parametrize("command", [PLAN, "simulate --add-node new.json"])
def test_volumes_on_a_new_node(command, limit, cpu, volumes, expected):
    files = {"types": types(cpu), "new": [m.node("new", cpu=cpu * 1000)]}

    assert is_doubted(Case(command, full_cluster(limit), databases(volumes), **files)) == expected


@pytest.mark.parametrize(("limit", "verdict"), [(5, "yes"), (4, "no")])
def test_own_csi_node_decides(limit, verdict):
    new = [m.node("new", cpu=8000), csi_node("new", limit)]

    report = Case(
        "simulate --add-node new.json --allow-caveat kind-absent", full_cluster(2), databases(5), new=new
    ).report()

    assert report["verdict"] == verdict


def test_copy_of_a_node_has_its_limit():
    copies = VERSION | {"kind": "Catalogue", "shapes": [{"name": "std", "like": "a1"}]}

    assert not is_doubted(Case(PLAN, full_cluster(4), databases(5), types=copies))


@pytest.mark.parametrize(
    ("cpu", "selector", "expected"),
    [
        pytest.param(8, {}, False, id="takes as many as the lost node"),
        pytest.param(4, {}, True, id="may take fewer"),
        pytest.param(4, {"disk": "fast"}, False, id="the pods cannot use it"),
    ],
)
def test_volumes_that_a_node_loss_moves(cpu, selector, expected):
    nodes = [labeled(m.node(name, cpu=8000), {"disk": "fast"}) for name in ("a1", "a2")]
    cluster = [*nodes, csi_node("a1", 8), csi_node("a2", 8), m.storage_class()]
    release = [m.stateful_set("db", 8, m.pod_spec(100, nodeSelector=selector), zonal=True)]
    command = "gate --add-node new.json --survive nodes=1 --fail-mode gone"

    assert is_doubted(Case(command, cluster, release, new=[m.node("a3", cpu=cpu * 1000)])) == expected
