"""An accepted option has its effect in every form of a command, or the command says that it has none.

`tests/packages/commands/test_option_effects.py` tries every option once for each command.
"""

import pytest

from tests.laws.answers import assert_same_answer
from tests.laws.changes import Change, cpu_patches
from tests.laws.clusters import WEB
from tests.laws.files import write, write_objects
from tests.laws.questions import QUESTIONS, ask, options_of
from tests.laws.transitions import FULL, SPARE, State, write_release
from tests.laws.trial import law
from tests.support import manifests as m

NAMING_OPTIONS = [
    *("--drain", "--cordon", "--uncordon", "--remove-node", "--add-node", "--replace-pool", "--right-size", "--patch"),
    *("--strategic-patch", "--changes", "--filename", "--since", "--instance-types", "--node-groups", "--catalogue"),
    *("--scheduler-config", "--pod-templates", "--allow-caveat", "--base", "--baseline", "--keep", "--shape"),
]
NO_PODS = m.quota({"pods": "0"})


def accepting(option):
    return [name for name, question in QUESTIONS.items() if option in options_of(question)]


def assert_heeded(option, without, given):
    """The option changes the outcome, or an error, a warning or a finding names it."""
    findings = given.report["findings"] if given.stdout else []
    messages = [given.stderr, *(finding["message"] for finding in findings)]
    has_effect = given.verdict != "error" and (given.outcome, given.causes) != (without.outcome, without.causes)
    assert has_effect or any(option in message for message in messages)


@law(quick=1)
@pytest.mark.parametrize("name", QUESTIONS)
def test_option_that_names_something_absent_is_an_error(trial, name):
    SPARE.write()
    question = QUESTIONS[name]
    options = [option for option in NAMING_OPTIONS if option in options_of(question)]
    assert [option for option in options if ask(f"{question} {option} absent").verdict != "error"] == []


@law()
@pytest.mark.parametrize("name", accepting("--filename"))
def test_quota_counts_in_a_manifest_as_in_a_change(trial, name):
    SPARE.write()
    question = QUESTIONS[name]
    changed = ask(question, Change("add-object", NO_PODS))
    assert ask(f"{question} -f {write_objects('quota.json', [NO_PODS])}").outcome == changed.outcome


@law()
@pytest.mark.parametrize("name", accepting("--rollout"))
def test_rollout_mode_applies_to_a_patch(trial, name):
    """In a full cluster, a rolling update of `web` is stuck, while recreating its pods frees capacity."""
    State(nodes=2, surges=True).write()
    write_release(m.deployment("new", 1, m.pod_spec(2000)))
    patch = cpu_patches("web", 1100)["strategic-patch"]
    assert_heeded("--rollout", ask(QUESTIONS[name], patch), ask(f"{QUESTIONS[name]} --rollout recreate", patch))


@law()
@pytest.mark.parametrize("name", [name for name, question in QUESTIONS.items() if " -f " in question])
def test_rollout_mode_applies_to_a_manifest(trial, name):
    State(nodes=2, surges=True).write()
    write_release(m.deployment("web", 2, m.pod_spec(1100)))
    assert_heeded("--rollout", ask(QUESTIONS[name]), ask(f"{QUESTIONS[name]} --rollout recreate"))


@law(quick=1)
@pytest.mark.parametrize("name", QUESTIONS)
def test_scheduler_configuration_applies_after_a_change(trial, name):
    SPARE.write()
    profile = {"plugins": {"multiPoint": {"disabled": [{"name": "TaintToleration"}]}}}
    header = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    question = f"{QUESTIONS[name]} --scheduler-config {write('config.json', header | {'profiles': [profile]})}"
    assert ask(question, Change("taint", "n3 hold:NoSchedule")).outcome == ask(question).outcome


@law(quick=1)
@pytest.mark.parametrize("name", accepting("--since"))
def test_since_reports_its_search_after_a_no(trial, name):
    FULL.write()
    answer = ask(f"{QUESTIONS[name]} --since {SPARE.write('earlier.json')}")
    assert "earlier.json" in answer.stdout or "--since" in answer.stdout + answer.stderr


@law()
@pytest.mark.parametrize("name", accepting("--namespace"))
def test_namespace_applies_to_changes(trial, name):
    SPARE.write()
    question = f"{QUESTIONS[name]} -n shop"
    assert_same_answer(ask(question, Change("scale", "deploy/web=3")), ask(question, Change("scale", f"{WEB}=3")))


@law(quick=1)
@pytest.mark.parametrize("name", QUESTIONS)
def test_changes_and_options_that_change_nothing_keep_the_answer(trial, name):
    annotated = m.manifest("apps/v1", "Deployment", "web", m.NAMESPACE)
    annotated["metadata"]["annotations"] = {"note": "unread"}
    neutral_changes = [
        [Change("cordon", "n1"), Change("uncordon", "n1")],
        [Change("taint", "n1 hold:NoSchedule"), Change("taint", "n1 hold:NoSchedule-")],
        [Change("label", "* unread=yes")],
        [Change("strategic-patch", annotated)],
        [Change("replicas", "current")],
        [Change("scale", f"{WEB}={trial.cluster.web['spec']['replicas']}")],
    ]
    question = f"{QUESTIONS[name]} {trial.autoscale}"
    options = ["--rollout rolling", "--jobs 2"]
    if not name.startswith("capacity"):  # only its overview takes this
        options.append("--since cluster.json")
    option = trial.rng.choice([option for option in options if option.split()[0] in options_of(question)])
    assert_same_answer(ask(question), ask(f"{question} {option}", *trial.rng.choice(neutral_changes)))
