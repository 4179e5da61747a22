"""The limit for requests holds in each pool that a release can use."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, job, web
from tests.support.check_clusters import app
from tests.support.own_formats import scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TOLERANT = {"tolerations": [{"operator": "Exists"}]}
IN_BATCH = {"nodeSelector": {"pool": "batch"}, **TOLERANT}
POOLS = [m.node("a1"), m.node("b1", tainted=True), *app("idle", "a1", cpu=0), m.manifest("v1", "Namespace", "shop")]
TRAINER = app("trainer", "b1", cpu=3400, pod=IN_BATCH)
AGENT = m.workload("DaemonSet", "agent", m.pod_spec(10, **TOLERANT))
PROMETHEUS = m.manifest("monitoring.coreos.com/v1", "Prometheus", "main", "shop", spec={"replicas": 1, **IN_BATCH})
CRON_SPEC = {"schedule": "0 0 * * *", "suspend": True, "jobTemplate": {"spec": job()["spec"]}}
LIMIT = "gate --max-utilization cpu=80%"


def limit_of(result):
    (only,) = result.report["scenarios"]
    return next(item for item in only["expectations"] if item["rule"] == "max-utilization")


SCOPES = {
    "other pool is full": ([web()], "", ["general"]),
    "could move there": ([web(**TOLERANT)], "", ["batch", "general"]),
    "no release": ([], "", ["batch", "general"]),
    "no pods": ([m.pdb("idle", maxUnavailable=1)], "", ["batch", "general"]),
    "no replicas": ([web(), m.deployment("api", 0, m.pod_spec(1, **IN_BATCH))], "", ["batch", "general"]),
    "suspended": ([m.manifest("batch/v1", "CronJob", "nightly", "shop", spec=CRON_SPEC)], "", ["general"]),
    "unchanged": (TRAINER[:1], "", ["batch"]),
    "DaemonSet": ([web(), AGENT], "", ["batch", "general"]),
    "bare pod": ([m.pod("solo", m.pod_spec(1, **IN_BATCH))], "", ["batch"]),
    "operator": ([PROMETHEUS], "", ["batch"]),
    "scaled beside it": ([web()], "--scale shop/deploy/trainer=2", ["batch", "general"]),
}


@pytest.mark.parametrize("name", SCOPES)
def test_pools_in_scope(name):
    release, options, pools = SCOPES[name]

    limit = limit_of(cli.ask_json(f"{LIMIT} --no-fixes {options}", [*POOLS, *TRAINER], release))

    assert ([pool["name"] for pool in limit["pools"]], limit["passed"]) == (pools, "batch" not in pools)


@pytest.mark.parametrize(
    "command", [LIMIT, "gate limit.json", f"{LIMIT} loose.json", "gate limit.json --max-utilization cpu=99%"]
)
@pytest.mark.parametrize(("cpu", "verdict"), [(3200, "yes"), (3201, "no")])
@pytest.mark.usefixtures("certain_answers")
def test_strictest_limit_is_exact(command, cpu, verdict):
    for name, share in (("limit", "80%"), ("loose", "99%")):
        Path(f"{name}.json").write_text(json.dumps(scenario({"maxUtilization": {"cpu": share}})))

    result = cli.ask_json(f"{command} --no-fixes", POOLS, [web(1, cpu)])

    assert result.report["verdict"] == verdict


def without_pool(node):
    del node["metadata"]["labels"]["pool"]
    return node


CONTROL_PLANE = {"taints": [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]}
DILUTED = {
    "tainted without pools": [without_pool(m.node("a1")), without_pool(m.node("a2", tainted=True))],
    "unselected without pools": [without_pool(m.node("a1")), without_pool(m.node("b1", "b"))],
    "cordoned": [m.node("a1"), m.node("a2") | {"spec": {"unschedulable": True}}],
    "control plane": [m.node("a1"), m.node("a2") | {"spec": CONTROL_PLANE}],
}


@pytest.mark.parametrize("name", DILUTED)
def test_unusable_nodes_do_not_dilute_a_pool(name):
    release = [web(1, 3500, nodeSelector={m.ZONE: "a"})]

    limit = limit_of(cli.ask_json(f"{LIMIT} --no-fixes", DILUTED[name], release))

    assert ([pool["nodes"] for pool in limit["pools"]], limit["passed"]) == ([["a1"]], False)


def test_cluster_without_a_schedulable_node_fails():
    assert not cli.ask(f"{LIMIT} --no-fixes", DILUTED["cordoned"][1:]).passed


@pytest.mark.parametrize(("replicas", "passes"), [(1, True), (8, False)])
def test_base_excuses_only_the_pool_that_is_no_fuller(replicas, passes):
    fuller = app("trainer", "b1", cpu=4000, pod=IN_BATCH)
    release = [fuller[0], web(replicas)]

    result = cli.ask_json(f"{LIMIT} --no-fixes --base base.json", [*POOLS, *fuller], release, base=fuller[:1])

    assert (limit_of(result)["passed"], len(limit_of(result)["excused"])) == (passes, 1)


@pytest.mark.parametrize("options", ["", "--survive nodes=1"])
@pytest.mark.parametrize("cluster", [[*POOLS, *TRAINER], DILUTED["tainted without pools"]], ids=["pools", "no pools"])
@pytest.mark.rotates("options")
def test_tested_fix_meets_all_options(cluster, options):
    release = [web(7), AGENT]
    options += " --allow-caveat fail-mode-assumed"  # the trainer returns only if its failed node is deleted

    report = cli.ask_json(f"{LIMIT} {options} --save-fix fix.yaml", cluster, release).report

    assert report["fixes"][0]["proof"] == "passes"
    assert cli.ask(f"{LIMIT} {options} --changes fix.yaml", cluster, release).passed


@pytest.mark.parametrize("autoscaler", ["karpenter", "cluster-autoscaler"])
@pytest.mark.parametrize(("share", "passes"), [("77%", True), ("76%", False)])
def test_new_nodes_count_for_their_pool(autoscaler, share, passes):
    folder = Path(__file__).parents[4] / "fixtures/autoscaling"
    inputs = [str(folder / "web.yaml"), "-c", str(folder / f"{autoscaler}.yaml")]

    result = cli.run("gate", *inputs, "--autoscale", "--no-fixes", "--max-utilization", f"cpu={share}")

    assert result.passed == passes


def test_many_blocked_workloads_do_not_hide_an_exceeded_limit():
    lost = [m.deployment(name, 1, m.pod_spec(1, nodeSelector={name: "x"})) for name in "abcdefghijkl"]
    case = Case(f"{LIMIT} --no-fixes -f m.json", [*POOLS, *TRAINER], m=[web(**TOLERANT), *lost])
    assert not limit_of(case.run())["passed"]
    assert "85%" in cli.run(*case.arguments).stdout
