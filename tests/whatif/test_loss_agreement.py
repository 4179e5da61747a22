"""`gate`, `check`, `capacity` and `plan` judge the loss of a node alike."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app
from tests.support.own_formats import catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

KINDS = [m.pdb("nothing", maxUnavailable=1), m.manifest("v1", "Namespace", "shop"), m.storage_class()]
SSD = {"disk": "ssd"}


def ask(command, cluster, **files):
    command += " --no-fixes"
    return cli.ask_json(command, [*KINDS, *cluster], exit_codes=cli.ANY_VERDICT, **files).report


def survives(cluster, options=""):
    """Return whether each of the commands gives a plain yes."""
    (pool,) = ask(f"capacity {options}", cluster)["pools"]
    return {
        "gate": ask(f"gate --survive nodes=1 --fail-mode gone {options}", cluster)["verdict"] == "yes",
        "check": ask(f"check --fail-on degraded --fail-mode gone {options}", cluster)["verdict"] == "yes",
        "capacity": pool["nodeLoss"]["survives"] is True,
    }


@pytest.mark.parametrize("ssd_node", ["n2", "n3"])
@pytest.mark.parametrize(("cpu", "expected"), [(2500, False), (1300, True)], ids=["tight", "roomy"])
def test_node_names_do_not_decide_a_score_tie(ssd_node, cpu, expected):
    """If `api` comes first and takes the only other SSD node, `db` fits nowhere."""
    nodes = [labeled(m.node(name), SSD if name == ssd_node else {}) for name in ("n2", "n3")]
    pods = [*app("api", "n1", cpu=cpu), *app("db", "n1", cpu=cpu, pod={"nodeSelector": SSD})]
    answers = survives([labeled(m.node("n1", cpu=16000), SSD), *nodes, *pods], "--orders 40")

    assert answers == dict.fromkeys(answers, expected)


def with_low_priority_pods(image):
    low = {"priorityClassName": "low", "priority": -1, "image": image}
    pods = [*app("web", "n1", "n2"), *app("reserve", "n1", "n2", cpu=2500, pod=low)]
    return [m.node("n1"), m.node("n2"), m.priority_class("low", -1), *pods]


@pytest.mark.parametrize(("image", "expected"), [("registry.k8s.io/pause:3.10", True), ("example.com/batch:1", False)])
def test_pending_placeholder_is_no_failure(image, expected):
    cluster = with_low_priority_pods(image)
    answers = survives(cluster)
    plan = ask("plan --survive nodes=1 --fail-mode gone --catalogue types.json", cluster, types=catalogue("n1"))

    assert answers == dict.fromkeys(answers, expected)
    assert (plan["cost"] == 0) == expected


@pytest.mark.parametrize(("pod_count", "expected"), [(2, False), (1, True)])
def test_capacity_tries_every_node_of_a_large_pool(pod_count, expected):
    """The nodes whose loss fails are not among the fullest."""
    nodes = [m.node(f"n{index}") for index in range(500)]
    nodes += [labeled(m.node(name), SSD) for name in ("x1", "x2")]
    pods = app("db", *["x1", "x2"][:pod_count], cpu=3000, pod={"nodeSelector": SSD})
    pods += app("web", *(f"n{index}" for index in range(12)), cpu=3500)
    (pool,) = ask("capacity --orders 1", [*nodes, *pods])["pools"]

    assert pool["nodeLoss"]["survives"] is expected
