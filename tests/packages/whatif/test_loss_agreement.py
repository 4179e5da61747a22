"""`gate`, `check`, `capacity` and `plan` judge the loss of a node alike."""

import pytest

from kschedctl.whatif.orders import DEFAULT_ORDERS
from kschedctl.whatif.risks.loss_judge import LossJudge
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


def packed(node_count, large, small):
    """If the small pods of n0 come early, they spread over the nodes that the large ones need."""
    nodes = [m.node("n0", cpu=16000), *(m.node(f"n{index + 1}") for index in range(node_count))]
    return [*nodes, *app("large", *["n0"] * large, cpu=3000), *app("small", *["n0"] * small, cpu=1300)]


@pytest.mark.parametrize(
    ("cluster", "verdict"),
    [(packed(4, 3, 3), "no"), (packed(3, 1, 3), "unknown"), (packed(7, 3, 3), "yes")],
    ids=["most orders", "few orders", "no order"],
)
def test_loss_that_passes_in_the_first_order_is_judged_by_the_others(cluster, verdict):
    gate = ask("gate --survive nodes=1 --fail-mode gone", cluster)
    (pool,) = ask("capacity", cluster)["pools"]
    risks = ask("check --fail-on degraded --fail-mode gone", cluster)["risks"]
    lasting = [risk for risk in risks if risk["event"] == "node-loss" and risk["effect"] != "interrupted"]

    assert ask("gate --survive nodes=1 --fail-mode gone --orders 1", cluster)["verdict"] == "yes"
    assert gate["verdict"] == verdict
    assert any(risk["likelihood"] != "possible" for risk in lasting) == (verdict == "no")
    assert bool(lasting) == (verdict != "yes")
    assert (pool["nodeLoss"]["survives"], pool["nodeLoss"]["dependsOnOrder"]) == (
        verdict == "yes",
        verdict == "unknown",
    )
    assert [entry["workload"]["name"] for entry in gate["blocked"]] == ["large"] * (verdict == "no")


def test_fix_for_a_loss_that_fails_in_most_orders_makes_the_gate_pass():
    command = "gate --survive nodes=1 --fail-mode gone"
    cluster = [*KINDS, *packed(4, 3, 3)]
    failed = cli.ask_json(f"{command} --save-fix fix.yaml", cluster, exit_codes=cli.ANY_VERDICT).report
    fixed = cli.ask_json(f"{command} --changes fix.yaml", cluster, exit_codes=cli.ANY_VERDICT).report

    assert (failed["verdict"], failed["fixes"][0]["proof"], fixed["verdict"]) == ("no", "passes", "yes")


def test_release_is_repeated_once_for_all_tight_losses(monkeypatch):
    orders = []
    rebuilt = LossJudge.rebuilt
    monkeypatch.setattr(LossJudge, "rebuilt", lambda judge, number: orders.append(number) or rebuilt(judge, number))
    nodes = [m.node(f"n{index}") for index in range(4)]
    cluster = [*nodes, *app("web", *["n0", "n1", "n2", "n3"] * 2, cpu=1000)]
    release = m.deployment("api", 2, m.pod_spec(1000))

    report = ask("gate -f api.json --survive nodes=1 --fail-mode gone --jobs 1", cluster, api=release)

    assert (report["verdict"], orders) == ("yes", list(range(1, DEFAULT_ORDERS)))


@pytest.mark.parametrize(("spare_cpu", "is_named"), [(4000, False), (100, True)])
def test_preempted_pod_that_surely_fits_elsewhere_is_no_victim(spare_cpu, is_named):
    """Only `cache` may use the spare nodes. `api` can preempt it or `batch`."""
    pool = [labeled(m.node(name), SSD) for name in ("n1", "n2", "n3")]
    high = {"priorityClassName": "high", "priority": 100, "nodeSelector": SSD}
    pods = [
        *app("api", "n1", cpu=3000, pod=high),
        *app("batch", "n2", cpu=3000, pod={"nodeSelector": SSD}),
        *app("cache", "n3", cpu=1100),
    ]
    spare_nodes = [m.node(f"spare{index}", cpu=spare_cpu) for index in range(4)]

    risks = ask("check --fail-mode gone", [m.priority_class("high", 100), *pool, *spare_nodes, *pods])["risks"]

    victims = {risk["workload"]["name"] for risk in risks if risk["effect"] == "down" and "n1" in risk["targets"]}
    assert victims == {"batch", *["cache"] * is_named}
