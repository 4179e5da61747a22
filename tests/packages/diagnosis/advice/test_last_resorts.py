"""A change that only the user can judge is tested for all replicas, and is offered with its condition."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, patched, web
from tests.support.check_clusters import app, running
from tests.support.failed_launches import make_unreachable

pytestmark = pytest.mark.usefixtures("in_tmp_path")
commands = pytest.mark.parametrize("command", ["explain", "simulate", "gate"])


def passing_fixes(case):
    """Return the fixes by kind, after checking that each one gets all pods scheduled."""
    fixes = case.run().report["fixes"]
    for fix in fixes:
        assert fix["proof"] == "passes"
        changes = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes"}
        changes["changes"] = [change["entry"] for change in fix["changes"]]
        gate = Case("simulate --changes fix.json", case.files["cluster"], case.files["release"], fix=changes)
        assert gate.report()["verdict"] != "no"
    return {"+".join(fix["kinds"]): fix for fix in reversed(fixes)}


def written_values(fix):
    return [operation.get("value") for change in fix["changes"] for operation in change["patch"]]


def nodes_with_free_cpu(*free):
    nodes = [s.node(f"a{index}") for index in range(len(free))]
    pods = [s.pod(f"on-{index}", on=f"a{index}", spec=m.pod_spec(4000 - cpu)) for index, cpu in enumerate(free)]
    return [*nodes, *pods]


def container(**fields):
    return {"name": "main", "image": "example.com/app:1", **fields}


@pytest.mark.slow
@commands
@pytest.mark.parametrize(("replicas", "request_"), [(1, "3500m"), (2, "3"), (3, "1750m")])
def test_lower_request_is_the_largest_with_which_all_replicas_fit(command, replicas, request_):
    fixes = passing_fixes(Case(command, nodes_with_free_cpu(3500, 3000, 1000), [web(replicas, 5000)]))

    assert written_values(fixes["request"]) == [request_]


@commands
def test_request_is_not_cut_to_less_than_a_third(command):
    fixes = passing_fixes(Case(command, nodes_with_free_cpu(3500, 3000, 1000), [web(4, 5000)]))

    assert list(fixes) == ["new-node"]


@commands
def test_two_requests_are_lowered_together(command):
    resources = {"requests": {"cpu": "5", "memory": "20Gi"}}

    fixes = passing_fixes(Case(command, [m.node("a1")], [web(2, containers=[container(resources=resources)])]))

    assert written_values(fixes["request+request"])[0] == "2"


@commands
def test_request_that_defaults_to_a_limit_is_set(command):
    release = [web(2, containers=[container(resources={"limits": {"cpu": "16"}})])]

    fixes = passing_fixes(Case(command, nodes_with_free_cpu(3000, 2000), release))

    assert written_values(fixes["request"]) == [{"cpu": "2"}]


@commands
@pytest.mark.parametrize(("cpu", "agent_cpu", "node_cpu"), [(5000, 100, "8"), (7950, 100, "16"), (3950, 100, "8")])
@pytest.mark.rotates("command")
def test_larger_nodes_hold_the_pod_beside_their_daemon_set_pods(command, cpu, agent_cpu, node_cpu):
    agent = m.workload("DaemonSet", "agent", m.pod_spec(agent_cpu))
    cluster = [s.node("a1"), agent, s.pod("agent-1", agent, on="a1", spec=m.pod_spec(agent_cpu))]

    fixes = passing_fixes(Case(command, cluster, [web(3, cpu)]))

    (change,) = fixes["new-node"]["changes"]
    assert change["entry"]["add-node"]["allocatable"] == {"cpu": node_cpu}
    assert change["entry"]["add-node"]["count"] == (3 if node_cpu == "8" and cpu == 5000 else 2)


@commands
@pytest.mark.parametrize(
    "workload", [web(1, 300_000), web(1, 20_000, nodeSelector={"node.kubernetes.io/instance-type": "small"})]
)
def test_no_larger_node_is_made_up_if_none_could_exist(command, workload):
    node = m.node("a1")
    node["metadata"]["labels"]["node.kubernetes.io/instance-type"] = "small"

    assert "new-node" not in passing_fixes(Case(command, [node], [workload]))


@commands
@pytest.mark.parametrize(("cpu", "values"), [(100, [[9102], [None]]), (90_000_000, [])])
def test_host_port_is_given_up_only_if_that_is_enough(command, cpu, values):
    def binding(*ports, cpu=100):
        resources = {"requests": {"cpu": f"{cpu + 1}m"}}
        return [container(resources=resources, ports=[{"containerPort": port, "hostPort": port} for port in ports])]

    agent = m.workload("DaemonSet", "agent", {"containers": binding(9100, 9101)})
    cluster = [s.node("a1"), agent, s.pod("agent-1", agent, on="a1", spec={"containers": binding(9100, 9101)})]
    case = Case(command, cluster, [web(1, containers=binding(9100, cpu=cpu))])

    passing_fixes(case)

    report = case.run().report
    assert [written_values(fix) for fix in report["fixes"]] == values
    assert "hostPort" not in report["blocked"][0]["cause"]["nextStep"]


def one_per_zone(replicas):
    term = {"labelSelector": m.selector("web"), "topologyKey": m.ZONE}
    return web(replicas, affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})


@pytest.mark.slow
@commands
@pytest.mark.parametrize(("nodes", "kind"), [("a1 a2 b1", "affinity-relax"), ("a1 b1", "affinity-drop")])
def test_zonal_anti_affinity_is_weakened_as_little_as_works(command, nodes, kind):
    cluster = [m.node(name, name[0]) for name in nodes.split()]

    fixes = passing_fixes(Case(command, cluster, [one_per_zone(3)]))

    assert list(fixes)[-1] == kind


@pytest.mark.parametrize("command", ["explain", "simulate"])
def test_rollout_must_remove_an_old_pod_that_keeps_the_old_rule(command):
    cluster = [m.node(name, name[0]) for name in ("a1", "a2", "a3", "b1")]
    cluster += running(one_per_zone(4), "a1", "b1", "", "")

    fixes = passing_fixes(Case(command, cluster))

    strategy = written_values(fixes["affinity-relax+rollout"])[-1]
    assert strategy["rollingUpdate"] == {"maxSurge": 0, "maxUnavailable": 3}


def test_one_of_two_affinity_terms_that_no_pod_matches_together_is_made_preferred():
    terms = [{"labelSelector": m.selector(name), "topologyKey": m.HOSTNAME} for name in ("api", "db")]
    release = [web(affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}})]
    cluster = [m.node("a1"), *app("api", "a1"), *app("db", "a1")]

    assert list(passing_fixes(Case("gate", cluster, release))) == ["affinity-drop"]


def nodes_with_csi_driver():
    """Without CSINodes, a fix that attaches a volume would rest on an assumption."""
    driver = {"name": m.CSI_DRIVER, "nodeID": "id", "topologyKeys": [m.ZONE]}
    csi_nodes = [m.manifest("storage.k8s.io/v1", "CSINode", name, spec={"drivers": [driver]}) for name in ("a1", "b1")]
    return [m.node("a1"), m.node("b1", "b"), *csi_nodes]


def disk_in_zone(zone, claim_name="data", volume_name="disk"):
    claim = s.pvc(claim_name, volumeName=volume_name) | {"status": {"phase": "Bound"}}
    claim = annotated(claim, {"pv.kubernetes.io/bind-completed": "yes"})
    return [m.storage_class(), claim, patched(m.zonal_volume(claim, zone), metadata={"name": volume_name})]


@commands
def test_selector_gives_way_to_the_zone_of_a_bound_volume(command):
    cluster = [*nodes_with_csi_driver(), *disk_in_zone("a")]
    release = [web(1, volumes=s.with_pvc("data")["volumes"], nodeSelector={m.ZONE: "b"})]

    assert list(passing_fixes(Case(command, cluster, release))) == ["selector-drop"]


@commands
def test_larger_node_is_in_the_zone_of_a_bound_volume(command):
    cluster = [*nodes_with_csi_driver(), *disk_in_zone("b")]

    fixes = passing_fixes(Case(command, cluster, [web(1, 20_000, volumes=s.with_pvc("data")["volumes"])]))

    assert fixes["new-node"]["changes"][0]["entry"]["add-node"]["like"] == "b1"


@commands
def test_larger_nodes_go_to_all_zones_of_a_spread(command):
    release = [web(2, 20_000, **m.zone_spread("web"))]

    fixes = passing_fixes(Case(command, [m.node("a1"), m.node("b1", "b")], release))

    assert [change["entry"]["add-node"]["like"] for change in fixes["new-node"]["changes"]] == ["a1", "b1"]


@pytest.mark.parametrize(
    ("label", "kinds"),
    [({"team": "instance-types"}, {"request", "new-node"}), ({"karpenter.azure.com/sku-cpu": "4"}, {"request"})],
)
def test_larger_node_is_the_alternative_to_a_small_cut_unless_the_pod_selects_a_size(label, kinds):
    case = Case("gate", [patched(m.node("a1"), metadata={"labels": label})], [web(1, 4200, nodeSelector=label)])

    assert set(passing_fixes(case)) == kinds
    assert case.report()["blocked"][0]["cause"]["alternative"] == ""


@pytest.mark.parametrize(("zones", "sources"), [("aa", ["a1"]), ("ab", ["a1", "b1"])])
def test_larger_nodes_go_to_the_zones_of_a_stateful_sets_volumes(zones, sources):
    cluster = [*nodes_with_csi_driver(), m.storage_class()]
    for ordinal, zone in enumerate(zones):
        cluster += disk_in_zone(zone, f"data-db-{ordinal}", f"disk-{ordinal}")[1:]

    fixes = passing_fixes(Case("simulate", cluster, [m.stateful_set("db", 2, m.pod_spec(20_000), zonal=True)]))

    assert [change["entry"]["add-node"]["like"] for change in fixes["new-node"]["changes"]] == sources


def test_larger_node_is_not_added_in_a_zone_that_is_down():
    dead_nodes = [s.node("a1"), s.node("a2")]
    for node in dead_nodes:
        make_unreachable(node)

    fixes = passing_fixes(Case("simulate", [*dead_nodes, s.node("b1", zone="b")], [web(1, 20_000)]))

    assert fixes["new-node"]["changes"][0]["entry"]["add-node"]["like"] == "b1"
