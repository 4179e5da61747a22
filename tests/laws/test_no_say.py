"""What has no say changes neither the verdict, nor the cause, the warnings or the first step.

That is a spelled-out default, an unchanged manifest, a node that no pod in question can use, and a hopeless pod in
another namespace. And a change that removes a recorded obstacle removes it for every command.
"""

from pathlib import Path

import pytest

from tests.laws.answers import ONE_ORDER, run
from tests.laws.files import write
from tests.laws.no_say import ADDITIONS, Reading, with_additions
from tests.laws.problems import Problem, problems_with
from tests.laws.screens import show
from tests.laws.trial import assume, law
from tests.support import own_formats

_SPREAD_COUNTS_IT = "a spread over hostnames counts tainted nodes too, unless nodeTaintsPolicy is Honor"
EXCEPTIONS = {
    "drain-of-the-only-node": (
        "node",
        ("drain", "gate", "check"),
        "only a cluster of one node may go down as a whole. Known gap: `check` then stops advising to uncordon "
        "the control plane",
    ),
    "spread-against-disk-zone": ("node", ("gate",), _SPREAD_COUNTS_IT),
}
"""For some problems, the addition that does have a say, the commands whose screens it changes, and why."""
GENERATED_QUESTIONS = {
    "explain-file": "explain -f new.json",
    "check": "check -n shop -j1",
    "drain": "drain n1",
    "gate": "gate -f release.json -j1",
    "survives": "gate -f release.json --survive nodes=1 -j1",
}


def questions_of(problem: Problem) -> list[str]:
    """Return the reporter's questions and `check`, each about one workload, release, node or namespace."""
    overview = show(f"explain -c after.json --no-fixes {problem.options}")
    questions = [command for command in problem.commands if not command.startswith(("explain -c", "simulate", "plan"))]
    if overview.blocked:
        workload = overview.blocked[overview.diagnostic.leading_index or 0].workload
        scope = f"-n {workload.namespace} -c after.json {problem.options}"
        if problem.commands[0].startswith("explain -c"):
            questions.append(f"explain {workload.kind.lower()}/{workload.name} {scope}")
        questions.append(f"check {scope}")
    return [f"{question} -j1" if question.startswith(("gate", "check")) else question for question in questions]


def additions_for(question: str) -> list[str]:
    """A gate without a release is about all pods."""
    is_about_all_pods = question.startswith("gate") and " -f " not in question
    return [addition for addition in ADDITIONS if not (is_about_all_pods and addition == "pod")]


@pytest.mark.slow
@pytest.mark.parametrize("problem", problems_with("after.json"), indirect=True)
def test_additions_keep_the_screens_of_a_recorded_problem(problem):
    excepted, commands, _reason = EXCEPTIONS.get(problem.name, ("", (), ""))
    for question in questions_of(problem):
        original = Reading.of(show(question))
        additions = additions_for(question)
        if question.split()[0] in commands:
            additions.remove(excepted)
            assert Reading.of(show(with_additions(question, [excepted]))) != original, "the exception is outdated"
        assert Reading.of(show(with_additions(question, additions))) == original


@law(seeds=4, quick=1)
@pytest.mark.parametrize("addition", ADDITIONS)
@pytest.mark.parametrize("name", GENERATED_QUESTIONS)
@pytest.mark.rotates("name")
def test_addition_keeps_the_screen_of_a_generated_cluster(trial, name, addition):
    assume(addition != "node" or "daemon-set" not in trial.cluster.features)  # its pods tolerate every taint
    question = f"{GENERATED_QUESTIONS[name]} {trial.autoscale * (name != 'check')} -c cluster.json {ONE_ORDER}"
    additions = [addition, "manifests"] if addition == "defaults" else [addition]
    assert Reading.of(show(with_additions(question, additions))) == Reading.of(show(question))


@pytest.mark.slow("three-replicas-two-nodes", "rollout-waits-for-its-disk", "selector-names-another-gpu")
@pytest.mark.parametrize("problem", problems_with("after.json"), indirect=True)
def test_tested_fix_removes_the_obstacle_for_every_command(problem):
    simulation = show(f"simulate -c after.json {problem.options} --save-fix fix.yaml")
    if not Path("fix.yaml").exists() or (fix := simulation.answers[0].fixes[0]).proof != "passes":
        pytest.skip("this problem has no tested fix")
    workload = fix.helps[0]
    name = f"{workload.kind.lower()}/{workload.name} -n {workload.namespace}"
    options = f"-c after.json {problem.options} --changes fix.yaml --no-fixes"
    # The fix may rest on new nodes, which `explain` counts only on request.
    scale_up = run(f"simulate {options} -o json").report["cluster"].get("scaleUp")
    explain = "explain --autoscale" if scale_up and scale_up["newNodes"] else "explain"
    questions = ["simulate", explain, f"{explain} {name}", f"check -n {workload.namespace} -j1", "gate all.json -j1"]
    write("all.json", own_formats.scenario({"schedulable": "all"}))
    for question in questions if workload.kind == "DaemonSet" else [*questions, f"capacity {name}"]:
        answer = run(f"{question} {options} -o json")
        assert not [code for code in answer.open_findings if code.startswith(("recorded-", "workload-waiting"))]
        if question.startswith("check"):  # it goes on to disruptions
            assert "now" not in [entry["during"] for entry in answer.report["blocked"]]
        elif not question.startswith("capacity"):  # it is about further replicas
            assert answer.passes or not show(f"{question} {options}").blocked
