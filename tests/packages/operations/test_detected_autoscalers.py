"""`gate`, `simulate` and `drain` count a working node autoscaler without being asked to."""

import pytest
from kschedctl.commands.mcp_tools import ask

import kschedctl as api
from kschedctl.observer import SILENT
from tests.support import autoscaled_nodes, cli
from tests.support import manifests as m
from tests.support.cases import Case, container, gate, patched, web
from tests.support.check_clusters import app, nodes
from tests.support.input_files import write_list
from tests.support.own_formats import catalogue, scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LARGE = [web(1, 3000)]
QUESTIONS = {"gate": LARGE, "simulate": LARGE, "drain a1": ()}
SURVIVE = "gate --survive nodes=1 --fail-mode gone"


def karpenter(members, spare):
    """Return NodePools whose provider is simulated, so that no answer is uncertain."""
    node_class = {"nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}}
    pools = autoscaled_nodes.karpenter(members, spare)
    return [patched(pool, spec={"template": {"spec": node_class}}) for pool in pools]


def full_cluster(autoscaler=karpenter, spare=2):
    """Return a cluster in which any further large pod needs a new node."""
    members = nodes()
    objects = autoscaler(members, spare) if autoscaler else []
    return [*members, *objects, m.pdb("nothing", maxUnavailable=1), *app("batch", "a1", "a2", "b1", "b2", cpu=3000)]


def verdict(command, cluster, release=()):
    return Case(command, cluster, release).report()["verdict"]


@pytest.mark.parametrize("autoscaler", [karpenter, autoscaled_nodes.cluster_autoscaler])
@pytest.mark.parametrize(("command", "release"), QUESTIONS.items(), ids=QUESTIONS)
def test_new_nodes_count_up_to_the_limit(command, release, autoscaler):
    assert verdict(command, full_cluster(autoscaler), release) == "yes"
    assert verdict(command, full_cluster(autoscaler, spare=0), release) == "no"
    assert verdict(f"{command} --no-autoscale", full_cluster(autoscaler), release) == "no"


@pytest.mark.parametrize(("command", "release"), QUESTIONS.items(), ids=QUESTIONS)
def test_autoscaler_that_is_down_adds_no_node(command, release):
    controller = container(100, image="public.ecr.aws/karpenter/controller:1.15.0")
    assert verdict(command, [*full_cluster(), *app("karpenter", "b2", pod=controller)], release) == "yes"
    assert verdict(command, [*full_cluster(), *app("karpenter", pod=controller)], release) == "no"


@pytest.mark.parametrize(
    ("command", "lacks_flag"),
    [
        ("simulate", False),
        ("gate", False),
        ("explain --autoscale", False),
        ("explain", True),
        ("simulate --no-autoscale", True),
    ],
)
def test_step_for_unknown_instance_types_names_autoscale_only_if_new_nodes_do_not_count(command, lacks_flag):
    def with_any_type(members, spare):
        return [patched(pool, spec={"template": {"spec": {"requirements": []}}}) for pool in karpenter(members, spare)]

    (blocked,) = Case(command, full_cluster(with_any_type, spare=None), [web(1, 12_000)]).report()["blocked"]

    assert "--instance-types" in blocked["cause"]["nextStep"]
    assert ("--autoscale" in blocked["cause"]["nextStep"]) == lacks_flag


@pytest.mark.parametrize(("command", "release"), QUESTIONS.items(), ids=QUESTIONS)
def test_cluster_without_an_autoscaler_gets_no_doubt_about_one(command, release):
    report = Case(command, full_cluster(None), release).report()
    assert report["verdict"] == "no"
    assert "no-autoscaler" not in {finding["code"] for finding in report["findings"]}


@pytest.mark.parametrize("command", ["explain", "capacity"])
def test_other_commands_ask_about_the_present_nodes(command):
    assert verdict(command, full_cluster(), LARGE) == "no"


@pytest.mark.parametrize("release", [(), LARGE], ids=["cluster", "release"])
def test_losses_get_new_nodes_only_on_request(release):
    assert verdict(SURVIVE, full_cluster(spare=4), release) == "no"
    assert verdict(f"{SURVIVE} --autoscale", full_cluster(spare=4), release) == "yes"


def test_release_gets_its_node_although_losses_do_not():
    (result,) = Case(SURVIVE, full_cluster(), LARGE).report()["scenarios"]
    assert [each["rule"] for each in result["expectations"] if not each["passed"]] == ["survives"]
    assert result["passesWithAutoscaling"]


@pytest.mark.parametrize(("command", "warns"), [("gate", False), ("gate --no-autoscale", True)])
def test_lost_margins_count_new_nodes(command, warns):
    members = nodes()
    cluster = [*members, *karpenter(members, 4), *app("batch", "a1", "a2", "b1", cpu=3000)]
    (result,) = Case(command, cluster, LARGE).report()["scenarios"]
    assert ("node" in [margin["kind"] for margin in result["impact"]["lostMargins"]]) == warns


def test_failed_loss_has_the_fix_to_count_new_nodes():
    fixes = Case(SURVIVE, full_cluster(), [web(1, 100)]).run().report["fixes"]
    assert ["autoscale"] in [fix["kinds"] for fix in fixes]


@pytest.mark.parametrize(
    "expectations",
    [{"nodesNeeded": {"shape": "like=a1", "atMost": 0}}, {"cost": {"catalogue": "types.json", "atMost": 0.5}}],
    ids=["nodesNeeded", "cost"],
)
def test_autoscaler_does_not_make_nodes_free(expectations):
    assert gate(expectations, full_cluster(), LARGE, types=catalogue("a1")).report()["verdict"] == "no"


@pytest.mark.parametrize("command", ["gate scenario.json", "simulate --scenario scenario.json"])
@pytest.mark.parametrize(("fields", "expected"), [({}, "yes"), ({"autoscale": False}, "no")])
def test_scenario_can_turn_it_off(command, fields, expected):
    case = Case(command, full_cluster(), LARGE, scenario=scenario({"noPreemption": True}, **fields))
    assert case.report()["verdict"] == expected


@pytest.mark.parametrize("command", ["gate", SURVIVE, "simulate --ignore-pending"])
def test_pending_pod_of_another_namespace_gets_no_node(command):
    members = nodes()
    foreign = m.manifest("v1", "Pod", "foreign", "default", spec=m.pod_spec(3900))
    cluster = [*members, *karpenter(members, 2), *app("batch", "a1", "a2", "b1", "b2", cpu=200), foreign]
    report = Case(command, cluster, [web(1, 100)]).report()
    assert report["verdict"] == "yes"
    assert "cloud-capacity-unknown" not in {finding["code"] for finding in report["findings"]}


@pytest.mark.parametrize(("options", "expected"), [("", []), ("--no-autoscale", ["--no-autoscale"])])
def test_report_repeats_only_the_given_option(options, expected):
    arguments = cli.ask_json(f"simulate --no-fixes {options}", full_cluster(), LARGE).report["cluster"]["arguments"]
    assert [flag for flag, *_ in arguments if "autoscale" in flag] == expected


def test_python_and_mcp_have_the_same_default_and_can_turn_it_off(tmp_path):
    write_list(tmp_path / "cluster.json", full_cluster())
    cluster = api.Cluster.load(str(tmp_path / "cluster.json")).without_fixes()
    question = api.DrainQuestion(nodes=["a1"])
    assert api.drain(cluster, question).verdict == "yes"
    assert api.drain(cluster.with_autoscaling(False), question).verdict == "no"
    for arguments, expected in (({}, "yes"), ({"noAutoscale": False}, "yes"), ({"noAutoscale": True}, "no")):
        (report,) = ask("drain", {"namespace": None, "nodes": ["a1"]} | arguments, cluster, SILENT)
        assert report.verdict == expected
