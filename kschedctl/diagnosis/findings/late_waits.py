"""Describe a wait for a slow pod that is longer than its deadline."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks.motion import LONG_WAIT, SLOW_POD_STEP, TIME_DECIDES
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.wording import titles_of
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.reporting.wording import describe_command
from kschedctl.objects.text.phrases import as_sentence, duration_phrase, duration_rounded_up
from kschedctl.objects.text.units import amount_phrase
from kschedctl.products.config_map_settings import SYNC_TIMEOUT
from kschedctl.simulation.state.timing import AGENT_SECONDS, Deadline, Holder, Lack, LateWait

_NEEDS: Final = {Lack.CAPACITY: "capacity", Lack.QUOTA: "quota", Lack.VOLUME: "volume"}
_LATER_CHECK: Final = "Its health check then fails, and its dependents wait for a later one."


def late_wait(wait: LateWait, others: Sequence[LateWait] = ()) -> Finding:
    """Return the unknown for a wait. `others` are late too, and may include it."""
    workloads = sorted({other.workload for other in others} - {wait.workload})
    also = f"Pods of {titles_of(workloads)} may also wait too long." if workloads else ""
    holder = wait.holder
    step = _step(wait)
    proposals = []
    if (need := wait.quota_need) is not None:
        patch = ProposedPatch.of(need.quota, add_op(need.amount, "spec", "hard", need.entry))
        proposals.append(Proposal(step, "Ask the quota's owner first.", [patch], names_object=True))
    return TIME_DECIDES.finding(
        _message(wait),
        _objects(wait),
        evidence=[*_evidence(wait), _consequence(wait), also],
        next_step=step,
        commands=[describe_command("Pod", *holder.key)] if holder and holder.is_terminating else [],
        proposals=proposals,
    )


def old_wait(wait: LateWait) -> Finding:
    """Return the warning about a wait that the cluster also has without the change, or that is unlikely."""
    if wait.is_unlikely:
        excuse = f"That is the worst case. It is in time if each pod is replaced within {AGENT_SECONDS} s, as assumed."
    elif wait.limit is Deadline.HELM:
        excuse = "This change does not upgrade that release."
    elif wait.trial is None and wait.holder and not wait.holder.is_under_way:
        excuse = f"A restart of the live {wait.holder.workload.in_words} would cause as long a wait."
    else:
        excuse = "It would wait as long without this change."
    return LONG_WAIT.finding(_message(wait), _objects(wait), evidence=[*_evidence(wait), excuse])


def slow_outcome(problem: str) -> Finding:
    """Return the unknown for a result that is worse if pods leave slowly."""
    return TIME_DECIDES.finding(
        "it depends on how soon old pods are gone",
        evidence=[as_sentence(f"If they stay for some or all of their time, the result is worse: {problem}")],
        next_step=SLOW_POD_STEP,
    )


def _consequence(wait: LateWait) -> str:
    if wait.helm and wait.helm.is_sync:
        return "Argo CD then terminates the sync, and the rest waits for another one."
    return _LATER_CHECK if wait.helm and wait.helm.checks_again else ""


def _objects(wait: LateWait) -> list[WorkloadKey]:
    keys = [wait.holder.key, wait.pod] if wait.holder else [wait.pod]
    return [WorkloadKey("Pod", *key) for key in dict.fromkeys(keys)]


def _pod_in_words(wait: LateWait) -> str:
    return f"{'the replacement of ' if wait.is_replacement else ''}pod {'/'.join(wait.pod)}"


def _message(wait: LateWait) -> str:
    time = duration_rounded_up(wait.seconds)
    if wait.limit is Deadline.HELM or wait.holder is None:
        tool = wait.helm.resource.in_words if wait.helm and wait.helm.resource else "Helm"
        others = " and the other sync waves" if wait.other_wave_seconds else ""
        return f"{wait.workload.in_words}{others} may take {time}, but {tool} waits only {_exact(wait.deadline)}"
    event = f"after {wait.trial.title}, " if wait.trial else ""
    holder = "that pod" if wait.holder.key == wait.pod else f"pod {'/'.join(wait.holder.key)}"
    return f"{event}{_pod_in_words(wait)} may wait {time} for {holder} to terminate"


def _evidence(wait: LateWait) -> list[str]:
    if wait.holder is None:
        return ["Each new pod must be ready for minReadySeconds before the next one follows."]
    if wait.limit is Deadline.HELM:
        holder = "/".join(wait.holder.key)
        if wait.lack is Lack.PREDECESSOR:
            tool = "Flux" if wait.helm and wait.helm.checks_again else "Helm"
            tool = "Argo CD" if wait.helm and wait.helm.is_sync else tool
            return [f"{tool} waits while its old pods, such as {holder}, may take their whole grace period."]
        return [as_sentence(f"{_pod_in_words(wait)} needs the {_NEEDS[wait.lack]} of pod {holder}, which terminates")]
    deadline = _exact(wait.deadline)
    limits = {
        Deadline.PROGRESS: f"the progress deadline of {wait.workload.in_words} is {deadline}",
        Deadline.JOB: f"{wait.workload.in_words} fails after {deadline} (activeDeadlineSeconds)",
        Deadline.DEFAULT: f"a wait of more than {deadline} counts as too long",
    }
    retry = duration_rounded_up(wait.seconds + wait.retry_seconds)
    return [
        f"It needs that pod's {_NEEDS[wait.lack]}, and {limits[wait.limit]}.",
        f"Its controller backs off, and may retry only after {retry}." if wait.seconds <= wait.deadline else "",
    ]


def _exact(seconds: float) -> str:
    is_round = seconds % (60 if seconds < 2 * 3600 else 3600) == 0 and seconds < 48 * 3600
    return duration_phrase(seconds) if is_round else f"{seconds:.0f} s"


def _step(wait: LateWait) -> str:
    holder = wait.holder
    if holder is None:
        return f"{_raise_timeout(wait)}, or lower minReadySeconds"
    if holder.is_terminating:
        return f"Wait until pod {'/'.join(holder.key)} is gone, and run this again on a new snapshot"
    if (need := wait.quota_need) is not None:
        return f"Raise {need.quota.in_words} to cover the old and new pods together ({need.entry}: {need.amount})"
    step = _step_for_running_pod(wait, holder)
    if wait.lack is not Lack.CAPACITY or not any(amount for _, amount in wait.requests):
        return step
    amounts = " and ".join(amount_phrase(resource, amount) for resource, amount in wait.requests if amount)
    pods = "The late pod requests" if wait.pod_count == 1 else f"Each of the {wait.pod_count} late pods requests"
    return f"{step}. {pods} {amounts}"


def _raise_timeout(wait: LateWait) -> str:
    assert wait.helm is not None
    owner = f" of {wait.helm.resource.in_words}" if wait.helm.resource else ""
    if wait.helm.is_sync:
        is_flag = wait.helm.setting != SYNC_TIMEOUT.key
        owner = " of Argo CD's application controller" if is_flag else f" in {SYNC_TIMEOUT.config_map}"
    return f"Raise {wait.helm.setting}{owner} to more than {wait.seconds:.0f}s"


def _step_for_running_pod(wait: LateWait, holder: Holder) -> str:
    """A new grace period applies only to new pods, so it takes a change of its own."""
    shorten = f"shorten terminationGracePeriodSeconds of {holder.workload.in_words}"
    if wait.limit is Deadline.HELM:
        return f"{_raise_timeout(wait)}, or first {shorten}"
    if wait.lack is Lack.VOLUME:
        return as_sentence(f"first {shorten}").removesuffix(".")
    add = "Raise the quota" if wait.lack is Lack.QUOTA else "Add capacity"
    if holder.is_under_way:
        return f"{add} for these pods in addition to the old pods of {holder.workload.in_words}"
    if wait.trial is not None or wait.is_replacement:
        return f"{add}, or {shorten}"
    if wait.is_for_own_pods:
        longer = ", or raise progressDeadlineSeconds" if wait.limit is Deadline.PROGRESS else ""
        return f"{add} for the old and new pods together{longer}"
    earlier_release = f"change {holder.workload.in_words} first, in a release of its own"
    return f"{add} for the pods of {wait.workload.in_words}, or {earlier_release}"
