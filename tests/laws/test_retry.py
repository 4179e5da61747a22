"""A gate that runs again after its release got stuck gives the same cause, and still a tested fix.

The corrected release then passes, or the screen says which old pod must go first.
"""

import json
from pathlib import Path

import pytest
import yaml

from kschedctl import Cluster
from kschedctl.objects.pod import Pod
from tests.laws.problems import problems_with
from tests.laws.screens import show

every_release = pytest.mark.parametrize("problem", problems_with("release.yaml"), indirect=True)

PROOFS = [None, "one-pod", "partial", "assumed", "some-orders", "passes"]
"""From the weakest to the strongest."""

_NOT_YET = "the cause arose after the release, so the earlier snapshot cannot show it"
_BY_CHANCE = "the zone of a new volume was still open, so the first gate had a doubt and no cause"
_PREEMPTS = "the pod has lost its place by now, so a higher priority preempts, which a gate forbids"
_IMMUTABLE = "the correction is to an immutable field of what the release has created, and the screen says so"
_PREVENTS = "the fix keeps a new volume out of the wrong zone, but cannot move the one that is there by now"
OTHER_CAUSE = {
    "disk-made-before-the-pod": _BY_CHANCE,
    "disk-made-in-another-zone": _BY_CHANCE,
    "gpu-group-stays-at-zero": "Cluster Autoscaler had yet to record that it declines",
    "gpu-node-never-initializes": _NOT_YET,
    "scheduler-is-down": _NOT_YET,
    "selected-pool-is-full": "the release has got its pods, and another workload lacks one",
}
FIRST_FIX_FAILS = {
    "agent-loses-its-place": _PREEMPTS,
    "class-is-not-defined": _IMMUTABLE,
    "disk-made-before-the-pod": _PREVENTS,
    "disk-made-in-another-zone": _PREVENTS,
    "injected-claim-access-mode": _IMMUTABLE,
    "injected-storage-class": _IMMUTABLE,
}
_BY_PREEMPTION = "the reporter's repair is to preempt other pods, which a gate forbids"
CORRECTION_FAILS = {
    "agent-loses-its-place": _BY_PREEMPTION,
    "agent-rollout-on-full-node": _BY_PREEMPTION,
    "claim-is-a-helm-hook": "the first attempt has deleted the PVC, so the real repair needed a reinstall too",
    "daemonset-without-priority": _BY_PREEMPTION,
    "device-unknown-to-karpenter": _IMMUTABLE,
    "disk-made-before-the-pod": _IMMUTABLE,
    "disk-made-in-another-zone": _IMMUTABLE,
    "scale-down-kills-a-job": _IMMUTABLE,
    "trainers-wait-for-the-third": _IMMUTABLE,
}


def gate(problem, cluster, options="-f release.yaml"):
    return show(f"gate {options} -c {cluster}.json --jobs 1 {problem.options}")


def with_changes_of(fix):
    Path("fix.json").write_text(json.dumps([change.entry for change in fix.changes]))
    return "-f release.yaml --changes fix.json"


def leading_cause(screen):
    if (index := screen.diagnostic.leading_index) is None:
        return screen.exit_code, None
    return screen.exit_code, screen.blocked[index].workload, screen.blocked[index].leading_cause.type


def strength_of_fix(screen):
    return PROOFS.index("passes" if screen.passes else screen.first_fix and screen.first_fix.proof)


def passes_or_names_old_pod(screen):
    """If the gate fails, its first step must be tested, and delete a pod that the stuck release has left pending."""
    if screen.passes or (fix := screen.first_fix) is None:
        return screen.passes
    pending = {pod.name for pod in Cluster.load("after.json").records.store.all(Pod) if not pod.spec.node_name}
    deleted = {change.object.name for change in fix.changes if "delete" in change.entry}
    edits_release = any(change.file for change in fix.changes)
    return fix.proof == "passes" and not edits_release and any(name in screen.text for name in deleted & pending)


@pytest.mark.slow("injected-storage-class-other-region")
@every_release
def test_retry_has_the_same_cause(problem):
    first, retry = (gate(problem, cluster, "-f release.yaml --no-fixes") for cluster in ("before", "after"))

    assert (leading_cause(retry) != leading_cause(first)) == (problem.name in OTHER_CAUSE)


@pytest.mark.slow("upgrade-left-control-plane-cordoned")
@every_release
def test_retry_has_a_fix_that_is_as_well_tested(problem):
    first = gate(problem, "before")
    retry = gate(problem, "after")

    assert first.exit_code != 1 or strength_of_fix(retry) >= strength_of_fix(first)
    if retry.first_fix is not None and retry.first_fix.is_complete:
        assert gate(problem, "after", f"{with_changes_of(retry.first_fix)} --no-fixes").passes


@pytest.mark.slow
@every_release
def test_fix_of_the_first_gate_still_works(problem):
    fix = gate(problem, "before").first_fix

    fails = fix is not None and not passes_or_names_old_pod(gate(problem, "after", with_changes_of(fix)))
    assert fails == (problem.name in FIRST_FIX_FAILS)


@pytest.mark.slow
@pytest.mark.parametrize("problem", problems_with("release.yaml", "fixed.yaml"), indirect=True)
def test_corrected_release_passes(problem):
    is_list_of_changes = isinstance(next(yaml.safe_load_all(problem.files["fixed.yaml"])), list)
    options = "-f release.yaml --changes fixed.yaml" if is_list_of_changes else "-f fixed.yaml"
    if "--autoscale" in problem.files["commands"]:
        options += " --autoscale"

    assert passes_or_names_old_pod(gate(problem, "after", options)) == (problem.name not in CORRECTION_FAILS)
