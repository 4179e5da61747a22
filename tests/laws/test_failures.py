"""Every no names what is blocked, and has a fix if another command has one for the same failure."""

import pytest

from tests.laws.answers import assert_passes, assert_same_answer
from tests.laws.changes import Change, cpu_patches
from tests.laws.clusters import WEB
from tests.laws.questions import QUESTIONS, ask
from tests.laws.transitions import FULL, State, write_release
from tests.laws.trial import assume, law
from tests.support import manifests as m

TINY_PODS = m.manifest(
    "v1", "LimitRange", "tiny", "shop", spec={"limits": [{"type": "Container", "max": {"cpu": "1"}}]}
)
FAILURES = {
    "no-capacity": [Change("scale", f"{WEB}=4")],
    "quota": [Change("add-object", m.quota({"pods": "2"})), Change("scale", f"{WEB}=3")],
    "limit-range": [Change("add-object", TINY_PODS), Change("scale", f"{WEB}=3")],
    "stuck-rollout": [Change("cordon", "n3"), cpu_patches("web", 3500)["strategic-patch"]],
    "pdb": [Change("patch", m.pdb("web", maxUnavailable=0)), Change("drain", "n2")],
    "small-pool": [Change("replace-pool", "general=1")],
}
"""Changes that block `web` in the cluster with a spare node. `simulate` or `drain` has a fix for each."""


def assert_diagnosed(answer):
    assert answer.report["blocked"]
    upgrade = answer.report.get("upgrade") or {}
    assert answer.report["fixes"] or upgrade.get("smallestSurge")  # a surge is an option, and so is in no fix


@law()
@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize("name", QUESTIONS)
def test_no_after_a_failed_change_has_a_cause_and_a_fix(trial, name, failure):
    State(surges=failure == "stuck-rollout").write()
    write_release(m.deployment("new", 1, m.pod_spec(100)))
    answer = ask(QUESTIONS[name], *FAILURES[failure], fixes=True)
    assert answer.verdict == "no" or name != "simulate"
    if answer.verdict == "no":
        affected = {"web", "new"} if failure == "quota" else {"web"}
        assert affected & {workload for workload, _ in answer.causes}
        is_about_one_pod = QUESTIONS[name].startswith(("explain -f", "preempt -f"))
        if not is_about_one_pod or "new" in affected:  # those commands seek fixes only for the pod that is asked about
            assert_diagnosed(answer)


@law()
@pytest.mark.parametrize("name", [name for name in QUESTIONS if name != "shrink"])  # no workload fails there
def test_no_in_a_full_cluster_has_a_cause_and_a_fix(trial, name):
    answer = ask(QUESTIONS[name], cluster=FULL.write(), fixes=True)
    if answer.verdict == "no":
        assert_diagnosed(answer)


@law()
@pytest.mark.parametrize(
    "name", [name for name in QUESTIONS if name != "compare"]
)  # pending pods are no failure there
def test_no_names_a_blocked_workload(trial, name):
    changes = trial.some_changes(2)
    if name == "shrink":  # it also says no if a healthy cluster needs all its nodes
        assume(ask(f"simulate --ignore-pending {trial.autoscale}", *changes).verdict == "no")
    answer = ask(f"{QUESTIONS[name]} {trial.autoscale}", *changes)
    assume(answer.verdict == "no")
    assert answer.report["blocked"]


@law(seeds=4, quick=1)
def test_verified_fix_passes_after_the_same_changes(trial):
    question = trial.question(accepting="--save-fix")
    changes = trial.some_changes(2)
    without_search = ask(question, *changes)
    assume(without_search.verdict == "no")
    answer = ask(f"{question} --save-fix fix.yaml", *changes, fixes=True)
    assert_same_answer(answer, without_search)
    assume(answer.report["fixes"] and answer.report["fixes"][0]["proof"] == "passes")
    assert_passes(ask(f"{question} --changes fix.yaml", *changes))


@law()
@pytest.mark.parametrize("changes", [[], [Change("label", "n1 unread=yes")]], ids=["alone", "after a change"])
def test_gate_lists_a_preempted_workload_that_stays_pending(trial, changes):
    cluster = FULL.write()
    write_release(m.deployment("new", 1, m.pod_spec(3000, priorityClassName="high")))
    assert ("web", "Preempted") in ask("gate -f release.json", *changes, cluster=cluster).causes
