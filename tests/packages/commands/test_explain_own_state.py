"""`explain` starts with the state of the object that it is asked about."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, patched
from tests.support.cli import ANY_VERDICT, ask, ask_json

WEB, REPLICA_SET = s.deployment("web")
AGENT = s.observed(m.workload("DaemonSet", "agent", s.SPEC))
NODE = s.node("a1")
DELETED = {"deletionTimestamp": s.ago(0)}
CRASHING = {"waiting": "CrashLoopBackOff", "phase": "Running"}
OWNERS = pytest.mark.parametrize("owner", [None, REPLICA_SET, AGENT], ids=["bare", "replica", "daemon"])


@pytest.fixture(autouse=True)
def _scratch_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def down(name, zone="b", pool="general"):
    node = s.node(name, zone=zone)
    node["metadata"]["labels"]["pool"] = pool
    node["status"]["conditions"] = [s.condition("Ready", "False", "KubeletNotReady", "container runtime is down")]
    return node | {"spec": {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]}}


def explain(arguments, *objects):
    return ask_json(f"explain {arguments} -n shop", [NODE, *objects], exit_codes=ANY_VERDICT)


def items(result):
    return result.report.get("items", [result.report])


@OWNERS
@pytest.mark.parametrize(
    ("fields", "state", "verdict"),
    [
        (CRASHING, "stuck", "no"),
        ({"on": "b1", "ready": False}, "stuck", "no"),
        ({"on": "b1"}, "stuck", "no"),
        ({"on": "b1", **DELETED}, "stuck", "no"),
        ({"phase": "Failed"}, "failed", "no"),
        ({"phase": "Succeeded"}, "completed", "yes"),
        (DELETED, "terminating", "no"),
        ({"ready": False, "age": 1}, "unready", "yes"),
        ({"ready": False}, "unready", "unknown"),
    ],
)
def test_named_pod_has_its_own_state(owner, fields, state, verdict):
    report = explain("one", down("b1"), WEB, REPLICA_SET, AGENT, s.pod("one", owner, **fields)).report
    assert (report["state"]["name"], report["verdict"], bool(report["blocked"])) == (state, verdict, verdict == "no")


@pytest.mark.parametrize("option", ["--node a2", "--versus a1,a2"])
@pytest.mark.parametrize("fields", [{}, CRASHING, {"waiting": "ImagePullBackOff"}, {"on": "b1"}])
def test_node_details_keep_the_verdict(option, fields):
    objects = [s.node("a2"), down("b1"), WEB, REPLICA_SET, s.pod("one", REPLICA_SET, **fields)]
    result = explain(f"one {option}", *objects)
    assert (result.exit_code, result.report["verdict"]) == ((1, "no") if fields else (0, "yes"))
    assert result.report["stories"]


@OWNERS
@pytest.mark.usefixtures("certain_answers")
def test_healthy_pod_passes_beside_a_crashing_one(owner):
    pods = [s.pod("one", owner), s.pod("two", owner, on="a2", **CRASHING)]
    assert explain("one", s.node("a2"), WEB, REPLICA_SET, AGENT, *pods).passed


@pytest.mark.parametrize("fields", [CRASHING, {"on": "b1", "ready": False}, {"on": "b1"}])
def test_pod_selector_workload_and_cluster_give_one_cause(fields):
    objects = [down("b1"), WEB, REPLICA_SET, s.pod("one", REPLICA_SET, **fields)]
    reports = [explain(arguments, *objects).report for arguments in ("one", "-l app=web", "deploy/web", "")]
    assert len({report["blocked"][0]["cause"]["reason"] for report in reports}) == 1


@pytest.mark.parametrize("arguments", ["deploy/web", "deploy/web --node a1", "-l app=web", ""])
@pytest.mark.parametrize(("node", "code"), [("b1", 1), ("a1", 0)])
@pytest.mark.usefixtures("certain_answers")
def test_ready_condition_does_not_count_on_a_dead_node(arguments, node, code):
    result = explain(arguments, down("b1"), WEB, REPLICA_SET, s.pod("one", REPLICA_SET, on=node))
    assert result.exit_code == code
    assert all(item["running"]["ready"] == 1 - code for item in items(result) if item.get("running"))


@pytest.mark.parametrize("node", ["a1", "b1"])
def test_strict_simulation_of_the_present_notices_a_dead_node(node):
    objects = [NODE, down("b1"), WEB, REPLICA_SET, s.pod("one", REPLICA_SET, on=node)]
    assert ask("simulate", objects, exit_codes=ANY_VERDICT).passed == (node == "a1")


def test_starting_pod_does_not_hide_a_crashing_one_from_a_selector():
    pods = [s.pod("new", REPLICA_SET, age=0, waiting="ContainerCreating"), s.pod("old", REPLICA_SET, **CRASHING)]
    assert explain("-l app=web", WEB, REPLICA_SET, *pods).exit_code == 1


@pytest.mark.parametrize("arguments", ["job/run", "-l app=run"])
def test_completed_job_is_called_that(arguments):
    job = s.job("run", succeeded=1, conditions=[s.condition("Complete", "True", "")])
    result = explain(arguments, job, s.pod("run-1", job, phase="Succeeded"))
    assert (result.exit_code, result.report["state"]["name"]) == (0, "completed")


@pytest.mark.parametrize(("fields", "code"), [({}, 0), (CRASHING, 1)])
def test_static_pod_is_not_scheduled(fields, code):
    pod = s.aged(s.pod("etcd", spec=m.pod_spec(100, nodeSelector={"no": "node"}), **fields), 30, NODE)
    result = explain("etcd", pod)
    assert (result.exit_code, result.report["nodes"], result.report["selectedNode"]) == (code, [], "a1")


def test_daemon_set_without_nodes_gets_an_answer():
    idle = s.observed(m.workload("DaemonSet", "idle", m.pod_spec(100, nodeSelector={"spot": "true"})))
    assert explain("ds/idle", idle).report["state"]["name"] == "no-nodes"


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_workload_of_an_operator_is_answered_for_itself(kind):
    suite = m.manifest("example.com/v1", "Suite", "main", "shop")
    good, bad = (s.observed(m.workload(kind, name, s.SPEC), owner=suite) for name in ("good", "bad"))
    objects = [good, bad, s.pod("good-0", good), s.pod("bad-0", bad, **CRASHING)]
    result = explain(f"{kind}/good", *objects)
    assert (result.exit_code, result.report["running"]["workload"]["name"]) == (0, "good")
    assert explain(f"{kind}/bad", *objects).exit_code == 1


@pytest.mark.parametrize("name", ["one", "deploy/web", "node/a1", "nodes"])
def test_caveat_is_the_headline_of_an_uncertain_state(name):
    old_node = NODE | {"status": NODE["status"] | {"nodeInfo": {"kubeletVersion": "v1.30.1"}}}
    objects = [old_node, WEB, REPLICA_SET, s.pod("one", REPLICA_SET)]
    headline, _, rest = ask(f"explain {name} -n shop", objects).stdout.partition("\n\n")
    assert headline.startswith("! Cannot tell")
    assert "1.30" in headline
    assert "a1" in rest  # the state is still shown
    assert ask(f"explain {name} -n shop -q", objects).stdout.split() == headline.split()
    assert ask_json(f"explain {name} -n shop", objects, exit_codes=[2]).report["verdict"] == "unknown"


@pytest.mark.parametrize(
    ("nodes", "named"),
    [
        ([down("b1"), down("b2")], "zone b"),
        ([down("b1", "a", "spot"), down("b2", "b", "spot")], "pool spot"),
        ([down("b1"), down("b2"), s.node("b3", zone="b")], "node b1"),
        ([down("b1")], "node b1"),
    ],
)
def test_nodes_that_are_down_together_are_named_as_a_group(nodes, named):
    cause = explain("", *nodes, s.pod("one", on="b1", ready=False)).report["blocked"][0]["cause"]
    assert named in cause["reason"]
    assert "container runtime is down" in " ".join(cause["evidence"])


def test_down_node_is_named_although_no_workload_lacks_pods():
    result = ask("explain", [NODE, down("b1"), s.pod("one", on="b1", **DELETED)])
    assert "Node b1 is not ready" in result.stdout


def test_node_names_its_stuck_pods():
    result = explain("node/a1", WEB, REPLICA_SET, s.pod("one", REPLICA_SET, **CRASHING), s.pod("two", REPLICA_SET))
    assert (result.exit_code, list(result.report["stuckPods"])) == (0, ["shop/one"])


@pytest.mark.usefixtures("certain_answers")
def test_nodes_are_listed_with_the_unhealthy_first():
    result = explain("nodes", down("b1"), s.pod("one"))
    assert (result.exit_code, [node["state"] for node in result.report["nodes"]]) == (1, ["unhealthy", "schedulable"])
    assert explain("nodes", s.pod("one")).passed


@pytest.mark.parametrize("name", ["nodes", "pvc/data", "pdb/web"])
def test_pod_wins_over_a_type(name):
    namespace, _, pod_name = name.rpartition("/")
    assert explain(name, s.pod(pod_name, namespace=namespace or "shop")).report["pod"]["name"] == pod_name


@pytest.mark.parametrize("name", ["pvc/data", "pdb/db", "pvc data", "shop/pdb/db"])
@pytest.mark.parametrize("has_pod", [True, False])
def test_pvc_and_pdb_stand_for_their_workloads(name, has_pod):
    database, replica_set = s.deployment("db", spec=s.with_pvc("data"))
    objects = [database, replica_set, WEB, REPLICA_SET, s.pod("one", REPLICA_SET), s.pvc("data"), m.pdb("db")]
    objects += [m.storage_class(), *[s.pod("db-1", replica_set)] * has_pod]
    assert [item["pod"]["workload"]["name"] for item in items(explain(name, *objects))] == ["db"]


@pytest.mark.parametrize("name", ["pvc/data", "pdb/db", "pvc/other"])
def test_pvc_or_pdb_without_workloads_is_no_pass(name):
    assert explain(name, s.pod("one"), s.pvc("data"), m.pdb("db")).exit_code == 2


@pytest.mark.parametrize(("second_node", "is_uneven"), [("a1", True), ("b1", False)])
@pytest.mark.usefixtures("certain_answers")
def test_spread_counts_the_workloads_that_share_it(second_node, is_uneven):
    selector = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}
    rule = {"maxSkew": 1, "topologyKey": m.ZONE, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector}
    objects = [s.node("b1", zone="b")]
    for name, node in (("first", "a1"), ("second", second_node)):
        deployment, replica_set = s.deployment(name, spec=m.pod_spec(100, topologySpreadConstraints=[rule]))
        objects += [deployment, replica_set, s.pod(f"{name}-1", replica_set, on=node)]
    result = explain("deploy/first", *objects)
    assert (result.exit_code, bool(result.report["running"].get("uneven"))) == (0, is_uneven)
    assert not is_uneven or not result.report["running"]["uneven"]["fixes"]


@pytest.mark.parametrize(("policy", "count"), [("OrderedReady", 2), ("Parallel", 0)])
def test_pods_that_wait_for_an_unready_replica_are_counted(policy, count):
    stateful_set = m.stateful_set("db", 3, s.SPEC, podManagementPolicy=policy)
    unready = patched(
        s.pod("db-0", stateful_set, on="a1"), status={"conditions": [{"type": "Ready", "status": "False"}]}
    )

    report = Case("explain sts/db -n shop", [s.node("a1"), m.storage_class(), stateful_set, unready]).run().report

    assert [item["running"]["heldBack"] for item in report.get("items", [report]) if item["running"]] == [count]
