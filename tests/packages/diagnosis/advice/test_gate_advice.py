"""A gate says what it checked, why that failed and what to do."""

from pathlib import Path

import pytest

from tests.support import cli
from tests.support.mutated_workloads import EKS, container, deployment, manifest, nodes, running
from tests.support.own_formats import caveats, scenario
from tests.support.report_fixes import is_complete, question_fixes, workload_fixes
from tests.support.whatif import node, pod

GATE = "gate s.json -c c.json"
WEB = {"matchLabels": {"app": "web"}}
FULL = running("abc", template={"containers": [container(cpu="3")]})
PROTECTED = [*running("a"), manifest("policy/v1", "PodDisruptionBudget", selector=WEB, minAvailable=1)]
DRAINABLE = {"drainable": "*"}
UPGRADABLE = {"upgradable": {"nodes": "*", "maxSurge": 0, "maxUnavailable": 1}}


def printed(command):
    return " ".join(cli.run(*command.split()).stdout.split())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expectations", "workloads", "cause", "fix"),
    [
        (DRAINABLE, FULL, "requests 3 cpu, but no node left has more than 1 cpu free", "add 1 node"),
        (UPGRADABLE, FULL, "requests 3 cpu, but no node left has more than 1 cpu free", "set maxSurge to 3"),
        (
            DRAINABLE,
            PROTECTED,
            "allows no disruption",
            "(tested): scale Deployment default/web to 2 replicas",
        ),
        (
            UPGRADABLE,
            PROTECTED,
            "allows no disruption",
            "(tested): scale Deployment default/web to 2 replicas",
        ),
    ],
)
def test_failed_drain_or_upgrade_gate_prints_a_cause_and_a_fix(ask, expectations, workloads, cause, fix):
    _, report = ask(GATE, s=scenario(expectations), c=[*nodes(), *workloads])
    assert cause in report["scenarios"][0]["expectations"][0]["findings"][0]["message"]
    assert fix in printed(GATE)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fields", "step"),
    [
        ({}, "set nodeTaintsPolicy: Honor for the spread"),
        ({"minDomains": 3}, "raise maxSkew to 2 for the spread"),
        ({"minDomains": 3, "nodeTaintsPolicy": "Honor"}, "lower minDomains"),
    ],
)
def test_spread_blocked_by_a_failed_zone_suggests_a_constraint_change(ask, fields, step):
    spread = {"topologyKey": "topology.kubernetes.io/zone", "maxSkew": 1, "labelSelector": WEB}
    spec = {"topologySpreadConstraints": [spread | {"whenUnsatisfiable": "DoNotSchedule"} | fields]}
    gate = scenario({"survives": {"zones": 1}}, failMode="unreachable")
    ask(GATE, s=gate, c=[*nodes(), *running("abc", template=spec)])
    assert step in printed(GATE)


def test_gate_without_manifests_prints_a_notice(ask):
    ask(GATE, s=scenario({"schedulable": "all"}), c=nodes(), m=deployment(0))
    assert "No manifests or changes" in printed(GATE)
    assert "No manifests or changes" not in printed(f"{GATE} -f m.json")


@pytest.mark.parametrize(
    ("arguments", "unused"),
    [("-f other.json", True), ("-f ./m.json", False), ("t.json -f other.json", False)],
)
def test_manifests_that_no_scenario_uses_are_a_caveat(ask, arguments, unused):
    gate = scenario({"schedulable": "all"}, metadata={"name": "without manifests"})
    own = scenario({"schedulable": "all"}, manifests=["m.json"])
    _, report = ask(f"{GATE} {arguments}", s=own, t=gate, c=nodes(), m=deployment(1), other=deployment(99))
    assert ("manifests-unused" in caveats(report["scenarios"][0]["simulation"])) is unused


def test_max_surge_is_not_suggested_on_eks(ask):
    ask(GATE, s=scenario(UPGRADABLE), c=[*nodes(EKS), *FULL])
    assert "Next step: EKS has no maxSurge setting" in printed(GATE)


@pytest.mark.parametrize("mode", ["gone", "unreachable"])
@pytest.mark.parametrize("unit", ["nodes", "zones"])
def test_reported_simulate_flags_reproduce_the_survival_failure(ask, unit, mode):
    _, report = ask(GATE, s=scenario({"survives": {unit: 1}}, failMode=mode), c=[*nodes(), *FULL])
    (step,) = report["scenarios"][0]["expectations"][0]["nextSteps"]
    assert is_complete(question_fixes(report["scenarios"][0])[0])
    code, simulation = ask(f"simulate -c c.json {step.rpartition(' with ')[2]}")
    assert code == 1
    assert workload_fixes(simulation["pending"][0])
    assert ("--fail-mode unreachable" in step) == (mode == "unreachable")


def test_pod_pinned_to_a_failed_node_suggests_a_broader_selector(ask):
    pinned = running("a", template={"nodeSelector": {"kubernetes.io/hostname": "a"}})
    ask(GATE, s=scenario({"survives": {"nodes": 1}}), c=[*nodes(), *pinned])
    assert "select a label that several nodes have" in printed(GATE)


def test_survival_passes_with_a_warning_if_a_bare_pod_is_lost(ask):
    code, _ = ask(GATE, s=scenario({"survives": {"nodes": 1}}), c=[*nodes(), pod("bare", "a")])
    assert code == 0
    assert printed(GATE).startswith("! 1 scenario passed, but no controller would replace default/bare")


def test_pdb_fix_is_still_shown_when_bare_pods_also_block_the_drain(ask):
    others = [node(name, "zone-a") for name in "0123"]
    bare = [pod(f"bare-{name}", name) for name in "0123"]
    ask(GATE, s=scenario(DRAINABLE), c=[*others, *nodes(), *bare, *PROTECTED])
    assert "scale Deployment default/web to 2 replicas" in printed(f"{GATE} -o wide")


def test_scenario_error_hint_appears_in_the_markdown_report(ask):
    ask(
        GATE,
        s=scenario({"schedulable": "all"}),
        c=nodes(),
        r=[manifest("policy/v1beta1", "PodDisruptionBudget")],
    )
    with pytest.raises(cli.NoAnswerError):
        cli.run(*GATE.split(), "-f", "r.json", "--output-file", "markdown=out.md")
    assert "Write apiVersion: policy/v1." in Path("out.md").read_text()


def test_blocking_pdb_has_a_next_step_when_the_pods_fit(ask):
    ask(GATE, s=scenario({"schedulable": "all"}, changes=[{"drain": "a"}]), c=[*nodes(), *PROTECTED])
    for command in (GATE, "simulate --drain a -c c.json"):
        assert "kubectl scale deployment web -n default --replicas=2" in printed(command)


@pytest.mark.parametrize(("name", "flags", "code"), [("web", "", 1), ("web", "--ignore-pending", 0), ("other", "", 0)])
def test_default_gate_fails_while_a_pod_of_the_release_stays_pending(ask, name, flags, code):
    stuck = running([""], template={"containers": [container(cpu="99")]})
    release = stuck[0] if name == "web" else deployment(1, name)
    assert ask(f"gate -f r.json -c c.json {flags}", c=[*nodes(), *stuck], r=[release])[0] == code
