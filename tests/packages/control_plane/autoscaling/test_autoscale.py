"""What both node autoscalers share: verdicts, exit codes, fixes and limits, in every command."""

import pickle

import jsonpatch
import msgspec
import pytest
from msgspec.structs import replace

from kschedctl import Cluster, Scale, simulate
from kschedctl.reports.diagnostic.fix_steps import proof_label
from kschedctl.reports.fixes.model import FixReport
from kschedctl.simulation.controllers import node_autoscalers
from kschedctl.sources.snapshots.snapshot import Header
from kschedctl.whatif.capacity import autoscaler_growth
from tests.support import cli
from tests.support import manifests as m
from tests.support.autoscaled_nodes import AUTOSCALERS, karpenter
from tests.support.input_files import write_list
from tests.support.mutated_workloads import deployment, running
from tests.support.report_fixes import question_fixes, workload_fixes

SIMULATE = "simulate -c cluster.json -f web.json"


@pytest.fixture(params=AUTOSCALERS)
def cluster(request):
    """Build a full node of 4 cpu in each zone, under an autoscaler that may add `spare` nodes."""

    def build(spare=3, zones="a", **spec):
        nodes = [m.node(f"n{zone}", zone) for zone in zones]
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "api", "controller": True}
        pods = [m.pod(f"api-{zone}", m.pod_spec(4000, nodeName=f"n{zone}", **spec)) for zone in zones]
        for pod in pods:
            pod["metadata"]["ownerReferences"] = [owner]
        return [*nodes, *pods, *AUTOSCALERS[request.param](nodes, spare)]

    return build


def web(replicas, cpu=1000, **spec):
    return m.deployment("web", replicas, m.pod_spec(cpu, **spec))


def own(kind, **fields):
    return m.manifest("kschedctl.dev/v1alpha1", kind, "test", cluster=["cluster.json"], **fields)


def summary(report):
    scale_up = report["cluster"]["scaleUp"]
    return scale_up["verdict"], sum(len(group["nodes"]) for group in scale_up["newNodes"])


def kinds(fixes):
    return [kind for fix in fixes for kind in fix["kinds"]]


def counting_caveats(report):
    return {caveat["code"] for caveat in report["cluster"]["caveats"] if caveat["weight"] != "note"}


@pytest.mark.parametrize(
    ("command", "nodes"),
    [(SIMULATE, 2), ("explain web.json -c cluster.json", 1), ("drain na -c cluster.json", 1)],
)
def test_new_nodes_are_previewed_if_they_do_not_count(ask, cluster, command, nodes):
    code, preview = ask(f"{command} --no-autoscale", cluster=cluster(), web=web(8))
    assert (code, summary(preview)) == (1, ("fits-with-new-nodes", nodes))
    fixes = kinds(workload_fixes(preview.get("pending", [preview])[0]))
    assert fixes[0] == "autoscale"
    assert "new-node" not in fixes
    code, counted = ask(f"{command} --autoscale")
    assert (code, summary(counted)) == (0, summary(preview))


@pytest.mark.slow
@pytest.mark.parametrize("output", ["table", "wide", "markdown", "html"])
def test_every_output_format_shows_the_scale_up_verdict(ask, cluster, output):
    ask(SIMULATE, cluster=cluster(), web=web(8))
    text = " ".join(cli.run(*SIMULATE.split(), "--no-autoscale", "-o", output).stdout.split())
    assert "adds 2 nodes, shop/web would have 8 pods pending" in text


def test_pod_that_fits_triggers_no_scale_up(ask, cluster):
    assert ask(f"{SIMULATE} --no-autoscale", cluster=cluster(), web=web(1, 0))[1]["cluster"]["scaleUp"] is None
    assert summary(ask(f"{SIMULATE} --autoscale")[1]) == ("fits-now", 0)


def test_pool_limit_is_reported_with_the_value_that_would_be_enough(ask, cluster):
    code, report = ask(f"{SIMULATE} --autoscale", cluster=cluster(spare=1), web=web(12))
    assert (code, summary(report)) == (1, ("does-not-fit", 1))
    [group] = report["cluster"]["scaleUp"]["noNode"]
    assert (len(group["pods"]), group["reasons"][0]["code"]) == (8, "limit")
    assert workload_fixes(report["pending"][0])[0]["steps"][0]["text"].endswith(("from 8 to 16", "from 2 to 4"))


def test_suggested_patch_raises_every_blocking_node_pool_limit(ask):
    node = m.node("n1")
    [pool] = karpenter([node], spare=0)
    pool["spec"]["limits"]["memory"] = "32Gi"
    _, report = ask(SIMULATE, cluster=[node, pool], web=web(16))
    for change in workload_fixes(report["pending"][0])[0]["changes"]:
        pool = jsonpatch.apply_patch(pool, change["patch"])
    assert pool["spec"]["limits"] == {"cpu": "16", "memory": "62Gi"}
    assert ask(f"{SIMULATE} --autoscale", cluster=[node, pool])[0] == 0


@pytest.mark.parametrize(("option", "is_named"), [("--no-autoscale", True), ("", False)])
def test_fix_names_the_option_that_the_question_lacks(ask, cluster, option, is_named):
    _, report = ask(f"{SIMULATE} {option}", cluster=cluster(spare=0), web=web(3))
    fixes = [msgspec.convert(fix, FixReport) for fix in question_fixes(report) if "pool-limit" in fix["kinds"]]
    assert {"--autoscale" in proof_label(fix) for fix in fixes} == {is_named}


def test_higher_limit_is_not_suggested_if_no_node_would_help(ask, cluster):
    _, report = ask(SIMULATE, cluster=cluster(spare=0), web=web(2, nodeSelector={"pool": "gpu"}))
    assert summary(report) == ("does-not-fit", 0)
    assert not {"pool-limit", "autoscale"} & set(kinds(workload_fixes(report["pending"][0])))


def test_pod_larger_than_known_instance_types_gives_unknown_verdict(ask):
    node = m.node("n1")
    [pool] = karpenter([node], spare=None)
    pool["spec"]["template"]["spec"]["requirements"] = []
    code, report = ask(f"{SIMULATE} --autoscale", cluster=[node, pool], web=web(1, 16000))
    assert (code, summary(report)) == (1, ("unknown", 0))
    assert "scale-up-unknown" in counting_caveats(report)


@pytest.mark.parametrize(("web_cpu", "is_doubted"), [(16000, True), (100, False)])
def test_pod_that_no_pool_takes_hides_no_doubt_about_another(ask, web_cpu, is_doubted):
    node = m.node("n1")
    [pool] = karpenter([node], spare=None)
    pool["spec"]["template"]["spec"]["requirements"] = []
    hopeless = m.pod("hopeless", m.pod_spec(100, nodeSelector={"karpenter.sh/nodepool": "gone"}), "other")
    code, report = ask(f"{SIMULATE} --autoscale --no-fixes", cluster=[node, pool, hopeless], web=web(1, web_cpu))
    assert (code, summary(report)[0]) == (1, "does-not-fit")
    assert ("scale-up-unknown" in counting_caveats(report)) == is_doubted


@pytest.mark.parametrize(
    ("expectations", "web_cpu", "is_doubted"),
    [
        ({"drainable": "n1"}, 100, False),
        ({"schedulable": "manifests"}, 100, False),
        ({"schedulable": "all"}, 100, True),
        ({"maxNewNodes": 0, "maxPending": 1}, 100, True),
        ({"drainable": "n1"}, 16000, True),
    ],
)
def test_unknown_scale_up_counts_in_a_gate_only_if_the_pod_matters(ask, expectations, web_cpu, is_doubted):
    nodes = [m.node("n1"), m.node("n2")]
    [pool] = karpenter(nodes, spare=None)
    pool["spec"]["template"]["spec"]["requirements"] = []
    _, report = ask(
        "gate gate.json -f web.json --autoscale --no-fixes --allow-caveat autoscaler-not-modeled",  # KWOK node class
        cluster=[*nodes, pool, m.pod("large", m.pod_spec(16000), "other"), m.pdb("web", maxUnavailable=1)],
        web=web(1, web_cpu),
        gate=own("Scenario", expectations=expectations),
    )
    assert ("scale-up-unknown" in counting_caveats(report["scenarios"][0]["simulation"])) == is_doubted
    assert (report["verdict"] == "yes") != is_doubted


def test_autoscale_flag_without_an_autoscaler_is_a_caveat(ask):
    code, report = ask(f"{SIMULATE} --autoscale", cluster=[m.node("n1")], web=web(8))
    assert code == 1
    assert "no-autoscaler" in counting_caveats(report)


@pytest.mark.usefixtures("without_fixes")
def test_replicas_beyond_the_pod_limits_of_current_nodes_are_created(ask, cluster):
    code, report = ask(f"{SIMULATE} --autoscale", cluster=cluster(spare=1), web=web(225, 0))
    assert (code, report["placed"]) == (1, 219)


@pytest.mark.parametrize("command", ["explain", "preempt", "simulate -f", "capacity"])
def test_no_node_is_added_in_a_failed_zone(ask, cluster, command):
    line = f"{command} web.json -c cluster.json --autoscale --fail-domain {m.ZONE}=a"
    assert ask(line, cluster=cluster(zones="ab"), web=web(1, nodeSelector={m.ZONE: "a"}))[0] == 1
    assert ask(line, web=web(1, nodeSelector={m.ZONE: "b"}))[0] == 0


def test_survives_check_does_not_add_nodes_in_the_failed_zone(ask, cluster):
    scenario = own("Scenario", autoscale=True, expectations={"survives": {"nodes": 1, "zones": 1}})
    _, report = ask("gate s.json", s=scenario, cluster=cluster(zones="ab"))
    assert report["scenarios"][0]["passed"]
    _, report = ask(
        "gate s.json", cluster=[*cluster(nodeSelector={m.ZONE: "a"}), m.node("reserved", "b", tainted=True)]
    )
    nodes, zones = report["scenarios"][0]["expectations"]
    assert (nodes["passed"], zones["passed"]) == (True, False)
    assert "No scale-up" in zones["findings"][0]["message"]


def test_pod_preempts_first_and_its_victim_gets_the_new_node(ask, cluster):
    objects = [*cluster(), m.priority_class("high", 1000)]
    _, report = ask(
        "preempt web.json -c cluster.json --autoscale", cluster=objects, web=web(1, priorityClassName="high")
    )
    [victim] = report["aftermath"]["victims"]
    assert (victim["fate"], summary(report)) == ("Moves", ("fits-with-new-nodes", 1))


@pytest.mark.parametrize("autoscale", [False, True])
@pytest.mark.parametrize(("spare", "maximum", "code"), [(3, 2, 0), (3, 1, 1), (1, 2, 1)])
@pytest.mark.usefixtures("without_fixes")
@pytest.mark.rotates("autoscale")
def test_max_new_nodes_check_fails_if_more_are_needed_or_pool_is_full(ask, cluster, autoscale, spare, maximum, code):
    scenario = own("Scenario", manifests=["web.json"], autoscale=autoscale, expectations={"maxNewNodes": maximum})
    assert ask("gate s.json", s=scenario, cluster=cluster(spare), web=web(8))[0] == code


@pytest.mark.slow
@pytest.mark.parametrize("output", ["table", "github", "junit", "sarif"])
def test_failed_gate_says_that_autoscaling_would_pass(ask, cluster, output):
    scenario = own("Scenario", expectations={"drainable": "na"})
    assert ask("gate s.json --autoscale", s=scenario, cluster=cluster())[0] == 0
    result = cli.run("gate", "s.json", "--no-autoscale", "-o", output)
    assert not result.passed
    text = " ".join(result.stdout.split())
    has_unread_node_class = any(obj["kind"] == "NodePool" for obj in cluster())
    assert f"Next step ({'partly tested' if has_unread_node_class else 'tested'}): let " in text
    assert "--autoscale" in text.partition("Next step")[2]


def test_sweep_does_not_resume_from_results_with_other_settings(ask, cluster):
    sweep = own("Sweep", axes=[{"loseNodes": "*"}])
    line = "sweep s.json --jobs 1 --results results.jsonl --resume"
    code, report = ask(line, s=sweep | {"autoscale": True}, cluster=cluster(zones="ab"))
    assert (code, [trial["newNodes"] for trial in report["trials"]]) == (0, [1, 1])
    assert ask(line, s=sweep)[0] == 1


@pytest.mark.parametrize(
    ("flags", "sets", "nodes", "is_exact"),
    [("", 12, 3, True), ("--target 5", 8, 2, False), ("--headroom cpu=1", 9, 3, True)],
)
def test_capacity_with_autoscale_stops_at_the_pool_limit_or_target(ask, cluster, flags, sets, nodes, is_exact):
    _, report = ask(f"capacity web.json -c cluster.json --autoscale {flags}", cluster=cluster(), web=web(1))
    assert (report["sets"], summary(report)[1], report["limit"] is None) == (sets, nodes, is_exact)


def test_capacity_of_an_unlimited_pool_is_a_lower_bound(ask, monkeypatch):
    monkeypatch.setattr(autoscaler_growth, "_MAX_PODS", 20)
    node = m.node("n1")
    _, report = ask(
        "capacity web.json -c cluster.json --autoscale", cluster=[node, *karpenter([node], None)], web=web(1)
    )
    assert report["sets"] == report["limit"] == 24


def test_reaching_the_simulated_node_cap_gives_an_unknown_verdict(ask, cluster, monkeypatch):
    monkeypatch.setattr(node_autoscalers, "MAX_NEW_NODES", 2)
    code, report = ask(f"{SIMULATE} --autoscale", cluster=cluster(spare=9), web=web(20))
    assert (code, summary(report)) == (1, ("unknown", 2))


def test_transaction_of_a_pickled_cluster_adds_nodes_and_undoes_them(in_tmp_path, cluster):
    write_list("cluster.json", [*cluster(), web(0)])
    loaded = pickle.loads(pickle.dumps(Cluster.load("cluster.json").with_autoscaling()))
    with loaded.transaction() as transaction:
        transaction.apply(Scale(f"{m.NAMESPACE}/deployment/web", 8))
        assert len({answer.node for answer in transaction.settle()} - {None}) == 2
    assert loaded.session.cluster.nodes.count == 1


def test_autoscaler_adds_a_node_after_the_last_one_is_removed(ask, cluster):
    code, report = ask("simulate -c cluster.json --remove-node na --autoscale", cluster=cluster())
    assert (code, summary(report)) == (0, ("fits-with-new-nodes", 1))


@pytest.mark.parametrize("command", ["explain", "simulate -f"])
def test_karpenter_nodes_without_a_node_pool_are_a_caveat(ask, command):
    node = m.node("n1")
    karpenter([node], spare=1)
    _, report = ask(f"{command} web.json -c cluster.json", cluster=[node], web=web(1, 8000))
    assert "scale-up-unknown" in [caveat["code"] for caveat in report["cluster"]["caveats"]]


@pytest.mark.parametrize(("minute", "is_overdue"), [("01", False), ("40", True)])
def test_pod_that_the_real_autoscaler_left_pending_is_a_caveat(in_tmp_path, cluster, minute, is_overdue):
    pod = m.pod("old", m.pod_spec(1000))
    pod["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    write_list("cluster.json", [*cluster(), pod])
    snapshot = replace(Cluster.load("cluster.json"), headers=(Header(taken_at=f"2026-01-01T00:{minute}:00Z"),))
    caveats = simulate(snapshot.with_autoscaling()).cluster.caveats
    assert any("shop/old" in c.message and c.may_change_answer for c in caveats) == is_overdue


def test_nodes_that_the_scheduler_rejects_are_not_added_forever(ask, cluster):
    term = {"matchExpressions": [{"key": "approved", "operator": "Exists"}]}
    args = {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"pluginConfig": [{"name": "NodeAffinity", "args": args}]}],
    }
    code, report = ask(
        f"{SIMULATE} --autoscale --scheduler-config config.json",
        cluster=cluster(spare=500),
        web=web(1),
        config=config,
    )
    assert (code, summary(report)[1]) == (1, 1)


def test_sweep_keeps_a_zone_failed_when_its_only_node_also_fails(ask, cluster):
    axes = [{"loseNodes": "na"}, {"loseDomains": m.ZONE}]
    sweep = own("Sweep", autoscale=True, manifests=["web.json"], axes=axes)
    _, report = ask(
        "sweep s.json --jobs 1", s=sweep, cluster=cluster(zones="ab"), web=web(1, nodeSelector={m.ZONE: "a"})
    )
    assert [trial["passed"] for trial in report["trials"]] == [False, True]


def test_sweep_keeps_a_zone_failed_when_another_domain_covers_its_nodes(ask, cluster):
    axes = [{"loseDomains": "kubernetes.io/hostname"}, {"loseDomains": m.ZONE}]
    sweep = own("Sweep", autoscale=True, manifests=["web.json"], axes=axes)
    _, report = ask(
        "sweep s.json --jobs 1", s=sweep, cluster=cluster(zones="ab"), web=web(1, nodeSelector={m.ZONE: "a"})
    )
    assert [trial["passed"] for trial in report["trials"]] == [False, True, False, True]


@pytest.mark.parametrize(("spare", "state"), [(3, "have to wait"), (0, "get stuck")])
@pytest.mark.usefixtures("without_fixes")
def test_rollout_is_stuck_only_if_new_nodes_do_not_help(ask, cluster, spare, state):
    ask(SIMULATE, cluster=[*cluster(spare), *running(["na"])], web=deployment(1, cpu="2"))
    text = cli.run(*SIMULATE.split(), "--no-autoscale").text
    assert f"rollout of default/web would {state}: " in text
    assert text.startswith("✗ Until ") is bool(spare)
    assert ("stuck" in text) is (state == "get stuck")
