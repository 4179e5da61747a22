"""A plan says why the existing nodes are not enough, without displacing the nodes to add."""

from tests.support import cli
from tests.support.mutated_workloads import container, deployment, nodes, running

PLAN = "plan -c c.json --catalogue k.json"
CATALOG = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "Catalogue",
    "shapes": [{"name": "small", "like": "a", "pricePerHour": 1}],
}


def test_plan_explains_why_pods_are_pending_without_new_nodes(ask):
    _, report = ask(f"{PLAN} r.json", c=nodes(), k=CATALOG, r=[deployment(4, cpu="3")])
    assert [len(group["pods"]) for group in report["pendingWithout"]] == [1]
    summary = cli.run(*PLAN.split(), "r.json", "-o", "html").stdout.partition(">Charts<")[0]
    assert "each pod requests 3 cpu, but no node has" in summary
    assert f"Add 1 {report['nodes'][0]['shape']} node" in summary


def test_plan_names_the_node_failure_that_requires_new_nodes(ask):
    full = running("abc", template={"containers": [container(cpu="3")]})
    _, report = ask(f"{PLAN} --survive nodes=1", c=[*nodes(), *full], k=CATALOG)
    assert (report["failedWithout"], report["pendingWithout"]) == (["a"], [])
    assert "to survive the loss of any 1 node" in cli.run(*PLAN.split(), "--survive", "nodes=1").text
