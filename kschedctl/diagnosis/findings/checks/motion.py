"""Findings about what is under way in the input: what is assumed to finish, and what decides the answer."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.finding import CheckDefinition, Excuse, Finding, Prominence, Weight
from kschedctl.diagnosis.findings.registry import register
from kschedctl.objects.reporting.wording import describe_command
from kschedctl.objects.text.phrases import as_sentence, format_names, plural
from kschedctl.simulation.stages import Stage

if TYPE_CHECKING:
    from kschedctl.whatif.motion.under_way import Motion

ASSUMED_FINISHED = register(
    "assumed-finished",
    Stage.SCHEDULE,
    Weight.NOTE,
    "Rollouts, deletions or other operations that are under way in the input finish before the question is asked.",
    prominence=Prominence.REQUESTED,
)
UNDER_WAY = register(
    "under-way",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The answer depends on whether something that is under way finishes, or on whether the change waits for it.",
    "it depends on what is under way",
    "Wait until that has finished, and run this again on a new snapshot",
    excuse=Excuse.GAP_IN_TEST,
)
LONG_WAIT = register(
    "long-wait",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A pod may wait past its deadline for a slow one, as it would without the change, or only in the worst case. "
    "This id also accepts `under-way` for slow pods.",
    prominence=Prominence.ALWAYS,
)
TIME_DECIDES: Final = replace(UNDER_WAY, summary="it depends on how soon old pods are gone", narrower_id=LONG_WAIT.id)
SLOW_POD_STEP: Final = "Add capacity, or remove the slow pods in an earlier change"

_NOUNS: Final = {
    "ROLLOUT": "rollout of",
    "SCALING": "scaling of",
    "DRAIN": "drain of",
    "EVICTION": "eviction of the pods on",
    "NEW_NODE": "start of",
    "JOB": "run of",
    "RECOVERY": "recovery of",
    "DELETION": "deletion of",
    "RECOUNT": "status update of",
    "TERMINATION": "end of",
    "RETURN": "replacement of",
}
_AWAITED_STATES: Final = {
    "ROLLOUT": "the rollout of {} has finished",
    "SCALING": "{} has all its pods",
    "DRAIN": "{} is empty",
    "EVICTION": "the pods of {} have been replaced",
    "NEW_NODE": "{} is ready",
    "JOB": "{} has finished",
    "RECOVERY": "{} is ready",
    "DELETION": "{} is gone",
    "RECOUNT": "the status of {} matches its pods",
    "TERMINATION": "{} is gone",
    "RETURN": "{} has been replaced",
}


def assumed_finished(motions: Sequence[Motion], victims: Sequence[tuple[str, str]] = ()) -> Finding:
    """Return the note on what has finished in the cluster that a report is about, and on the earlier victims."""
    verb = "have" if len(motions) > 1 else "has"
    operations = [as_sentence(f"{_operation(motion)} is under way") for motion in motions]
    names = format_names(["/".join(key) for key in victims])
    finding = ASSUMED_FINISHED.finding(
        f"this assumes that {_operations(motions)} {verb} finished",
        [motion.subject for motion in motions],
        evidence=[*operations, f"Before that, pods that are pending now preempt {names}." if victims else ""],
    )
    return replace(finding, asides=tuple(operations))


def deciding_motions(motions: Sequence[Motion], problem: str, *, is_needed: bool) -> Finding:
    """Return the unknown for a pass that holds only if some operations finish, or only if they do not."""
    first = motions[0]
    condition = f"{'Until' if is_needed else 'Once'} {_awaited_state(first)}"
    return _under_way(motions).finding(
        f"it depends on {_operations(motions)}",
        [motion.subject for motion in motions],
        evidence=[as_sentence(f"{first.doubt}. {condition}, {problem}")],
        next_step=_wait_step(first),
        commands=[_wait_command(first)],
    )


def untried_combinations(motions: Sequence[Motion], problem: str) -> Finding:
    """Return the unknown for a pass that needs the capacity of more operations than can be combined."""
    return UNDER_WAY.finding(
        f"it may depend on {_operations(motions)}",
        [motion.subject for motion in motions],
        evidence=[
            as_sentence(f"If their pods take capacity on both their old and their new nodes, {problem}"),
            "They are too many to try in every combination.",
        ],
        next_step=_wait_step(motions[0]),
        commands=[_wait_command(motions[0])],
    )


def competing_motions(motions: Sequence[Motion], problem: str) -> Finding:
    """Return the unknown for a change that succeeds after some operations, but not alongside them."""
    return _under_way(motions).finding(
        f"it must wait for {_operations(motions)}",
        [motion.subject for motion in motions],
        evidence=[as_sentence(f"If it starts before that has finished, {problem}")],
        next_step=f"Wait until {_awaited_state(motions[0])}",
        commands=[_wait_command(motions[0])],
    )


def deciding_placement(motions: Sequence[Motion], problem: str) -> Finding:
    """Return the unknown for a change that fits only if the pods of some operations get the right nodes."""
    return UNDER_WAY.finding(
        f"it depends on where the pods go in {_operations(motions)}",
        [motion.subject for motion in motions],
        evidence=[as_sentence(f"In another order of events, {problem}")],
        next_step=_wait_step(motions[0]),
        commands=[_wait_command(motions[0])],
    )


def scheduled_first(pods: Sequence[tuple[str, str]], problem: str) -> Finding:
    """Return the unknown for a change that succeeds only if it overtakes pods that the scheduler has yet to try."""
    names = format_names(["/".join(key) for key in pods])
    return UNDER_WAY.finding(
        f"it depends on {plural(len(pods), 'pending pod')} that the scheduler has yet to try",
        [WorkloadKey("Pod", *key) for key in pods],
        evidence=[as_sentence(f"With {names} scheduled first, {problem}")],
    )


def not_finished(motions: Sequence[Motion]) -> Finding:
    """Return the unknown for a cluster that is taken as it is, since finishing anything would call its extenders."""
    message = f"{_operations(motions)} may change the free capacity"
    evidence = ["With extenders, nothing that is under way is simulated first."]
    keys = [motion.subject for motion in motions]
    return UNDER_WAY.finding(message, keys, evidence=evidence, next_step=_wait_step(motions[0]))


def _under_way(motions: Sequence[Motion]) -> CheckDefinition:
    return TIME_DECIDES if all(motion.is_slow for motion in motions) else UNDER_WAY


def _operation(motion: Motion) -> str:
    return f"the {_NOUNS[motion.kind.name]} {motion.subject.in_words}"


def _operations(motions: Sequence[Motion]) -> str:
    others = f" and {plural(len(motions) - 1, 'other operation')}" if len(motions) > 1 else ""
    return _operation(motions[0]) + others


def _awaited_state(motion: Motion) -> str:
    return _AWAITED_STATES[motion.kind.name].format(motion.subject.in_words)


def _wait_step(motion: Motion) -> str:
    if motion.is_slow and not motion.target.metadata.deletion_timestamp:
        return SLOW_POD_STEP
    return f"Wait until {_awaited_state(motion)}, and run this again on a new snapshot"


def _wait_command(motion: Motion) -> str:
    kind, namespace, name = motion.subject
    if motion.resumes_controller and kind in ("Deployment", "StatefulSet", "DaemonSet"):
        return shlex.join(["kubectl", "rollout", "status", f"{kind.lower()}/{name}", "-n", namespace])
    return describe_command(kind, namespace, name)
