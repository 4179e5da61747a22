"""One command confirms the numbers and plans of another, also after a change.

`tests/accuracy/consistency` compares more commands, on clusters without changes.
"""

import pytest

from tests.laws.answers import assert_fails, assert_passes, assert_same_verdict
from tests.laws.changes import Change, as_file
from tests.laws.clusters import WEB, as_manifest
from tests.laws.files import write, write_export, write_objects, write_scenario
from tests.laws.questions import QUESTIONS, ask
from tests.laws.trial import assume, law
from tests.support import manifests as m
from tests.support.check_clusters import running
from tests.support.own_formats import catalogue
from tests.support.running_workloads import on_nodes

OUTAGES = {
    "node-loss": {"survives": {"nodes": 1}},
    "zone-loss": {"survives": {"zones": 1}},
    "drain": {"drainable": "*"},
}
SIMULATE = "simulate --ignore-pending"


def harmless_changes(trial):
    changes = trial.some_changes()
    assume(ask(SIMULATE, *changes).verdict == "yes")
    return changes


@law(seeds=3, quick=1)
@pytest.mark.parametrize("subject", ["name", "file"])
def test_counted_replicas_fit_and_one_more_does_not(trial, subject):
    changes = trial.changes(trial.rng.choice(["cordon", "add-node"]))
    assume(not trial.cluster.has_hpa)
    # Pending pods may preempt before the count, which --no-preemption would forbid.
    assume(not any(pod["evicts"] for pod in ask(f"simulate {trial.autoscale}", *changes).report["pods"]))
    capacity = ask(f"{QUESTIONS[f'capacity-{subject}']} --pending {trial.autoscale}", *changes)
    assume(capacity.verdict != "unknown")
    replicas = capacity.report["sets"]
    question = f"{SIMULATE} --no-preemption {trial.autoscale}"
    if subject == "name":
        workload = WEB
        replicas += trial.cluster.web["spec"]["replicas"]
    else:
        workload = "shop/deployment/new"
        question += " -f new.json"
    assert_passes(ask(question, *changes, Change("scale", f"{workload}={replicas}")))
    assert_fails(ask(question, *changes, Change("scale", f"{workload}={replicas + 1}")))


@law()
def test_replicas_are_counted_after_a_pending_pod_has_preempted(trial):
    """The pending pod fills one node, so the other has free capacity for only one more replica."""
    web = on_nodes(m.deployment("web", 2, m.pod_spec(1200)), "n1", "n2")
    urgent = m.pod("urgent", m.pod_spec(4000, priority=100))
    write_objects("cluster.json", [m.node("n1"), m.node("n2"), *web, urgent])
    assert ask(f"capacity {WEB} --pending").report["sets"] == 1
    assert_passes(ask("simulate", Change("scale", f"{WEB}=3")))
    assert_fails(ask("simulate", Change("scale", f"{WEB}=4")))


@law(seeds=3, quick=1)
def test_reported_growth_fits_and_its_limit_does_not(trial):
    growth = ask(f"capacity {trial.autoscale}").report["growth"]
    assume(growth and growth["percent"] and growth["limit"])
    fitting = f"{growth['percent']}%"
    too_much = f"{growth['limit']['percent']}%"
    options = f"--ignore-pending {trial.autoscale}"
    assert_passes(ask(f"simulate --grow {fitting} --no-preemption {options}"))
    assert_passes(ask(f"gate {write_scenario({'growth': fitting})} {options}"))
    assert_fails(ask(f"gate {write_scenario({'growth': too_much})} {options}"))


@law(seeds=3, quick=1)
def test_reported_growth_displaces_only_placeholders(trial):
    spare = m.deployment("spare", 2, m.pod_spec(500, image="pause:3.10", priorityClassName="spare", priority=-1000))
    hosts = [name for name in ("n1", "n2", "n3", "n4") if trial.cluster.free_cpu[name] >= 500][:2]
    assume(len(hosts) == 2)
    write_objects("cluster.json", [*trial.cluster.objects, m.priority_class("spare", -1000), *running(spare, *hosts)])
    growth = ask("capacity").report["growth"]
    assume(growth and growth["percent"])
    fitting = f"{growth['percent']}%"
    assert_passes(ask(f"gate {write_scenario({'growth': fitting})} --ignore-pending"))
    blocked = ask(f"{SIMULATE} --grow {fitting}").report["blocked"]
    assert {entry["workload"]["name"] for entry in blocked} <= {"spare"}


@law(seeds=3, quick=1)
def test_growth_after_node_loss_survives_a_node_loss(trial):
    assume("job" not in trial.cluster.features)  # it may fail with its node, however much capacity is left
    pools = ask(f"capacity {trial.autoscale}").report["pools"]
    percent = min((pool["growthAfterNodeLoss"] or {}).get("percent") or 0 for pool in pools)
    assume(percent)
    assert_passes(ask(f"{QUESTIONS['survives']} --grow {percent}% {trial.autoscale}"))


@law(seeds=3, quick=1)
def test_largest_pod_just_fits(trial):
    largest = trial.rng.choice(ask("capacity").report["pools"])["largestPod"]
    assume(largest)

    def explain(cpu):
        spec = m.pod_spec(cpu, nodeSelector={m.HOSTNAME: largest["node"]}, tolerations=[m.POOL_TAINT])
        return ask(f"explain -f {write(f'pod-{cpu}.json', m.pod('largest', spec, 'default'))}")

    assert_passes(explain(largest["requests"]["cpu"]))
    assert_fails(explain(largest["requests"]["cpu"] + 1))


@law(seeds=3, quick=1)
def test_planned_nodes_suffice_and_a_minimal_plan_needs_them_all(trial):
    write("types.json", catalogue("n1", zones=sorted(set(trial.cluster.zone_of.values()))))
    demand = (
        f"-f release.json --ignore-pending {trial.rng.choice(['', '--grow 100%', '--drain n2'])} {trial.autoscale}"
    )
    plan = ask(f"plan {demand} --catalogue types.json")
    assume(plan.verdict == "yes" and plan.report["nodes"])
    zones = [row["zone"] for row in plan.report["nodes"] for _ in range(row["count"])]
    nodes = [Change("add-node", {"like": "n1", "zone": zone, "first": True}) for zone in zones]
    assert_passes(ask(f"simulate {demand} {as_file(nodes)}"))
    if plan.report["cost"] == plan.report["bound"]:
        assert_fails(ask(f"simulate {demand} {as_file(nodes[1:]) if len(nodes) > 1 else ''}"))


@law(seeds=5, quick=1)
def test_nodes_of_a_shrink_plan_can_be_drained(trial):
    changes = trial.some_changes()
    plan = ask(QUESTIONS["shrink"], *changes)
    assume(plan.verdict == "yes" and plan.report["nodes"])
    assert_passes(ask(f"drain {' '.join(node['name'] for node in plan.report['nodes'])}", *changes))


@law(seeds=3, quick=1)
@pytest.mark.parametrize("rollout", ["rolling", "recreate"])
def test_release_that_passes_the_gate_passes_with_a_base_and_in_explain(trial, rollout):
    base = write_objects("base.json", [as_manifest(trial.cluster.web)])
    options = f"-f {write_objects('head.json', [trial.updated])} --rollout {rollout} {trial.autoscale}"
    gate = ask(f"gate {options}")
    assert_same_verdict(gate, ask(f"gate {options} --base {base}"))
    assume(gate.verdict == "yes")
    assert_passes(ask(f"explain {options}"))


@law(seeds=5, quick=1)
def test_drain_agrees_with_drainable(trial):
    changes = harmless_changes(trial)
    gate = ask(f"gate {write_scenario({'drainable': 'n1'})} --ignore-pending", *changes)
    assert_same_verdict(ask("drain n1", *changes), gate)


@law(seeds=3, quick=1)
@pytest.mark.parametrize("omitted_kind", [None, "PodDisruptionBudget"])
def test_drain_agrees_with_the_drain_option(trial, omitted_kind):
    write_export("cluster.json", trial.cluster.objects, without_kind=omitted_kind)
    assert_same_verdict(ask("drain n1"), ask(f"{SIMULATE} --drain n1"))


@law(seeds=3, quick=1)
@pytest.mark.parametrize("event", OUTAGES)
def test_check_finds_the_outages_that_fail_a_gate(trial, event):
    changes = harmless_changes(trial)
    # `check` always counts on autoscalers, and does not try the loss of the only zone.
    options = "--fail-mode gone --autoscale" if trial.cluster.autoscaler else "--fail-mode gone"
    assume(event != "zone-loss" or all(change.kind != "fail-domain" for change in changes))
    risks = ask(f"check {options}", *changes).report["risks"]
    if event != "drain":  # `survives` is about replacement pods, and a bare pod has none
        risks = [risk for risk in risks if risk["workload"]["kind"] != "Pod"]
    likelihoods = {risk["likelihood"] for risk in risks if risk["event"] == event and risk["effect"] != "interrupted"}
    assume(not likelihoods or "certain" in likelihoods)
    gate = ask(f"gate {write_scenario(OUTAGES[event])} --ignore-pending {options}", *changes)
    if likelihoods:
        assert_fails(gate)
    else:
        assert_passes(gate)


@law(seeds=5)
def test_commands_agree_on_the_node_and_the_victims_of_one_pod(trial):
    spec = m.pod_spec(trial.rng.choice([900, 2700]), priorityClassName="high")
    options = f"-f {write('pod.json', m.pod('single', spec, 'default'))} --cordon zone/{trial.rng.choice('ab')}"
    preemption = ask(f"preempt {options}").report
    assert ask(f"explain {options}").report["selectedNode"] == preemption["selectedNode"]
    (pod,) = (pod for pod in ask(f"simulate {options}").report["pods"] if pod["name"] == "single")
    assert pod["node"] == (preemption["selectedNode"] or preemption["nominatedNode"])
    assert set(pod["evicts"]) == {f"{victim['namespace']}/{victim['name']}" for victim in preemption["victims"]}
